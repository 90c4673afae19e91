"""`Writer`: writes frames to the host, whole and in their order, and never lets their sender wait for the host.

The sender writes a frame itself, so it has left the process before any other code can block or crash. A thread writes
only the backlog: what the pipe has had no room for, and what `send_soon` has got.
"""

import ctypes
import os
import select
import selectors
import sys
import threading
from contextlib import suppress
from queue import SimpleQueue
from typing import IO

_WRITE_BYTES_MAX = 64 * 1024

if sys.implementation.name == "cpython":
    # Unlike `os.write`, this keeps the GIL. Otherwise each frame could cost two changes of threads.
    _write = ctypes.PyDLL(None).write
    _write.argtypes = ctypes.c_int, ctypes.c_char_p, ctypes.c_size_t
    _write.restype = ctypes.c_ssize_t
else:

    def _write(descriptor: int, data: bytes, _size: int) -> int:  # type: ignore[misc]
        try:
            return os.write(descriptor, data)
        except OSError:
            return -1


class Writer:
    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._descriptor = file.fileno()
        self._is_open = True
        self._backlog = bytearray()
        # A signal handler or a finalizer may send a frame while its thread sends another one.
        self._lock = threading.RLock()
        self._wake_ups = SimpleQueue[None]()
        os.set_blocking(self._descriptor, False)
        threading.Thread(target=self._work, name="holdfast-pipe", daemon=True).start()

    def send(self, frame: bytes) -> None:
        """Drops the frame if the host has ended, which the thread that reads notices."""
        with self._lock:
            if not self._is_open:
                return
            is_next = not self._backlog
            # A pipe takes such a frame whole or not at all.
            if is_next and len(frame) <= select.PIPE_BUF and _write(self._descriptor, frame, len(frame)) > 0:
                return
            self._backlog.extend(frame)
            # In the main thread, Ctrl-C could raise before it is noted how much of the frame is written.
            if is_next and threading.current_thread() is not threading.main_thread():
                self._write_backlog()
            if self._backlog:
                self._wake_ups.put(None)

    def send_soon(self, frame: bytes) -> None:
        """Takes no lock, so a signal handler that interrupts this can make a call of its own, and wait for it."""
        if self._is_open:
            self._backlog.extend(frame)
            self._wake_ups.put(None)

    def close(self) -> None:
        self._is_open = False
        self._wake_ups.put(None)

    def close_in_fork(self) -> None:
        self._lock = threading.RLock()  # another thread of the parent may have had it
        self._is_open = False
        self._file.close()

    def _write_backlog(self) -> None:
        try:
            with suppress(BlockingIOError):
                written = os.write(self._descriptor, self._backlog[:_WRITE_BYTES_MAX])
                del self._backlog[:written]
        except OSError:
            self.close()  # the host has ended

    def _work(self) -> None:
        try:
            with selectors.DefaultSelector() as room:
                room.register(self._descriptor, selectors.EVENT_WRITE)
                while self._is_open:
                    if self._backlog:
                        room.select()
                    else:
                        self._wake_ups.get()
                    with self._lock:
                        if self._backlog:
                            self._write_backlog()
        finally:
            with self._lock:
                self._is_open = False
                self._backlog.clear()
            self._file.close()  # the host ends, so that no call waits forever
