"""`Guest`: executes the turns and the steps that a host sends, and watches that they end."""

import asyncio
import contextvars
import ctypes
import inspect
import logging
import os
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import cache, cached_property, partial
from queue import Empty, SimpleQueue
from typing import Any, NoReturn

from . import _guard
from ._attempt import Attempt
from ._cx import execute
from ._errors import Dropped
from ._function import Function
from ._guard import log
from ._names import Step, Workflow
from ._pipe import Pipe, error_frame
from ._places import describe, place_of

# The watchdog counts its checks instead of time. It does not run either while a step keeps the interpreter to itself.
CHECK_EVERY_S = 0.1
SLOW_AFTER_CHECKS = 10
STOP_AFTER_CHECKS, EXIT_AFTER_CHECKS = 2, 4
BLOCKED_THREADS_MAX = 32
WATCHED_RUNS = 20
IDLE_THREAD_ENDS_S = 60


@dataclass
class Registry:
    """The code of one worker."""

    workflows: dict[tuple[str, int], Workflow[Any, Any]]
    steps: dict[str, Step[Any, Any]]
    blocked_after_s: float


@dataclass(eq=False)
class _Turn:
    """A turn in progress. Whoever removes it from `Guest._turns` answers it: its thread, or the watchdog."""

    function: Function
    call: int | None
    thread: threading.Thread
    checks: int = 0


class _Threads:
    """Starts each job at once. No job waits for another one, which may be blocked."""

    def __init__(self, _process: int) -> None:
        self._jobs, self._idle = SimpleQueue[Callable[[], None]](), threading.Semaphore(0)

    def submit(self, job: Callable[[], None]) -> None:
        if not self._idle.acquire(blocking=False):
            threading.Thread(target=self._work, name="holdfast", daemon=True).start()
        self._jobs.put(job)

    def _work(self) -> None:
        with suppress(Dropped):  # the watchdog has given up on this thread
            while True:
                try:
                    contextvars.Context().run(self._jobs.get(timeout=IDLE_THREAD_ENDS_S))
                    self._idle.release()
                except Empty:
                    if self._idle.acquire(blocking=False):
                        return

    @cached_property
    def loop(self) -> asyncio.AbstractEventLoop:
        """The event loop of async steps."""
        self.submit((loop := asyncio.new_event_loop()).run_forever)
        return loop


_threads_of_process = cache(_Threads)


