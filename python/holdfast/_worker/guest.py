"""`Guest`: executes the turns and the steps that a host sends."""

import asyncio
import threading
from collections import Counter, defaultdict
from collections.abc import Callable
from functools import partial
from typing import Any

from .._context import name_log_records
from .._definitions.step_options import warn_of_attempt
from .._errors import Dropped
from .._host import wire
from .._host.pipe import Frame, Pipe
from .._source_lines import describe
from .._step.attempt import Attempt
from .._step.execution import Execution, start_in_loop, start_in_threads
from .._step.processes import watch_subprocesses
from .._workflow import guard
from .._workflow.cx import execute
from .._workflow.function import Findings, Function
from .._workflow.handling import handle
from .registry import Registry
from .turn_queue import TurnQueue
from .watchdog import Turn, Watchdog, exiting

WATCHED_RUNS = 20
"""A worker looks for clocks and random numbers in this many runs of each workflow, and requests to each handler."""


class Guest:
    def __init__(self, pipe: Pipe, *, is_strict: bool = False, exits_if_stuck: bool = False) -> None:
        guard.install()
        watch_subprocesses()
        name_log_records()
        self.pipe = pipe
        self.registries: list[Registry] = []
        self._turns = TurnQueue(pipe)
        self.watchdog = Watchdog(pipe, self._turns, exits_if_stuck=exits_if_stuck)
        self.find_replacement: Callable[[str], Callable[..., Any] | None] = lambda _: None
        """Lets a test replace a step."""
        self._is_strict = is_strict
        self._runs = Counter[tuple[str, str | None]]()
        self._functions: dict[int, Function] = {}
        self._unstarted = defaultdict[asyncio.AbstractEventLoop | None, list[Execution]](list)
        """The attempts that have arrived, by their event loops. Those of `def` steps have none."""
        pipe.between_reads = self._turns.execute
        pipe.before_read = self._start_work
        pipe.handlers.update(
            turn=self._on_turn,
            reread=self._on_reread,
            drop=self._on_drop,
            step=self._on_step,
            renew=self._on_renew,
            stop=self._on_stop,
            ping=self._on_ping,
            shutting_down=self._on_shutting_down,
        )
        pipe.ended.add_done_callback(self._on_end)

    @property
    def running_steps(self) -> int:
        return len(self.watchdog.executions)

    def add(self, registry: Registry) -> wire.WorkerSpec:
        """Returns the description of the worker for the host."""
        self.registries.append(registry)
        return registry.describe(len(self.registries) - 1, self.pipe.version)

    def stop_attempts(self) -> None:
        for execution in list(self.watchdog.executions.values()):
            execution.attempt._stop()

    def _on_end(self, _: object) -> None:
        self.stop_attempts()
        for function in list(self._functions):
            self._drop(function)
        self._start_work()

    def _registry_of(self, function: Function) -> Registry:
        return self.registries[function.start["worker"]]

    def _on_turn(self, call: int, fields: wire.HostCallTurn) -> None:
        if start := fields["event"].get("start"):
            self._functions[fields["function"]] = self._create_function(start)
        self._turns.add(partial(self._take_turn, self._functions[fields["function"]], call, fields))

    def _create_function(self, start: wire.EventStart) -> Function:
        registry, name = self.registries[start["worker"]], start["workflow"]
        request = start["entity"]["request"] if "entity" in start else None
        code = name, request["name"] if request else None
        self._runs[code] += 1
        findings: Findings = None
        if self._is_strict or start["is_check"]:
            findings = "refuse"
        elif self._runs[code] <= WATCHED_RUNS:
            findings = "warn"
        if entity := registry.entities.get((name, start["version"])):
            main = partial(handle, entity=entity, local_steps=registry.steps)
        else:
            main = partial(execute, workflow=registry.workflows[name, start["version"]], local_steps=registry.steps)
        return Function(start, main, findings=findings, has_codec=self.pipe.has_codec)  # type: ignore[abstract]

    def _on_reread(self, call: int, fields: wire.HostCallReread) -> None:
        function = self._functions[fields["function"]]
        self._turns.add(lambda: self.pipe.answer(call, {"answer": function.reread(fields["op"], fields["inputs"])}))

    def _on_drop(self, _: None, fields: wire.HostCallDrop) -> None:
        self._drop(fields["function"])

    def _drop(self, number: int) -> None:
        function = self._functions.pop(number)
        if not function.is_over:
            self._turns.add(partial(self._take_turn, function, None, None))

    def _take_turn(self, function: Function, call: int | None, fields: wire.HostCallTurn | None) -> None:
        blocked_after_s = self._registry_of(function).blocked_after_s
        if not function.in_turn.acquire(True, 2 * blocked_after_s):
            return  # a function is dropped while it blocks
        turn = Turn(function, fields["function"] if fields else None, call, threading.current_thread(), blocked_after_s)
        self.watchdog.turns[turn] = True
        answer = None
        try:
            answer = function.turn(fields)
        except BaseException as error:  # `sys.exit` in a task, or an error in a type of the program
            function.broken = function.broken or describe(error)
        function.in_turn.release()
        if not self.watchdog.turns.pop(turn, False):
            raise Dropped
        try:
            frame: Frame = turn.failure(function.broken) if function.broken else {"answer": answer}
            self.pipe.answer(call, frame)
        except (TypeError, ValueError) as cause:
            self.pipe.answer(call, turn.failure(f"an option is wrong: {cause} ({function.places_of_requests()})"))

    def _on_step(self, call: int, fields: wire.HostCallStep) -> None:
        caller = None
        if "worker" in fields:
            registry = self.registries[fields["worker"]]
            step = registry.steps[fields["name"]]
            warn_of_attempt(step, fields)
        else:
            function = self._functions[fields["function"]]
            registry = self._registry_of(function)
            step, caller = function.closures[fields["op"]]
        executions = self.watchdog.executions
        attempt, replacement = Attempt(self.pipe, call, fields), self.find_replacement(step.name)
        execution = Execution(attempt, step, caller, registry.hook, registry.loop, replacement, executions.pop)
        executions[call] = execution
        self._unstarted[execution.find_loop() if execution.is_async else None].append(execution)

    def _start_work(self) -> None:
        """Waking an event loop is a system call, so the steps that have arrived together share one."""
        self._turns.move_to_pool()  # any that are left wait behind one that blocks
        while self._unstarted and not exiting.is_set():
            loop, executions = self._unstarted.popitem()
            if loop:
                start_in_loop(loop, executions)
            else:
                start_in_threads(executions)

    def _on_ping(self, call: int, _: wire.Empty) -> None:
        pong: wire.Pong = {"blocked_ms": self.watchdog.blocked_ms()}
        self.pipe.answer(call, {"answer": pong})

    def _on_renew(self, _: None, fields: wire.HostCallRenew) -> None:
        if execution := self.watchdog.executions.get(fields["attempt"]):
            execution.renew(fields["lease_end_ms"])

    def _on_shutting_down(self, _: None, fields: wire.HostCallShuttingDown) -> None:
        if execution := self.watchdog.executions.get(fields["attempt"]):
            execution.attempt._announce_shutdown()

    def _on_stop(self, _: None, fields: wire.HostCallStop) -> None:
        if execution := self.watchdog.executions.get(fields["attempt"]):
            execution.attempt._stop()
