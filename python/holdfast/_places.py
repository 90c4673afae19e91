"""Finds the file and the line in the program's own code for a call or an exception."""

import inspect
import os
import site
import sys
import sysconfig
import traceback
from collections.abc import Iterable
from functools import cache
from types import FrameType
from typing import Any

_OWN = (os.path.dirname(__file__) + os.sep, os.path.dirname(os.__file__) + os.sep, "<frozen ", "<string>")
_INSTALLED = (*site.getsitepackages(), site.getusersitepackages(), sysconfig.get_path("purelib"))


@cache
def _rank(file: str) -> int:
    """0 for the program, 1 for an installed package, which may be the program too, 2 for Python and Holdfast."""
    if file.startswith(_INSTALLED) and not file.startswith(_OWN[0]):
        return 1
    return 2 if file.startswith(_OWN) else 0


def _innermost(frames: Iterable[tuple[FrameType, int]]) -> str:
    best, place = 2, "an unknown place"
    for frame, line in frames:
        if (rank := _rank(frame.f_code.co_filename)) < best:
            best, place = rank, f"{frame.f_code.co_filename}:{line}"
            if rank == 0:
                break
    return place


def place_of(frame: FrameType | None = None) -> str:
    """Where a thread is. By default, it is this one."""
    return _innermost(traceback.walk_stack(frame or sys._getframe(1)))


def place_of_coroutine(coroutine: object) -> str:
    """Where a coroutine waits."""
    frames = []
    while frame := getattr(coroutine, "cr_frame", None):
        frames.append((frame, frame.f_lineno))
        coroutine = getattr(coroutine, "cr_await", None)
    return _innermost(reversed(frames))


def place_of_code(function: Any) -> str:
    """Where a function is defined."""
    code = getattr(inspect.unwrap(function), "__code__", None)
    return f"{code.co_filename}:{code.co_firstlineno}" if code else repr(function)


def text_of(value: object) -> str:
    """Works even if the `__str__` of the value does not."""
    try:
        return str(value)
    except Exception as cause:
        return f"<its text cannot be read: {type(cause).__name__}>"


def describe(error: BaseException) -> str:
    """The place comes first, because the cluster cuts long texts."""
    place = _innermost(reversed(list(traceback.walk_tb(error.__traceback__))))
    cause = error.__cause__ if error.__cause__ and text_of(error.__cause__) not in text_of(error) else None
    text = f"{type(error).__name__} at {place}: {text_of(error)}"
    return f"{text}: {text_of(cause)}" if cause else text
