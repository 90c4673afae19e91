"""`Client`: starts runs, reads and changes them, and answers their questions."""

from __future__ import annotations

import asyncio
import base64
import os
import threading
import weakref
from collections.abc import Generator, Mapping, Sequence
from concurrent.futures import Future
from datetime import datetime
from typing import Any, Generic, Literal, Protocol, Self, TypedDict, Unpack, overload

from ._guard import current_attempt
from ._names import In, Out, Readable, Signal, Workflow
from ._pipe import Pipe, error_frame
from ._places import describe
from ._values import Duration, T, decode, encode, ms

Json = dict[str, Any]
"""An object with the fields that the HTTP API has for it."""
Attributes = Mapping[str, str | int | bool]
_NOTHING: Any = None


class Codec(Protocol):
    """Encodes payloads before they leave the program. Equal payloads must give equal bytes, in every process."""

    def encode(self, payload: bytes, /) -> bytes: ...
    def decode(self, encoded: bytes, /) -> bytes: ...


class RunFilter(TypedDict, total=False):
    status: str | Sequence[str]
    workflow: str
    version: int
    parent: str
    attributes: Attributes
    retrying: bool
    step: str
    code: str
    cause: str
    text: str
    started_after: datetime
    started_before: datetime
    ended_after: datetime
    ended_before: datetime


class StartOptions(TypedDict, total=False):
    timeout: Duration
    attributes: Attributes
    serial_key: str
    priority: int


