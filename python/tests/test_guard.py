"""The guard that watches the calls of workflow functions, on several threads."""

import subprocess
import sys
from pathlib import Path

# An audit hook cannot be removed, so this is a process of its own.
TWO_THREADS = """
import sys, time
from concurrent.futures import ThreadPoolExecutor
from holdfast._workflow.guard import may_vary

sys.addaudithook(lambda event, _: event == "sys.setprofile" and time.sleep(0.02))
with ThreadPoolExecutor(2) as threads:
    assert not any(threads.map(may_vary, [int] * 6))
"""


def test_a_thread_can_begin_to_watch_calls_while_another_one_is_interrupted_in_doing_so() -> None:
    subprocess.run([sys.executable, "-c", TWO_THREADS], cwd=Path(__file__).parents[1], check=True, timeout=60)
