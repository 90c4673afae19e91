"""The methods with which `Run` sends requests, and `SentRequest`.

This file is made from `async_requests.py`, so change that one.
Then run `UPDATE=1 make test-python ONLY=made_from`.
"""

from __future__ import annotations

import math
from typing import Any, Generic, TypedDict, overload

from .._definitions.entities import Handler, check_kind
from .._errors import RequestFailed, RequestPending
from .._host import wire
from .._ids import Id, id_text, random_request_id
from .._inputs import In, Out, T
from .._names import Request
from .._results import RequestStatus
from .._time import REPLY_TIMEOUT, Duration, ms
from .._values import OWN_CLASS, decode
from .connection import Connection


class _Content(TypedDict):
    name: str
    input: str
    to: wire.Receiver


class RequestMethods:
    id: str
    _connection: Connection
    _request: str | None
    _start: wire.NewRun | None

    def request(
        self,
        request: Request[In, T] | Handler[Any, In, T],
        input: In = None,  # type: ignore[assignment]
        *,
        id: Id | None = None,
        timeout: Duration | None = REPLY_TIMEOUT,
    ) -> T:
        """Sends a request to the workflow function, waits for its reply, and returns it.

        Args:
            request: The name and the types of the request.
            input: Its input, of up to 256 KiB.
            id: The ID of the request. A repeat with the same ID within 24 hours is not handled again, and gets the
                first outcome. The default is the idempotency key that was passed to `Client.run`, or else a random ID.
                A workflow sends requests with `Cx.request`.
            timeout: How long to wait, by default 30 seconds. None means no limit. The request is not affected.

        Raises:
            RequestRefused: The workflow has refused the request.
            RequestPending: The timeout has passed. The request may still be handled.
            RequestWithdrawn: The request with this ID was withdrawn.
            RequestNotReceived: The run has ended before its function received the request.
            RequestUnanswered: The function has received the request, and has ended or folded without a reply.
            RequestIdReused: The ID belongs to a request with another name or input.
            TooManyRequests: The run has no room for another request.
            ClientError: The kind is `NOT_FOUND` if there is no such run, and `REFUSED` if a step sends the request to
                its own run.
            BadValue: The input or the reply does not match its type.

        Example:
            ```python
            try:
                count = client.entity(cart, "cart-7").request(ADD, "tea", id="click-1", timeout=10)
            except hf.RequestRefused as refusal:
                print(refusal.code, refusal.message)
            ```
        """
        return self._prepare(request, input, id).result(timeout)

    def send_request(
        self,
        request: Request[In, T] | Handler[Any, In, T],
        input: In = None,  # type: ignore[assignment]
        *,
        id: Id | None = None,
    ) -> SentRequest[T]:
        """Sends a request, and returns a handle for it once the cluster has stored it. It does not wait for the reply.

        Args:
            request: The name and the types of the request.
            input: Its input, of up to 256 KiB.
            id: The ID of the request, as for `Run.request`.

        Raises:
            RequestPending: No node has answered in time. Send the request again with the same ID, or withdraw it.
            RequestIdReused: The ID belongs to a request with another name or input.
            TooManyRequests: The run has no room for another request.
            ClientError: The kind is `NOT_FOUND` if there is no such run.
            BadValue: The input does not match its type.

        Example:
            ```python
            sent = client.entity(cart, "cart-7").send_request(ADD, "milk")
            if not sent.withdraw():
                print(sent.result())
            ```
        """
        sent = self._prepare(request, input, id)
        stored: wire.StoredRequest = sent._send(wait=False, timeout_ms=ms(self._connection.timeout_s))
        sent._position = stored["stream_position"]
        return sent

    @overload
    def sent_request(self, id: Id, request: Request[Any, T] | Handler[Any, Any, T]) -> SentRequest[T]: ...
    @overload
    def sent_request(self, id: Id) -> SentRequest[Any]: ...
    def sent_request(
        self, id: Id, request: Request[Any, Any] | Handler[Any, Any, Any] | None = None
    ) -> SentRequest[Any]:
        """Returns a handle for a request that was sent before, also by another program. This calls no node.

        Args:
            id: The ID of the request.
            request: Gives the reply its type. Without it, the reply is plain JSON.
        """
        return SentRequest(self._connection, self.id, id_text(id), request)

    def _prepare(self, request: Request[Any, T] | Handler[Any, Any, T], input: object, id: Id | None) -> SentRequest[T]:
        check_kind(request, self._start["workflow"] if self._start else None)
        run: wire.ReceiverRun = {"id": self.id}
        if isinstance(request, Handler) and request._entity:
            run["entity"] = request._entity.name
        fields: _Content = {
            "name": request.name,
            "input": self._connection.send(f"the input of request {request.name}", input, request._input_sender),
            "to": {"start": self._start} if self._start else {"run": run},
        }
        id = (self._request or random_request_id(request.name)) if id is None else id_text(id)
        return SentRequest(self._connection, self.id, id, request, fields)


