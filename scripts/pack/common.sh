# What the scripts that build and pack programs share. They source this file.
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
target=${CARGO_TARGET_DIR:-target}
[[ $target == /* ]] || target=$root/$target

is_static() { [ "$(uname -s)" = Linux ] && [[ $(readelf --dynamic "$1") != *NEEDED* ]]; }

# Reads the arguments that all of them have, and goes to the root of the repository. Sets these variables:
#   server, host   the programs; by default those of scripts/dist
#   folder         where the package belongs; by default target/package, where `holdfast new` finds it
#   static         the option --static of notices.py, or nothing
#   version        that of Cargo.toml
#   work           a temporary folder
begin_packing() { # [HOLDFAST [FOLDER]]
  [ $# -le 2 ] || { echo "usage: $0 [HOLDFAST [FOLDER]]" >&2; exit 2; }
  server=${1:-$("$root/scripts/dist")}
  [ -f "$server" ] && [ -x "$server" ] || { echo "$0: $server is not an executable file" >&2; exit 2; }
  server=$(realpath "$server")
  host=$(dirname "$server")/holdfast-host
  folder=${2:-$target/package}
  mkdir -p "$folder"
  folder=$(realpath "$folder")
  if is_static "$server"; then static=--static; else static=; fi
  cd "$root"
  version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  umask 022 # for the modes of the installed files
  export PATH="$HOME/.cargo/bin:$PATH"
}
