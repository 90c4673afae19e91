"""Frees what the ended threads of failed attempts have left behind.

A session of SQLAlchemy refers to itself, so only the garbage collector closes it. Until then it keeps its locks, for
which the next attempt would wait.
"""

import gc
import threading
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from time import thread_time

_PAUSE_PER_SECOND_OF_WORK = 20
_PAUSE_MAX_S = 5


class _Collector:
    def __init__(self) -> None:
        self._waits = SimpleQueue[Callable[[], object]]()
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None

    def request(self, wait_for_threads: Callable[[], object]) -> None:
        self._waits.put(wait_for_threads)
        with self._lock, suppress(RuntimeError):  # the system has no more threads
            if not (self._thread and self._thread.is_alive()):
                self._thread = threading.Thread(target=self._work, name="holdfast-gc", daemon=True)
                self._thread.start()

    def _work(self) -> None:
        while True:
            for _ in range(max(self._waits.qsize(), 1)):
                self._waits.get()()
            began_s = thread_time()
            gc.collect()
            threading.Event().wait(min((thread_time() - began_s) * _PAUSE_PER_SECOND_OF_WORK, _PAUSE_MAX_S))


collect_after = _Collector().request
