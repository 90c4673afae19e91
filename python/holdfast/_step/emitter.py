"""`Emitter`: passes the pieces of one attempt to the host, in their order.

The host answers calls in any order, so only one is open at a time. The pieces that come in the meantime share the next.
"""

import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from copy import copy
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from .._errors import Stopped
from .._host import wire

UNSENT_BYTES_MAX = 1024 * 1024
# A batch has at most 256 KiB, with the brackets of its list.
PIECE_BYTES_MAX = 256 * 1024 - 2


@dataclass
class _Pieces:
    stream: str
    texts: list[str] = field(default_factory=list)
    size: int = 0


class Emitter:
    """All threads of an attempt may use it. It continues on the thread that reads the pipe, so it never waits."""

    def __init__(self, call_host: Callable[[wire.AttemptCall], Future[Any]]) -> None:
        self._call_host = call_host
        self._lock = threading.Lock()
        self._queue: deque[_Pieces] = deque()
        self._unsent_bytes = 0
        self._is_sending = False
        self._is_closed = False
        self._error: BaseException | None = None
        self._room: Future[None] | None = None
        self._on_end: Callable[[], None] | None = None

    def add(self, stream: str, text: str, size: int) -> Future[None] | None:
        """Takes a piece, or raises the error of an earlier one. Returns what to wait for if too much is unsent."""
        with self._lock:
            if self._error or self._is_closed:
                raise copy(self._error) or Stopped
            if not self._queue or self._queue[-1].stream != stream:
                self._queue.append(_Pieces(stream))
            self._queue[-1].texts.append(text)
            self._queue[-1].size += size
            self._unsent_bytes += size
            if self._unsent_bytes >= UNSENT_BYTES_MAX and self._room is None:
                self._room = Future()
                self._room.set_running_or_notify_cancel()  # a task that is cancelled must not cancel it for others
            room = self._room
            first = None if self._is_sending else self._queue.popleft()
            self._is_sending = True
        if first:
            self._send(first)
        return room

    def close(self, on_end: Callable[[], None]) -> None:
        """Calls the function after the last piece. If the host has refused one, it fails the attempt itself."""
        with self._lock:
            self._is_closed = True
            if self._is_sending:
                self._on_end = on_end
                return
        on_end()

    def stop(self) -> None:
        self._continue(0, Stopped())

    def _send(self, pieces: _Pieces) -> None:
        answer = self._call_host({"emit": {"stream": pieces.stream, "pieces": pieces.texts}})
        answer.add_done_callback(partial(self._on_answer, pieces.size))

    def _on_answer(self, size: int, answer: Future[Any]) -> None:
        self._continue(size, answer.exception())

    def _continue(self, sent_bytes: int, error: BaseException | None) -> None:
        room = on_end = None
        with self._lock:
            error = self._error = self._error or error
            self._unsent_bytes -= sent_bytes
            if error:
                self._queue.clear()
            if error or self._unsent_bytes < UNSENT_BYTES_MAX:
                room, self._room = self._room, None
            following = self._queue.popleft() if self._queue else None
            self._is_sending = following is not None
            if not self._is_sending:
                on_end, self._on_end = self._on_end, None
        if following:
            self._send(following)
        if room and error:
            room.set_exception(copy(error))
        elif room:
            room.set_result(None)
        if on_end:
            on_end()
