"""Keeps a response that is cut off or empty from being recorded. It has the status 200, and the libraries accept it."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from pydantic_ai import ModelMessage, ModelResponse, ModelSettings, RunContext
from pydantic_ai import exceptions as ai
from pydantic_ai.models import CompletedStreamedResponse, Model, ModelRequestParameters, StreamedResponse
from pydantic_ai.models.wrapper import WrapperModel

from .._context import warn_once
from .._errors import TryAgain, leaves_of
from .._options import Retry
from .._step.attempt import Attempt
from ._errors import UNUSABLE_RESPONSES, failure_of

# The provider may charge for each of them.
_BROKEN_RESPONSES_MAX = 5
_FLAG = "openai_chat_streaming_requires_finish_reason"


class _CutOff(ai.ModelConnectionError):
    pass


class _NoFinishReason(TryAgain):
    """Either the stream was cut off, or its server never sends one. A response without a stream leaves no doubt."""


@dataclass
class Findings:
    """What an attempt saves for the later ones of its step."""

    broken_responses: int = 0
    avoids_stream: bool = False


_findings = ContextVar[Findings | None]("holdfast_agent_findings", default=None)


@asynccontextmanager
async def checking_responses(attempt: Attempt, retry: Retry | None) -> AsyncIterator[Findings]:
    """Surrounds a request to a model. It gives up on broken responses, unless the policy has its own number."""
    findings = (await asyncio.to_thread(attempt.saved, Findings) if attempt.number > 1 else None) or Findings()
    _findings.set(findings)
    try:
        yield findings
    except _NoFinishReason:
        findings.avoids_stream = True
        await attempt.save_async(findings)
        raise
    except Exception as error:
        is_broken = any(isinstance(cause, (_CutOff, *UNUSABLE_RESPONSES)) for cause in leaves_of(error))
        if is_broken and not (retry and retry.max_attempts):
            findings.broken_responses += 1
            if findings.broken_responses >= _BROKEN_RESPONSES_MAX:
                raise failure_of(error) from error
            await attempt.save_async(findings)
        raise


def checked(model: Model) -> Model | None:
    """Wraps the model inside of `checking_responses`, and returns None elsewhere."""
    findings = _findings.get()
    return _CheckedModel(model, findings) if findings else None


class _CheckedModel(WrapperModel):
    def __init__(self, wrapped: Model, findings: Findings) -> None:
        super().__init__(wrapped)
        self._findings = findings

    async def request(self, *args: Any, **kwargs: Any) -> ModelResponse:
        response = await super().request(*args, **kwargs)
        self._check(response)
        return response

    @asynccontextmanager
    async def request_stream(
        self,
        messages: list[ModelMessage],
        model_settings: ModelSettings | None,
        model_request_parameters: ModelRequestParameters,
        run_context: RunContext[Any] | None = None,
    ) -> AsyncGenerator[StreamedResponse]:
        if self._findings.avoids_stream:
            response = await self.request(messages, model_settings, model_request_parameters)
            _, parameters = self.prepare_request(model_settings, model_request_parameters)
            yield CompletedStreamedResponse(response, model_request_parameters=parameters, replay_events=True)
            return
        async with super().request_stream(messages, model_settings, model_request_parameters, run_context) as stream:
            try:
                yield stream
            except ai.ModelConnectionError as error:
                if error.__cause__ is None and _lacks_finish_reason(stream):  # the profile requires one
                    raise self._cut_off() from error
                raise
        self._check(stream.get())
        if _lacks_finish_reason(stream) and _FLAG not in getattr(stream, "_model_profile", {}):
            message = (
                f"a stream of model {self.model_name} has ended without a finish reason, so the next attempt asks for "
                f"no stream; if its server never sends one, give the model profile={{{_FLAG!r}: False}}"
            )
            warn_once(message)
            raise _NoFinishReason(message)

    def _check(self, response: ModelResponse) -> None:
        if response.finish_reason or "finish_reason" in (response.provider_details or {}):
            return
        if response.state == "incomplete":
            raise self._cut_off()
        is_pending = response.state == "suspended" and response.provider_response_id
        if response.provider_url and not response.parts and not is_pending:
            raise ai.ModelEmptyResponseError(self.model_name, "the response has neither content nor a finish reason")

    def _cut_off(self) -> _CutOff:
        return _CutOff(self.model_name, "the response has ended before the model had finished it", phase="read")


def _lacks_finish_reason(stream: StreamedResponse) -> bool:
    """For Chat Completions, Pydantic AI makes one up. Streams of other formats say themselves that they are cut off."""
    return not getattr(stream, "_has_finish_reason", True) and not stream.cancelled
