"""`ThreadClock`: the time in which a thread computes or sleeps, without its waits for a processor or the GIL."""

import ctypes
import os
import sys
import threading
from functools import cache

_FILE_BYTES_MAX = 1024
_SHARE_IF_UNSURE = 0.05


class ThreadClock:
    def __init__(self, thread: threading.Thread) -> None:
        self._thread = thread
        self._used_s = processor_time_s(thread)
        self._periods = 0.0

    def has_spent(self, period_s: float, *, is_gil_busy: bool) -> bool:
        """Call this once in each period. Returns whether the thread has computed or slept for another whole one."""
        self._periods += min(self._share_of(period_s, is_gil_busy=is_gil_busy), 1)
        whole, self._periods = divmod(self._periods, 1)
        return whole > 0

    def _share_of(self, period_s: float, *, is_gil_busy: bool) -> float:
        before_s = self._used_s
        self._used_s = processor_time_s(self._thread)
        if not before_s or not self._used_s:
            return 1  # the system does not tell it
        computed = (self._used_s - before_s) / period_s
        _, _, after_name = _read(self._thread, "stat").rpartition(b") ")
        if after_name.startswith(b"R"):
            return computed
        # A thread that waits for the GIL wakes every few milliseconds. So does one that polls, which has to be found.
        if computed and is_gil_busy:
            return max(computed, _SHARE_IF_UNSURE)
        return 1


def processor_time_s(thread: threading.Thread) -> float:
    """Returns 0 if the thread has ended, or if this is not Linux."""
    used_ns, _, _ = _read(thread, "schedstat").partition(b" ")
    return int(used_ns or 0) / 1e9


def _read(thread: threading.Thread, name: str) -> bytes:
    """Unlike `open`, this keeps the GIL. Waiting for it after each call would delay the checks of leases."""
    libc = _libc()
    if libc is None:
        return b""
    file = libc.open(f"/proc/self/task/{thread.native_id}/{name}".encode(), os.O_RDONLY | os.O_CLOEXEC)
    if file < 0:
        return b""
    buffer = ctypes.create_string_buffer(_FILE_BYTES_MAX)
    libc.read(file, buffer, ctypes.c_size_t(_FILE_BYTES_MAX))
    libc.close(file)
    return buffer.value


@cache
def _libc() -> ctypes.CDLL | None:
    return ctypes.PyDLL(None) if sys.platform == "linux" and sys.implementation.name == "cpython" else None