class Client:
    """A client of a cluster. By default it reads `HOLDFAST_ENDPOINTS` and `HOLDFAST_KEY`, or finds `holdfast dev`.

    All threads can share one. Its calls block, except for `await run`. Each process starts a host at its first call.
    """

    _is_test = False

    def __init__(
        self,
        *endpoints: str,
        api_key: str | None = None,
        ca_certificate: str | os.PathLike[str] | None = None,
        client_certificate: str | os.PathLike[str] | None = None,
        codec: Codec | None = None,
    ) -> None:
        files = {"ca_certificate": ca_certificate, "client_certificate": client_certificate}
        self._settings: Json = {name: path and os.fspath(path) for name, path in files.items()}
        self._settings.update(endpoints=list(endpoints) or None, api_key=api_key, has_codec=codec is not None)
        self._codec, self._connecting = codec, threading.Lock()
        self._pipe: Pipe | None = None

    def start(
        self,
        workflow: Workflow[In, Out],
        id: str,
        input: In = _NOTHING,
        *,
        at: datetime | None = None,
        if_ended: Literal["return_result", "reject", "new_generation", "retry_failed"] = "return_result",
        signal: tuple[Signal[T], T] | None = None,
        signal_id: str | None = None,
        request: str | None = None,
        traceparent: str | None = None,
        **options: Unpack[StartOptions],
    ) -> Run[Out]:
        """Starts a run. Repeating the call with the same id and input starts no second one."""
        run = {"workflow": workflow.name, "id": id, "input": encode(input), "at_ms": ms(at), "if_ended": if_ended}
        signals = {"signal": signal and [signal[0].name, encode(signal[1])], "signal_id": signal_id}
        fields = {**run, **signals, **_start_fields(options), "request": request, "traceparent": traceparent}
        return Run(self, self._ask({"start": fields}), workflow._types[1])

    @overload
    def run(self, id: str, workflow: Workflow[Any, Out], *, request: str | None = None) -> Run[Out]: ...
    @overload
    def run(self, id: str, *, request: str | None = None) -> Run[Any]: ...
    def run(self, id: str, workflow: Workflow[Any, Any] | None = None, *, request: str | None = None) -> Run[Any]:
        """A run that exists. A change that is repeated under the same `request` has no further effect."""
        return Run(self, id, workflow._types[1] if workflow else Any, request)

    def runs(self, limit: int = 1000, **filters: Unpack[RunFilter]) -> list[Json]:
        """Lists the newest runs that pass all filters."""
        return list(self._ask({"runs": _filter(limit, filters)}))

    def batch(self, id: str, limit: int = 10_000, **filters: Unpack[RunFilter]) -> Batch:
        """The runs that pass all filters, for one change. A batch that is repeated changes no run twice."""
        return Batch(self, {"id": id, "filter": _filter(limit, filters)})

    def waits(self, run: str | None = None) -> list[Json]:
        """Lists the open questions with their tokens."""
        return list(self._ask({"waits": {"run": run}}))

    def resolve(self, token: str, value: object, *, by: str | None = None) -> None:
        """Answers the wait that has this token."""
        self._answer(token, {"value": encode(value)}, by)

    def approve(self, token: str, *, by: str | None = None) -> None:
        self._answer(token, "approve", by)

    def reject(self, token: str, reason: str = "", *, code: str | None = None, by: str | None = None) -> None:
        """Answers no. With a code, a `fallible` wait raises `WaitFailed`."""
        self._answer(token, {"reject": reason} if code is None else {"fail": [code, reason]}, by)

    def heartbeat(self, token: str) -> None:
        """Shows a wait with `heartbeat` that its answer is still to come."""
        self._answer(token, "heartbeat", None)

    def create_schedule(
        self,
        workflow: Workflow[In, Any],
        name: str,
        input: In = _NOTHING,
        *,
        cron: str | None = None,
        every: Duration | None = None,
        starting: str | None = None,
        zone: str = "",
        overlap: Literal["skip", "queue", "allow", "cancel"] = "skip",
        catch_up: Duration | None = None,
        jitter: Duration | None = None,
        input_is_template: bool = False,
        **options: Unpack[StartOptions],
    ) -> Schedule:
        """Starts runs at certain times. If the schedule exists, it gets these settings."""
        run = {"workflow": workflow.name, "input": encode(input), "input_is_template": input_is_template}
        times = {"cron": cron, "every_ms": ms(every), "starting": starting, "zone": zone, "jitter_ms": ms(jitter)}
        settings = {**run, **times, **_start_fields(options), "overlap": overlap, "catch_up_ms": ms(catch_up)}
        return self.schedule(self._ask({"schedule": [name, {"set": settings}]}))

    def schedule(self, name: str) -> Schedule:
        return Schedule(self, name)

    def schedules(self) -> list[Json]:
        return list(self._ask("schedules"))

    def close(self) -> None:
        """Ends the host. It also ends with the client or the program."""
        if self._pipe and self._pipe.is_open:
            self._pipe.kill()
            self._pipe.ended.result()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _answer(self, token: str, answer: object, by: str | None) -> None:
        self._ask({"answer": {"token": token, "answer": answer, "by": by}})

    def _ask(self, call: object) -> Any:
        return self._call(call).result()

    def _call(self, call: object) -> Future[Any]:
        if not (self._pipe and self._pipe.is_open):
            with self._connecting:
                if not (self._pipe and self._pipe.is_open):
                    self._pipe = self._connect()
                    weakref.finalize(self, self._pipe.kill)
        attempt = current_attempt.get()
        return self._pipe.call({"in_step": [attempt.fence, call]} if attempt else {"client": call})

    def _connect(self) -> Pipe:
        pipe, codec = Pipe(), self._codec

        def convert(call: int, fields: Json) -> None:
            try:
                converted = _convert(codec, fields["method"], base64.b64decode(fields["bytes"]))
                pipe.answer(call, {"answer": base64.b64encode(converted).decode()})
            except Exception as error:
                pipe.answer(call, error_frame("crashed", describe(error)))

        pipe.handlers["codec"] = convert
        try:
            pipe.ask({"connect": self._settings})
        except BaseException:
            pipe.kill()
            raise
        return pipe


def _convert(codec: Any, method: str, data: bytes) -> Any:
    if method == "digest_secret" and hasattr(codec, method):
        return codec.digest_secret()
    return codec.decode(data) if method == "decode" else codec.encode(data)


def _start_fields(options: StartOptions) -> Json:
    fields: Json = {**options, "attributes": dict(options.get("attributes", {}))}
    return {"timeout_ms": ms(fields.pop("timeout", None)), **fields}


def _filter(limit: int, filters: RunFilter) -> Json:
    fields: Json = {name: ms(value) if isinstance(value, datetime) else value for name, value in filters.items()}
    return {**fields, "limit": limit, **({"status": [one]} if isinstance(one := filters.get("status"), str) else {})}


