"""Finds signals and requests that go to a task which `asyncio.wait` has left pending, and that nothing reads.

Such a task cannot be cancelled, because the function may keep it and await it later. So this only watches.
"""

import asyncio
from collections.abc import Generator, Iterable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from .._host import wire
from .._inputs import T

if TYPE_CHECKING:
    from .loop import Loop


class Watched(asyncio.Future[T]):
    """A future that knows whether something has asked for its result since it has lost a race.

    Only tasks and waits can lose with a message, so other futures keep the faster methods of asyncio.
    """

    _workflow_loop: "Loop"
    _is_unread = False

    def __await__(self) -> Generator[Any, None, T]:
        self._is_unread = False
        return super().__await__()

    def result(self) -> T:
        """Returns the result as `asyncio.Future` does."""
        self._is_unread = False
        return super().result()

    def done(self) -> bool:
        """Returns whether it has a result, has failed or is cancelled."""
        if is_done := super().done():
            self._is_unread = False
        return is_done

    def add_done_callback(self, callback: Any, /, **options: Any) -> None:
        """Adds a callback as `asyncio.Future` does.

        Args:
            callback: A function that gets this future when it is done.
            options: The `context` in which the callback runs.
        """
        # Some versions of `shield` add this callback as they leave.
        if self._is_unread and getattr(callback, "__name__", "") != "_log_on_exception":
            self._is_unread = False
        super().add_done_callback(callback, **options)

    def remove_done_callback(self, callback: Any, /) -> int:
        """Removes a callback as `asyncio.Future` does, and returns how many times it was registered.

        Args:
            callback: A function that was passed to `add_done_callback`.
        """
        self._workflow_loop.losers.note_loss(self)
        return super().remove_done_callback(callback)


def _has_listener(future: Any) -> bool:
    """Whether a callback of the program learns that the future is done."""
    modules = (str(getattr(callback, "__module__", "")) for callback, _ in future._callbacks or ())
    return any(not module.startswith(("asyncio.", "holdfast.")) for module in modules)


@dataclass
class Message:
    """A signal or a request that a loser has got."""

    subject: str
    """For example `signal paid`."""
    at: str
    loser: Watched[Any]
    waits_before_loss: int
    is_reported: bool = False

    @property
    def is_unseen(self) -> bool:
        """Whether the loser is nothing but the wait. Other code may have used the value before it has returned."""
        if not isinstance(self.loser, asyncio.Task):
            return True
        return getattr(self.loser.get_coro(), "__qualname__", "").startswith("Cx.")

    @property
    def is_unread(self) -> bool:
        loser: Any = self.loser
        has_result = loser._state == "FINISHED" and loser._exception is None
        return has_result and (self.is_unseen or loser._result is not None) and self.loser._is_unread


class Losers:
    def __init__(self) -> None:
        self._waits = 0
        self._last_waits: dict[str, int] = {}
        """The number of the latest wait for each subject."""
        self._pending: dict[Watched[Any], int] = {}
        """The losers, each with the number of waits before its loss."""
        self.unread: list[Message] = []

    def note_loss(self, future: Watched[Any]) -> None:
        if self._waits and not future._is_unread and not future.done():
            future._is_unread = True
            self._pending[future] = self._waits

    def note_wait(self, subjects: Iterable[str]) -> None:
        self._waits += 1
        self._last_waits.update(dict.fromkeys(subjects, self._waits))

    def note_arrival(self, wait: asyncio.Future[Any], subject: str, at: str) -> None:
        for loser, waits in list(self._pending.items()):
            if asyncio.Future.done(loser):
                del self._pending[loser]
            elif wait in (loser, getattr(loser, "_fut_waiter", None)) and not _has_listener(loser):
                self.unread.append(Message(subject, at, loser, waits))

    def end_turn(self, *, is_over: bool) -> Iterator[wire.Action]:
        """Yields actions. A test fails only once it is certain that no code has seen what the function has missed."""
        self.unread = [message for message in self.unread if message.is_unread]
        for message in self.unread:
            is_missed = self._last_waits.get(message.subject, 0) > message.waits_before_loss
            what = f"unread {message.subject}"
            why = f"a wait that nothing awaits any more has taken it; cancel its task, or use cx.race ({message.at})"
            if (is_missed or is_over) and not message.is_reported:
                message.is_reported = True
                yield {"warn": {"left_out": what, "reason": why}}
            if is_missed and is_over and message.is_unseen:
                yield {"fail_tests": {"why": f"{what}: {why}"}}
