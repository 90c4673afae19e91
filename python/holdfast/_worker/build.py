"""Names the build of a worker, by which people tell which deploy has broken something."""

import hashlib
import inspect
import os
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from .._source_lines import is_file_of_program


def build_of(named: object, functions: Iterable[Callable[..., Any]]) -> str:
    """The program may name it, and so may the environment. Otherwise it is seven digits of a digest of the code."""
    name = str(named or "").strip() or os.environ.get("HOLDFAST_BUILD", "").strip()
    if name:
        return name
    digests = sorted({hashlib.sha256(source).digest() for source in _sources(functions)})
    return hashlib.sha256(b"".join(digests)).hexdigest()[:7]


def _sources(functions: Iterable[Callable[..., Any]]) -> Iterator[bytes]:
    """The imported files of the program, without their paths, which differ between machines.

    An installed package belongs to the program if it has one of these functions.
    """
    packages = set()
    for function in functions:
        module = getattr(function, "__module__", None) or ""
        packages.add(module.partition(".")[0])
        if not _file_of(sys.modules.get(module)):
            with suppress(OSError, TypeError):
                yield inspect.getsource(function).encode(errors="replace")  # a cell of a notebook
    for name, loaded in list(sys.modules.items()):
        file = _file_of(loaded)
        if file and (name.partition(".")[0] in packages or is_file_of_program(file)):
            with suppress(OSError):
                yield Path(file).read_bytes()


def _file_of(module: object) -> str | None:
    """Looks into the namespace itself, because a lazy module would be imported by any attribute."""
    try:
        file = object.__getattribute__(module, "__dict__").get("__file__")
    except AttributeError:
        return None
    return file if isinstance(file, str) else None
