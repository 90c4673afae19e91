"""Finds an undo that returns before its call of `once`, because it has no output.

Only `once` knows the database, in which a step without an output may have committed.
"""

import inspect
from collections.abc import Callable
from contextlib import suppress
from types import FunctionType
from typing import Any
from weakref import WeakSet

from .._context import warn_once
from .._errors import Stopped
from .._source_lines import source_line_of_code
from .attempt import Attempt

once_functions = WeakSet[Callable[..., Any]]()
"""The functions that `once` has returned."""


def warn_of_skipped_once(attempt: Attempt, undo: Callable[..., Any]) -> None:
    if not once_functions or attempt._has_used_once or not _names_once_function(undo):
        return
    with suppress(Stopped):
        if attempt._output_of_step() is None:
            warn_once(
                f"undo {attempt.step} at {source_line_of_code(undo)} has got no output, and has returned without "
                "calling `once`; its step may have committed all the same, so read the output inside of `once`, which "
                "finds it in the row"
            )


def _names_once_function(undo: Callable[..., Any]) -> bool:
    try:
        variables = inspect.getclosurevars(inspect.unwrap(undo))
    except (TypeError, ValueError):  # it is another kind of callable, or one of its variables has no value
        return False
    named = (*variables.nonlocals.values(), *variables.globals.values())
    return any(type(value) is FunctionType and value in once_functions for value in named)
