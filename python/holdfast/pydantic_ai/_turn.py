"""`Turn`: follows the tool calls of one question, so that a chat can keep them if the answer fails."""

import asyncio
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

from pydantic_ai import ModelMessage, ModelResponse, RunContext, TextPart, ToolCallPart, ToolReturnPart
from pydantic_ai.capabilities import AbstractCapability
from pydantic_ai.exceptions import AgentRunError, UserError
from pydantic_ai.messages import repair_messages

from .._errors import Fail
from ._times import use_recorded_times

_UNKNOWN = "The tool call was interrupted. It may have had its effect."
NO_ANSWER = "(I was interrupted, and could not finish this answer.)"

_is_in_tool = ContextVar("holdfast_agent_is_in_tool", default=False)


@dataclass
class Turn(AbstractCapability[Any]):
    called_tools: list[str] = field(default_factory=list)
    _notes: dict[str, str] = field(default_factory=dict)
    """What the model learns about a call that has no result, by its ID."""
    _running: list[asyncio.Task[Any]] = field(default_factory=list)

    @classmethod
    def get_serialization_name(cls) -> None:
        return None

    async def wrap_tool_execute(
        self, ctx: RunContext[Any], *, call: ToolCallPart, tool_def: Any, args: Any, handler: Any
    ) -> Any:
        """A failure waits for the other calls of its response. Pydantic AI would cancel them halfway."""
        if _is_in_tool.get():  # the tool that makes this call waits for it
            return await handler(args)
        task = asyncio.current_task()
        assert task, "a coroutine runs in a task"
        self._notes[call.tool_call_id] = _UNKNOWN
        self.called_tools.append(call.tool_name)
        self._running.append(task)
        token = _is_in_tool.set(True)
        try:
            return await handler(args)
        except (Fail, AgentRunError, UserError) as error:
            self._notes[call.tool_call_id] = f"The tool call has failed: {error}"
            failure = error
        finally:
            _is_in_tool.reset(token)
            self._running.remove(task)
        if self._running:
            await asyncio.wait(self._running)
        raise failure

    def closed(self, messages: list[ModelMessage]) -> list[ModelMessage]:
        """Gives each call a result and the question an answer, which providers require before the next question."""
        use_recorded_times(messages := repair_messages(messages))
        *earlier, last = messages
        if isinstance(last, ModelResponse):
            return [*earlier, last]
        results = replace(last, parts=[self._with_note(part) for part in last.parts])
        return [*earlier, results, ModelResponse([TextPart(NO_ANSWER)], timestamp=last.timestamp or datetime.now(UTC))]

    def _with_note(self, part: Any) -> Any:
        if type(part) is ToolReturnPart and part.outcome == "interrupted":
            return replace(part, content=self._notes.get(part.tool_call_id, "The tool was not called."))
        return part
