"""The exceptions that programs raise and catch."""

import asyncio
from datetime import timedelta


class Fail(Exception):
    """Ends a step without a retry, or a run as failed. The run first undoes its steps."""

    def __init__(self, code: str, message: str = "") -> None:
        super().__init__(code, message)
        self.code, self.message = code, message

    def __str__(self) -> str:
        return f"[{self.code}] {self.message}"


class StepFailed(Fail):
    """A step is not retried any more. `item` is the position of the item that has failed in a map."""

    step: str
    attempts: int
    item: int | None


class ChildFailed(Fail):
    """The child run with the id `run` did not complete, or could not start."""

    run: str


class WaitFailed(Fail):
    """A wait has ended without a value."""


class WaitTimedOut(WaitFailed, TimeoutError):
    """No signal has arrived within the timeout of a wait."""


class RunFailed(Fail):
    """A client has waited for a run that has failed, or has the code CANCELLED, TERMINATED or RUN_TIMED_OUT."""


class Cancelled(asyncio.CancelledError):
    """The run was cancelled or has timed out.

    Each later operation raises this again, and `except Exception` does not catch it.
    """


class TryAgain(Exception):
    """Retries a step, as any exception does. `after` replaces the delay of the policy, and may be a Retry-After."""

    def __init__(self, message: str = "", after: timedelta | float | str | None = None) -> None:
        super().__init__(message)
        self.after = after


class Throttled(TryAgain):
    """Closes a limit of the step for all runs, for a minute by default. The attempt does not count."""

    def __init__(self, limit: str, after: timedelta | float | str | None = None, message: str = "") -> None:
        super().__init__(message, after)
        self.limit = limit


class NotYet(TryAgain):
    """Nothing has failed: the step polls, and is executed again after this time."""

    def __init__(self, after: timedelta | float) -> None:
        super().__init__("not yet", after)


class Stopped(BaseException):
    """The attempt has to stop, because its lease or its time ends, or its run does not need it any more."""


class ClientError(Exception):
    """A call has failed. `kind` is not_found, id_conflict, refused, not_allowed, unavailable or held."""

    def __init__(self, kind: str, code: str, message: str) -> None:
        super().__init__(kind, code, message)
        self.kind, self.code, self.message = kind, code, message

    def __str__(self) -> str:
        return f"[{self.code}] {self.message}" if self.code else self.message


class HostError(RuntimeError):
    """The program `holdfast-host` is missing, belongs to another release, or has ended."""


class Dropped(BaseException):
    """Unwinds a workflow function that cannot continue, or that this worker does not need any more."""
