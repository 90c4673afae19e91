"""`Worker` and `serve`: register workflows and steps, and execute them until the program is asked to stop."""

import asyncio
import logging
import math
import os
import signal
import sys
import threading
import traceback
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from time import CLOCK_MONOTONIC, clock_gettime
from typing import Any, Self, Unpack

from .._client.async_client import AsyncClient
from .._client.client import Client
from .._context import log
from .._definitions.signature import is_async
from .._errors import ClientError, ErrorKind, HostError
from .._source_lines import source_line_of
from .._step.helpers import count_helpers_of_attempts
from .._step.threads import in_thread, pause
from .build import build_of
from .guest import Guest
from .older_code import note_start, note_stop
from .registry import Code, Registry, WorkerOptions

REGISTERED_WITHIN_S = 5
RESTART_AFTER_S = 0.5
SIGNALS_CHECKED_EVERY_S = 1
SAME_SIGNAL_WITHIN_S = 0.2
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)


class Worker:
    """Executes workflows and steps in the background, for example in a web server.

    With `async with`, async steps run on the event loop of the caller, so they can use its clients and connection
    pools. With `with`, they share an event loop in another thread. Each `def` step has a thread of its own.

    The block begins once the cluster has registered the worker. If no cluster answers for 5 seconds, it begins with a
    warning, and the worker keeps trying. At the end of the block, the worker finishes its steps.

    Args:
        *code: Workflows, entities and steps, modules that have them, or objects with methods that are steps.
        queue: The name of the queue that the worker serves.
        client: The client whose addresses, API key and codec the worker uses. The default is `Client()`.
        **options: See `WorkerOptions`.

    Raises:
        TypeError: When the worker starts, if a step or a workflow has a wrong type, or a limit is incomplete.
        ValueError: `if_stuck` has another value than "exit" or "go_on".
        ClientError: When the block begins, if the cluster refuses the worker.
        HostError: When the worker starts, if the program `holdfast-host` is missing.

    Example:
        ```python
        async with hf.Worker(checkout, fetch_order, charge, queue="checkout"), hf.AsyncClient() as client:
            run = await client.start(checkout, "checkout-8", "8")
            assert await run.result() == Receipt("receipt-8")
        ```
    """

    def __init__(
        self, *code: Code, queue: str, client: Client | AsyncClient | None = None, **options: Unpack[WorkerOptions]
    ) -> None:
        self._code = code
        self._queue = queue
        self._connection = (client or Client())._connection
        self._options = options
        if options.get("if_stuck") not in (None, "exit", "go_on"):
            raise ValueError(f'if_stuck is {options.get("if_stuck")!r}; use "exit" or "go_on"')
        self._exits_if_stuck = options.get("if_stuck") != "go_on"
        self._waits_for_cluster = True
        self._reset()

    def _reset(self) -> None:
        self._process: int | None = None
        self._is_leaving = False
        self._is_registered_or_over = threading.Event()
        self._ended = Future[None]()
        self._ended.set_running_or_notify_cancel()

    def start(self) -> None:
        """Starts the worker, and returns once it is registered, or after 5 seconds without a cluster.

        A worker that was stopped starts again, as soon as its steps have ended.
        """
        self._wait_for_earlier_stop()
        self._launch(None, source_line_of())
        self._wait_until_registered()

    def stop(self) -> None:
        """Takes no new work, and finishes the steps within `grace`. A second call stops them at once.

        This does not wait. `Worker.wait` does.
        """
        if self._is_leaving:
            self._guest.stop_attempts()
        self._is_leaving = True
        note_stop(self._registry)
        self._guest.pipe.call({"leave": {}})
        if steps := self._guest.running_steps:
            log.info("this worker ends once its steps have ended (%s running)", steps)

    def wait(self) -> None:
        """Returns when the worker has stopped or was drained.

        Raises:
            ClientError: The cluster has refused the worker.
        """
        if self._process is None:
            raise RuntimeError("this worker has not been started; call `start` first")
        if os.getpid() != self._process:
            raise RuntimeError("a worker does not survive a fork; start one in each process, after the fork")
        # Only the main thread handles signals, and it is not woken if the system gives one to another thread.
        while not self._ended.done():
            with suppress(TimeoutError):
                self._ended.exception(SIGNALS_CHECKED_EVERY_S)
        self._ended.result()

    async def wait_async(self) -> None:
        """Returns when the worker has stopped or was drained, without blocking the event loop.

        Raises:
            ClientError: The cluster has refused the worker.
        """
        await asyncio.wrap_future(self._ended)

    def __enter__(self) -> Self:
        self.start()
        if asyncio._get_running_loop() and any(is_async(step.function) for step in self._registry.steps.values()):
            log.warning(
                "the async steps of the worker at %s run on another event loop than the program, so they cannot use "
                "its clients and pools; write `async with`",
                self._place,
            )
        self._raise_if_refused()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self.wait()

    async def __aenter__(self) -> Self:
        loop = asyncio.get_running_loop()
        count_helpers_of_attempts(loop)
        await in_thread(self._wait_for_earlier_stop)
        self._launch(loop, source_line_of())
        try:
            await in_thread(self._wait_until_registered)
        except asyncio.CancelledError:
            self.stop()
            raise
        self._raise_if_refused()
        return self

    async def __aexit__(self, *_: object) -> None:
        self.stop()
        await self.wait_async()

    def _is_running(self) -> bool:
        return self._process == os.getpid() and not self._ended.done()

    def _wait_for_earlier_stop(self) -> None:
        if self._is_leaving and self._is_running():
            self._ended.exception()

    def _launch(self, loop: asyncio.AbstractEventLoop | None, place: str) -> None:
        _refuse_gevent()
        if self._is_running():
            return log.warning("the worker from %s runs already, with the code that it had then", self._place)
        self._place: str = place
        self._registry: Registry = Registry(
            self._code, self._queue, self._options, has_codec=self._connection.has_codec
        )
        self._registry.loop = loop
        self._build = build_of(self._options.get("build"), self._registry.functions())
        if self._process is not None:
            self._reset()
        self._connect()
        self._process = os.getpid()
        note_start(self._registry, self._connection.endpoints, self._queue, place)
        threading.Thread(target=self._supervise, name="holdfast-worker", daemon=True).start()

    def _wait_until_registered(self) -> None:
        if not self._is_registered_or_over.wait(REGISTERED_WITHIN_S):
            log.warning("no cluster has registered the worker at %s yet; it goes on trying", self._place)

    def _raise_if_refused(self) -> None:
        if self._ended.done():
            self._ended.result()

    def _connect(self) -> None:
        pipe = self._connection.start_host(is_worker=True)
        pipe.handlers["registered"] = lambda *_: self._is_registered_or_over.set()
        try:
            self._guest = Guest(pipe, exits_if_stuck=self._exits_if_stuck)
            spec = self._guest.add(self._registry)
            spec["if_stuck"] = "exit" if self._exits_if_stuck else "go_on"
            spec["build"] = self._build
            self._served = pipe.call({"serve": spec})
        except BaseException:
            pipe.kill()
            raise

    def _supervise(self) -> None:
        """Starts another host if one dies. The steps of the old one stop, or end the program when their leases end."""
        while self._deserves_another_host(error := self._served.exception()):
            if isinstance(error, HostError):
                log.warning("the host has ended with code %s, so another one starts", self._guest.pipe.ended.result())
            else:
                log.warning("the worker at %s tries again: %s", self._place, error)
                self._guest.pipe.kill()
            pause(RESTART_AFTER_S)
            while self._guest.running_steps and self._exits_if_stuck:
                pause(RESTART_AFTER_S)
            try:
                self._connect()
            except (HostError, ClientError) as cause:
                log.error("%s", cause)
            if self._is_leaving:
                self._guest.pipe.call({"leave": {}})
        self._guest.pipe.kill()
        note_stop(self._registry)
        is_over = self._is_registered_or_over  # the next start replaces it
        if error:
            log.error("the worker at %s has ended: %s", self._place, error)
            self._ended.set_exception(error)
        else:
            self._ended.set_result(None)
        is_over.set()

    def _deserves_another_host(self, error: BaseException | None) -> bool:
        has_no_cluster = isinstance(error, ClientError) and error.kind is ErrorKind.UNAVAILABLE
        waits = self._waits_for_cluster or self._is_registered_or_over.is_set()
        return not self._is_leaving and (isinstance(error, HostError) or (has_no_cluster and waits))


