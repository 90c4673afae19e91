"""`Received`: a request as its workflow function gets it, and the operation that waits for one."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Generic, TypeVar, cast

from .._errors import Fail
from .._failures import fields_of
from .._host import wire
from .._inputs import In, T
from .._names import Request
from .._source_lines import source_line_of
from .._time import Duration, ms
from .._values import BadValue, decode
from .function import Function, Operation

# The host has the same limit.
NAMES_MAX = 16

OtherIn = TypeVar("OtherIn")
Reply = TypeVar("Reply")


class Received(Generic[In, T]):
    """A request that `Cx.receive` has returned. Give it one reply or one refusal before the function returns or folds.

    The function may do other things first, and may receive further requests in the meantime.

    Attributes:
        id: The ID that its caller has chosen.
        name: The name of the request.
        input: Its input.
    """

    def __init__(self, function: Function, kind: Request[In, T], id: str, input: In) -> None:
        self.id = id
        self.name: str = kind.name
        self.input = input
        self._function = function
        self._kind = kind
        self._is_answered = False

    def __repr__(self) -> str:
        return f"<Received {self.name} with the ID {self.id}>"

    def of(self, kind: Request[OtherIn, Reply]) -> Received[OtherIn, Reply] | None:
        """Returns this request with the types of its input and its reply, or None if it is of another kind.

        Args:
            kind: One of the requests that were passed to `Cx.receive`.
        """
        return cast(Received[OtherIn, Reply], self) if kind.name == self.name else None

    def reply(self, value: T) -> T:
        """Replies to the caller, and returns the value. The caller gets it once the cluster has stored it.

        So `return request.reply(value)` also makes it the output of the run, unless the function's output type is None.

        If the value does not match its type, the caller gets a refusal with the code `REPLY_TYPE`, and the run gets a
        warning. The same happens with the code `REPLY_TOO_LARGE`.

        Args:
            value: The reply, of up to 256 KiB.

        Raises:
            RuntimeError: The request has a reply or a refusal already.
        """
        try:
            text = self._function.send_value(f"the reply to request {self.name}", value, self._kind._reply_sender)
        except BadValue as cause:
            self.refuse("REPLY_TYPE", f"the reply cannot be recorded: {cause}")
        else:
            self._answer({"reply": {"name": self.name, "id": self.id, "value": text}})
        self._function.last_reply = value
        return value

    def refuse(self, code: str, message: str = "", *, details: Any = None) -> None:
        """Refuses the request, so that its caller gets `RequestRefused`. The function continues.

        Args:
            code: A short name of the cause for programs, such as `SOLD_OUT`.
            message: A description of the cause for people. A codec does not encode it.
            details: A value for programs, as in `Fail`.

        Raises:
            RuntimeError: The request has a reply or a refusal already.
        """
        failure = fields_of(Fail(code, message, details=details))
        self._answer({"refuse": {"name": self.name, "id": self.id, **failure}})

    def _answer(self, action: wire.Action) -> None:
        if self._is_answered:
            raise RuntimeError(f"request {self.name} with the ID {self.id} has its reply or refusal already")
        self._function.request(action, source_line_of())
        self._is_answered = True


def by_name(kinds: Sequence[Request[Any, Any]]) -> dict[str, Request[Any, Any]]:
    """Checks the arguments of `Cx.receive`."""
    named: dict[str, Request[Any, Any]] = {}
    for kind in kinds:
        if not isinstance(kind, Request):
            raise TypeError('cx.receive needs objects of the class Request, such as hf.Request[Item, int]("add")')
        if named.setdefault(kind.name, kind) is not kind:
            raise ValueError(f"cx.receive has got two requests with the name {kind.name}; rename one")
    if len(named) > NAMES_MAX:
        advice = "join some of them into one whose input is a union"
        raise ValueError(f"cx.receive has got {len(named)} requests, and takes at most {NAMES_MAX}; {advice}")
    return named


class Receive(Operation[Received[Any, Any]]):
    def __init__(
        self, function: Function, kinds: dict[str, Request[Any, Any]], timeout: Duration | None, at: str
    ) -> None:
        action: wire.Action = {"receive": {"names": list(kinds), "timeout_ms": ms(timeout)}}
        super().__init__(function, action, at, " or ".join(kinds))
        self._kinds = kinds

    def _read(self, outcome: wire.Outcome) -> Any:
        if "request" not in outcome:
            return super()._read(outcome)
        request = outcome["request"]
        kind = self._kinds[request["name"]]
        return Received(self._function, kind, request["id"], decode(request["input"], kind._input_reader))
