"""The exceptions that programs raise and catch."""

import asyncio
from datetime import timedelta
from enum import StrEnum
from typing import Any

from ._resource import Status


class Fail(Exception):
    """Raise this to fail a step without a retry, or to fail a run.

    If a step raises it, the workflow gets `StepFailed`. If the workflow function raises it or does not catch it, the
    run undoes its steps and ends as failed. A handler of an entity undoes its steps and refuses its request.

    Attributes:
        code: A short name of the cause for programs, such as `CARD_DECLINED`.
        message: A description of the cause for people.
        details: Up to 1 KiB of JSON for programs, such as the amount that is missing. A codec encodes neither this nor
            the message.

    Example:
        ```python
        @hf.step
        def withdraw(cents: int) -> None:
            if cents > 10_000:
                raise hf.Fail("LIMIT_EXCEEDED", "the daily limit is 100 euros", details={"limit": 10_000})
        ```
    """

    details: Any = None
    _sends_details = False

    def __init__(self, code: str, message: str = "", *, details: Any = None) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message
        if details is not None:  # a subclass may have its own, which stay in this process
            self.details = details
            self._sends_details = True

    def __str__(self) -> str:
        return f"[{self.code}] {self.message}"


class StepFailed(Fail):
    """A step has failed and is not retried any more, or a request of `Cx.request` has got no reply.

    Attributes:
        step: The name of the step.
        attempts: The number of its attempts.
        item: The position of the item that has failed, if the step belongs to a map.
    """

    step: str
    attempts: int
    item: int | None


class ChildFailed(Fail):
    """A child run did not complete, or could not start.

    Attributes:
        run: The ID of the child run.
    """

    run: str


class WaitFailed(Fail):
    """A wait has ended without a value: it was rejected with a code, or its heartbeats have stopped."""


class WaitTimedOut(WaitFailed, TimeoutError):
    """No signal or request has arrived within the timeout of `Cx.wait` or `Cx.receive`."""


class RunFailed(Fail):
    """A client has waited for a run that did not complete.

    The code is that of its failure, or `CANCELLED`, `TERMINATED` or `RUN_TIMED_OUT`.
    """


class RequestFailed(Fail):
    """A request has ended without a reply. A repeat with the same ID gets the same outcome.

    It is a `Fail`, so a step that does not catch it is not retried.

    Attributes:
        id: The ID of the request.
        run_id: The ID of its run.
    """

    id: str
    run_id: str


class RequestRefused(RequestFailed):
    """The workflow or the entity has refused the request.

    The code and the message are those that it has passed to `Received.refuse`. The code is `INPUT_TYPE` if it cannot
    read the input, and `REPLY_TYPE` or `REPLY_TOO_LARGE` if its reply cannot be recorded.

    An entity refuses with the `Fail` of its handler, and keeps its state. Its further codes are `HANDLER_BUG`,
    `NO_HANDLER`, `STATE_TYPE`, `STATE_TOO_LARGE`, `SENDS_TOO_LARGE` and `CANCELLED`.
    """


class RequestWithdrawn(RequestFailed):
    """The request was withdrawn before the workflow received it, so it was not handled.

    The code is `REQUEST_WITHDRAWN`.
    """


class RequestNotReceived(RequestFailed):
    """The run has ended before its function received the request, so the request was not handled.

    The code is `REQUEST_NOT_RECEIVED`.

    Attributes:
        run_status: How the run has ended.
    """

    run_status: Status


class RequestUnanswered(RequestFailed):
    """The workflow has received the request, and has ended or folded without a reply. It may have handled a part of it.

    The code is `REQUEST_UNANSWERED`.

    Attributes:
        run_status: How the run has ended. It is None if the function has folded instead.
    """

    run_status: Status | None


class RequestPending(TimeoutError):
    """A request has no outcome within the timeout of its caller. It may still be handled.

    To go on waiting, send it again with the same ID. That is also right if no node has answered, so that the request
    may not be stored. To withdraw it, pass its ID to `Run.sent_request`.

    Attributes:
        id: The ID of the request.
        run_id: The ID of its run.
        explanation: What the run waits for, such as a worker, or that no node has answered.
    """

    id: str
    run_id: str
    explanation: str


class Cancelled(asyncio.CancelledError):
    """The run was cancelled or has timed out.

    Each later operation raises this again, and `except Exception` does not catch it. To act on a cancellation, give
    steps an undo, or call `Cx.add_undo`.
    """


class TryAgain(Exception):
    """Retries a step, as any other exception does, but without a traceback in the log.

    Attributes:
        after: Replaces the delay of the retry policy. It may be the value of the HTTP header `Retry-After`.
    """

    def __init__(self, message: str = "", after: timedelta | float | str | None = None) -> None:
        super().__init__(message)
        self.after = after


class Throttled(TryAgain):
    """Closes a limit of the step for all runs, because a service is overloaded. The attempt does not count.

    Attributes:
        limit: The name of the limit.
        after: How long the limit stays closed, a minute by default. It may be the value of the HTTP header
            `Retry-After`.
    """

    def __init__(self, limit: str, after: timedelta | float | str | None = None, message: str = "") -> None:
        super().__init__(message, after)
        self.limit = limit