def _refuse_gevent() -> None:
    gevent = sys.modules.get("gevent.monkey")
    if gevent and gevent.is_module_patched("threading"):
        raise RuntimeError(
            "gevent has replaced the threads of this process, and a worker needs real ones; "
            "run it in a process without gevent. Clients work here"
        )


_serving: dict[int, str] = {}
"""Where each process has called `serve`."""


def serve(
    *code: Code, queue: str, client: Client | AsyncClient | None = None, **options: Unpack[WorkerOptions]
) -> None:
    """Executes workflows and steps until the program gets SIGTERM or Ctrl-C, or until the worker is drained.

    It then finishes its steps. A second signal stops them. Call it under `if __name__ == "__main__":`.

    Args:
        *code: Workflows, entities and steps, modules that have them, or objects with methods that are steps.
        queue: The name of the queue that the worker serves.
        client: The client whose addresses, API key and codec the worker uses. The default is `Client()`.
        **options: See `WorkerOptions`.

    Raises:
        SystemExit: The cluster has refused the worker, or the program `holdfast-host` is missing.
        TypeError: A step or a workflow has a wrong type, or a limit is incomplete.
    """
    if first := _serving.get(os.getpid()):
        raise RuntimeError(
            f"serve at {source_line_of()} is called while the one at {first} runs, maybe because its module is "
            'imported or reloaded; call it only under `if __name__ == "__main__":`'
        )
    _show_log_by_default()
    if _is_imported_by_multiprocessing():
        log.warning(
            "serve at %s is called while a child process of multiprocessing imports the program, so that process "
            'becomes another worker, and never begins its task; call it only under `if __name__ == "__main__":`',
            source_line_of(),
        )
    worker = Worker(*code, queue=queue, client=client, **options)
    worker._waits_for_cluster = False  # the address may be wrong, and a supervisor starts the program again
    _serving[os.getpid()] = source_line_of()
    try:
        try:
            worker._launch(None, source_line_of())
        except (ClientError, HostError) as error:
            sys.exit(f"holdfast: {source_line_of()}: {error}")
        with _stopping_at_signals(worker):
            worker.wait()
    except (ClientError, HostError):
        sys.exit(1)  # the log has the reason
    finally:
        del _serving[os.getpid()]


