"""`Steps`: executes each operation of an agent as a step of `cx.run`.

The steps have no input. If they had, the journal would grow with the square of the conversation.
"""

from collections.abc import Callable, Sequence
from contextvars import ContextVar
from copy import deepcopy
from dataclasses import replace
from typing import Any, Literal

from pydantic_ai import ModelSettings, RunContext, RunUsage
from pydantic_ai import durable_exec as ai
from pydantic_ai._unsupported_settings import suppress_warnings
from pydantic_ai.capabilities import AbstractCapability, ModelFallback, RetryOnModelErrors, WrapperCapability

from .._errors import StepFailed
from .._options import StepOptions
from .._step.attempt import Attempt
from .._workflow import guard
from ._errors import deciding_retries, error_of
from ._names import step_name, valid_name
from ._outputs import Output, fingerprint_of
from ._responses import checking_responses
from ._scope import current_attempt, current_cx
from ._settings import Settings
from ._threads import owning_threads
from ._unrecorded import watching_deps

Operation = ai.DurableOperation[Any, Any, Any]
_TOOL_CALLS = (ai.ToolsetCallToolParams, ai.DynamicToolsetCallToolParams)

name_for_model = ContextVar("holdfast_agent_tool", default="")
"""The name by which the model has called the present tool. A toolset may have given it a prefix or another name."""


class _ToAnotherLoop:
    """Passes parameters on unchanged, like the default transport.

    With the default one, a step would open a dynamic toolset, and the workflow function would close it on its own event
    loop, which has no I/O. With any other, each step opens and closes its own.
    """

    def dump(self, params: Any) -> Any:
        return params

    def load(self, payload: Any, *, runtime: object) -> Any:
        return payload


class _Transports(ai.ParameterTransports):
    def dynamic_call(self, toolset: object) -> _ToAnotherLoop:
        return _ToAnotherLoop()


class Steps(ai.DurableOperationBackend[StepOptions]):
    parameter_transports = _Transports()

    def __init__(self, agent: str, settings: Settings) -> None:
        self._agent = agent
        self._settings = settings

    def bind(self, operation: Operation) -> "_Step":
        return _Step(self._agent, self._settings, operation)

    def config_for_tool(self, operation: Operation, *, tool: object, tool_name: str) -> StepOptions | Literal[False]:
        if self._settings.workflow_tools & {tool_name, name_for_model.get()}:
            return False
        return self._settings.of_tool(tool_name, name_for_model.get())

    def registrations(self) -> Sequence[Callable[..., object]]:
        return ()

    def execution_attempt(self) -> int:
        attempt = current_attempt()
        return attempt.number if attempt else 1


class _Step:
    def __init__(self, agent: str, settings: Settings, operation: Operation) -> None:
        self.operation = operation
        self._agent = agent
        self._settings = settings
        self._is_of_model = operation.config_role == "model"
        self._model_name: str = getattr(operation.operation_id, "model_name", "unknown")

    async def __call__(self, params: Any, *, config: Any = None) -> Any:
        is_tool_call = isinstance(params, _TOOL_CALLS)
        name = step_name(self._agent, self.operation.operation_id, params.name if is_tool_call else None)
        options = self._options() if config is None else config
        limit = _first_limit(options) if self._is_of_model else None
        agent_handles_model_errors = self._is_of_model and _handles_model_errors(params.run_context)
        usage = deepcopy(params.ctx.usage) if is_tool_call else None
        is_request = isinstance(self.operation.operation_id, ai.ModelRequestId)
        with guard.unwatched():
            fingerprint = fingerprint_of(params.messages) if is_request else None

        async def execute(attempt: Attempt) -> Output:
            with deciding_retries(limit, is_request=is_request, agent_handles_model_errors=agent_handles_model_errors):
                async with owning_threads():
                    if usage is not None:
                        return await self._call_tool(params, usage, attempt)
                    if is_request:
                        return Output.of(await self._request(params, attempt), fingerprint=fingerprint)
                    if self._is_of_model:
                        return Output.of(await self._call_model(params, attempt.idempotency_key))
                    return Output.of(await self._call(params))

        try:
            output = await current_cx().run(name, execute, fingerprint=fingerprint, **options)
        except StepFailed as failed:
            if error := error_of(failed, self._model_name):
                raise error from failed
            raise
        result, used = output.read(self.operation.operation_id)
        if used is not None:
            params.ctx.usage.incr(ai.JSON_CODEC.load(RunUsage, used))
        return self.operation.result_codec.load(result)

    def _options(self) -> StepOptions:
        if self._is_of_model:
            return StepOptions(limit=valid_name(f"model.{self._model_name}")) | self._settings.model
        return self._settings.tools

    async def _call(self, params: Any) -> Any:
        with ai.durable_unit_scope():
            return self.operation.result_codec.dump(await self.operation.handler(params))

    async def _call_tool(self, params: Any, usage_before: RunUsage, attempt: Attempt) -> Output:
        """A replay calls no tool. So a tool counts in a copy of the usage, and the workflow adds what is recorded."""
        usage = deepcopy(usage_before)
        with watching_deps(params.ctx.deps, attempt.step):
            result = await self._call(replace(params, ctx=replace(params.ctx, usage=usage)))
        if usage == usage_before:
            return Output.of(result)
        return Output.of(result, usage=ai.JSON_CODEC.dump(RunUsage, usage - usage_before))

    async def _request(self, params: ai.ModelRequestParams, attempt: Attempt) -> Any:
        async with checking_responses(attempt, self._settings.model.get("retry")) as findings:
            # A gateway may refuse a key that it knows from a request with another body.
            suffix = "-whole" if findings.avoids_stream else ""
            return await self._call_model(params, attempt.idempotency_key + suffix)

    async def _call_model(self, params: Any, key: str) -> Any:
        if isinstance(params, ai.ModelRequestParams):
            params = self._with_settings(params, key)
        elif isinstance(params, ai.ModelCompactMessagesParams):
            params = replace(params, request_context=self._with_settings(params.request_context, key))
        with suppress_warnings(["max_retries"]):
            return await self._call(params)

    def _with_settings(self, request: Any, key: str) -> Any:
        """The library of a provider would retry on its own, and so hide a 429 from the limit."""
        settings = ModelSettings(max_retries=0) | (request.model_settings or ModelSettings())
        if header := self._settings.idempotency_header:
            settings["extra_headers"] = {**settings.get("extra_headers", {}), header: key}
        return replace(request, model_settings=settings)


def _first_limit(options: StepOptions) -> str | None:
    limits = options["limit"]
    return limits if isinstance(limits, str) else next(iter(limits), None)


def _handles_model_errors(ctx: RunContext[Any] | None) -> bool:
    """Such a capability would never see an error if the step were retried."""
    found: list[bool] = []

    def visit(capability: AbstractCapability[Any]) -> None:
        found.append(isinstance(capability, ModelFallback | RetryOnModelErrors))
        if isinstance(capability, WrapperCapability):
            capability.wrapped.apply(visit)

    if ctx and ctx.root_capability:
        ctx.root_capability.apply(visit)
    return any(found)
