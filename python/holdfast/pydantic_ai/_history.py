"""`History`: the messages of a conversation as a value that Holdfast can record."""

from collections.abc import Iterable
from typing import Any, Self

from pydantic_ai.messages import ModelMessage, ModelMessagesTypeAdapter

from ._escaping import escape, unescape


class History:
    """The messages of a conversation, for the state of an entity or of a fold, or for the output of a run.

    Do not use it as the input of a step or a child run: the times in its messages differ in a replay.

    Args:
        messages: What `all_messages()` of the agent's result returns.
    """

    def __init__(self, messages: Iterable[ModelMessage] = ()) -> None:
        self._plain: list[Any] = escape(ModelMessagesTypeAdapter.dump_python(list(messages), mode="json"))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, History) and self._plain == other._plain

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return f"<History of {len(self._plain)} messages>"

    def messages(self) -> list[ModelMessage]:
        """Returns the messages, for the argument `message_history` of the agent."""
        return ModelMessagesTypeAdapter.validate_python(unescape(self._plain))

    def to_json(self) -> list[Any]:
        """Returns the messages as plain JSON."""
        return self._plain

    @classmethod
    def from_json(cls, plain: list[Any]) -> Self:
        """Reads what `History.to_json` has returned."""
        history = cls()
        history._plain = plain
        return history