class NotYet(TryAgain):
    """Raise this in a step that polls. The step is executed again after the time `after`, and no failure is counted."""

    def __init__(self, after: timedelta | float) -> None:
        super().__init__("not yet", after)


class Stopped(BaseException):
    """The attempt has to stop, because its lease or its time ends, or because its run does not need it any more.

    A step may raise it when its worker shuts down, to continue on another one. That does not count as a failure.
    """


class ErrorKind(StrEnum):
    """Why a call of a client has failed. Each member equals its value as a string."""

    NOT_FOUND = "not_found"
    """There is no such run, workflow, wait or schedule."""
    ID_CONFLICT = "id_conflict"
    """A run with this ID exists, and has another workflow or input."""
    REFUSED = "refused"
    """The call is malformed, or the state of the run does not allow it."""
    NOT_ALLOWED = "not_allowed"
    """The API key is missing, or does not permit the call."""
    UNAVAILABLE = "unavailable"
    """No node has answered in time. The call may or may not have taken effect.

    A start is safe to repeat. A signal, or a start with `new_generation`, is safe to repeat only with its `request`.
    """
    HELD = "held"
    """The run is paused or quarantined, so it needs a person."""
    KEY_REUSED = "key_reused"
    """The ID of a request belongs to another one. The error is a `RequestIdReused`."""
    OVERFLOW = "overflow"
    """The run has no room for another request. The error is a `TooManyRequests`."""
    POSITION_GONE = "position_gone"
    """The next batches of a stream are deleted. The error is a `PositionGone`."""
    CRASHED = "crashed"
    """The codec or the test cluster has raised an exception."""


class ClientError(Exception):
    """A call of a client has failed.

    Attributes:
        kind: The kind of the error. Use it to decide what to do next.
        code: The code of the error, such as `HF3003`. It is empty if no node has sent one.
        message: A description of the cause for people.

    Example:
        ```python
        try:
            client.run("order-0").status()
        except hf.ClientError as error:
            assert error.kind == hf.ErrorKind.NOT_FOUND
        ```
    """

    def __init__(self, kind: str, code: str, message: str) -> None:
        super().__init__(kind, code, message)
        # Programs may create errors with kinds of their own, for example in a mock.
        self.kind: ErrorKind = {known.value: known for known in ErrorKind}.get(kind, kind)  # type: ignore[arg-type]
        self.code = code
        self.message = message

    def __str__(self) -> str:
        has_code = not self.code or f"[{self.code}]" in self.message
        return self.message if has_code else f"[{self.code}] {self.message}"


class RequestIdReused(ClientError):
    """The run has got a request with this ID before, which had another name or input. The new one was not stored."""


class TooManyRequests(ClientError):
    """The run has 1,000 requests without an outcome, or their inputs have 4 MiB. The new one was not stored."""


class PositionGone(ClientError):
    """Batches after this position of a stream are deleted. A reader without a position gets those that are kept."""


class HostError(RuntimeError):
    """The program `holdfast-host` is missing, is too old, or has ended."""


class Unsure(Exception):
    """Pauses the run, because only a person can decide whether its step or undo has to run."""


class Dropped(BaseException):
    """Unwinds a workflow function that cannot continue, or that this worker does not need any more."""


_WITH_CODE = {"fail": Fail, "run_failed": RunFailed, "request_refused": RequestRefused}
_WITHOUT_CODE: dict[str, type[BaseException]] = {
    "stopped": Stopped,
    "retry": TryAgain,
    "timed_out": TimeoutError,
    "misfit": AssertionError,
}
_OF_CLIENTS = {"key_reused": RequestIdReused, "overflow": TooManyRequests, "position_gone": PositionGone}
_WITHOUT_REPLY = {"withdrawn": RequestWithdrawn, "not_received": RequestNotReceived, "unanswered": RequestUnanswered}


def exception_of(kind: str, code: str, message: str, details: Any = None, **fields: Any) -> BaseException:
    """Returns the exception for an error of the host."""
    if kind in _WITH_CODE:
        return _WITH_CODE[kind](code, message, details=details)
    if kind in _WITHOUT_CODE:
        return _WITHOUT_CODE[kind](message)
    if kind in _WITHOUT_REPLY:
        failed = _WITHOUT_REPLY[kind](f"REQUEST_{kind.upper()}", message)
        if isinstance(failed, RequestNotReceived | RequestUnanswered):
            vars(failed)["run_status"] = Status(fields["status"]) if fields.get("status") else None
        return failed
    if kind == "pending":
        pending = RequestPending(message)
        pending.explanation = fields.get("explanation", "")
        return pending
    return _OF_CLIENTS.get(kind, ClientError)(kind, code, message)


def leaves_of(error: BaseException) -> list[BaseException]:
    """Returns the exceptions in a group, or the exception itself."""
    if isinstance(error, BaseExceptionGroup):
        return [leaf for part in error.exceptions for leaf in leaves_of(part)]
    return [error]
