# Builds the programs that the wheels and the npm package contain. Other scripts source this file, in the root of the repository.
# They set `profile` to release or dev first. On Linux, the programs are static, and `is_static` is not empty.
# With PGO=no, the server is built once, without profile-guided optimization.
source scripts/pack/pgo.sh
export PATH="$HOME/.cargo/bin:$PATH"
target=$(mkdir -p "${CARGO_TARGET_DIR:-target}" && cd "${CARGO_TARGET_DIR:-target}" && pwd)
platform=$(rustc -vV | sed -n 's/^host: //p')
# The folder in which the two functions below leave their programs.
programs=$target/$platform/${profile/dev/debug}

# A static program needs no library, so it runs on each Linux. Other systems allow no static programs.
is_static=
if [[ $platform == *-linux-* ]]; then
  is_static=yes
  # With --target, the flags do not apply to procedural macros, which cannot be linked statically. Without the second one, a static
  # program needs /dev/urandom. The flags of the caller are left out, because one such as target-cpu would tie it to this machine.
  export RUSTFLAGS='-C target-feature=+crt-static --cfg getrandom_backend="linux_getrandom"'
fi
# jemalloc cannot run with larger memory pages than it was built for, and some systems on ARM have pages of 64 KiB.
[[ $platform != aarch64-* ]] || export JEMALLOC_SYS_WITH_LG_PAGE=16
[ "$profile" = dev ] ||
  echo "${0##*/}: the first build takes about 40 minutes on 2 cores, and later ones only compile what has changed" >&2

build_program() { # PROGRAM OPTIONS-OF-CARGO…
  cargo rustc --locked --profile "$profile" --target "$platform" --bin "$@" >&2
  if [ -n "$is_static" ] && [[ $(readelf --dynamic "$programs/$1") == *NEEDED* ]]; then
    echo "${0##*/}: $1 needs shared libraries; unset CARGO_ENCODED_RUSTFLAGS, which replaces the flags of this script" >&2
    exit 1
  fi
}

build_host() { build_program holdfast-host --package holdfast --features host; }

build_server() {
  local exports libraries=$target/static-libraries
  exports=$(scripts/rocksdb --optimized)
  eval "$exports"
  # The crate of RocksDB asks for the shared C++ library. In this folder, the linker finds the static one under that name.
  mkdir -p "$libraries"
  [ -z "$is_static" ] || ln -sf "$(c++ -print-file-name=libstdc++.a)" "$libraries/libstdc++.so"
  local build=(build_program holdfast --package holdfast-cli -- -L "$libraries")
  if [ "${PGO:-}" = no ]; then
    "${build[@]}"
  elif find_profdata; then
    build_guided "$programs/holdfast" "${build[@]}"
  else
    "${build[@]}"
    echo "${0##*/}: warning: this server is slower than it can be, because llvm-profdata is missing;" \
      "install it with \`rustup component add llvm-tools\`, and build again" >&2
  fi
  scripts/check/no-failpoints "$programs/holdfast" >&2
}
