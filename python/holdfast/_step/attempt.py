"""`Attempt`: what one execution of a step knows, and what it can ask the host."""

import asyncio
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from functools import cached_property, partial
from time import CLOCK_MONOTONIC, clock_gettime
from typing import Any

from .._errors import Fail, Stopped
from .._host import wire
from .._host.pipe import Pipe
from .._inputs import T
from .._names import Stream, named
from .._time import Duration, seconds
from .._values import OWN_CLASS, BadValue, Converter, converter_for, decode, send
from .django import DjangoConnections
from .emitter import PIECE_BYTES_MAX, Emitter
from .helpers import Helpers
from .threads import pause

# The first attempt of a step with `once` saves this before it writes. So an undo knows what a missing row means.
# `proto/formats/src/once.rs` has the same value.
MARK = "holdfast.once"
MARK_JSON = f'"{MARK}"'
_RENEWAL_ARRIVES_WITHIN_S = 0.005


class Attempt:
    """One execution of a step. A step gets it in a parameter of this type.

    Attributes:
        fence: Grows with each attempt. A database can use it to refuse a late write.
        number: The first attempt has the number 1.
        run_id: The ID of the run.
        step: The name of the step.
        item: The position of the item, if the step belongs to a map.
        inputs: The inputs of the step by the names of its parameters, for the hook `around_attempt` of a worker.
        is_shutting_down: Whether the worker has begun to shut down, or is being drained. The attempt may continue for
            the `grace` of the worker. To continue on another worker, save the progress and raise `Stopped`.
    """

    _found_output: str | None = None
    _has_new_input = False
    _has_used_once = False
    # A step that catches the error of `once` completes without a row, so its undo must not find the mark of `once`.
    _has_mark_without_row = False

    def __init__(self, pipe: Pipe, call: int, fields: wire.HostCallStep) -> None:
        self.fence = int(fields["fence"])
        self.number: int = fields["number"]
        self.run_id: str = fields["run"]
        self.step: str = fields["name"]
        self.item: int | None = fields["item"]
        self.inputs: dict[str, Any] = {}
        self.is_shutting_down: bool = False
        self._key: str = fields["key"]
        self._has_read_key = False
        self._input: str = fields["input"]
        self._fields = fields
        self._is_undo = fields.get("role") == "undo"
        self._has_saved = False
        self._pipe = pipe
        self._call = call
        self._lease_end_ms: int = fields["lease_end_ms"]
        self._is_stopped = False
        self._has_ended = False
        self._on_stop: list[Callable[[], object]] = []
        self._on_shutdown: list[Callable[[], object]] = []
        # Most attempts need neither helpers nor an emitter. Any thread may be the first to, even as the attempt ends.
        self._creating = threading.RLock()
        self._used_helpers: Helpers | None = None
        self._used_emitter: Emitter | None = None
        self._has_returned = False
        self._may_emit = True
        # A value is written for the type as which the step has read it last.
        self._converters: dict[str, Converter] = {"progress": OWN_CLASS, "saved": OWN_CLASS}

    def __repr__(self) -> str:
        return f"<Attempt {self.number} of step {self.step} in run {self.run_id}>"

    @cached_property
    def idempotency_key(self) -> str:
        """The same for all attempts of this step. Pass it to the API that you call."""
        self._has_read_key = True
        return self._key

    def check(self) -> None:
        """Ends the attempt if it has to stop. Call it often in a long `def` step. An async step is cancelled instead.

        Raises:
            Stopped: The attempt has timed out, its run was cancelled, or the worker has lost the cluster.
        """
        while not (self._is_stopped or self._lease_left() > 0):
            pause(_RENEWAL_ARRIVES_WITHIN_S)  # one may wait in the pipe; otherwise the watchdog stops the attempt
        if self._is_stopped:
            raise Stopped

    def sleep(self, duration: Duration) -> None:
        """Sleeps in a `def` step.

        Args:
            duration: A `timedelta`, or a number of seconds.

        Raises:
            Stopped: The attempt has to stop. This ends the sleep at once.
        """
        stopped = threading.Event()
        self._on_stop.append(stopped.set)
        self.check()
        stopped.wait(seconds(duration))
        self._on_stop.remove(stopped.set)
        self.check()

    def wait_for_shutdown(self, timeout: Duration | None = None) -> bool:
        """Sleeps in a `def` step until the worker begins to shut down, and returns whether it has.

        Args:
            timeout: The longest time to sleep. By default there is no limit.

        Raises:
            Stopped: The attempt has to stop. This ends the sleep at once.
        """
        woken = threading.Event()
        with self._waking_at_shutdown(woken.set):
            woken.wait(None if timeout is None else seconds(timeout))
        self.check()
        return self.is_shutting_down

    async def wait_for_shutdown_async(self) -> None:
        """Returns, in an async step, when the worker begins to shut down."""
        woken, loop = asyncio.Event(), asyncio.get_running_loop()

        def wake() -> None:
            with suppress(RuntimeError):  # the program has closed its loop
                loop.call_soon_threadsafe(woken.set)

        with self._waking_at_shutdown(wake):
            await woken.wait()
        if self._is_stopped:
            raise asyncio.CancelledError  # also in a task that the step has created

    def lease_remaining(self) -> float:
        """Returns the seconds for which the attempt may continue. The lease is renewed while the cluster answers."""
        return 0 if self._is_stopped else max(self._lease_left(), 0)

    def heartbeat(self, progress: object = None) -> None:
        """Shows that the attempt is alive, and records its progress for the next one.

        Args:
            progress: What `Attempt.progress` returns in a later attempt. The last values before a crash may be lost.

        Raises:
            Stopped: The attempt has to stop.
            BadValue: JSON cannot hold the progress.
        """
        self._ask({"heartbeat": {"progress": self._send("progress", progress)}})

    def progress(self, kind: type[T]) -> T | None:
        """Returns the last progress of an earlier attempt, or None if there is none of this type.

        Args:
            kind: The type of the progress.

        Example:
            ```python
            @hf.step(heartbeat=60)
            def import_pages(pages: int, attempt: hf.Attempt) -> None:
                for page in range(attempt.progress(int) or 0, pages):
                    attempt.heartbeat(page + 1)

            @hf.workflow
            async def import_all(cx: hf.Cx) -> None:
                await cx.step(import_pages, 3)
            ```
        """
        with suppress(BadValue):  # it is only a shortcut
            return self._read({"progress": {}}, kind)
        return None

    def save(self, value: object) -> None:
        """Saves a value for the next attempts and for the undo, and returns once the cluster has stored it.

        Args:
            value: A value of up to 16 KiB, such as the ID of a job that the step has started.

        Raises:
            Fail: The value cannot be recorded. Its code is `NOT_SAVED`.
            Stopped: The attempt has to stop.
        """
        self._ask(self._saving(value))

    async def save_async(self, value: object) -> None:
        """Saves a value like `Attempt.save`, without blocking the event loop of an async step.

        Args:
            value: A value of up to 16 KiB, such as the ID of a job that the step has started.
        """
        await asyncio.wrap_future(self._call_host(self._saving(value)))

    def saved(self, kind: type[T]) -> T | None:
        """Returns the last value that this attempt or an earlier one has saved, or None.

        Args:
            kind: The type of the value.

        Raises:
            BadValue: The value is of another type.
        """
        return self._read({"saved": {}}, kind)

    def saved_by_step(self, kind: type[T]) -> T | None:
        """Returns, in an undo, what its step has saved. It is None if the step has saved nothing, or has an output.

        Args:
            kind: The type of the value.

        Raises:
            BadValue: The value is of another type.
        """
        return self._read({"saved_by_step": {}}, kind)

    def output_of_step(self, kind: type[T]) -> T | None:
        """Returns, in an undo, the output of its step as another type, for example that of an older version.

        Args:
            kind: The type of the output.

        Raises:
            BadValue: The output is of another type.
        """
        text = self._output_of_step()
        return None if text is None else decode(text, converter_for(kind))

    def emit(self, stream: Stream[T] | str, piece: T) -> None:
        """Adds a piece to a stream, which `Run.read` reads. It returns at once, unless 1 MiB is unsent.

        Pieces are stored in batches, in their order, and before the result of the attempt. The first batch of a later
        attempt is marked with `StreamBatch.is_retry`.

        Args:
            stream: The name and the type of the pieces, or only its name.
            piece: The piece, of up to 256 KiB.

        Raises:
            Fail: This piece or an earlier one cannot be stored. The code is `NOT_EMITTED`.
            Stopped: The attempt has to stop.
        """
        if room := self._emit(named(Stream, stream), piece):
            room.result()

    async def emit_async(self, stream: Stream[T] | str, piece: T) -> None:
        """Adds a piece to a stream like `Attempt.emit`, without ever blocking the event loop of an async step.

        Args:
            stream: The name and the type of the pieces, or only its name.
            piece: The piece, of up to 256 KiB.

        Example:
            ```python
            LINES = hf.Stream[str]("lines")

            @hf.step
            async def compile_all(files: list[str], attempt: hf.Attempt) -> None:
                for file in files:
                    await attempt.emit_async(LINES, f"compiling {file}")

            @hf.workflow
            async def build(cx: hf.Cx) -> None:
                await cx.step(compile_all, ["main.c", "shop.c"])
            ```
        """
        if room := self._emit(named(Stream, stream), piece):
            await asyncio.wrap_future(room)

    def traceparent(self) -> str:
        """Returns the value of the header `traceparent`, with which requests and spans join the trace of the run."""
        return str(self._ask({"traceparent": {}}))

    @cached_property
    def _django(self) -> DjangoConnections:
        return DjangoConnections(is_test=self._pipe.is_test)

    @property
    def _helpers(self) -> Helpers:
        with self._creating:
            if self._used_helpers is None:
                self._used_helpers = Helpers()
                self._used_helpers.is_closed = self._has_returned
            return self._used_helpers

    @property
    def _emitter(self) -> Emitter:
        with self._creating:
            if self._used_emitter is None:
                self._used_emitter = Emitter(partial(_call_host, self._pipe, self._call))
                self._on_stop.insert(0, self._used_emitter.stop)
                if self._is_stopped or not self._may_emit:
                    self._used_emitter.stop()
            return self._used_emitter

    def _output_of_step(self) -> str | None:
        return self._found_output or self._ask({"output_of_step": {}})

    def _give_output_of_step(self, output: str) -> None:
        """Has an undo called again, with an output that the cluster has never learned."""
        before, _, after = self._input.rpartition('"output":null')  # parsing could change the numbers of the input
        self._input = f'{before}"output":{output}{after}'
        self._found_output = output
        self._has_new_input = True

    def _note_return(self) -> Helpers | None:
        """Returns the helpers that the caller has to close. Those that are created later are closed already."""
        with self._creating:
            self._has_returned = True
            return self._used_helpers

    def _note_last_piece(self) -> Emitter | None:
        """Returns the emitter that the caller has to close. One that is created later takes no piece."""
        with self._creating:
            self._may_emit = False
            return self._used_emitter

    def _call_host(self, call: wire.AttemptCall) -> Future[Any]:
        return _call_host(self._pipe, self._call, call)

    def _ask(self, call: wire.AttemptCall) -> Any:
        return self._call_host(call).result()

    def _read(self, call: wire.AttemptCall, kind: type[T]) -> T | None:
        [name] = call
        self._converters[name] = converter_for(kind)
        text = self._ask(call)
        return None if text is None or text == MARK_JSON else decode(text, self._converters[name])

    def _send(self, name: str, value: object) -> str:
        what = f"the {name} value of step {self.step}"
        # None is the default of a heartbeat. And a step may read an older type than it writes.
        with suppress(BadValue):
            return send(what, value, self._converters[name], has_codec=self._pipe.has_codec)
        return send(what, value, OWN_CLASS, has_codec=self._pipe.has_codec)

    def _saving(self, value: object) -> wire.AttemptCall:
        self._has_saved = True
        try:
            return {"save": {"value": self._send("saved", value)}}
        except BadValue as cause:  # a retry would begin the same work again
            raise Fail("NOT_SAVED", f"the saved value cannot be recorded: {cause}") from None

    def _emit(self, stream: Stream[Any], piece: object) -> Future[None] | None:
        what = f"a piece of stream {stream.name}"
        try:
            text = send(what, piece, stream._sender, has_codec=self._pipe.has_codec)
        except BadValue as cause:  # a retry would emit the same piece again
            raise Fail("NOT_EMITTED", f"{what} cannot be recorded: {cause}") from None
        size = len(text.encode(errors="replace"))
        if size > PIECE_BYTES_MAX:
            raise Fail("NOT_EMITTED", f"{what} has {size} bytes, and at most {PIECE_BYTES_MAX} are allowed; split it")
        return self._emitter.add(stream.name, text, size)

    def _lease_left(self) -> float:
        return self._lease_end_ms / 1000 - clock_gettime(CLOCK_MONOTONIC)

    @contextmanager
    def _waking_at_shutdown(self, wake: Callable[[], object]) -> Iterator[None]:
        """Also wakes if the attempt has to stop."""
        self._on_shutdown.append(wake)
        self._on_stop.append(wake)
        try:
            if self.is_shutting_down or self._is_stopped:
                wake()
            yield
        finally:
            self._on_shutdown.remove(wake)
            self._on_stop.remove(wake)

    def _announce_shutdown(self) -> None:
        self.is_shutting_down = True
        for wake in list(self._on_shutdown):
            wake()

    def _stop(self) -> None:
        if not self._is_stopped:
            self._is_stopped = True
            for stop in list(self._on_stop):
                stop()


def _call_host(pipe: Pipe, attempt: int, call: wire.AttemptCall) -> Future[Any]:
    return pipe.call({"attempt": {"attempt": attempt, "call": call}})
