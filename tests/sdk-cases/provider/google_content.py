"""Google's generateContent API."""

import json
from collections.abc import Iterator

from .replies import Answer, Json
from .wire import data_event

STATUSES = {
    401: "UNAUTHENTICATED",
    403: "PERMISSION_DENIED",
    404: "NOT_FOUND",
    429: "RESOURCE_EXHAUSTED",
    503: "UNAVAILABLE",
}
FINISH_REASONS = {"stop": "STOP", "length": "MAX_TOKENS", "content_filter": "SAFETY", "refusal": "PROHIBITED_CONTENT"}


def error(status: int, message: str, *details: Json) -> Json:
    name = STATUSES.get(status, "INTERNAL" if status >= 500 else "INVALID_ARGUMENT")
    return {"error": {"code": status, "message": message, "status": name, "details": details}}


def retry_info(seconds: float) -> Json:
    return {"@type": "type.googleapis.com/google.rpc.RetryInfo", "retryDelay": f"{seconds:g}s"}


CONTENT = "candidates"
QUOTA_STATUS = 429
QUOTA = error(
    QUOTA_STATUS,
    "You exceeded your current quota.",
    {
        "@type": "type.googleapis.com/google.rpc.QuotaFailure",
        "violations": [{"quotaId": "GenerateRequestsPerDayPerProjectPerModel"}],
    },
)
ERROR_EVENT = data_event(error(503, "The model is overloaded."))


def turn(body: Json) -> int:
    return sum(content.get("role") == "model" for content in body["contents"])


def has_reasoning(body: Json, earlier: Answer) -> bool:
    return earlier.signature in json.dumps(body["contents"])


def whole(answer: Answer) -> Json:
    text = "".join(answer.commentary + answer.pieces)
    return _last_chunk(answer, _parts(answer, [text] if text else []))


def stream(answer: Answer) -> Iterator[str]:
    parts = _parts(answer, answer.commentary + answer.pieces)
    for part in parts[:-1]:
        yield data_event(_chunk(answer, [part]))
    yield data_event(_last_chunk(answer, parts[-1:]))


def _parts(answer: Answer, pieces: list[str]) -> list[Json]:
    texts: list[Json] = [{"text": piece} for piece in pieces]
    calls: list[Json] = [
        {"functionCall": {"id": call.id, "name": call.name, "args": call.input}} for call in answer.calls
    ]
    if not answer.reasoning:
        return texts + calls
    thought: Json = {"text": answer.reasoning, "thought": True}
    signed = calls[0] if calls else texts[-1] if texts else thought
    signed["thoughtSignature"] = answer.signature
    return [thought, *texts, *calls]


def _chunk(answer: Answer, parts: list[Json]) -> Json:
    return {
        "candidates": [{"index": 0, "content": {"role": "model", "parts": parts}}],
        "usageMetadata": {"promptTokenCount": answer.usage["input"], "totalTokenCount": answer.usage["input"]},
        "modelVersion": answer.model,
        "responseId": f"response-{answer.turn}",
    }


def _last_chunk(answer: Answer, parts: list[Json]) -> Json:
    chunk = _chunk(answer, parts)
    chunk["candidates"][0]["finishReason"] = FINISH_REASONS[answer.finish]
    chunk["usageMetadata"].update(candidatesTokenCount=answer.usage["output"], totalTokenCount=answer.tokens)
    return chunk
