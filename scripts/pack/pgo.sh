# Builds the program `holdfast` with profile-guided optimization. scripts/dist sources this file.

# The compiler optimizes code for size if none of these loads executes it.
training_loads=(
  'steps --conc 256' 'steps --conc 1' 'submit --conc 256' 'signals --conc 64' 'raft --conc 256' 'payload --conc 16'
  'requests --entities 1000 --conc 256' 'streams' 'map --items 20000 --in-flight 200' 'children --children 1000'
  'sleepers --runs 10000 --due 2000'
)

# Sets `profdata` to the program llvm-profdata that fits the compiler. Fails if it is missing and cannot be installed.
find_profdata() {
  profdata=$(rustc --print target-libdir)/../bin/llvm-profdata
  [ -x "$profdata" ] || rustup component add llvm-tools >&2
}

# Executes a command that builds the program twice: with counters, which three nodes, a worker and a client fill under load, and then
# with their result. The first build is repeated only if the sources or the compiler have changed.
build_with_pgo() { # PROGRAM COMMAND…
  local counted=$1.profdata sources=(Cargo.lock Cargo.toml "$(rustc --print sysroot)/bin/rustc")
  sources+=({cli,client,codec,common,local,node,proto,raft,scheduler}/{Cargo.toml,src})
  if [ ! -f "$counted" ] || [ -n "$(find "${sources[@]}" -newer "$counted" -print -quit)" ]; then
    RUSTFLAGS="${RUSTFLAGS:-} -Cprofile-generate=$1.counts" "${@:2}"
    count_under_load "$1" "$1.counts" "$counted"
  fi
  RUSTFLAGS="${RUSTFLAGS:-} -Cprofile-use=$counted" "${@:2}"
}

count_under_load() { # PROGRAM FOLDER-OF-COUNTS RESULT
  local load nodes
  rm -rf "$2"
  for load in "${training_loads[@]}"; do
    # shellcheck disable=SC2086 # $load has several arguments
    (unset "${!HOLDFAST_@}"; "$1" bench $load --local 3 --secs 4 >&2)
  done
  "$profdata" merge -o "$3.new" "$2"
  # Without the counts of the nodes, the compiler would optimize their code for size, as if it never ran.
  nodes=$("$profdata" show --counts --function=apply_client_command "$3.new")
  if ! grep -q 'counts: .*[1-9]' <<<"$nodes"; then
    echo "${0##*/}: the nodes of the benchmarks wrote no counts; they may have been killed" >&2
    exit 1
  fi
  mv "$3.new" "$3"
  rm -rf "$2"
}