class SentRequest(Generic[Out]):
    """One request to a run, which `Run.send_request` or `Run.sent_request` returns.

    Attributes:
        id: The ID of the request.
        run_id: The ID of its run.
    """

    def __init__(
        self,
        connection: Connection,
        run_id: str,
        id: str,
        kind: Request[Any, Out] | Handler[Any, Any, Out] | None,
        fields: _Content | None = None,
    ) -> None:
        self.id = id
        self.run_id = run_id
        self._connection = connection
        self._kind = kind
        self._fields = fields
        self._position: str | None = None

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.id} to run {self.run_id}>"

    def result(self, timeout: Duration | None = REPLY_TIMEOUT) -> Out:
        """Waits for the reply, and returns it.

        Args:
            timeout: How long to wait, by default 30 seconds. None means no limit. The request is not affected.

        Raises:
            RequestPending: The timeout has passed. The request may still be handled.
            RequestFailed: The request has ended without a reply. The subclass says why.
            ClientError: The kind is `NOT_FOUND` if the run does not know the ID, or does not know it any more.
        """
        timeout_ms = None if timeout is REPLY_TIMEOUT else ms(math.inf if timeout is None else timeout)
        if self._fields and (self._position is None or "start" in self._fields["to"]):
            # Only with its start can the request reach the next generation, in which it has another position.
            self._position = None
            text = self._send(wait=True, timeout_ms=timeout_ms)
        else:
            text = self._ask_for_outcome(self._call({"reply": {"id": self.id, "timeout_ms": timeout_ms}}))
        reply: Out = decode(text, self._kind._reply_reader if self._kind else OWN_CLASS)
        return reply

    def withdraw(self) -> bool:
        """Takes the request back, unless the workflow has received it. This also works before the request has arrived.

        Returns:
            True if the request is not handled and never will be. False if the workflow has received it.
        """
        return bool(self._connection.ask(self._call({"withdraw": {"id": self.id}})))

    def stream_position(self) -> str:
        """Returns the position after which `Run.read` finds all that the run has emitted since the request arrived."""
        return self._position or (self.describe()).stream_position

    def describe(self) -> RequestStatus:
        """Returns the state of the request, without waiting for an outcome."""
        return RequestStatus(self._connection.ask(self._call({"request_status": {"id": self.id}})))

    def _send(self, *, wait: bool, timeout_ms: int | None) -> Any:
        assert self._fields, "only a handle that was made from an ID lacks the input"
        name, input, to = self._fields["name"], self._fields["input"], self._fields["to"]
        request: wire.NewRequest = {"name": name, "input": input, "to": to, "id": self.id, "wait": wait}
        if timeout_ms is not None:
            request["timeout_ms"] = timeout_ms
        return self._ask_for_outcome({"request": request})

    def _ask_for_outcome(self, call: wire.ClientCall) -> Any:
        try:
            return self._connection.ask(call, may_take_long=True)
        except (RequestFailed, RequestPending) as error:
            error.id = self.id
            error.run_id = self.run_id
            raise

    def _call(self, call: wire.RunCall) -> wire.ClientCall:
        return {"run": {"id": self.run_id, "call": call}}
