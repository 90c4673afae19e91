"""`Connection`: the host of a client, and how its calls wait. `Client` and `AsyncClient` share it."""

import asyncio
import base64
import os
import threading
import weakref
from collections.abc import Callable, Generator
from functools import partial
from typing import Any, ClassVar, NamedTuple, Protocol

from .._context import current_attempt, warn_once
from .._errors import ClientError, ErrorKind, HostError
from .._host import wire
from .._host.pipe import Pipe, error_frame
from .._source_lines import describe, source_line_of
from .._step.threads import in_thread, threads
from .._time import Duration, seconds
from .._values import BadValue, Converter, encode, warn_of_losses
from .._workflow.guard import refuse_in_workflow
from .repeats import as_released, repeatable, warn_of_repeat

Path = str | os.PathLike[str]

_used_stores: dict[str, wire.Store] = {}
"""To which store each endpoint that is a folder has led. Each new host gets them."""


class _Partner(NamedTuple):
    """A host whose endpoint is a folder in the environment."""

    pipe: Pipe
    store: wire.Store
    is_worker: bool


class Codec(Protocol):
    """Encodes payloads before they leave the program, for example to encrypt them.

    Equal payloads must give equal bytes, in every process. Clients and workers need the same codec. Any object with
    these two methods is a codec. Pass it as `Client(codec=…)`.

    A codec that changes its encryption key also needs a method `digest_secret() -> bytes`. It has to return the same
    secret as before the change, because replays compare payloads by digests that depend on it.
    """

    def encode(self, payload: bytes, /) -> bytes:
        """Returns what the cluster stores in place of this JSON."""

    def decode(self, encoded: bytes, /) -> bytes:
        """Returns the JSON that was passed to `encode`, or raises an exception if it cannot."""


class _RefusedValue(BadValue, ClientError):
    """A node would refuse some of these values too, so a program may expect either class."""

    def __init__(self, what: str, cause: BadValue, advice: str = "") -> None:
        self.path = cause.path
        self.kind = ErrorKind.REFUSED
        self.code = "HF3002"
        self.message = f"{what} cannot be sent: {cause}{advice}"
        self.args = (what, cause, advice)

    def __str__(self) -> str:
        return self.message


class Connection:
    _last_partner: ClassVar[_Partner | None] = None
    """A worker and its clients share their folder. The next test, in another directory, gets its own."""

    def __init__(
        self,
        endpoints: tuple[str, ...],
        *,
        api_key: str | None = None,
        ca_certificate: Path | None = None,
        client_certificate: Path | None = None,
        codec: Codec | None = None,
        timeout: Duration | None = None,
    ) -> None:
        self.has_codec = codec is not None
        self._settings: wire.Connect = {
            "endpoints": list(endpoints) or None,
            "api_key": api_key,
            "ca_certificate": None if ca_certificate is None else os.fspath(ca_certificate),
            "client_certificate": None if client_certificate is None else os.fspath(client_certificate),
            "has_codec": self.has_codec,
        }
        self._codec = codec
        self.timeout_s = None if timeout is None else seconds(timeout)
        self._connecting = threading.Lock()
        self._pipe: Pipe | None = None
        self._store: wire.Store | None = None

    def ask(self, call: wire.ClientCall, *, may_take_long: bool = False) -> Any:
        """The timeout of the client does not apply to a call that `may_take_long`."""
        timeout_s = None if may_take_long else self.timeout_s
        try:
            return self.ask_within(call, timeout_s, self._no_answer)
        except ClientError as refusal:
            if (released := as_released(call, refusal)) is None:
                raise
        answer = self.ask(released, may_take_long=may_take_long)
        warn_of_repeat()
        return answer

    def ask_within(
        self, call: wire.ClientCall, timeout_s: float | None, too_late: Callable[[], Exception] = TimeoutError
    ) -> Any:
        pipe = self._open_pipe() or self._connect()
        answer = pipe.call(_from_caller(call))
        try:
            answer.exception(timeout_s)
        except TimeoutError:
            raise too_late() from None
        finally:
            pipe.abandon(answer)
        return answer.result()

    async def ask_async(self, call: wire.ClientCall, *, may_take_long: bool = False) -> Any:
        timeout_s = None if may_take_long else self.timeout_s
        try:
            return await self.ask_within_async(call, timeout_s, self._no_answer)
        except ClientError as refusal:
            if (released := as_released(call, refusal)) is None:
                raise
        answer = await self.ask_async(released, may_take_long=may_take_long)
        warn_of_repeat()
        return answer

    async def ask_within_async(
        self, call: wire.ClientCall, timeout_s: float | None, too_late: Callable[[], Exception] = TimeoutError
    ) -> Any:
        pipe = self._open_pipe()
        if pipe is None:
            pipe = await in_thread(self._connect)
        answer = pipe.call_async(_from_caller(call))
        try:
            return await (answer.future if timeout_s is None else _within(answer.future, timeout_s, too_late))
        finally:
            pipe.abandon(answer)

    def awaiting(self, call: wire.ClientCall) -> Generator[Any, None, Any]:
        """A program that awaits the run of a blocking client has probably meant to await only its start."""
        advice = "use hf.AsyncClient in async code, or remove the `await`, because Client has started the run already"
        warn_once("the `await` at %s waits for the end of the run; %s", source_line_of(), advice)
        return self.awaiting_async(call)

    def awaiting_async(self, call: wire.ClientCall) -> Generator[Any, None, Any]:
        return self.ask_async(call, may_take_long=True).__await__()

    def send(self, what: str, value: object, converter: Converter, advice: str = "") -> str:
        """`advice` ends the message for a value that is refused."""
        pipe = self._open_pipe()
        try:
            encoded = encode(value, converter, has_codec=pipe.has_codec if pipe else self.has_codec)
        except BadValue as cause:
            raise _RefusedValue(what, cause, advice) from None
        warn_of_losses(what, encoded)
        return repeatable(encoded)

    @property
    def endpoints(self) -> object:
        """Equal for connections that name the same cluster in the same way."""
        return self._settings["endpoints"] or os.environ.get("HOLDFAST_ENDPOINTS", "").split(",")

    @property
    def is_test(self) -> bool:
        pipe = self._open_pipe()
        return pipe is not None and pipe.is_test

    def close(self) -> None:
        self._store = None
        if self._pipe and self._pipe.is_open:
            self._pipe.kill()
            self._pipe.ended.result()

    async def close_async(self) -> None:
        await in_thread(self.close)

    def start_host(self, *, is_worker: bool = False) -> Pipe:
        """Starts a host that only the caller uses."""
        pipe = Pipe(has_codec=self.has_codec)
        pipe.handlers["codec"] = partial(_start_codec, self._codec, threading.Lock(), pipe)
        is_from_environment, last = self._settings["endpoints"] is None, Connection._last_partner
        is_partner = is_from_environment and last and last.pipe.is_open and (is_worker or last.is_worker)
        partner_store = last.store if last and is_partner else None
        stores: wire.Connect = {
            "store": self._store,
            "partner_store": partner_store,
            "used_stores": list(_used_stores.values()),
        }
        try:
            if store := pipe.ask({"connect": self._settings | stores}):
                self._store = _used_stores[store["endpoint"]] = store
                if is_from_environment and (is_worker or not is_partner):
                    Connection._last_partner = _Partner(pipe, store, is_worker)
        except BaseException:
            pipe.kill()
            raise
        return pipe

    def _open_pipe(self) -> Pipe | None:
        refuse_in_workflow("a client")
        attempt = current_attempt.get()
        if attempt and attempt._pipe.is_test and self._follows_test():
            return attempt._pipe
        return self._pipe if self._pipe and self._pipe.is_open else None

    def _follows_test(self) -> bool:
        """In a step under test, a client that names no cluster must not reach that of the environment."""
        return self._settings["endpoints"] is None

    def _connect(self) -> Pipe:
        with self._connecting:
            if not (self._pipe and self._pipe.is_open):
                self._pipe = self.start_host()
                weakref.finalize(self, self._pipe.kill)
            return self._pipe

    def _no_answer(self) -> ClientError:
        why = f"no node has answered within {self.timeout_s:g} s; the call may or may not have taken effect"
        return ClientError(ErrorKind.UNAVAILABLE, "", why)


