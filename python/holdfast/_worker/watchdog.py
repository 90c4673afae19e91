"""`Watchdog`: notices workflow functions that block, steps that block their event loop, and leases that end."""

import asyncio
import ctypes
import logging
import os
import sys
import threading
import traceback
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from time import CLOCK_MONOTONIC, clock_gettime
from types import FrameType
from typing import NoReturn

from .. import _values
from .._context import current_attempt, log
from .._errors import Dropped
from .._host.pipe import Frame, Pipe
from .._source_lines import source_line_of
from .._step.execution import Execution
from .._step.threads import pause
from .._workflow import guard
from .._workflow.function import Function
from .thread_clock import ThreadClock, processor_time_s
from .turn_queue import TurnQueue

# The watchdog counts its checks instead of time. It does not run either while a step keeps the interpreter to itself.
CHECK_EVERY_S = 0.1
SLOW_AFTER_CHECKS = 10
KEEP_LEASE_EVERY_CHECKS = 10
# No value that a cluster accepts takes five minutes.
CONVERSION_CHECKS_MAX = 3000
# The GIL counts as busy if the watchdog had to wait for it before one of this many checks.
GIL_CHECKS = 3
STOP_AFTER_CHECKS = 2
EXIT_AFTER_CHECKS = 4
LATE_AFTER_CHECKS = 50
BLOCKED_THREADS_MAX = 32
EXIT_CODE = 70
LAST_WORDS_WITHIN_S = 0.5
HOW_TO_STOP = "call attempt.check() often, and give calls a timeout"

exiting = threading.Event()
"""Is set when this process is about to end. An attempt that began then would be cut off."""


@dataclass(eq=False, slots=True)
class Turn:
    """A turn in progress. Whoever removes it from `Watchdog.turns` answers it: its thread, or the watchdog."""

    function: Function
    function_number: int | None
    """The number by which the host knows the function, unless it has dropped it."""
    call: int | None
    thread: threading.Thread
    blocked_after_s: float
    clock: ThreadClock | None = None
    """It starts at the first check, which most turns never see."""
    all_checks: int = 0
    checks: int = 0
    """Those that count as blocking."""
    checks_in_conversions: int = 0
    guesses: int = 0
    """Those of the function at the last check. Each begins a turn with its own time."""
    hook: FrameType | None = None
    """The code that a conversion had called at the last check, such as a `from_json`."""

    def failure(self, why: str) -> Frame:
        """The answer if the function is broken. If a wrong guess may be the cause, the host replays it without any."""
        if self.function.guesses:
            return {"answer": None}
        return {"error": {"kind": "crashed", "message": why, "traceback": self.function.traceback or ""}}

    def count_check(self, frame: FrameType) -> bool:
        """Returns False if the time does not count, because Holdfast converts a value, which may be large."""
        if self.guesses != self.function.guesses:
            self.guesses = self.function.guesses
            self.checks = self.checks_in_conversions = 0
        earlier_hook = self.hook
        is_converting, self.hook = _find_conversion(frame)
        self.checks_in_conversions += is_converting
        is_hook_slow = self.hook is not None and self.hook is earlier_hook
        if is_converting and not is_hook_slow and self.checks_in_conversions <= CONVERSION_CHECKS_MAX:
            return False
        self.checks += 1
        return True


def _find_conversion(frame: FrameType) -> tuple[bool, FrameType | None]:
    """Returns whether a thread converts a value, and the call that the conversion is making for a part of it."""
    called = None
    for caller, _ in traceback.walk_stack(frame):
        if caller.f_globals.get("__name__", "").startswith(_values.__name__):
            return True, called
        called = caller
    return False, None


class _LoopProbe:
    """Counts the checks for which an event loop has not run a callback."""

    def __init__(self) -> None:
        self.silent_checks = 0

    def check(self, loop: asyncio.AbstractEventLoop) -> None:
        self.silent_checks += 1
        if self.silent_checks == 1:
            with suppress(RuntimeError):  # the program has closed its loop
                loop.call_soon_threadsafe(self._answer)

    def _answer(self) -> None:
        self.silent_checks = 0


