# What all scripts share that write or open a sample. They first set `release` to the folder of the release, and `work` to a temporary
# one. PYTHON names a Python with pydantic, Pydantic AI and SQLAlchemy, and STAGE a folder of `tests/released/stage`, whose packages execute
# the runs in Python and TypeScript.
export HOLDFAST_DISK__SOFT=0 HOLDFAST_DISK__HARD=0 # works however full the disk is
export OUTSIDE=$work/outside # the databases and ledgers that steps write, which are kept with the data
export RELEASE=${release##*/}
if [ -n "${STAGE:-}" ]; then
  export PYTHONPATH=$STAGE/python:$STAGE/python/examples/agent
  python_programs=$STAGE/python/examples/agent/workers-${release##*/}
  typescript_programs=$STAGE/typescript/examples/agent/workers-${release##*/}
fi

# The runs that both the cluster and the folder have. Each program is its own worker.
conversations() { in_python conversations.py "$1" && in_typescript conversations.ts "$1"; } # begin|finish
in_python() { timeout 300 "$PYTHON" "$python_programs/$1" "$2"; } # PROGRAM begin|finish
in_typescript() { timeout 300 node "$typescript_programs/$1" "$2"; } # PROGRAM begin|finish

seconds_until() { echo $(($(date -u -d "$1" +%s) - $(date +%s))); }
node_of_folder() { sed -n 's/^process=//p' "$1/node.address"; }
give_up() { echo "${0##*/}: $*" >&2; exit 1; }
