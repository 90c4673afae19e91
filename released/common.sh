# What `capture`, `open-data` and `open-folder` share. They set `release` to the folder of the release first. PYTHON names a Python
# with pydantic and Pydantic AI, and STAGE a folder of `released/stage`, whose packages execute the runs in Python and TypeScript.
export HOLDFAST_DISK__SOFT=0 HOLDFAST_DISK__HARD=0 # works however full the disk is
[ -z "${STAGE:-}" ] || export PYTHONPATH=$STAGE/python:$STAGE/python/examples/agent

# The runs that both the cluster and the folder have. Each program is its own worker.
conversations() { # begin|finish
  timeout 300 "$PYTHON" "$release/python/conversations.py" "$1" && in_typescript conversations.ts "$1"
}
in_typescript() { timeout 300 node "$STAGE/typescript/examples/agent/office/$1" "$2"; } # PROGRAM begin|finish

seconds_until() { echo $(($(date -u -d "$1" +%s) - $(date +%s))); }
node_of_folder() { sed -n 's/^process=//p' "$1/node.address"; }
