"""`Steps`: executes each operation of an agent as a step of `cx.run`.

The steps have no input. If they had, the journal would grow with the square of the conversation.
"""

from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Any, Self

from pydantic_ai import ModelSettings, RunContext, RunUsage
from pydantic_ai import durable_exec as ai
from pydantic_ai._unsupported_settings import suppress_warnings
from pydantic_ai.capabilities import AbstractCapability, ModelFallback, RetryOnModelErrors, WrapperCapability

from .._attempt import Attempt
from .._errors import StepFailed
from .._options import StepOptions
from ._errors import deciding_retries, error_of
from ._escaping import escape, unescape
from ._names import step_name, valid_name
from ._scope import current_attempt, current_cx

Operation = ai.DurableOperation[Any, Any, Any]
_TOOL_CALLS = (ai.ToolsetCallToolParams, ai.DynamicToolsetCallToolParams)


@dataclass(frozen=True, kw_only=True)
class Settings:
    """The arguments of `HoldfastDurability` that concern steps."""

    model: StepOptions
    tools: StepOptions
    by_tool: Mapping[str, StepOptions]
    idempotency_header: str | None


@dataclass
class _Output:
    """What a step records. `usage` is that of the agents which a tool has run."""

    result: Any
    usage: Any = None

    def to_json(self) -> dict[str, Any]:
        return {"result": escape(self.result)} | ({} if self.usage is None else {"usage": self.usage})

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> Self:
        return cls(unescape(fields["result"]), fields.get("usage"))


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

    def config_for_tool(self, operation: Operation, *, tool: object, tool_name: str) -> StepOptions:
        return self._settings.tools | self._settings.by_tool.get(tool_name, {})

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

        async def execute(attempt: Attempt) -> _Output:
            with deciding_retries(limit, agent_handles_model_errors=agent_handles_model_errors):
                if usage is not None:
                    return await self._call_tool(params, usage)
                if isinstance(self.operation.operation_id, ai.ModelRequestId):
                    return await self._call_model(params, attempt)
                return _Output(await self._call(params))

        try:
            output = await current_cx().run(name, execute, **options)
        except StepFailed as failed:
            if error := error_of(failed, self._model_name):
                raise error from failed
            raise
        if output.usage is not None:
            params.ctx.usage.incr(ai.JSON_CODEC.load(RunUsage, output.usage))
        return self.operation.result_codec.load(output.result)

    def _options(self) -> StepOptions:
        if self._is_of_model:
            return StepOptions(limit=valid_name(f"model.{self._model_name}")) | self._settings.model
        return self._settings.tools

    async def _call(self, params: Any) -> Any:
        with ai.durable_unit_scope():
            return self.operation.result_codec.dump(await self.operation.handler(params))

    async def _call_tool(self, params: Any, usage_before: RunUsage) -> _Output:
        """A replay calls no tool. So a tool counts in a copy of the usage, and the workflow adds what is recorded."""
        usage = deepcopy(usage_before)
        result = await self._call(replace(params, ctx=replace(params.ctx, usage=usage)))
        return _Output(result, None if usage == usage_before else ai.JSON_CODEC.dump(RunUsage, usage - usage_before))

    async def _call_model(self, params: ai.ModelRequestParams, attempt: Attempt) -> _Output:
        """The library of a provider would retry on its own, and so hide a 429 from the limit."""
        settings = ModelSettings(max_retries=0) | (params.model_settings or ModelSettings())
        if header := self._settings.idempotency_header:
            settings["extra_headers"] = {**settings.get("extra_headers", {}), header: attempt.idempotency_key}
        with suppress_warnings(["max_retries"]):
            return _Output(await self._call(replace(params, model_settings=settings)))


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
