"""Stands between a guest and its host, so that the host lives to write its counts for PGO.

A guest kills its host when it is done. That now hits this process, and the host exits because its parent is gone.
"""

import fcntl
import os
import subprocess
import sys

if __name__ == "__main__":
    host, counts, lock_path = sys.argv[1:]
    # The host inherits the lock, and so holds it until it has exited.
    lock = os.open(lock_path, os.O_CREAT | os.O_RDWR)
    os.set_inheritable(lock, True)
    fcntl.flock(lock, fcntl.LOCK_SH)
    os.environ["LLVM_PROFILE_FILE"] = f"{counts}/host-%p.profraw"
    # The benchmarks also kill the process group of a worker.
    sys.exit(subprocess.call([host], close_fds=False, start_new_session=True))
