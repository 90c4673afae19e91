"""Protects JSON of unknown origin, such as the result of a tool, from the marks of Holdfast.

Holdfast gives keys such as `$unset` a meaning. So each key that begins with `$` is recorded with one more.
"""

from collections.abc import Callable
from typing import Any


def escape(plain: Any) -> Any:
    return _with_keys(plain, lambda key: f"${key}" if key.startswith("$") else key)


def unescape(recorded: Any) -> Any:
    return _with_keys(recorded, lambda key: key.removeprefix("$"))


def _with_keys(plain: Any, change: Callable[[str], str]) -> Any:
    if isinstance(plain, dict):
        return {change(key): _with_keys(value, change) for key, value in plain.items()}
    if isinstance(plain, list):
        return [_with_keys(item, change) for item in plain]
    return plain