class TestConnection(Connection):
    """The connection to a cluster in memory, which lives in its one host."""

    def __init__(self, pipe: Pipe) -> None:
        super().__init__(())
        self._pipe = pipe
        weakref.finalize(self, pipe.kill)

    def start_host(self, *, is_worker: bool = False) -> Pipe:
        if self._pipe and self._pipe.is_open:
            raise HostError("a Worker cannot use a test cluster; call `serve` of the cluster instead")
        raise HostError("this test cluster has ended")

    def _follows_test(self) -> bool:
        return False


class SharedTestConnection(Connection):
    """A further client of a cluster in memory. Closing it does not end the cluster."""

    def __init__(self, owner: TestConnection) -> None:
        super().__init__(())
        self._owner = owner

    def close(self) -> None:
        pass

    def start_host(self, *, is_worker: bool = False) -> Pipe:
        return self._owner.start_host(is_worker=is_worker)

    def _open_pipe(self) -> Pipe | None:
        return self._owner._open_pipe()


def _from_caller(call: wire.ClientCall) -> wire.GuestCall:
    """The call of a step names its attempt."""
    attempt = current_attempt.get()
    fields: wire.GuestCallClient = {"call": call, "fence": str(attempt.fence)} if attempt else {"call": call}
    # A callback may outlive its step. The run does not wait for it, so it may send requests to the run.
    if attempt and not attempt._has_ended:
        fields["run"] = attempt.run_id
    return {"client": fields}


async def _within(answer: asyncio.Future[Any], timeout_s: float, too_late: Callable[[], Exception]) -> Any:
    try:
        async with asyncio.timeout(timeout_s) as limit:
            return await answer
    except TimeoutError:
        if limit.expired():
            raise too_late() from None
        raise


def _start_codec(codec: Any, one_at_a_time: threading.Lock, pipe: Pipe, call: int, fields: wire.HostCallCodec) -> None:
    """A codec may block, and the thread that reads the pipe has to go on."""

    def job() -> None:
        with one_at_a_time:
            _use_codec(codec, pipe, call, fields)

    threads().submit(job)


def _use_codec(codec: Any, pipe: Pipe, call: int, fields: wire.HostCallCodec) -> None:
    method, data = fields["method"], base64.b64decode(fields["bytes"])
    try:
        if method == "digest_secret" and hasattr(codec, method):
            converted = codec.digest_secret()
        else:
            converted = codec.decode(data) if method == "decode" else codec.encode(data)
        pipe.answer(call, {"answer": base64.b64encode(converted).decode()})
    except Exception as error:
        pipe.answer(call, error_frame("crashed", describe(error)))
