"""Finds signals and requests that go to a task which `asyncio.wait` has left pending, and that nothing reads.

Such a task cannot be cancelled, because the function may keep it and await it later. So this only watches.
"""

import asyncio
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from typing import Any


class _Unread:
    """A base class that a future has from its loss until something asks for its result. So all others stay fast."""

    __slots__ = ()

    def __await__(self) -> Any:
        return _mark_as_read(self).__await__()

    def result(self) -> Any:
        return _mark_as_read(self).result()

    def add_done_callback(self: Any, callback: Any, /, **options: Any) -> None:
        if getattr(callback, "__name__", "") != "_log_on_exception":  # some versions of `shield` add it as they leave
            _mark_as_read(self)
        asyncio.Future.add_done_callback(self, callback, **options)

    def done(self: Any) -> bool:
        return asyncio.Future.done(self) and bool(_mark_as_read(self).done())


def _mark_as_read(future: Any) -> Any:
    cls: type = future.__class__
    if _Unread in cls.__bases__:  # a caller may have kept a method, and call it again
        future.__class__ = cls.__bases__[1]
    return future


def _has_listener(future: Any) -> bool:
    """Whether a callback of the program learns that the future is done."""
    modules = (str(getattr(callback, "__module__", "")) for callback, _ in future._callbacks or ())
    return any(not module.startswith(("asyncio.", "holdfast.")) for module in modules)


@cache
def _unread(cls: type) -> type:
    return type(cls.__name__, (_Unread, cls), {})


@dataclass
class Message:
    """A signal or a request that a loser has got."""

    subject: str
    """For example `signal paid`."""
    at: str
    loser: Any
    waits_before_loss: int
    is_reported: bool = False

    @property
    def is_unseen(self) -> bool:
        """Whether the loser is nothing but the wait. Other code may have used the value before it has returned."""
        is_task = isinstance(self.loser, asyncio.Task)
        return not is_task or getattr(self.loser.get_coro(), "__qualname__", "").startswith("Cx.")

    @property
    def is_unread(self) -> bool:
        loser: Any = self.loser
        has_result = loser._state == "FINISHED" and loser._exception is None
        return has_result and (self.is_unseen or loser._result is not None) and isinstance(loser, _Unread)


class Losers:
    def __init__(self) -> None:
        self._waits = 0
        self._last_waits: dict[str, int] = {}
        """The number of the latest wait for each subject."""
        self._pending: dict[Any, int] = {}
        """The losers, each with the number of waits before its loss."""
        self._unread: list[Message] = []

    def note_loss(self, future: Any) -> None:
        if self._waits and not isinstance(future, _Unread) and not future.done():
            future.__class__ = _unread(future.__class__)
            self._pending[future] = self._waits

    def note_wait(self, subjects: Iterable[str]) -> None:
        self._waits += 1
        self._last_waits.update(dict.fromkeys(subjects, self._waits))

    def note_arrival(self, wait: asyncio.Future[Any], subject: str, at: str) -> None:
        for loser, waits in list(self._pending.items()):
            if asyncio.Future.done(loser):
                del self._pending[loser]
            elif wait in (loser, getattr(loser, "_fut_waiter", None)) and not _has_listener(loser):
                self._unread.append(Message(subject, at, loser, waits))

    def end_turn(self, *, is_over: bool) -> Iterator[dict[str, Any]]:
        """Yields actions. A test fails only once it is certain that no code has seen what the function has missed."""
        self._unread = [message for message in self._unread if message.is_unread]
        for message in self._unread:
            is_missed = self._last_waits.get(message.subject, 0) > message.waits_before_loss
            what = f"unread {message.subject}"
            why = f"a wait that nothing awaits any more has taken it; cancel its task, or use cx.race ({message.at})"
            if (is_missed or is_over) and not message.is_reported:
                message.is_reported = True
                yield {"warn": {"left_out": what, "reason": why}}
            if is_missed and is_over and message.is_unseen:
                yield {"fail_tests": {"why": f"{what}: {why}"}}
