"""OpenAI's Chat Completions API."""

from collections.abc import Iterator

from .replies import Answer, Call, Json, halves
from .wire import data_event


def error(status: int, message: str) -> Json:
    kind = "server_error" if status >= 500 else "requests" if status == 429 else "invalid_request_error"
    code = "rate_limit_exceeded" if status == 429 else None
    return {"error": {"message": message, "type": kind, "param": None, "code": code}}


CONTENT = "choices"
QUOTA_STATUS = 429
QUOTA: Json = {
    "error": {
        "message": "You exceeded your current quota.",
        "type": "insufficient_quota",
        "param": None,
        "code": "insufficient_quota",
    }
}
ERROR_EVENT = data_event(error(500, "The server had an error."))


def turn(body: Json) -> int:
    return sum(message["role"] == "assistant" for message in body["messages"])


def has_reasoning(body: Json, earlier: Answer) -> bool:
    return True  # This API does not return reasoning.


def whole(answer: Answer) -> Json:
    message: Json = {"role": "assistant", "content": None, "refusal": None}
    message[_text_field(answer)] = "".join(answer.commentary + answer.pieces) or None
    if answer.calls:
        message["tool_calls"] = [_tool_call(call, call.arguments) for call in answer.calls]
    choice = {"index": 0, "message": message, "finish_reason": _finish_reason(answer)}
    return {**_head(answer, "chat.completion"), "choices": [choice], "usage": _usage(answer)}


def stream(answer: Answer) -> Iterator[str]:
    head = _head(answer, "chat.completion.chunk")

    def chunk(delta: Json, finish_reason: str | None = None) -> str:
        return data_event({**head, "choices": [{"index": 0, "delta": delta, "finish_reason": finish_reason}]})

    yield chunk({"role": "assistant", "content": "" if answer.pieces else None})
    for piece in answer.commentary + answer.pieces:
        yield chunk({_text_field(answer): piece})
    for index, call in enumerate(answer.calls):
        yield chunk({"tool_calls": [{"index": index, **_tool_call(call, "")}]})
        for piece in halves(call.arguments):
            yield chunk({"tool_calls": [{"index": index, "function": {"arguments": piece}}]})
    yield chunk({}, _finish_reason(answer))
    yield data_event({**head, "choices": [], "usage": _usage(answer)})
    yield "data: [DONE]\n\n"


def _head(answer: Answer, kind: str) -> Json:
    return {"id": f"chatcmpl-{answer.turn}", "object": kind, "created": 1_700_000_000, "model": answer.model}


def _text_field(answer: Answer) -> str:
    return "refusal" if answer.finish == "refusal" else "content"


def _tool_call(call: Call, arguments: str) -> Json:
    return {"id": call.id, "type": "function", "function": {"name": call.name, "arguments": arguments}}


def _finish_reason(answer: Answer) -> str:
    if answer.finish in ("length", "content_filter"):
        return answer.finish
    return "tool_calls" if answer.calls else "stop"


def _usage(answer: Answer) -> Json:
    return {
        "prompt_tokens": answer.usage["input"],
        "completion_tokens": answer.usage["output"],
        "total_tokens": answer.tokens,
    }
