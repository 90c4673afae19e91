"""Tests of workflows without a server: a cluster in memory, whose clock jumps whenever nothing else can continue.

With pytest, each test gets one from the fixture `holdfast`. Workflows and steps run in the process of the test.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from datetime import datetime, timedelta
from itertools import count
from typing import Any, NoReturn, Unpack, overload

from ._client.async_client import AsyncClient
from ._client.client import Client
from ._client.connection import Codec, Connection, SharedTestConnection, TestConnection
from ._context import warn_once
from ._definitions.steps import Step
from ._definitions.workflows import Workflow
from ._host import wire
from ._host.pipe import Pipe
from ._inputs import In, Inputs, Out, Ts
from ._mocks import Mocks
from ._names import name_in
from ._step.django import close_connections_of_tests, note_connections_of_test
from ._time import EPOCH, Duration, ms
from ._worker.guest import Guest
from ._worker.registry import Code, Registry, WorkerOptions

__all__ = ["Cluster", "crash_everywhere", "replay"]


class Cluster(Client):
    """A cluster in memory, and its client.

    Its clock starts at 2026-01-01, and moves in `advance` and while a result is awaited. `Run.result` also raises if
    the run needs a person, or if a replay of its function makes different decisions.

    Args:
        has_codec: Whether the program has a codec in production. Only then may its values contain secrets.

    Example:
        ```python
        with Cluster() as holdfast:
            holdfast.serve(checkout, fetch_order, charge)
            holdfast.fail_times(charge, 2, ConnectionError("the bank is down"))
            assert holdfast.start(checkout, "checkout-1", "1").result() == Receipt("receipt-1")
        ```
    """

    def __init__(self, *, has_codec: bool = False) -> None:
        self._host = Pipe(has_codec=has_codec, is_test=True)
        self._connection: TestConnection = TestConnection(self._host)
        self._guest = Guest(self._host, is_strict=True)
        self._guest.find_replacement = self._find_replacement
        self._mocks = Mocks()
        self._unseen_names: set[str] = set()
        self._errors = defaultdict[str, list[BaseException]](list)
        self._test({"create": {}})

    def serve(self, *code: Code, queue: str = "test", **options: Unpack[WorkerOptions]) -> None:
        """Starts a worker. If it is killed, another one takes its place.

        Args:
            *code: Workflows, entities and steps, modules that have them, or objects with methods that are steps.
            queue: The name of the queue that the worker serves.
            **options: See `WorkerOptions`.

        Raises:
            TypeError: A step or a workflow has a wrong type, or a limit is incomplete.
        """
        for name in sorted(options.keys() & {"frozen_after", "if_stuck"}):
            warn_once("the option %s has no effect in a test cluster", name)
        note_connections_of_test()
        registry = Registry(code, queue, options, has_codec=self._host.has_codec)
        spec = self._guest.add(registry)
        if "build" in options:
            spec["build"] = options["build"]
        self._test({"spawn": spec})

    def deploy(self, name: str, version: int) -> None:
        """Makes a version the current one, as `holdfast deploy set` does.

        Args:
            name: The name of a workflow or an entity.
            version: A version that a worker of this cluster has.

        Raises:
            ClientError: No worker has registered this version.
        """
        self._test({"deploy": {"name": name, "version": version}})

    def on_trouble(self, handler: Workflow[Any, Any] | str, workflow: Workflow[Any, Any] | str | None = None) -> None:
        """Starts a workflow when runs are in trouble, as `holdfast cluster set trouble.workflow=HANDLER` does.

        The handler begins 10 seconds after the first notice, so call `advance`.

        Args:
            handler: A workflow whose input is a list of `TroubleNotice`, or its name.
            workflow: The workflow whose runs are reported, or the name of a workflow or an entity. By default, all are.

        Raises:
            ClientError: No worker has registered one of the two, or the handler has another input.
        """
        watched = None if workflow is None else name_in(workflow)
        self._test({"on_trouble": {"handler": name_in(handler), "watched": watched}})

    def report_losses(self, handler: Workflow[Any, Any] | str) -> None:
        """Adds dead letters and other losses to the notices, as `holdfast cluster set trouble.losses=HANDLER` does.

        Args:
            handler: The workflow that `on_trouble` names, or its name.

        Raises:
            ClientError: No worker has registered it, or it has another input.
        """
        self._test({"report_losses": {"handler": name_in(handler)}})

    def async_client(self) -> AsyncClient:
        """Returns an async client of this cluster, for example for the handlers of a web application under test.

        Closing it does not end the cluster.
        """
        client = AsyncClient()
        client._connection = SharedTestConnection(self._connection)
        return client

    def advance(self, duration: Duration = 0) -> None:
        """Moves the clock, and returns when all runs have got as far as they can.

        Args:
            duration: A `timedelta`, or a number of seconds.
        """
        self._test({"advance": {"duration_ms": ms(duration)}})

    def now(self) -> datetime:
        """Returns the time of the cluster."""
        return EPOCH + timedelta(milliseconds=self._test({"now": {}}))

    def journal(self, run: str) -> str:
        """Returns one line for each operation of a run. The string is the same in every execution of a test.

        Args:
            run: The ID of the run.
        """
        return str(self._test({"journal": {"run": run}}))

    @overload
    def mock(self, step: Step[Inputs[*Ts], Out], function: Callable[[*Ts], Out]) -> None: ...
    @overload
    def mock(self, step: Step[In, Out], function: Callable[[In], Out]) -> None: ...
    @overload
    def mock(self, step: str, function: Callable[..., Any]) -> None: ...
    def mock(self, step: Step[Any, Any] | str, function: Callable[..., Any]) -> None:
        """Replaces the code of a step.

        If an assertion fails in a mock, the step fails with the code `ASSERTION_FAILED`, and `close` raises the error.

        Args:
            step: A step that a worker of this cluster has, or the name of a function of `cx.run` or of a tool's step.
            function: Gets the inputs of the step, or None if it has none.
        """
        self._mocks.add(self._name_of(step), function)

    def fail_times(self, step: Step[Any, Any] | str, times: int, error: BaseException) -> None:
        """Makes the next attempts of a step raise an exception instead of executing its code.

        Args:
            step: A step that a worker of this cluster has, or the name of a function of `cx.run` or of a tool's step.
            times: The number of these attempts.
            error: The exception.
        """
        self._errors[self._name_of(step)] += [error] * times

    def fail_after(self, step: Step[Any, Any] | str) -> None:
        """Makes the next attempt of a step fail after its code has succeeded, as if the response of a service was lost.

        The retry policy decides what follows. Each call affects one attempt.

        Args:
            step: A step that a worker of this cluster has, or the name of a function of `cx.run` or of a tool's step.
        """
        self._test({"fail_after": {"step": self._name_of(step)}})

    def crash_worker_after(self, step: Step[Any, Any] | str) -> None:
        """Kills the worker after the next attempt of a step that succeeds, before its result is recorded.

        Args:
            step: A step that a worker of this cluster has, or the name of a function of `cx.run` or of a tool's step.
        """
        self._test({"crash_after": {"step": self._name_of(step)}})

    def check_keys(self, *, ignore: Iterable[Step[Any, Any] | str] = ()) -> int:
        """Checks that steps keep their idempotency keys if a restore loses their work. Call it at the end of a test.

        It replays the test with parallel steps, requests and signals in other orders. No step is executed: each gets
        the result that it had in the test.

        Args:
            ignore: Steps that do not use their keys, such as those that only read, or their names.

        Returns:
            The number of steps that were compared.

        Raises:
            AssertionError: The keys of the steps in the message move, or there is no step to compare.
        """
        names = [name_in(step) for step in ignore]
        return int(self._test({"check_keys": {"ignore": names}}))

    def close(self) -> None:
        """Ends the cluster.

        Raises:
            AssertionError: An assertion has failed in a mock.
        """
        super().close()
        for name in sorted(self._unseen_names):
            warn_once("the test has named a step %s, but no attempt has had this name", name)
        close_connections_of_tests()
        self._mocks.raise_failed_assertion()

    def _name_of(self, step: Step[Any, Any] | str) -> str:
        """A name cannot be checked yet, because a function of `cx.run` exists only once a workflow has reached it."""
        if isinstance(step, str):
            self._unseen_names.add(step)
            return step
        if not any(step.name in registry.steps for registry in self._guest.registries):
            raise ValueError(f"no worker of this cluster has step {step.name}; call serve first")
        return step.name

    def _find_replacement(self, name: str) -> Callable[..., Any] | None:
        self._unseen_names.discard(name)
        if not self._errors[name]:
            return self._mocks.get(name)
        error = self._errors[name].pop(0)

        def fail(*_: object) -> NoReturn:
            raise error

        return fail

    def _test(self, call: wire.TestCall) -> Any:
        return self._host.ask({"test": {"call": call}})


def crash_everywhere(scenario: Callable[[Cluster], object], *, has_codec: bool = False) -> int:
    """Runs a test scenario many times, and kills the worker before or after a different commit each time.

    Args:
        scenario: Serves the code on the cluster that it gets, waits for the result of a run, and checks the effects.
        has_codec: Whether the program has a codec in production. Only then may its values contain secrets.

    Returns:
        The number of moments at which a worker has died.

    Example:
        ```python
        def scenario(holdfast: Cluster) -> None:
            holdfast.serve(checkout, fetch_order, charge)
            assert holdfast.start(checkout, "checkout-1", "1").result() == Receipt("receipt-1")

        crash_everywhere(scenario)
        ```
    """
    with Cluster(has_codec=has_codec) as cluster:
        scenario(cluster)
    moments = 0
    for moment in ("before", "after"):
        for commit in count(1):
            if not _crashes(Cluster(has_codec=has_codec), scenario, commit, moment):
                break
            moments += 1
    assert moments, "no worker has recorded anything; call serve in the scenario, and wait for the result of a run"
    return moments


def _crashes(cluster: Cluster, scenario: Callable[[Cluster], object], commit: int, moment: wire.Moment) -> bool:
    """Plays the scenario once, and returns whether it has this many commits."""
    with cluster:
        cluster._test({"crash_at": {"commit": commit, "moment": moment}})
        try:
            scenario(cluster)
        except BaseException as error:
            error.add_note(f"A worker was killed {moment} commit {commit}: {cluster._test({'crashed_at': {}})}")
            raise
        return bool(cluster._test({"crashed_at": {}}))


def replay(exported: str, *code: Code, codec: Codec | None = None) -> None:
    """Checks that code fits the journal of a run. It executes no step, and needs no cluster.

    Args:
        exported: What `holdfast run export` has written.
        *code: The workflow and its steps, or modules that have them.
        codec: The codec that has encoded the run.

    Raises:
        AssertionError: The code requests something other than what is in the journal.
    """
    pipe = Connection(("127.0.0.1:1",), codec=codec).start_host()  # a replay calls no node
    try:
        # The steps do not run, so their secrets go nowhere.
        worker = Guest(pipe, is_strict=True).add(Registry(code, "test", {}, has_codec=True))
        pipe.ask({"test": {"call": {"replay": {"worker": worker, "exported": exported}}}})
    finally:
        pipe.kill()
