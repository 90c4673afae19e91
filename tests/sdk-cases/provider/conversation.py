"""A test's scripted replies and faults, and the requests that they have answered."""

import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from . import anthropic_messages, google_content, openai_chat, openai_responses
from .faults import Fault, Response, json_response, with_fault
from .replies import Answer, Json, Reply, script_for
from .wire import Format

WAIT_SECONDS_MAX = 120
FORMATS: dict[str, Format] = {
    "/chat/completions": openai_chat,
    "/responses": openai_responses,
    "/messages": anthropic_messages,
    ":generateContent": google_content,
    ":streamGenerateContent": google_content,
}


@dataclass
class Request:
    path: str
    headers: dict[str, str]
    body: Json
    turn: int = 0
    status: int = 0
    events: int = 0
    state: Literal["open", "finished", "failed", "abandoned"] = "open"


class Conversation:
    def __init__(self, url: str, replies: Sequence[Reply], faults: Mapping[Any, Fault]) -> None:
        unknown = {name for reply in replies for name in reply if name not in Reply.__annotations__}
        unknown |= {name for fault in faults.values() for name in fault if name not in Fault.__annotations__}
        if unknown:
            raise ValueError(f"the replies or faults have unknown fields: {sorted(unknown)}")
        self.url = url
        self.released = threading.Event()
        self._replies = replies
        self._faults = {str(number): fault for number, fault in faults.items()}
        self._requests: list[Request] = []
        self._arrival = threading.Condition()

    def requests(self, at_least: int = 0) -> list[Request]:
        """Returns the requests so far. Blocks until there are `at_least` of them."""
        with self._arrival:
            if not self._arrival.wait_for(lambda: len(self._requests) >= at_least, WAIT_SECONDS_MAX):
                raise TimeoutError(f"only {len(self._requests)} of {at_least} requests have arrived")
            return list(self._requests)

    def release(self) -> None:
        """Lets all stalled answers go on, including later ones."""
        self.released.set()

    def respond(self, request: Request) -> Response:
        wire = _format_of(request.path)
        with self._arrival:
            self._requests.append(request)
            self._arrival.notify_all()
            fault = self._faults.get(str(len(self._requests)), self._faults.get("*"))
            try:
                response = self._response(request, wire, fault)
            except ValueError as error:
                response = json_response(wire.error(400, f"mock provider: {error}"), 400)
            request.status = response.status
            if response.status != 200 or (fault and fault["kind"] != "stall"):
                request.state = "failed"
            return response

    def _response(self, request: Request, wire: Format, fault: Fault | None) -> Response:
        request.turn = wire.turn(request.body)
        answer = self._answer(request, wire)
        if request.body.get("stream") or ":streamGenerateContent" in request.path:
            response = Response(list(wire.stream(answer)), is_stream=True)
        else:
            response = json_response(wire.whole(answer))
        request.events = len(response.events)
        return with_fault(response, fault, wire, answer) if fault else response

    def _answer(self, request: Request, wire: Format) -> Answer:
        script = script_for(self._replies, request.body)
        if script and script[-1].get("repeat"):
            script += [script[-1]] * request.turn
        if request.turn >= len(script):
            raise ValueError(f"the script has no reply for turn {request.turn}")
        model = request.body.get("model") or request.path.rpartition("/")[2].partition(":")[0]
        *history, answer = (Answer(script[turn], turn, model) for turn in range(request.turn + 1))
        for earlier in history:
            if earlier.reasoning and not wire.has_reasoning(request.body, earlier):
                raise ValueError(f"the request lacks the signature of the reasoning in turn {earlier.turn}")
        return answer


def _format_of(path: str) -> Format:
    for ending, wire in FORMATS.items():
        if path.partition("?")[0].endswith(ending):
            return wire
    raise ValueError(f"the path {path} ends in none of {list(FORMATS)}")
