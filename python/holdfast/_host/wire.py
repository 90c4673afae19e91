"""The messages of the host. Type checkers read their types in `wire.pyi`.

They appear only in annotations, so no program has to wait for a hundred classes to be built.
"""

from typing import Any


def __getattr__(name: str) -> object:
    if not name[:1].isupper():
        raise AttributeError(name)
    return Any
