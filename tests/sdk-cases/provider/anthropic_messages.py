"""Anthropic's Messages API."""

import json
from collections.abc import Iterator
from typing import NamedTuple

from .replies import Answer, Json, halves
from .wire import named_event

ERROR_TYPES = {
    401: "authentication_error",
    403: "permission_error",
    404: "not_found_error",
    429: "rate_limit_error",
    529: "overloaded_error",
}
STOP_REASONS = {"length": "max_tokens", "content_filter": "refusal", "refusal": "refusal"}


def error(status: int, message: str) -> Json:
    kind = ERROR_TYPES.get(status, "api_error" if status >= 500 else "invalid_request_error")
    return {"type": "error", "error": {"type": kind, "message": message}}


CONTENT = "content"
QUOTA_STATUS = 400
QUOTA = error(QUOTA_STATUS, "Your credit balance is too low.")
ERROR_EVENT = named_event("error", **error(529, "Overloaded"))


class Block(NamedTuple):
    whole: Json
    empty_fields: Json
    deltas: list[Json]


def turn(body: Json) -> int:
    return sum(message["role"] == "assistant" for message in body["messages"])


def has_reasoning(body: Json, earlier: Answer) -> bool:
    return earlier.signature in json.dumps(body["messages"])


def whole(answer: Answer) -> Json:
    return {
        "id": f"msg_{answer.turn}",
        "type": "message",
        "role": "assistant",
        "model": answer.model,
        "content": [block.whole for block in _blocks(answer)],
        "stop_reason": STOP_REASONS.get(answer.finish, "tool_use" if answer.calls else "end_turn"),
        "stop_sequence": None,
        "usage": {"input_tokens": answer.usage["input"], "output_tokens": answer.usage["output"]},
    }


def stream(answer: Answer) -> Iterator[str]:
    message = whole(answer)
    begun = {**message, "content": [], "stop_reason": None, "usage": {**message["usage"], "output_tokens": 1}}
    yield named_event("message_start", message=begun)
    for index, block in enumerate(_blocks(answer)):
        yield named_event("content_block_start", index=index, content_block=block.whole | block.empty_fields)
        for delta in block.deltas:
            yield named_event("content_block_delta", index=index, delta=delta)
        yield named_event("content_block_stop", index=index)
    end = {"stop_reason": message["stop_reason"], "stop_sequence": None}
    yield named_event("message_delta", delta=end, usage=message["usage"])
    yield named_event("message_stop")


def _blocks(answer: Answer) -> Iterator[Block]:
    if answer.reasoning:
        yield Block(
            {"type": "thinking", "thinking": answer.reasoning, "signature": answer.signature},
            {"thinking": "", "signature": ""},
            [
                {"type": "thinking_delta", "thinking": answer.reasoning},
                {"type": "signature_delta", "signature": answer.signature},
            ],
        )
    for pieces in filter(None, [answer.commentary, answer.pieces]):
        deltas = [{"type": "text_delta", "text": piece} for piece in pieces]
        yield Block({"type": "text", "text": "".join(pieces)}, {"text": ""}, deltas)
    for call in answer.calls:
        deltas = [{"type": "input_json_delta", "partial_json": piece} for piece in halves(call.arguments)]
        yield Block({"type": "tool_use", "id": call.id, "name": call.name, "input": call.input}, {"input": {}}, deltas)
