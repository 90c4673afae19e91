"""What the wire formats have in common."""

import json
from collections.abc import Iterator
from typing import Protocol

from .replies import Answer, Json


class Format(Protocol):
    """The interface of a wire format's module."""

    CONTENT: str  # the field of a whole answer that has its content
    QUOTA_STATUS: int
    QUOTA: Json
    ERROR_EVENT: str

    def turn(self, body: Json) -> int: ...
    def has_reasoning(self, body: Json, earlier: Answer) -> bool: ...
    def whole(self, answer: Answer) -> Json: ...
    def stream(self, answer: Answer) -> Iterator[str]: ...
    def error(self, status: int, message: str) -> Json: ...


def data_event(data: Json) -> str:
    return f"data: {json.dumps(data)}\n\n"


def named_event(name: str, /, **fields: object) -> str:
    return f"event: {name}\n" + data_event({"type": name, **fields})
