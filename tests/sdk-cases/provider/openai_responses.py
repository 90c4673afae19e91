"""OpenAI's Responses API."""

from collections.abc import Iterator
from itertools import groupby

from . import openai_chat
from .replies import Answer, Json, halves
from .wire import named_event

error = openai_chat.error

CONTENT = "output"
QUOTA_STATUS = openai_chat.QUOTA_STATUS
QUOTA = openai_chat.QUOTA
ERROR_EVENT = named_event(
    "error",
    sequence_number=0,
    error={"type": "server_error", "code": "server_error", "message": "The server had an error.", "param": None},
)
INCOMPLETE_REASONS = {"length": "max_output_tokens", "content_filter": "content_filter"}

Event = tuple[str, Json]


def turn(body: Json) -> int:
    def is_from_model(item: Json) -> bool:
        return item.get("role") == "assistant" or item.get("type") in ("function_call", "reasoning", "item_reference")

    items = [] if isinstance(body["input"], str) else body["input"]
    return sum(from_model for from_model, _ in groupby(items, is_from_model))


def has_reasoning(body: Json, earlier: Answer) -> bool:
    is_stored = body.get("store") is not False
    return any(
        item.get("encrypted_content") == earlier.signature or (is_stored and item.get("id") == f"rs_{earlier.turn}")
        for item in body["input"]
    )


def whole(answer: Answer) -> Json:
    reason = INCOMPLETE_REASONS.get(answer.finish)
    return {
        "id": f"resp_{answer.turn}",
        "object": "response",
        "created_at": 1_700_000_000,
        "model": answer.model,
        "status": "incomplete" if reason else "completed",
        "incomplete_details": {"reason": reason} if reason else None,
        "error": None,
        "output": list(_items(answer)),
        "parallel_tool_calls": True,
        "tool_choice": "auto",
        "tools": [],
        "usage": {
            "input_tokens": answer.usage["input"],
            "input_tokens_details": {"cached_tokens": 0},
            "output_tokens": answer.usage["output"],
            "output_tokens_details": {"reasoning_tokens": 0},
            "total_tokens": answer.tokens,
        },
    }


def stream(answer: Answer) -> Iterator[str]:
    for number, (name, fields) in enumerate(_events(answer)):
        yield named_event(f"response.{name}", sequence_number=number, **fields)


def _items(answer: Answer) -> Iterator[Json]:
    if answer.reasoning:
        summary = [{"type": "summary_text", "text": answer.reasoning}]
        yield {
            "type": "reasoning",
            "id": f"rs_{answer.turn}",
            "summary": summary,
            "encrypted_content": answer.signature,
        }
    if answer.commentary:
        yield _message(answer, "commentary", answer.commentary)
    if answer.pieces:
        yield _message(answer, "final_answer", answer.pieces)
    for call in answer.calls:
        yield {
            "type": "function_call",
            "id": f"fc_{call.id}",
            "call_id": call.id,
            "name": call.name,
            "arguments": call.arguments,
            "status": "completed",
        }


def _message(answer: Answer, phase: str, pieces: list[str]) -> Json:
    part: Json = {"type": "output_text", "text": "".join(pieces), "annotations": []}
    if answer.finish == "refusal":
        part = {"type": "refusal", "refusal": "".join(pieces)}
    message = {
        "type": "message",
        "id": f"msg_{answer.turn}_{phase}",
        "role": "assistant",
        "status": "completed",
        "content": [part],
    }
    return {**message, "phase": phase} if answer.commentary else message


def _events(answer: Answer) -> Iterator[Event]:
    response = whole(answer)
    begun = {**response, "status": "in_progress", "incomplete_details": None, "output": [], "usage": None}
    yield "created", {"response": begun}
    yield "in_progress", {"response": begun}
    for index, item in enumerate(response["output"]):
        if item["type"] == "reasoning":
            empty = {**item, "summary": []}
            events = _reasoning_events(item["summary"][0])
        elif item["type"] == "message":
            empty = {**item, "status": "in_progress", "content": []}
            pieces = answer.commentary if item.get("phase") == "commentary" else answer.pieces
            events = _text_events(item["content"][0], pieces)
        else:
            empty = {**item, "status": "in_progress", "arguments": ""}
            events = _call_events(item)
        yield "output_item.added", {"output_index": index, "item": empty}
        for name, fields in events:
            yield name, {"output_index": index, "item_id": item["id"], **fields}
        yield "output_item.done", {"output_index": index, "item": item}
    yield response["status"], {"response": response}


def _reasoning_events(part: Json) -> Iterator[Event]:
    yield "reasoning_summary_part.added", {"summary_index": 0, "part": {**part, "text": ""}}
    yield "reasoning_summary_text.delta", {"summary_index": 0, "delta": part["text"]}
    yield "reasoning_summary_text.done", {"summary_index": 0, "text": part["text"]}
    yield "reasoning_summary_part.done", {"summary_index": 0, "part": part}


def _text_events(part: Json, pieces: list[str]) -> Iterator[Event]:
    kind = part["type"]
    field = "refusal" if kind == "refusal" else "text"
    yield "content_part.added", {"content_index": 0, "part": {**part, field: ""}}
    for piece in pieces:
        yield f"{kind}.delta", {"content_index": 0, "delta": piece, "logprobs": []}
    yield f"{kind}.done", {"content_index": 0, field: part[field], "logprobs": []}
    yield "content_part.done", {"content_index": 0, "part": part}


def _call_events(item: Json) -> Iterator[Event]:
    for piece in halves(item["arguments"]):
        yield "function_call_arguments.delta", {"delta": piece}
    yield "function_call_arguments.done", {"name": item["name"], "arguments": item["arguments"]}
