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
from dataclasses import dataclass, field
from functools import cache, partial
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


@dataclass
class _Turn:
    call: int | None
    thread: threading.Thread = field(default_factory=threading.current_thread)
    checks: int = 0


class _Threads:
    """Starts each job at once. No job waits for another one, which may be blocked."""

    def __init__(self) -> None:
        self._jobs, self._idle = SimpleQueue[Callable[[], None]](), list[None]()

    def submit(self, job: Callable[[], None]) -> None:
        if not self._take_idle():
            threading.Thread(target=self._work, name="holdfast", daemon=True).start()
        self._jobs.put(job)

    def _take_idle(self) -> bool:
        with suppress(IndexError):
            return self._idle.pop() is None
        return False

    def _work(self) -> None:
        with suppress(Dropped):  # the watchdog has given up on this thread
            while True:
                try:
                    job = self._jobs.get(timeout=IDLE_THREAD_ENDS_S)
                except Empty:
                    if self._take_idle():
                        return
                    continue
                contextvars.Context().run(job)
                self._idle.append(None)


@cache
def _threads(_process: int) -> _Threads:
    return _Threads()


@cache
def _loop_of_steps(_process: int) -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="holdfast-async-steps", daemon=True).start()
    return loop


class Guest:
    def __init__(self, pipe: Pipe, *, is_test: bool = False, exits_if_stuck: bool = False) -> None:
        _guard.install()
        self.registries: list[Registry] = []
        self.replace_step: Callable[[str, Callable[..., Any]], Callable[..., Any]] = lambda _, function: function
        self.attempts: dict[int, Attempt] = {}
        self._pipe, self._is_test, self._submit = pipe, is_test, _threads(os.getpid()).submit
        self._functions: dict[int, Function] = {}
        self._turns: dict[Function, _Turn] = {}
        # The threads that the watchdog has given up on, with the processor time that they had used at its last check.
        self._blocked: dict[threading.Thread, int] = {}
        self._runs = Counter[str]()
        self._lock, self._exits_if_stuck = threading.Lock(), exits_if_stuck
        # The functions that have an open turn, and whether the host has dropped them since.
        self._unfinished: dict[Function, bool] = {}
        pipe.handlers.update(turn=self._on_turn, drop=self._on_drop, step=self._on_step)
        pipe.handlers["stop"] = lambda _, of: self._with_attempt(of, Attempt._stop)
        pipe.handlers["renew"] = lambda _, of: self._with_attempt(
            of, lambda attempt: attempt._renew(of["lease_end_ms"])
        )
        pipe.ended.add_done_callback(lambda _: self._on_end())
        threading.Thread(target=self._watch, name="holdfast-watchdog", daemon=True).start()

    def stop_attempts(self) -> None:
        for attempt in list(self.attempts.values()):
            attempt._stop()

    def _on_end(self) -> None:
        self.stop_attempts()
        for function in list(self._functions):
            self._on_drop(None, {"function": function})

    def _on_turn(self, call: int, turn: dict[str, Any]) -> None:
        if start := turn["event"].get("start"):
            registry, name = self.registries[start["worker"]], start["workflow"]
            self._runs[name] += 1
            is_strict = self._is_test or start["is_check"]
            start["findings"] = "refuse" if is_strict else "warn" if self._runs[name] <= WATCHED_RUNS else None
            start["blocked_after_s"] = registry.blocked_after_s
            main = partial(execute, workflow=registry.workflows[name, start["version"]], local_steps=registry.steps)
            self._functions[turn["function"]] = Function(start, main)  # type: ignore[abstract]
        function = self._functions[turn["function"]]
        self._unfinished[function] = False
        self._submit(partial(self._take_turn, function, call, turn))

    def _on_drop(self, _: None, fields: dict[str, Any]) -> None:
        function = self._functions.pop(fields["function"])
        with self._lock:
            if function in self._unfinished:
                self._unfinished[function] = True  # the thread of its turn drops it
            elif not function.is_over:
                self._submit(partial(self._take_turn, function, None, None))

    def _take_turn(self, function: Function, call: int | None, turn: dict[str, Any] | None) -> None:
        self._turns[function] = _Turn(call)
        try:
            requests = function.turn(turn)
            frame = error_frame("crashed", function.broken) if function.broken else {"answer": requests}
        except BaseException as error:  # `sys.exit` in a task, or an error in a type of the program
            function.is_over, frame = True, error_frame("crashed", function.broken or describe(error))
        with self._lock:
            if not self._turns.pop(function, None):
                raise Dropped
            is_dropped = self._unfinished.pop(function, False)
        if call is not None:
            self._answer_turn(call, frame)
        if is_dropped and not function.is_over:
            self._take_turn(function, None, None)

    def _answer_turn(self, call: int, frame: dict[str, Any]) -> None:
        try:
            self._pipe.send({"id": call, **frame})
        except (TypeError, ValueError) as cause:
            places = ", ".join(dict.fromkeys(request["at"] for request in frame["answer"]))
            self._pipe.send({"id": call, **error_frame("crashed", f"an option is wrong: {cause} ({places})")})

    def _on_step(self, call: int, fields: dict[str, Any]) -> None:
        if "worker" in fields:
            step = self.registries[fields["worker"]].steps[fields["name"]]
        else:
            step = self._functions[fields["function"]].closures[fields["op"]]
        self.attempts[call] = attempt = Attempt(self._pipe, call, fields)
        assert step.function
        function = self.replace_step(step.name, step.function)
        begin = partial(attempt._execute, step, function)
        if inspect.iscoroutinefunction(function):
            self._start_async(attempt, begin)
        else:
            self._submit(partial(self._execute_step, attempt, begin))

    def _execute_step(self, attempt: Attempt, begin: Callable[[], Any]) -> None:
        try:
            output = begin()
        except BaseException as error:
            return self._finish(attempt, attempt._answer(error=error))
        if inspect.isawaitable(output):  # a lambda or a decorator around an async function
            return self._start_async(attempt, lambda: output)
        self._finish(attempt, attempt._answer(output))

    def _start_async(self, attempt: Attempt, begin: Callable[[], Any]) -> None:
        async def execute_step() -> None:
            try:
                answer = attempt._answer(await attempt._execute_async(begin))
            except BaseException as error:
                answer = attempt._answer(error=error)
            self._finish(attempt, answer)

        loop = _loop_of_steps(os.getpid())
        loop.call_soon_threadsafe(loop.create_task, execute_step())

    def _finish(self, attempt: Attempt, answer: dict[str, Any]) -> None:
        del self.attempts[attempt._call]
        self._pipe.send({"id": attempt._call, **answer})

    def _with_attempt(self, fields: dict[str, Any], change: Callable[[Attempt], None]) -> None:
        if attempt := self.attempts.get(fields["attempt"]):
            change(attempt)

    def _watch(self) -> None:
        while self._pipe.is_open or self.attempts or self._turns:
            time.sleep(CHECK_EVERY_S)
            for function, turn in list(self._turns.items()):
                self._check_turn(function, turn)
            for attempt in list(self.attempts.values()):
                self._check_lease(attempt)
            self._blocked = {one: _interrupt(one, used) for one, used in self._blocked.items() if one.is_alive()}

    def _check_turn(self, function: Function, turn: _Turn) -> None:
        frame = sys._current_frames().get(turn.thread.ident or 0)
        if frame is None or _guard.is_in_debugger(frame):
            return
        turn.checks += 1
        if turn.checks == SLOW_AFTER_CHECKS:
            log.warning("the workflow function of run %s has blocked for 1 s at %s", function.run_id, place_of(frame))
        if turn.checks * CHECK_EVERY_S < function.start["blocked_after_s"]:
            return
        why = f"it has blocked for {turn.checks * CHECK_EVERY_S:g} s at {place_of(frame)}; move this into a step"
        with self._lock:
            if self._turns.get(function) is not turn:
                return
            del self._turns[function]
            self._unfinished.pop(function, None)
            function.break_with(why)
        self._blocked[turn.thread] = 0
        if turn.call is not None:
            self._answer_turn(turn.call, error_frame("crashed", why))
        if len(self._blocked) >= BLOCKED_THREADS_MAX:
            _end_process(
                f"workflow functions block {BLOCKED_THREADS_MAX} threads; that of run {function.run_id}: {why}"
            )

    def _check_lease(self, attempt: Attempt) -> None:
        is_over = attempt._lease_left() <= 0
        if self._pipe.is_open and not is_over:
            return
        attempt._overdue_checks += 1
        if attempt._overdue_checks >= STOP_AFTER_CHECKS:
            attempt._stop()
        if self._exits_if_stuck and is_over and attempt._overdue_checks >= EXIT_AFTER_CHECKS:
            _end_process(
                f"step {attempt.step} of run {attempt.run_id} did not stop before its lease ended, and may run "
                f"elsewhere by now; it is at {attempt._place(sys._current_frames())}: call attempt.check() often, "
                "and give calls to other systems a timeout"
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