class Guest:
    def __init__(self, pipe: Pipe, *, is_test: bool = False, exits_if_stuck: bool = False) -> None:
        _guard.install()
        self.registries: list[Registry] = []
        self.replace_step: Callable[[str, Callable[..., Any]], Callable[..., Any]] = lambda _, function: function
        self.attempts: dict[int, Attempt] = {}
        self.pipe, self._is_test, self._exits_if_stuck = pipe, is_test, exits_if_stuck
        self._threads, self._runs = _threads_of_process(os.getpid()), Counter[str]()
        self._functions: dict[int, Function] = {}
        self._turns: dict[_Turn, bool] = {}
        # The threads that the watchdog has given up on, with the processor time that they had used at its last check.
        self._blocked: dict[threading.Thread, int] = {}
        pipe.handlers.update(turn=self._on_turn, step=self._on_step, stop=self._on_attempt, renew=self._on_attempt)
        pipe.handlers["drop"] = lambda _, fields: self._drop(fields["function"])
        pipe.ended.add_done_callback(self._on_end)
        threading.Thread(target=self._watch, name="holdfast-watchdog", daemon=True).start()

    def stop_attempts(self) -> None:
        for attempt in list(self.attempts.values()):
            attempt._stop()

    def _on_end(self, _: object) -> None:
        self.stop_attempts()
        for function in list(self._functions):
            self._drop(function)

    def _on_turn(self, call: int, fields: dict[str, Any]) -> None:
        if start := fields["event"].get("start"):
            registry, name = self.registries[start["worker"]], start["workflow"]
            self._runs[name] += 1
            is_strict = self._is_test or start["is_check"]
            start["findings"] = "refuse" if is_strict else "warn" if self._runs[name] <= WATCHED_RUNS else None
            start["blocked_after_s"] = registry.blocked_after_s
            main = partial(execute, workflow=registry.workflows[name, start["version"]], local_steps=registry.steps)
            self._functions[fields["function"]] = Function(start, main)  # type: ignore[abstract]
        self._threads.submit(partial(self._take_turn, self._functions[fields["function"]], call, fields))

    def _drop(self, number: int) -> None:
        if not (function := self._functions.pop(number)).is_over:
            self._threads.submit(partial(self._take_turn, function, None, None))

    def _take_turn(self, function: Function, call: int | None, fields: dict[str, Any] | None) -> None:
        if not function.in_turn.acquire(timeout=2 * function.start["blocked_after_s"]):
            return  # a function is dropped while it blocks
        self._turns[turn := _Turn(function, call, threading.current_thread())] = True
        try:
            requests = function.turn(fields)
        except BaseException as error:  # `sys.exit` in a task, or an error in a type of the program
            function.broken, requests = function.broken or describe(error), []
        function.in_turn.release()
        if not self._turns.pop(turn, False):
            raise Dropped
        try:
            self.pipe.answer(call, error_frame("crashed", function.broken) if function.broken else {"answer": requests})
        except (TypeError, ValueError) as cause:
            places = ", ".join(dict.fromkeys(request["at"] for request in requests))
            self.pipe.answer(call, error_frame("crashed", f"an option is wrong: {cause} ({places})"))

    def _on_step(self, call: int, fields: dict[str, Any]) -> None:
        if "worker" in fields:
            step: Any = self.registries[fields["worker"]].steps[fields["name"]]
        else:
            step = self._functions[fields["function"]].closures[fields["op"]]
        function = self.replace_step(step.name, step.function)
        self.attempts[call] = attempt = Attempt(self.pipe, call, fields, partial(self.attempts.pop, call))
        if inspect.iscoroutinefunction(function):
            attempt._execute_on(self._threads.loop, partial(attempt._call_function, step, function))
        else:
            self._threads.submit(partial(attempt._execute, step, function, lambda: self._threads.loop))

    def _on_attempt(self, _: None, fields: dict[str, Any]) -> None:
        if attempt := self.attempts.get(fields["attempt"]):
            attempt._renew(fields["lease_end_ms"]) if "lease_end_ms" in fields else attempt._stop()

    def _watch(self) -> None:
        while self.pipe.is_open or self.attempts or self._turns:
            time.sleep(CHECK_EVERY_S)
            for turn in list(self._turns):
                self._check_turn(turn)
            for attempt in list(self.attempts.values()):
                self._check_lease(attempt)
            self._blocked = {one: _interrupt(one, used) for one, used in self._blocked.items() if one.is_alive()}

    def _check_turn(self, turn: _Turn) -> None:
        frame, function = sys._current_frames().get(turn.thread.ident or 0), turn.function
        if frame is None or _guard.is_inside(frame, _guard.DEBUGGERS):
            return
        turn.checks += 1
        blocked = f"has blocked for {turn.checks * CHECK_EVERY_S:g} s at {place_of(frame)}; move this into a step"
        if turn.checks * CHECK_EVERY_S >= function.start["blocked_after_s"] and self._turns.pop(turn, False):
            function.break_with(f"it {blocked}")
            self._blocked[turn.thread] = 0
            self.pipe.answer(turn.call, error_frame("crashed", f"it {blocked}"))
            if len(self._blocked) >= BLOCKED_THREADS_MAX:
                _end_process(f"functions block {BLOCKED_THREADS_MAX} threads; that of run {function.run_id} {blocked}")
        elif turn.checks == SLOW_AFTER_CHECKS:
            log.warning("the workflow function of run %s %s", function.run_id, blocked)

    def _check_lease(self, attempt: Attempt) -> None:
        is_over = attempt._lease_left() <= 0
        attempt._overdue_checks += is_over or not self.pipe.is_open
        if attempt._overdue_checks >= STOP_AFTER_CHECKS:
            attempt._stop()
        if self._exits_if_stuck and is_over and attempt._overdue_checks >= EXIT_AFTER_CHECKS:
            _end_process(
                f"step {attempt.step} of run {attempt.run_id} did not stop before its lease ended, and may run "
                f"elsewhere by now; it is at {attempt._place()}: call attempt.check() often, and give calls a timeout"
            )


def _interrupt(thread: threading.Thread, used_ns: int) -> int:
    """Raises `Dropped` in a thread that computes. If it waited instead, Python 3.11 would hang all profiled threads."""
    with suppress(OSError, ValueError):  # it has ended, or this is not Linux
        with open(f"/proc/self/task/{thread.native_id}/schedstat") as statistics:
            before, used_ns = used_ns, int(statistics.read().split()[0])
        if 0 < before < used_ns:
            ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread.ident or 0), ctypes.py_object(Dropped))
    return used_ns


def _end_process(why: str) -> NoReturn:
    """Nothing else ends a thread. The supervisor of the program starts it again."""
    log.critical("this worker ends, because %s", why)
    logging.shutdown()
    os._exit(70)
