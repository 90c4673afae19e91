"""`Closure`: the step of one call of `cx.run`, whose function may use variables of the workflow function.

Python reads such a variable when the step runs, which is later than the call. All lambdas that one loop creates would
see its last value.
"""

import dis
from collections import defaultdict
from collections.abc import Callable, Hashable
from contextlib import suppress
from functools import cache
from itertools import chain, islice
from operator import is_not
from types import CellType, CodeType, FunctionType
from typing import Any

from .._definitions.steps import Step

# A loop may pass one long list to thousands of calls.
_ITEMS_WATCHED_MAX = 16


class Closure(Step[Any, Any]):
    def __init__(self, name: str, function: Callable[..., Any]) -> None:
        super().__init__(name, function)
        assert self._signature, "it has code"
        self._signature.check_attempt()
        self.has_begun = False
        self._cells: dict[str, CellType] = {}
        self._values: dict[str, object] = {}
        """What the variables that the function only reads had at the call."""
        if isinstance(function, FunctionType) and function.__closure__:
            code = function.__code__
            self._cells = dict(zip(code.co_freevars, function.__closure__, strict=True))
            for variable in self._cells.keys() - _assigned_in(code):
                with suppress(ValueError):  # it has no value yet
                    self._values[variable] = self._cells[variable].cell_contents
        self.first_items = {name: items for name, value in self._values.items() if (items := _first_items(value))}
        """What the lists and dictionaries among these values began with at the call."""

    def variables_with_lost_items(self) -> list[str]:
        """New items at the end do not count, because branches often collect their results in one list."""
        return sorted(name for name, items in self.first_items.items() if _has_lost(self._values[name], items))

    def changed_variables(self) -> list[str]:
        return sorted(name for name, value in self._values.items() if not _holds(self._cells[name], value))

    def likeness(self, input: str) -> Hashable | None:
        """Is equal for calls that do exactly the same, however their variables change. None if that is not certain."""
        function = self.function
        if (
            not (self._values and isinstance(function, FunctionType))
            or function.__defaults__
            or function.__kwdefaults__
        ):
            return None
        code = function.__code__
        return code, input if self._signature and self._signature.parameters else "", *map(id, self._cells.values())

    def keep_values(self) -> None:
        """Replaces the function by one whose variables stay as they were at the call, also those of outer loops."""
        shared: Any = self.function
        self._cells |= {name: CellType(value) for name, value in self._values.items()}
        self.function = FunctionType(shared.__code__, shared.__globals__, closure=tuple(self._cells.values()))


class Loops:
    """Gives the calls of one loop the values that they were made with.

    It changes only calls that nothing else tells apart, because another program may rely on the later value.
    """

    def __init__(self) -> None:
        self._alike: dict[Hashable, list[Closure]] = {}
        """The calls that have not begun, and that still share their variables."""

    def add(self, closure: Closure, input: str) -> None:
        if (likeness := closure.likeness(input)) is None:
            return
        calls = self._alike.setdefault(likeness, [])
        if calls and calls[-1].changed_variables():
            for earlier in calls:
                if not earlier.has_begun:
                    earlier.keep_values()
            calls.clear()
        calls.append(closure)

    def end_turn(self) -> None:
        """A step that has begun may be running in a thread, so it is too late to replace its function."""
        waiting = {likeness: [one for one in calls if not one.has_begun] for likeness, calls in self._alike.items()}
        self._alike = {likeness: calls for likeness, calls in waiting.items() if calls}


def _holds(cell: CellType, value: object) -> bool:
    try:
        return cell.cell_contents is value
    except ValueError:  # the variable was deleted
        return False


def _first_items(value: Any) -> tuple[object, ...] | None:
    """Runs no code of the program, as the methods of a subclass would be."""
    if type(value) is list:
        return tuple(value[:_ITEMS_WATCHED_MAX])
    if type(value) in (dict, defaultdict):
        with suppress(RuntimeError):  # a step changes it in another thread
            return tuple(chain.from_iterable(islice(value.items(), _ITEMS_WATCHED_MAX)))
    return None


def _has_lost(value: object, earlier: tuple[object, ...]) -> bool:
    items = _first_items(value)
    return items is not None and (len(items) < len(earlier) or any(map(is_not, earlier, items)))


@cache
def _assigned_in(code: CodeType) -> frozenset[str]:
    """The variables that a function changes itself, with `nonlocal`."""
    own = (one.argval for one in dis.get_instructions(code) if one.opname in ("STORE_DEREF", "DELETE_DEREF"))
    return frozenset(own).union(*(_assigned_in(inner) for inner in code.co_consts if isinstance(inner, CodeType)))
