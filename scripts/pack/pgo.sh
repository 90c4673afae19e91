# Makes the profile with which scripts/dist optimizes the server and the host. That script sources this file.

training_secs=4
# The compiler optimizes code for size if none of these loads executes it. scripts/compare/train_host.py has those of the host.
training_loads=(
  'steps --conc 256' 'steps --conc 1' 'submit --conc 256' 'signals --conc 64' 'raft --conc 256' 'payload --conc 16'
  'requests --entities 1000 --conc 256' 'requests --handlers --entities 1000 --conc 256' 'streams'
  'map --items 20000 --in-flight 200' 'children --children 1000' 'sleepers --runs 10000 --due 2000'
)

llvm_major() { sed -n 's/.*LLVM version:\{0,1\} \([0-9]*\).*/\1/p'; }

# Sets `profdata` to a program llvm-profdata that reads the counts of this compiler, whose format changes with the major version.
find_profdata() { # MAJOR-VERSION
  local of_rustup
  of_rustup=$(rustc --print target-libdir)/../bin/llvm-profdata
  for profdata in "$of_rustup" "llvm-profdata-$1" llvm-profdata; do
    [ "$("$profdata" merge --version 2>/dev/null | llvm_major)" != "$1" ] || return 0
  done
  profdata=$of_rustup
  rustup component add llvm-tools >&2 && [ -x "$profdata" ]
}

# Turns PGO=auto into yes or no. Installs what the training needs, so that nothing is found missing after a long build.
prepare_pgo() {
  [ "$PGO" != no ] || return 0
  local major missing
  major=$(rustc -vV | llvm_major)
  if find_profdata "$major"; then
    PGO=yes
    scripts/setup python-3.11
    scripts/tools/node-modules typescript
  else
    missing="llvm-profdata of LLVM $major is missing; run \`rustup component add llvm-tools\`, or install llvm-$major on Debian"
    [ "$PGO" = auto ] || fail "$missing"
    echo "dist: warning: building without profile-guided optimization, because $missing" >&2
    PGO=no
  fi
}

# Writes the profile of the programs with counters, unless it exists for the same programs. Cargo compiles everything again whenever
# this file is written. Both programs share it, and so the libraries that they have in common.
update_profile() { # PROGRAMS PROFILE
  local counts=$2.counts checksums
  checksums=$(cd "$1" && cksum holdfast holdfast-host)
  if [ -f "$2" ] && [ "$(cat "$2.programs" 2>/dev/null)" = "$checksums" ]; then return; fi
  rm -rf "$2.programs" "$counts"
  mkdir -p "$counts"
  train_server "$1/holdfast" "$counts"
  PYTHONPATH=scripts python3 -m compare.train_host "$1" "$counts" "$training_secs" >&2
  "$profdata" merge -o "$2" "$counts"/{server,host}-*.profraw
  echo "$checksums" >"$2.programs"
  rm -rf "$counts"
}

train_server() ( # PROGRAM FOLDER-OF-COUNTS
  unset "${!HOLDFAST_@}"
  export LLVM_PROFILE_FILE=$2/server-%m.profraw HOLDFAST_DISK__SOFT=0 HOLDFAST_DISK__HARD=0
  for load in "${training_loads[@]}"; do
    # shellcheck disable=SC2086 # $load has several arguments
    "$1" bench $load --local 3 --secs "$training_secs" >&2
  done
  # With more nodes, this benchmark would kill the leader, and its counts would be lost.
  "$1" bench backlog --runs 10000 --slow-runs 1 --step-ms 50 --local 1 --secs "$training_secs" >&2

  # Without the counts of the nodes, the compiler would optimize their code for size, as if it never ran.
  "$profdata" merge -o "$2/server.profdata" "$2"/server-*.profraw
  commands=$("$profdata" show --counts --function=holdfast_scheduler8commands "$2/server.profdata")
  grep -q 'counts: .*[1-9]' <<<"$commands" || fail "the nodes of the benchmarks wrote no counts; they may have been killed"
)
