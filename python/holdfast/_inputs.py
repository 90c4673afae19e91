"""What undos, probes and steps with several inputs get and return."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Generic, Literal, TypeVar, TypeVarTuple

T = TypeVar("T")
In = TypeVar("In")
Out = TypeVar("Out", covariant=True)
Ts = TypeVarTuple("Ts")


class Inputs(tuple[*Ts], Generic[*Ts]):
    """The inputs of a step that has several, in the order of its parameters.

    The type of `def greet(greeting: str, name: str) -> str` is `Step[Inputs[str, str], str]`, and its undo gets an
    `Undo[Inputs[str, str], str]`. In JSON, the inputs are an object with the names of the parameters.
    """


@dataclass(frozen=True)
class Undo(Generic[In, Out]):
    """The input of an undo, which is a step that reverses the effect of another one.

    Attributes:
        input: The input of the step that is undone.
        key: The idempotency key of that step.
        output: Its output. It is None if the step has not completed, or if its output is of another type.
    """

    input: In
    key: str
    output: Out | None = None


@dataclass(frozen=True)
class Probe(Generic[In]):
    """The input of a probe, which is a step that looks for the effect of another step before that is repeated.

    Attributes:
        input: The input of that step.
        key: Its idempotency key.
    """

    input: In
    key: str


@dataclass(frozen=True)
class Found(Generic[Out]):
    """The answer of a probe, such as `Found("done", receipt)` or `Found("absent")`.

    Attributes:
        finding: With "done", the step has had its effect, and is not repeated. With "absent", it is repeated. With
            "unsure", the run pauses until a person decides.
        output: The output of the step, if it is done.
    """

    finding: Literal["done", "absent", "unsure"]
    output: Out | None = None

    def to_json(self) -> object:
        """Returns the JSON format that the answer of a probe has in every language."""
        return {"Done": self.output} if self.finding == "done" else self.finding.capitalize()

    @classmethod
    def from_json(cls, value: Any) -> Found[Any]:
        """Reads what `to_json` has returned."""
        return cls("done", value["Done"]) if isinstance(value, dict) else cls(value.lower())