class Watchdog:
    def __init__(self, pipe: Pipe, queue: TurnQueue, *, exits_if_stuck: bool) -> None:
        self.turns: dict[Turn, bool] = {}
        self.executions: dict[int, Execution] = {}
        self.blocked: dict[threading.Thread, float] = {}
        """The threads that it has given up on, with the processor time that they had used at its last check."""
        self._pipe = pipe
        self._queue = queue
        self._exits_if_stuck = exits_if_stuck
        self._probes: dict[asyncio.AbstractEventLoop, _LoopProbe] = {}
        threading.Thread(target=self._watch, name="holdfast-watchdog", daemon=True).start()

    def blocked_ms(self) -> int:
        """How long an event loop with steps has stood still."""
        checks = max((probe.silent_checks for probe in self._probes.values()), default=0)
        return round(checks * CHECK_EVERY_S * 1000)

    def _watch(self) -> None:
        delays_s = deque[float](maxlen=GIL_CHECKS)
        while self._pipe.is_open or self.executions or self.turns:
            delays_s.append(_wait_for_next_check())
            is_gil_busy = max(delays_s) > sys.getswitchinterval() / 2
            self._queue.replace_blocked_reader()
            for turn in list(self.turns):
                self._check_turn(turn, is_gil_busy=is_gil_busy)
            executions = list(self.executions.values())
            self._check_loops(executions)
            for execution in executions:
                self._check_lease(execution)
                self._check_stop(execution)
            self.blocked = {one: _interrupt(one, used) for one, used in self.blocked.items() if one.is_alive()}

    def _check_turn(self, turn: Turn, *, is_gil_busy: bool) -> None:
        turn.all_checks += 1
        if turn.all_checks % KEEP_LEASE_EVERY_CHECKS == 0 and turn.function_number is not None:
            self._pipe.call({"working": {"function": turn.function_number}})
        if turn.clock is None:
            turn.clock = ThreadClock(turn.thread)
            return
        if not turn.clock.has_spent(CHECK_EVERY_S, is_gil_busy=is_gil_busy):
            return
        frame = sys._current_frames().get(turn.thread.ident or 0)
        if frame is None or guard.is_inside(frame, guard.DEBUGGERS):
            return
        if not turn.count_check(frame):
            return
        blocked_s = turn.checks * CHECK_EVERY_S
        blocked = f"has blocked for {blocked_s:g} s at {source_line_of(frame)}; move this into a step"
        run = turn.function.run_id
        if blocked_s >= turn.blocked_after_s and self.turns.pop(turn, False):
            turn.function.break_with(f"it {blocked}")
            self.blocked[turn.thread] = 0
            self._pipe.answer(turn.call, turn.failure(f"it {blocked}"))
            if len(self.blocked) >= BLOCKED_THREADS_MAX:
                self._end_process(f"functions block {BLOCKED_THREADS_MAX} threads; that of run {run} {blocked}")
        elif turn.checks == SLOW_AFTER_CHECKS:
            _write_log(partial(log.warning, "the workflow function of run %s %s", run, blocked))

    def _check_loops(self, executions: Iterable[Execution]) -> None:
        loops = {execution.loop for execution in executions if execution.loop}
        self._probes = {loop: self._probes.get(loop) or _LoopProbe() for loop in loops}
        for loop, probe in self._probes.items():
            probe.check(loop)
            if probe.silent_checks == SLOW_AFTER_CHECKS and (blocker := self._blocker_of(loop)):
                _write_log(partial(log.warning, "%s", blocker))

    def _blocker_of(self, loop: asyncio.AbstractEventLoop) -> str | None:
        """Says what keeps an event loop from its other tasks."""
        task = asyncio.current_task(loop)
        if task is None or self._probes[loop].silent_checks < STOP_AFTER_CHECKS:
            return None
        executions = [execution for execution in list(self.executions.values()) if execution.loop is loop]
        attempt = next((execution.attempt for execution in executions if execution.task is task), None)
        if attempt is None and sys.version_info >= (3, 12):
            attempt = task.get_context().get(current_attempt)
        frames = sys._current_frames()
        thread = next((execution.loop_thread for execution in executions if execution.loop_thread), 0)
        place = source_line_of(frames[thread]) if thread in frames else "an unknown place"
        who = f"step {attempt.step} of run {attempt.run_id}" if attempt else "a task"
        advice = "await its calls, or make it a `def` step" if attempt else "await its calls"
        return f"{who} blocks the event loop of all async steps at {place}; {advice}"

    def _check_lease(self, execution: Execution) -> None:
        attempt = execution.attempt
        is_over = attempt._lease_left() <= 0
        if is_over or not self._pipe.is_open:
            execution.overdue_checks += 1
        if execution.overdue_checks >= STOP_AFTER_CHECKS:
            attempt._stop()
        if not (self._exits_if_stuck and is_over and execution.overdue_checks >= EXIT_AFTER_CHECKS):
            return
        overdue = f"step {attempt.step} of run {attempt.run_id} did not stop before its lease ended"
        blocker = execution.loop in self._probes and execution.loop and self._blocker_of(execution.loop)
        if blocker:
            self._end_process(f"{blocker}. So {overdue}")
        if execution.is_in_program:
            self._end_process(f"{overdue}, and may run elsewhere by now; it is at {execution.place()}: {HOW_TO_STOP}")

    def _check_stop(self, execution: Execution) -> None:
        attempt = execution.attempt
        execution.checks_since_stop += attempt._is_stopped
        if execution.checks_since_stop != LATE_AFTER_CHECKS:
            return
        is_loop_blocked = execution.loop in self._probes and execution.loop and self._blocker_of(execution.loop)
        if not is_loop_blocked:  # that has a warning of its own
            late = f"step {attempt.step} of run {attempt.run_id} was told to stop, and goes on at {execution.place()}"
            _write_log(partial(log.warning, "%s: %s", late, HOW_TO_STOP))

    def _end_process(self, why: str) -> NoReturn:
        """Nothing else ends a thread. The supervisor of the program starts it again."""
        exiting.set()
        _write_log(partial(log.critical, "this worker ends, because %s", why), LAST_WORDS_WITHIN_S)
        _write_log(logging.shutdown, LAST_WORDS_WITHIN_S)
        try:
            # This ends all threads at once. The host then kills the children, and exits with the same code.
            os.execvp(self._pipe.path, [self._pipe.path, "exit"])
        finally:
            os._exit(EXIT_CODE)


def _wait_for_next_check() -> float:
    """Returns by how many seconds the check is late."""
    due_s = clock_gettime(CLOCK_MONOTONIC) + CHECK_EVERY_S
    pause(CHECK_EVERY_S)
    return clock_gettime(CLOCK_MONOTONIC) - due_s


def _interrupt(thread: threading.Thread, before_s: float) -> float:
    """Raises `Dropped` in a thread that computes. If it waited instead, Python 3.11 would hang all profiled threads."""
    used_s = processor_time_s(thread)
    if 0 < before_s < used_s:
        ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread.ident or 0), ctypes.py_object(Dropped))
    return used_s


def _write_log(write: Callable[[], None], within_s: float = CHECK_EVERY_S) -> None:
    """The handlers of the program may wait for the same full pipe that blocks its steps."""
    writer = threading.Thread(target=write, name="holdfast-log", daemon=True)
    try:
        writer.start()
    except RuntimeError:  # the interpreter shuts down, or has no thread left
        return write()
    writer.join(within_s)
