"""Tests of workflows without a server: a cluster in memory, whose clock jumps whenever nothing else can continue.

With pytest, each test gets one from the fixture `holdfast`. Workflows and steps run in the process of the test.
"""

from collections import defaultdict
from collections.abc import Callable
from datetime import datetime, timedelta
from itertools import count
from typing import Any, Unpack

from ._client import Client, Codec
from ._errors import HostError
from ._guest import Guest
from ._names import In, Out, Step
from ._pipe import Pipe
from ._values import EPOCH, Duration, ms
from ._worker import Code, WorkerOptions, register


class Cluster(Client):
    """A cluster, and its client. Its clock starts at 2026-01-01, and moves in `advance` and while a result is awaited.

    `Run.result` also fails if the run waits for a person, or if a replay of its function decides something else.
    """

    _is_test = True

    def __init__(self) -> None:
        super().__init__()
        self._pipe = self._host = Pipe()
        self._guest = Guest(self._host, is_test=True)
        self._guest.replace_step = self._replace_step
        self._mocks: dict[str, Callable[..., Any]] = {}
        self._errors = defaultdict[str, list[BaseException]](list)
        self._test("create")

    def serve(self, *code: Code, queue: str = "test", **options: Unpack[WorkerOptions]) -> None:
        """Starts a worker. If it is killed, another one takes its place."""
        self._test({"spawn": register(self._guest, code, queue, options)})

    def advance(self, duration: Duration = 0) -> None:
        """Moves the clock, and returns when all runs have got as far as they can."""
        self._test({"advance": ms(duration)})

    def now(self) -> datetime:
        return EPOCH + timedelta(milliseconds=self._test("now"))

    def journal(self, run: str) -> str:
        """One line for each operation of a run. The text is the same in every execution."""
        return str(self._test({"journal": run}))

    def mock(self, step: Step[In, Out], function: Callable[[In], Out]) -> None:
        """Replaces the code of a step by a function of its input."""
        self._mocks[self._registered(step)] = lambda input=None, _=None: function(input)

    def fail_times(self, step: Step[Any, Any], times: int, error: BaseException) -> None:
        """Lets the next attempts of a step raise this error."""
        self._errors[self._registered(step)] += [error] * times

    def crash_worker_after(self, step: Step[Any, Any]) -> None:
        """Kills the worker after the next attempt that succeeds, before its result is recorded."""
        self._test({"crash_after": self._registered(step)})

    def _registered(self, step: Step[Any, Any]) -> str:
        if not any(step.name in registry.steps for registry in self._guest.registries):
            raise ValueError(f"no worker of this cluster has step {step.name}; call serve first")
        return step.name

    def _replace_step(self, name: str, function: Callable[..., Any]) -> Callable[..., Any]:
        if not self._errors[name]:
            return self._mocks.get(name, function)
        error = self._errors[name].pop(0)

        def fail(*_: object) -> None:
            raise error

        return fail

    def _test(self, call: object) -> Any:
        return self._host.ask({"test": call})

    def _connect(self) -> Pipe:
        raise HostError("this test cluster has ended")


def crash_everywhere(scenario: Callable[[Cluster], object]) -> int:
    """Plays a scenario with a worker that dies before and after each commit. Returns the number of these moments."""
    with Cluster() as cluster:
        scenario(cluster)
    moments = 0
    for moment in ("before", "after"):
        for commit in count(1):
            with Cluster() as cluster:
                cluster._test({"crash_at": [commit, moment]})
                try:
                    scenario(cluster)
                except BaseException as error:
                    error.add_note(f"A worker was killed {moment} commit {commit}: {cluster._test('crashed_at')}")
                    raise
                if not cluster._test("crashed_at"):
                    break
            moments += 1
    assert moments, "no worker has recorded anything; call serve in the scenario, and wait for the result of a run"
    return moments


def replay(exported: str, *code: Code, codec: Codec | None = None) -> None:
    """Raises `AssertionError` unless the code fits a run that `holdfast run export` has written."""
    pipe = Client("127.0.0.1:1", codec=codec)._connect()  # a replay calls no node
    try:
        pipe.ask({"test": {"replay": [register(Guest(pipe, is_test=True), code, "test", {}), exported]}})
    finally:
        pipe.kill()
