"""The base of the generated results in `_results`, and the results that are written by hand."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar, Generic, Literal, Self, get_args, get_origin, get_type_hints

from ._inputs import T


class Status(StrEnum):
    """The status of a run. Each member equals its value as a string."""

    SCHEDULED = "scheduled"
    """It waits for its start time, for further starts or items, or for an earlier run with its serial key."""
    READY = "ready"
    """It waits for a worker."""
    RUNNING = "running"
    """A worker executes its function or one of its steps."""
    WAITING = "waiting"
    """It waits for a timer, a signal, a child run or the next attempt of a step."""
    PAUSED = "paused"
    """It waits until a person resumes it."""
    QUARANTINED = "quarantined"
    """Its code has a bug or does not fit its journal. It continues with corrected code."""
    UNDOING = "undoing"
    """It undoes its steps before it ends."""
    COMPLETED = "completed"
    """It has ended with an output."""
    FAILED = "failed"
    """It has ended with a failure."""
    CANCELLED = "cancelled"
    """It was cancelled, and has undone its steps."""
    TERMINATED = "terminated"
    """It was ended at once, without its undos."""
    TIMED_OUT = "timed_out"
    """It has exceeded its timeout, and has undone its steps."""

    @property
    def has_ended(self) -> bool:
        """Whether the run is over."""
        return self in (Status.COMPLETED, Status.FAILED, Status.CANCELLED, Status.TERMINATED, Status.TIMED_OUT)


class Explanation(str):
    """A sentence that says what a run is doing, or why it does not continue.

    Attributes:
        evidence: The facts from which the sentence follows.
    """

    evidence: list[str]

    @classmethod
    def _read(cls, answer: dict[str, Any]) -> Self:
        explanation = cls(answer["sentence"])
        explanation.evidence = answer["evidence"]
        return explanation


class Resource(dict[str, Any]):
    """An object of the HTTP API. As a dictionary it has the JSON, and its attributes have the types of Python."""

    _keys: ClassVar[dict[str, str]] = {}
    """The keys of the attributes that cannot have the same name."""

    if not TYPE_CHECKING:  # a type checker would accept every attribute

        def __getattr__(self, name: str) -> Any:
            hints = _hints_of(type(self))
            if name not in hints:
                raise AttributeError(f"{type(self).__name__} has no attribute {name}")
            return _typed(self.get(self._keys.get(name, name)), hints[name])

    def __dir__(self) -> list[str]:
        return [*super().__dir__(), *_hints_of(type(self))]


@cache
def _hints_of(cls: type) -> dict[str, Any]:
    return {name: hint for name, hint in get_type_hints(cls).items() if not name.startswith("_")}


def _typed(plain: Any, hint: Any) -> Any:
    if plain is None:
        return None
    if get_origin(hint) is list:
        return [_typed(item, get_args(hint)[0]) for item in plain]
    if type(None) in get_args(hint):
        return _typed(plain, get_args(hint)[0])
    if hint is datetime:
        return datetime.fromisoformat(plain)
    return hint(plain) if isinstance(hint, type) and issubclass(hint, Resource | Status) else plain


class Intent(Resource):
    """An operation that a workflow has requested. Its other keys depend on its `kind`, as in the HTTP API."""

    entry: int
    kind: str
    name: str
    occurrence: int
    scope: str
    digest: str | None


class Outcome(Resource):
    """How the operation with the number `entry` has ended. It has a `value`, or a `code` and a `message`."""

    entry: int
    kind: Literal["done", "failed", "fired", "timed_out", "cancelled", "request"]
    value: Any
    code: str | None
    message: str | None
    attempts: int | None


@dataclass(frozen=True, kw_only=True)
class StreamBatch(Generic[T]):
    """Pieces that were emitted together. `Run.read` yields them.

    Attributes:
        pieces: The pieces, in their order.
        position: Pass it as `after` to continue after this batch. The positions of a run sort as strings.
        at: When the cluster has stored the batch.
        step: The name of the step or undo that has emitted it. It is None if the workflow function has.
        entry: The number of that step in the journal, which differs between two calls of one step.
        is_retry: Another attempt at the step begins with this batch, so the earlier batches of this `entry` are void.
        is_truncated: The batches before this one are deleted. Only the first batch of a read without `after` has this.
    """

    pieces: list[T]
    position: str
    at: datetime
    step: str | None
    entry: int | None
    is_retry: bool
    is_truncated: bool


@dataclass(frozen=True)
class StreamToken:
    """Lets a web page read one stream. `Run.stream_token` returns it.

    Attributes:
        token: The value of the parameter `token` in the URL of the stream.
        expires: When the token stops working.
    """

    token: str
    expires: datetime
