"""How a fault changes a response."""

import json
from dataclasses import dataclass, field, replace
from typing import Literal, Required, TypedDict

from . import google_content
from .replies import Answer, Json, halves
from .wire import Format, data_event


class Fault(TypedDict, total=False):
    kind: Required[
        Literal["cut", "drop", "stall", "error_event", "empty", "half", "no_content", "throttle", "quota", "status"]
    ]
    after: int | str
    seconds: float
    via: Literal["retry-after", "retry-after-ms", "retry-info"]
    status: int
    headers: dict[str, str]
    body: Json | str


@dataclass
class Response:
    events: list[str]
    status: int = 200
    headers: dict[str, str] = field(default_factory=dict)
    is_stream: bool = False
    interruption: Literal["drop", "stall"] | None = None
    interrupt_after: int | None = None  # Without a number of events, the interruption precedes the headers.


def json_response(body: object, status: int = 200) -> Response:
    return Response(halves(json.dumps(body)), status)


def with_fault(response: Response, fault: Fault, wire: Format, answer: Answer) -> Response:
    events = response.events
    after = _count(events, fault.get("after"))
    match fault["kind"]:
        case "cut":
            return replace(response, events=events[: after or 0])
        case "drop" | "stall" as interruption:
            return replace(response, interruption=interruption, interrupt_after=after)
        case "error_event" if response.is_stream:
            return replace(response, events=[*events[: after or 0], wire.ERROR_EVENT])
        case "empty":
            return replace(response, events=[])
        case "half":
            return replace(response, events=halves(events[0] if response.is_stream else "".join(events))[:1])
        case "no_content":
            rest = {name: value for name, value in wire.whole(answer).items() if name != wire.CONTENT}
            return replace(response, events=[data_event(rest)]) if response.is_stream else json_response(rest)
        case "throttle":
            return _throttled(fault, wire)
        case "quota":
            return json_response(wire.QUOTA, wire.QUOTA_STATUS)
        case "status":
            body = fault.get("body", wire.error(fault["status"], "The request failed."))
            text = body if isinstance(body, str) else json.dumps(body)
            return Response([text], fault["status"], fault.get("headers", {}))
    raise ValueError(f"the fault {fault} does not apply to this request")


def _count(events: list[str], after: int | str | None) -> int | None:
    if not isinstance(after, str):
        return after
    for count, event in enumerate(events, 1):
        if after in event or json.dumps(after)[1:-1] in event:
            return count
    raise ValueError(f"no event of the answer contains {after!r}")


def _throttled(fault: Fault, wire: Format) -> Response:
    message = "Rate limit reached."
    via = fault.get("via", "retry-after")
    if via == "retry-info":
        return json_response(google_content.error(429, message, google_content.retry_info(fault["seconds"])), 429)
    delay = fault["seconds"] * (1000 if via == "retry-after-ms" else 1)
    return replace(json_response(wire.error(429, message), 429), headers={via: f"{delay:.12g}"})
