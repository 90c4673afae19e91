"""`HoldfastDurability`: connects the interface that Pydantic AI has for engines with `Cx`."""

from collections.abc import AsyncIterable, Callable, Collection, Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any

from pydantic_ai import AgentRunResult, AgentStreamEvent, RunContext, ToolCallPart, ToolDefinition, UserError
from pydantic_ai.agent import AbstractAgent, EventStreamHandler
from pydantic_ai.durable_exec import (
    BaseDurabilityCapability,
    DurabilityEngineSpec,
    conversation_id_from_run_id,
)
from pydantic_ai.models import Model
from pydantic_ai.providers import infer_provider_class
from pydantic_ai.tools import AgentDepsT

from .._context import warn_once
from .._names import Stream
from .._options import StepOptions
from ._limiters import limit_each_run_separately
from ._outputs import Codec
from ._responses import checked
from ._scope import current_attempt, current_cx, is_in_workflow
from ._settings import Settings
from ._steps import Steps, name_for_model
from ._times import use_recorded_times
from ._tokens import emitting
from ._unrecorded import warn_of_varying_defaults
from ._waits import TokenWaiter


class HoldfastDurability(BaseDurabilityCapability[AgentDepsT]):
    """A capability that makes each call of a model or a tool a step, while the agent runs inside `with durable(cx):`.

    Outside of a workflow it does nothing. The agent needs a `name`, with which the names of its steps begin.

    Args:
        tokens: The stream that gets the text of the model while it answers.
        model_steps: The options of the steps that call a model. A status 429 closes their first `limit`, which is
            `model.NAME` by default, with the name of the model.
        tool_steps: The options of all other steps.
        by_tool: Options for single tools, by their names. They are added to `tool_steps`. A tool that is
            `at_most_once` has one attempt, unless it has a `retry` here.
        workflow_tools: The names of async tools that are workflow code instead of steps. Such a tool does no I/O, and
            uses `current_cx()`, for example to send a request to an entity.
        idempotency_header: The HTTP header in which each request to a model gets the idempotency key of its step.
        models: Further models that a run may choose by these names.
        event_stream_handler: Gets the events of the agent, inside of steps.
        name: Replaces the name of the agent in the names of steps.

    Raises:
        TypeError: A step has the option `queue`.
    """

    engine_spec = DurabilityEngineSpec(
        engine_name="Holdfast",
        durable_unit_noun="step",
        durable_container_noun="workflow",
        codec=Codec(),
        serialization_failure=lambda cause: UserError(f"the result cannot be recorded as JSON: {cause}"),
        # A workflow function has no I/O, so each step connects on its own.
        toolset_lifecycles={
            "function": "enter-outside-durable",
            "mcp": "enter-outside-durable",
            "dynamic": "enter-never",
        },
        unsupported_runtime_toolset_kinds=frozenset({"function", "mcp", "dynamic"}),
        thread_wakeable_loop=False,
        _records_unit_failures=True,
    )
    _records_wrapper_toolset_leaves = True

    def __init__(
        self,
        *,
        tokens: Stream[str] | None = None,
        model_steps: StepOptions | None = None,
        tool_steps: StepOptions | None = None,
        by_tool: Mapping[str, StepOptions] | None = None,
        workflow_tools: Collection[str] = (),
        idempotency_header: str | None = None,
        models: Mapping[str, Model] | None = None,
        event_stream_handler: EventStreamHandler[AgentDepsT] | None = None,
        name: str | None = None,
    ) -> None:
        super().__init__(models=models, event_stream_handler=event_stream_handler, name=name)
        if "heartbeat" in (model_steps or {}) and event_stream_handler is None:
            warn_once("a model sends no heartbeats, so the heartbeat of model_steps ends each long answer; use timeout")
        self._tokens = tokens
        self._settings = Settings(
            model=model_steps or {},
            tools=tool_steps or {},
            by_tool=by_tool or {},
            workflow_tools=frozenset(workflow_tools),
            idempotency_header=idempotency_header,
        )

    def _bind_to_agent(self, agent: AbstractAgent[AgentDepsT, Any]) -> None:
        super()._bind_to_agent(agent)
        limit_each_run_separately(agent, self.name)
        if self.default_model_id:
            # Otherwise the first run imports the provider's library, and blocks its workflow function for seconds.
            with suppress(ValueError, ImportError):  # a capability may give the name another meaning
                infer_provider_class(self.default_model_id.partition(":")[0])

    @property
    def in_durable_context(self) -> bool:
        return is_in_workflow()

    def get_durable_operation_backend(self) -> Steps:
        return Steps(self.name, self._settings)

    def external_event_waiter(self) -> TokenWaiter:
        return TokenWaiter(self.name, self._settings.tools)

    def get_default_run_id(self) -> str | None:
        return str(current_cx().uuid()) if is_in_workflow() else None

    def get_default_conversation_id(self, run_id: str) -> str | None:
        return conversation_id_from_run_id(run_id) if is_in_workflow() else None

    def get_run_clock(self) -> Callable[[], datetime] | None:
        return current_cx().now if is_in_workflow() else None

    async def _patched(self, patch_id: str) -> bool:
        return current_cx().patched(patch_id)

    def get_wrapper_model(self, model: Model) -> Model | None:
        return checked(model)

    async def prepare_tools(self, ctx: RunContext[AgentDepsT], tool_defs: list[ToolDefinition]) -> list[ToolDefinition]:
        if self._settings.by_tool and self.agent and is_in_workflow():
            self._settings.check_names(self.name, self.agent.toolsets, tool_defs)
        return await super().prepare_tools(ctx, tool_defs)

    async def wrap_tool_execute(
        self, ctx: RunContext[AgentDepsT], *, call: ToolCallPart, args: Any, **rest: Any
    ) -> Any:
        if is_in_workflow():
            warn_of_varying_defaults(args)
        token = name_for_model.set(call.tool_name)
        try:
            return await super().wrap_tool_execute(ctx, call=call, args=args, **rest)
        finally:
            name_for_model.reset(token)

    async def after_output_validate(self, ctx: RunContext[AgentDepsT], *, output_context: Any, output: Any) -> Any:
        if is_in_workflow():
            warn_of_varying_defaults(output)
        return output

    async def after_run(self, ctx: RunContext[AgentDepsT], *, result: AgentRunResult[Any]) -> AgentRunResult[Any]:
        if is_in_workflow():
            use_recorded_times(result.new_messages())
        return result

    def _realtime_uncalled_hooks(self) -> tuple[str, ...]:
        """A realtime session runs outside of workflows, so it need not warn that it skips the hooks above."""
        return self._realtime_uncalled_hooks_overriding(HoldfastDurability)

    @property
    def has_wrap_run_event_stream(self) -> bool:
        """Whether the agent asks its model for a stream."""
        return super().has_wrap_run_event_stream or (self._tokens is not None and is_in_workflow())

    def _model_stream_event_handler(self) -> EventStreamHandler[AgentDepsT] | None:
        """Unlike `event_stream_handler`, this adds no step for each of the agent's other events."""
        own_handler, tokens, attempt = super()._model_stream_event_handler(), self._tokens, current_attempt()
        if tokens is None or attempt is None:
            return own_handler

        async def handle(ctx: RunContext[Any], events: AsyncIterable[AgentStreamEvent]) -> None:
            emitted = emitting(events, attempt, tokens)
            if own_handler:
                await own_handler(ctx, emitted)
            async for _ in emitted:  # the handler may have returned early
                pass

        return handle
