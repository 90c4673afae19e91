"""Passes the text of a model on to a stream, while the model writes it."""

from collections.abc import AsyncIterable, AsyncIterator

from pydantic_ai import AgentStreamEvent, PartDeltaEvent, PartStartEvent, TextPart, TextPartDelta

from .._names import Stream
from .._step.attempt import Attempt
from .._values.halves import well_formed


async def emitting(
    events: AsyncIterable[AgentStreamEvent], attempt: Attempt, tokens: Stream[str]
) -> AsyncIterator[AgentStreamEvent]:
    """A token may end with the first half of a surrogate pair, which then waits for the next token."""
    half = ""
    async for event in events:
        text = half + _text_of(event)
        half = text[-1] if "\ud800" <= text[-1:] <= "\udbff" else ""
        if whole := text.removesuffix(half):
            await attempt.emit_async(tokens, well_formed(whole))
        yield event
    if half:
        await attempt.emit_async(tokens, well_formed(half))


def _text_of(event: AgentStreamEvent) -> str:
    match event:
        case PartStartEvent(part=TextPart(content=text)) | PartDeltaEvent(delta=TextPartDelta(content_delta=text)):
            return text
    return ""
