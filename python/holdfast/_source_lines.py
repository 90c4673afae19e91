"""Finds the file and the line in the program's own code for a call, and describes exceptions."""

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

from ._errors import leaves_of

# The cluster keeps 2 KiB of a message, and 4 KiB of a traceback.
_TEXT_CHARACTERS_MAX = 1500
_TRACEBACK_BYTES_MAX = 4000
_LINE_CHARACTERS_MAX = 300

_OWN = (os.path.dirname(__file__) + os.sep, os.path.dirname(os.__file__) + os.sep, "<frozen ", "<string>")
_INSTALLED = (*site.getsitepackages(), site.getusersitepackages(), sysconfig.get_path("purelib"))


@cache
def _rank(file: str) -> int:
    """0 for the program, 1 for an installed package, which may be the program too, 2 for Python and Holdfast."""
    if file.startswith(_INSTALLED) and not file.startswith(_OWN[0]):
        return 1
    return 2 if file.startswith(_OWN) else 0


def is_file_of_program(file: str) -> bool:
    return _rank(file) == 0


def is_in_program(frame: FrameType) -> bool:
    return _rank(frame.f_code.co_filename) == 0


def _innermost(frames: Iterable[tuple[FrameType, int]]) -> str:
    best, place = 2, "an unknown place"
    for frame, line in frames:
        if (rank := _rank(frame.f_code.co_filename)) < best:
            best, place = rank, f"{frame.f_code.co_filename}:{line}"
            if rank == 0:
                break
    return place


def source_line_of(frame: FrameType | None = None) -> str:
    """Where a thread is. By default, it is this one."""
    first = frame = frame or sys._getframe(1)
    while frame:
        file = frame.f_code.co_filename  # each read of `f_code` calls the audit hook
        if not _rank(file):
            return f"{file}:{frame.f_lineno}"
        frame = frame.f_back
    return _innermost(traceback.walk_stack(first))


def source_line_of_coroutine(coroutine: object) -> str:
    """Where a coroutine waits."""
    frames = []
    while frame := getattr(coroutine, "cr_frame", None):
        frames.append((frame, frame.f_lineno))
        coroutine = getattr(coroutine, "cr_await", None)
    return _innermost(reversed(frames))


def source_line_of_code(function: Any) -> str:
    """Where a function is defined."""
    inner = getattr(function, "func", function)
    code = getattr(inspect.unwrap(inner) if hasattr(inner, "__wrapped__") else inner, "__code__", None)
    return f"{code.co_filename}:{code.co_firstlineno}" if code else repr(function)


def text_of(value: object) -> str:
    """Works even if the `__str__` of the value does not."""
    try:
        return str(value)
    except Exception as cause:
        return f"<its text cannot be read: {type(cause).__name__}>"


def describe(error: BaseException) -> str:
    """Returns one line with the message first, because lists show only its beginning."""
    if isinstance(error, BaseExceptionGroup):
        return "; ".join(map(describe, leaves_of(error)))
    text = f"{type(error).__name__}: {text_of(error)}".removesuffix(": ")
    if error.__cause__ and text_of(error.__cause__) not in text:
        text = f"{text}: {text_of(error.__cause__)}"
    if len(text) > _TEXT_CHARACTERS_MAX:
        text = f"{text[:_TEXT_CHARACTERS_MAX]}…"
    place = _innermost(reversed(list(traceback.walk_tb(error.__traceback__))))
    return f"{text} ({place})"


def is_from_program(error: BaseException) -> bool:
    """False if Holdfast has raised it, whose messages have advice of their own."""
    files = [frame.f_code.co_filename for frame, _ in traceback.walk_tb(error.__traceback__)]
    return bool(files) and not files[-1].startswith(_OWN[0])


def traceback_of(error: BaseException, *, with_messages: bool) -> str:
    """Returns what Python would print, from the first call in the program on. A long one loses its middle."""
    first = error.__traceback__
    while first and first.tb_next and _rank(first.tb_frame.f_code.co_filename) == 2:
        first = first.tb_next
    if with_messages:
        parts = traceback.format_exception(type(error), error, first)
    else:
        parts = ["Traceback (most recent call last):\n", *traceback.format_tb(first), type(error).__name__]
    lines = [line[:_LINE_CHARACTERS_MAX] for line in "".join(parts).splitlines()]
    text = "\n".join(lines).encode(errors="replace")
    if len(text) > _TRACEBACK_BYTES_MAX:
        beginning = text[: _TRACEBACK_BYTES_MAX // 4].rpartition(b"\n")[0]
        end = text[-_TRACEBACK_BYTES_MAX * 3 // 4 :].partition(b"\n")[2]
        text = beginning + "\n  […]\n".encode() + end
    return text.decode()
