"""Finds two mistakes that raise nothing: a missing `await`, and a step that changes the state of its entity."""

import inspect
from collections.abc import Callable, Coroutine
from typing import Any

from .._host import wire
from . import guard

_NOT_AWAITED = "nothing has awaited it, so it has not happened"
_CHANGED_STATE = (
    "a function of cx.run has changed the state, which a replay after a crash does not repeat; "
    "return the value, and assign it in the handler"
)


class Oversights:
    def __init__(self) -> None:
        self.unstarted: dict[int, Coroutine[Any, Any, Any]] = {}
        """The coroutines of operations that have not begun, by the `id` of their actions."""
        self._snapshot: Callable[[], object] | None = None
        self._state_after_turn: object = None
        self._has_state_changed = False

    def watch_state(self, snapshot: Callable[[], object]) -> None:
        self._snapshot = snapshot

    def begin_turn(self) -> None:
        """No code of the handler runs between two turns, so a change in that time comes from a step."""
        if self._state_after_turn is not None:
            self._has_state_changed = self._read_state() != self._state_after_turn

    def end_turn(self, *, has_returned: bool, has_closures: bool) -> list[wire.Action]:
        warnings: list[wire.Action] = []
        if self._has_state_changed:
            self._has_state_changed = False
            warnings.append({"warn": {"left_out": "change of the state", "reason": _CHANGED_STATE}})
        self._state_after_turn = self._read_state() if has_closures else None
        if has_returned and self.unstarted:
            forgotten = [one for one in self.unstarted.values() if inspect.getcoroutinestate(one) == "CORO_CREATED"]
            for name in dict.fromkeys(coroutine.__qualname__ for coroutine in forgotten):
                warnings.append({"warn": {"left_out": name, "reason": _NOT_AWAITED}})
        return warnings

    def _read_state(self) -> object:
        with guard.unwatched():
            return self._snapshot() if self._snapshot else None