def _is_imported_by_multiprocessing() -> bool:
    frames = (frame for frame, _ in traceback.walk_stack(sys._getframe()))
    return any(
        frame.f_code.co_name == "<module>" and frame.f_globals.get("__name__") == "__mp_main__" for frame in frames
    )


def _show_log_by_default() -> None:
    if not log.hasHandlers():
        handler = logging.StreamHandler()
        handler.setFormatter(logging.Formatter("holdfast: %(message)s"))
        log.addHandler(handler)
        log.setLevel(log.level or logging.INFO)


@contextmanager
def _stopping_at_signals(worker: Worker) -> Iterator[None]:
    earlier_handlers: dict[int, Any] = {}
    masks: dict[int, set[Any]] = {}
    last_signal_s = -math.inf

    def stop(*_: object) -> None:
        # Under `watchfiles` or `timeout`, one Ctrl-C comes both from the terminal and from that program.
        nonlocal last_signal_s
        if (now_s := clock_gettime(CLOCK_MONOTONIC)) - last_signal_s >= SAME_SIGNAL_WITHIN_S:
            last_signal_s = now_s
            threading.Thread(target=worker.stop).start()

    def restore() -> None:
        while earlier_handlers:
            signal.signal(*earlier_handlers.popitem())

    def delay_signals() -> None:
        """A new process would lose the signals that arrive while it has the handler of this one."""
        if earlier_handlers:
            masks[threading.get_ident()] = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)

    def allow_signals() -> None:
        if (mask := masks.pop(threading.get_ident(), None)) is not None:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    if threading.current_thread() is threading.main_thread():
        for number in STOP_SIGNALS:
            earlier_handlers[number] = signal.signal(number, stop)
    os.register_at_fork(after_in_child=restore)
    os.register_at_fork(before=delay_signals, after_in_parent=allow_signals, after_in_child=allow_signals)
    try:
        yield
    finally:
        restore()
