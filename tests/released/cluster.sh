# What the scripts share that write or open the data of a cluster. They first set `release` to the folder of the release, and `bin` to the
# program `holdfast`.

# The data has the addresses of its nodes, from 127.0.0.1:7910 on. In a network namespace of its own, a script can run beside others.
# Where the system allows none, the scripts take turns.
if [ -z "${HAS_OWN_PORTS:-}" ]; then
  export HAS_OWN_PORTS=yes
  if unshare --map-root-user --net ip link set lo up 2>/dev/null; then
    exec unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' sh "$0" "$@"
  fi
  echo "${0##*/}: this system allows no network namespace, so this script waits until no other one uses the ports" >&2
  exec flock --close "$(dirname "$0")/cluster.sh" "$0" "$@"
fi
if curl -s -m 1 127.0.0.1:7910 >/dev/null; then
  echo "127.0.0.1:7910 is in use; stop the program that listens there" >&2
  exit 2
fi

work=$(mktemp -d) nodes=() pids=()
stop() {
  kill "${nodes[@]}" "${pids[@]}" 2>/dev/null || true
  wait 2>/dev/null || true
  nodes=() pids=()
}
trap 'stop; rm -rf "$work"' EXIT
. "$(dirname "$0")/common.sh"
export HOLDFAST_ENDPOINTS=127.0.0.1:7910,127.0.0.1:7920,127.0.0.1:7930

call() { "$bin" "$@" >"$work/called" 2>&1 || give_up "holdfast $*: $(cat "$work/called")"; }
until_works() { # COMMAND...   tries it for 90 seconds
  local deadline=$((SECONDS + 90))
  while [ $SECONDS -lt $deadline ]; do "$@" >/dev/null 2>&1 && return; sleep 0.2; done
  "$@" || give_up "this still fails: $*"
}
has_status() { [[ $("$bin" run show "$1" -o jsonl) = *"\"status\":\"$2\""* ]]; } # RUN STATUS
has_asked() { [ -n "$("$bin" wait list --run "$1" -o id)" ]; } # RUN
is_served() { [[ $("$bin" deploy list) = *"$1"* ]]; } # WORKFLOW

in_background() { "$@" >>"$work/programs.log" 2>&1 & pids+=($!); } # COMMAND...
# The array `clock` can have variables for the node.
start_node() { # NUMBER [OPTION...]
  local port=$((7900 + 10 * $1))
  env "${clock[@]}" TZ=UTC "$bin" serve --node-id "$1" --data "$work/n$1" "${@:2}" \
    --api 127.0.0.1:$port --peer 127.0.0.1:$((port + 1)) --admin 127.0.0.1:$((port + 2)) >>"$work/programs.log" 2>&1 &
  nodes[$1]=$!
}
clock=()

# Data is written in the future. A setting then takes any later build to this moment, even a static one, which faketime cannot.
set_clock() { # TIME
  ahead_s=$(seconds_until "$1")
  export HOLDFAST_TESTING__CLOCK_AHEAD=${ahead_s}s
}
time_of_cluster() { date -u -d "$ahead_s seconds" '+%F %T'; }

# The text logs of RocksDB describe the machine.
pack() { tar -czf "$1" --exclude 'LOG*' --exclude node.log -C "$work" "${@:2}"; } # ARCHIVE FILE...