class _Changes(Generic[Out]):
    """What can be done to one run and to a batch."""

    def _change(self, call: object) -> Out:
        raise NotImplementedError

    def signal(self, signal: Signal[T] | str, value: T) -> Out:
        return self._change({"signal": [signal if isinstance(signal, str) else signal.name, encode(value)]})

    def cancel(self, reason: str = "") -> Out:
        return self._change({"cancel": reason})

    def pause(self, reason: str = "") -> Out:
        return self._change({"pause": reason})

    def resume(self, reason: str = "") -> Out:
        return self._change({"resume": reason})

    def retry(self, step: str | None = None) -> Out:
        """Retries the steps that wait for their next attempt now."""
        return self._change({"retry": step})

    def restart(self, step: str | None = None, *, from_failure: bool = False) -> Out:
        """Begins an ended run again: at its start, at a step, or at the step that has failed."""
        return self._change({"restart": [step, from_failure]})


class Batch(_Changes[dict[str, str | None]]):
    """Many runs. A change returns the id of each with None, or with the reason why it was not changed."""

    def __init__(self, client: Client, fields: Json) -> None:
        self._client, self._fields = client, fields

    def _change(self, call: object) -> dict[str, str | None]:
        return dict(self._client._ask({"batch": {**self._fields, "call": call}}))


class Run(_Changes[str], Generic[Out]):
    """One run. A change returns its status afterwards. `await run` is `result()` for async programs."""

    def __init__(self, client: Client, id: str, output: Any, request: str | None = None) -> None:
        self.id, self._client, self._output, self._request = id, client, output, request

    def result(self, timeout: Duration | None = None, *, unless_held: bool = False) -> Out:
        """Waits for the output, or raises `RunFailed`. `unless_held` raises `ClientError` if the run needs a person."""
        if unless_held or (timeout is None and self._client._is_test):
            answer = self._call("result_unless_held").result(None if timeout is None else (ms(timeout) or 0) / 1000)
        else:
            answer = self._call({"result": ms(timeout)}).result()
        output: Out = decode(answer, self._output)
        return output

    def __await__(self) -> Generator[Any, None, Out]:
        answer = yield from asyncio.wrap_future(self._call({"result": None})).__await__()
        output: Out = decode(answer, self._output)
        return output

    def view(self, view: Readable[T]) -> T | None:
        """The last value that the run has published."""
        text = self._call({"view": view.name}).result()
        return None if text is None else decode(text, view._types[0])

    def status(self) -> str:
        return str(self.describe()["status"])

    def explain(self) -> str:
        """Says what the run is doing, or why it does not continue."""
        return self._change("explain")

    def describe(self, generation: int | None = None) -> Json:
        return dict(self._call({"describe": generation}).result())

    def journal(self, generation: int | None = None) -> list[Json]:
        return list(self._call({"journal": generation}).result())

    def failed_attempts(self, generation: int | None = None) -> list[Json]:
        return list(self._call({"failed_attempts": generation}).result())

    def terminate(self, reason: str = "") -> str:
        """Ends the run at once, without its undos."""
        return self._change({"terminate": reason})

    def delete(self, reason: str = "") -> str:
        return self._change({"delete": reason})

    def complete_step(self, step: str, output: object, *, by: str = "", reason: str = "") -> str:
        """States the output of a step that waits for a person."""
        return self._change({"complete_step": [step, encode(output), by, reason]})

    def fail_step(self, step: str, code: str, message: str = "", *, by: str = "", reason: str = "") -> str:
        return self._change({"fail_step": [step, [code, message], by, reason]})

    def _change(self, call: object) -> str:
        return str(self._call(call).result())

    def _call(self, call: object) -> Future[Any]:
        return self._client._call({"run": {"id": self.id, "request": self._request, "call": call}})


class Schedule:
    def __init__(self, client: Client, name: str) -> None:
        self.name, self._client = name, client

    def describe(self) -> Json:
        return dict(self._ask("describe"))

    def pause(self, reason: str = "") -> None:
        self._ask({"pause": reason})

    def resume(self) -> None:
        self._ask("resume")

    def trigger(self) -> str:
        """Starts a run now, and returns its id."""
        return str(self._ask("trigger"))

    def backfill(self, start: datetime, end: datetime) -> list[str]:
        """Starts the runs of past times, and returns their ids."""
        return list(self._ask({"backfill": [ms(start), ms(end)]}))

    def delete(self) -> None:
        self._ask("delete")

    def _ask(self, call: object) -> Any:
        return self._client._ask({"schedule": [self.name, call]})
