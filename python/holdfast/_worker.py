"""`Worker` and `serve`: register workflows and steps, and execute them until the program is asked to stop."""

import logging
import os
import signal
import sys
import threading
import time
from collections.abc import Iterable, Mapping
from concurrent.futures import Future
from types import ModuleType
from typing import Any, Literal, Self, TypedDict, Unpack

from ._client import Client
from ._errors import ClientError, HostError
from ._guard import log
from ._guest import Guest, Registry
from ._names import Limit, Step, Workflow
from ._places import place_of
from ._values import Duration, ms, shape

Code = Workflow[Any, Any] | Step[Any, Any] | ModuleType
"""A module stands for all workflows and steps in it."""

BLOCKED_AFTER_S = 10
RESTART_AFTER_S = 0.5


class WorkerOptions(TypedDict, total=False):
    name: str
    slots: int
    grace: Duration
    limits: Mapping[str, Limit]
    blocked_after: Duration
    frozen_after: Duration
    if_stuck: Literal["exit", "go_on"]


def register(guest: Guest, code: Iterable[Code], queue: str, options: WorkerOptions) -> dict[str, Any]:
    """Lets the guest find the code, and describes it for the host."""
    if unknown := options.keys() - WorkerOptions.__annotations__.keys():
        raise TypeError(f"a worker has no option {min(unknown)}")
    registry = Registry({}, {}, (ms(options.get("blocked_after", BLOCKED_AFTER_S)) or 0) / 1000)
    for part in code:
        members = vars(part).values() if isinstance(part, ModuleType) else [part]
        if not (found := [one for one in members if isinstance(one, Step | Workflow) and one.function]):
            raise TypeError(f"{part!r} has no code with the decorator @workflow or @step")
        for one in found:
            known: Any = registry.steps if isinstance(one, Step) else registry.workflows
            if known.setdefault(one.name if isinstance(one, Step) else (one.name, one.version), one) is not one:
                raise ValueError(f"two functions have the name of {one!r}; give one another name or version")
    guest.registries.append(registry)
    workflows, limits = registry.workflows.values(), options.get("limits", {}).items()
    return {
        "worker": len(guest.registries) - 1,
        "sdk": f"python/{guest.pipe.version}",
        "queue": queue,
        "workflows": [{"name": one.name, "version": one.version, "input": shape(one._types[0])} for one in workflows],
        "steps": {name: shape(step._types[1]) for name, step in registry.steps.items()},
        "limits": {name: {**vars(limit), "per": ms(limit.per)} for name, limit in limits},
        "name": options.get("name"),
        "slots": options.get("slots"),
        "grace_ms": ms(options.get("grace")),
        "frozen_after_ms": ms(options.get("frozen_after")),
    }


class Worker:
    """Executes workflows and steps in the background, for example in a web server: `with Worker(…):`."""

    def __init__(self, *code: Code, queue: str, client: Client | None = None, **options: Unpack[WorkerOptions]) -> None:
        self._code, self._queue, self._client, self._options = code, queue, client or Client(), options
        self._exits_if_stuck = options.get("if_stuck") != "go_on"
        self._is_leaving, self._ended = False, Future[None]()

    def start(self) -> None:
        self._process, self._place = os.getpid(), place_of()
        self._connect()
        threading.Thread(target=self._supervise, name="holdfast-worker", daemon=True).start()

    def stop(self) -> None:
        """Takes no new work, and finishes the steps within `grace`. A second call stops them at once."""
        if self._is_leaving:
            self._guest.stop_attempts()
        self._is_leaving = True
        self._pipe.call({"leave": {}})
        if steps := len(self._guest.attempts):
            log.info("this worker ends once its steps have ended (%s running)", steps)

    def wait(self) -> None:
        """Returns when the worker has stopped or was drained. Raises `ClientError` if the cluster has refused it."""
        if os.getpid() != self._process:
            raise RuntimeError("a worker does not survive a fork; start one in each process, after the fork")
        self._ended.result()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self.wait()

    def _connect(self) -> None:
        self._pipe = self._client._connect()
        try:
            self._guest = Guest(self._pipe, exits_if_stuck=self._exits_if_stuck)
            spec = register(self._guest, self._code, self._queue, self._options)
        except BaseException:
            self._pipe.kill()
            raise
        self._served = self._pipe.call({"serve": spec})

    def _supervise(self) -> None:
        """Starts another host if one dies. The steps of the old one stop, or end the program when their leases end."""
        while isinstance(error := self._served.exception(), HostError) and not self._is_leaving:
            log.warning("the host has ended with code %s, so another one starts", self._pipe.ended.result())
            time.sleep(RESTART_AFTER_S)
            while self._guest.attempts and self._exits_if_stuck:
                time.sleep(RESTART_AFTER_S)
            try:
                self._connect()
            except (HostError, ClientError) as cause:
                log.error("%s", cause)
            if self._is_leaving:
                self._pipe.call({"leave": {}})
        self._pipe.kill()
        if error:
            log.error("the worker at %s has ended: %s", self._place, error)
        self._ended.set_exception(error) if error else self._ended.set_result(None)


_serving: dict[int, str] = {}


def serve(*code: Code, queue: str, client: Client | None = None, **options: Unpack[WorkerOptions]) -> None:
    """Executes workflows and steps until the program gets SIGTERM or Ctrl-C, or until the worker is drained."""
    if first := _serving.get(os.getpid()):
        raise RuntimeError(
            f"serve at {place_of()} is called while the one at {first} runs, maybe because its module is imported or "
            'reloaded; call it only under `if __name__ == "__main__":`'
        )
    if not log.hasHandlers():
        log.addHandler(handler := logging.StreamHandler())
        handler.setFormatter(logging.Formatter("holdfast: %(message)s"))
        log.setLevel(log.level or logging.INFO)
    worker = Worker(*code, queue=queue, client=client, **options)
    _serving[os.getpid()], earlier = place_of(), {}
    try:
        try:
            worker.start()
        except (ClientError, HostError) as error:
            sys.exit(f"holdfast: {place_of()}: {error}")
        for number in (signal.SIGINT, signal.SIGTERM) if threading.current_thread() is threading.main_thread() else ():
            earlier[number] = signal.signal(number, lambda *_: threading.Thread(target=worker.stop).start())
        os.register_at_fork(after_in_child=lambda: [signal.signal(*pair) for pair in earlier.items()])
        worker.wait()
    except (ClientError, HostError):
        sys.exit(1)  # the log has the reason
    finally:
        del _serving[os.getpid()]
        while earlier:
            signal.signal(*earlier.popitem())
