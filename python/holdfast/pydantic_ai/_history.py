"""`History`: the messages of a conversation as a value that Holdfast can record."""

import asyncio
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Generic, Self

from pydantic_ai import UserContent, capture_run_messages
from pydantic_ai.agent import AbstractAgent
from pydantic_ai.messages import ModelMessage, ModelMessagesTypeAdapter, ModelRequest, UserPromptPart

from .._context import warn_once
from .._errors import Fail
from .._inputs import T
from .._workflow import guard
from .._workflow.cx import Cx
from ._escaping import escape, unescape
from ._scope import durable
from ._shortening import Message, halves, shortened, without_contents
from ._turn import Turn

# The state of an entity has at most 2 MiB, and needs room for other fields.
_BYTES_MAX = 1536 * 1024
# The codes with which a provider refuses what the messages contain.
_REFUSED_CONTENT = re.compile(r"MODEL_(CONTEXT_WINDOW.*|REQUEST_REJECTED_ERROR|.*_(400|413|422))")


@dataclass
class Answer(Generic[T]):
    """How a question of `History.ask` has ended. A handler can return it as its reply.

    Attributes:
        output: The output of the agent, or None after a failure.
        failure: The code of the failure, such as `USAGE_LIMIT_EXCEEDED`, or None if the agent has answered.
        message: The cause of the failure, for people.
    """

    output: T | None = None
    failure: str | None = None
    message: str = ""


class History:
    """The messages of a conversation, for the state of an entity or of a fold, or for the output of a run.

    Do not use it as the input of a step or a child run: the times in its messages differ in a replay.

    Args:
        messages: What `all_messages()` of the agent's result returns.
    """

    def __init__(self, messages: Iterable[ModelMessage] = ()) -> None:
        with guard.unwatched():
            self._plain: list[Any] = escape(ModelMessagesTypeAdapter.dump_python(list(messages), mode="json"))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, History) and self._plain == other._plain

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return f"<History of {len(self._plain)} messages>"

    async def ask(
        self,
        cx: Cx,
        agent: AbstractAgent[Any, T],
        question: str | Sequence[UserContent],
        *,
        bytes_max: int = 512 * 1024,
        **options: Any,
    ) -> Answer[T]:
        """Runs the agent on this conversation and a new question, and adds the new messages to the conversation.

        It returns a failure instead of raising it, because an entity discards its state if a handler raises. After a
        failure or a lost race, the turn stays if it has called a tool, so that the model knows what has happened.

        If the provider refuses the messages, it asks again without the results of tools and without files, and then
        without the older half of the messages, until none is left. They are forgotten only if that helps.

        Args:
            cx: The `Cx` of the handler or the workflow function.
            agent: An agent with the capability `HoldfastDurability`.
            question: The prompt of the user.
            bytes_max: If the messages grow beyond this size as JSON, the oldest turns are deleted.
            **options: Further arguments of `agent.run`, such as `deps` and `usage_limits`.
        """
        if not 0 <= bytes_max <= _BYTES_MAX:
            raise ValueError(f"bytes_max is {bytes_max}, but a state only has room for 0 to {_BYTES_MAX}")
        capabilities = options.pop("capabilities", None) or ()
        earlier, shorter_ones = self, _shorter_versions(cx, self._plain)
        while True:
            turn = Turn()
            try:
                with durable(cx), capture_run_messages() as messages:
                    _verify_question(question)
                    result = await agent.run(
                        question, message_history=earlier.messages(), capabilities=[*capabilities, turn], **options
                    )
            except (Fail, asyncio.CancelledError) as error:
                if turn.called_tools:
                    _warn_if_cancelled(cx, turn.called_tools)
                    with guard.unwatched():
                        self._keep(turn.closed(messages), bytes_max)
                if not isinstance(error, Fail):
                    raise
                may_help = not turn.called_tools and _REFUSED_CONTENT.fullmatch(error.code)
                if not may_help or (shorter := next(shorter_ones, None)) is None:
                    return Answer(failure=error.code, message=error.message)
                warn_once("chat %s asks again with a shorter history after %s", cx.run_id, error.code)
                earlier = self.from_json(shorter)
            else:
                self._keep(result.all_messages(), bytes_max)
                return Answer(result.output)

    def _keep(self, messages: list[ModelMessage], bytes_max: int) -> None:
        with guard.unwatched():
            self._plain = shortened(History(messages)._plain, bytes_max)

    def messages(self) -> list[ModelMessage]:
        """Returns the messages, for the argument `message_history` of the agent."""
        with guard.unwatched():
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


def _shorter_versions(cx: Cx, messages: list[Message]) -> Iterator[list[Message]]:
    """The versions that keep all tool calls come first, so that the model still knows what it has done."""
    if not (messages and cx.patched("holdfast.shorter-history")):
        return
    with guard.unwatched():
        with_calls = without_contents(messages)
    if with_calls and cx.patched("holdfast.history-without-contents"):
        yield from with_calls
    yield from halves(messages)


def _verify_question(question: str | Sequence[UserContent]) -> None:
    """A question that no history can store is a mistake of its user, which must not quarantine the chat."""
    try:
        History([ModelRequest([UserPromptPart(question)])]).messages()
    except ValueError as cause:
        raise Fail("PROMPT_INVALID", str(cause)) from cause


def _warn_if_cancelled(cx: Cx, tools: list[str]) -> None:
    """An entity discards the state of a cancelled request, unlike that of one in which `ask` has only lost a race."""
    if cx._function.is_handler and cx._function._cancelled is not None:
        names = ", ".join(dict.fromkeys(tools))
        warn_once("chat %s forgets the cancelled request %s, which has called %s", cx.run_id, cx.request_id, names)
