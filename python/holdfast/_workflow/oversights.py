"""Finds mistakes that raise nothing, such as a missing `await`, or a step that changes the state of its entity."""

import inspect
from collections.abc import Callable, Coroutine
from typing import Any

from .._host import wire
from . import guard
from .closures import Closure, Loops

_NOT_AWAITED = "nothing has awaited it, so it has not happened"
_PASS_AS_INPUT = "pass it as an input, as in cx.run(name, lambda row: …, row)"
_CHANGED_STATE = (
    "a function of cx.run has changed the state, which a replay after a crash does not repeat; "
    "return the value, and assign it in the handler"
)


class Oversights:
    def __init__(self) -> None:
        self.unstarted: dict[int, Coroutine[Any, Any, Any]] = {}
        """The coroutines of operations that have not begun, by the `id` of their actions."""
        self.loops: Loops | None = None
        """Exists from the first call of `cx.run` on."""
        self._beginning: dict[Closure, str] = {}
        """The calls of `cx.run` that begin in this turn and use a list or a dictionary, with their places."""
        self._reports: list[wire.Action] = []
        self._reported: set[str] = set()
        self._snapshot: Callable[[], object] | None = None
        self._state_after_turn: object = None
        self._has_state_changed = False

    def warn(self, what: str, why: str) -> None:
        """Gives the run a warning at the end of this turn, unless it has one about the same thing."""
        if what not in self._reported:
            self._reported.add(what)
            self._reports.append({"warn": {"left_out": what, "reason": why}})

    def note_mistake(self, what: str, why: str) -> None:
        """Like `warn`, for code that is certainly wrong. It also fails tests."""
        if what not in self._reported:
            self._reports.append({"fail_tests": {"why": f"{what}: {why}"}})
        self.warn(what, why)

    def note_call(self, closure: Closure, input: str) -> None:
        self.loops = self.loops or Loops()
        self.loops.add(closure, input)

    def note_begin(self, closure: Closure, at: str) -> None:
        closure.has_begun = True
        if closure.first_items:
            self._beginning[closure] = at

    def note_end(self, closure: Closure, at: str) -> None:
        self._beginning.pop(closure, None)
        self._warn_of_variables(closure.changed_variables(), at)

    def _warn_of_variables(self, names: list[str], at: str) -> None:
        for name in names:
            why = f"it has changed before the step has ended, so an attempt may see a later value; {_PASS_AS_INPUT}"
            self.warn(f"variable {name} of cx.run at {at}", why)

    def watch_state(self, snapshot: Callable[[], object]) -> None:
        self._snapshot = snapshot

    def begin_turn(self) -> None:
        """No code of the handler runs between two turns, so a change in that time comes from a step."""
        if self._state_after_turn is not None:
            self._has_state_changed = self._read_state() != self._state_after_turn

    def end_turn(self, *, has_returned: bool, has_closures: bool) -> list[wire.Action]:
        while self._beginning:  # after this turn, a change may come from the step itself
            closure, at = self._beginning.popitem()
            self._warn_of_variables(closure.variables_with_lost_items(), at)
        warnings, self._reports = self._reports, []
        if self.loops:
            self.loops.end_turn()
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
