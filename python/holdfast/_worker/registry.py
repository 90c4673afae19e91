"""`Registry`: the code and the options of one worker, checked and described for the host."""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from types import ModuleType
from typing import Any, Literal, TypedDict

from .._context import log
from .._definitions.entities import EntityType, entity_type_of
from .._definitions.steps import Step
from .._definitions.workflows import Workflow
from .._host import wire
from .._options import Limit
from .._step.execution import AttemptHook
from .._time import Duration, ms, seconds
from .._values import Converter
from .._workflow.guard import may_vary

Code = Workflow[Any, Any] | Step[Any, Any] | type | ModuleType | object
"""A module stands for all workflows, entities and steps in it, and another object for its methods that are steps."""

BLOCKED_AFTER_S = 10


class WorkerOptions(TypedDict, total=False):
    """The options of `Worker` and `serve`.

    Attributes:
        name: The name in lists of workers. By default it has the queue, the machine and the process.
        build: A name for its code, such as the hash of a commit. Errors say with which build they began. The default is
            the variable `HOLDFAST_BUILD`, or else a digest of the program's imported files.
        capacity: How many steps it executes at the same time. It takes runs only while it has room, so a backlog stays
            in the cluster for other workers. Without a capacity, the steps of its own runs begin at once.
        slots: How many steps of other workers' runs it executes at the same time. The default is the capacity, or 64
            without one.
        grace: How long running steps may take when the worker stops, 10 seconds by default.
        limits: Limits by their names. Of the numbers that connected workers declare, the strictest apply.
        around_attempt: A function that gets each `Attempt` and returns a context manager, which is entered around the
            step, in its thread or task. Use it for a tracing span, a tenant context or a Sentry scope.
        blocked_after: A workflow function that blocks or computes for this long is quarantined, 10 seconds by default.
        frozen_after: If the program is unresponsive for this long, its runs go to other workers, 60 seconds by default.
        if_stuck: What happens if a step still runs a minute after its timeout, or when its lease ends. With "exit",
            the default, the program ends with exit code 70. With "go_on", two attempts may overlap.
    """

    name: str
    build: str
    capacity: int
    slots: int
    grace: Duration
    limits: Mapping[str, Limit]
    around_attempt: AttemptHook
    blocked_after: Duration
    frozen_after: Duration
    if_stuck: Literal["exit", "go_on"]


class Registry:
    def __init__(self, code: Iterable[Code], queue: str, options: WorkerOptions, *, has_codec: bool) -> None:
        """Raises `TypeError` for a type that no value can have on its way, and warns of what may go wrong."""
        if unknown := options.keys() - WorkerOptions.__annotations__.keys():
            raise TypeError(f"a worker has no option {min(unknown)}")
        self.workflows: dict[tuple[str, int], Workflow[Any, Any]] = {}
        self.entities: dict[tuple[str, int], EntityType] = {}
        self.steps: dict[str, Step[Any, Any]] = {}
        self.hook = options.get("around_attempt")
        self.blocked_after_s = seconds(options.get("blocked_after", BLOCKED_AFTER_S))
        self.loop: asyncio.AbstractEventLoop | None = None
        """The event loop of the program, if async steps run there."""
        self._queue = queue
        self._options = options
        self._has_codec = has_codec
        for part in code:
            self._add(part)
        for workflow in self.workflows.values():
            self._check_types(f"workflow {workflow.name}", workflow._input, workflow._output)
            _warn_of_varying_defaults(f"the input of workflow {workflow.name}", workflow._input)
        for entity in self.entities.values():
            self._check_entity(entity)
        for step in self.steps.values():
            assert step._signature, "only steps with code were added"
            step._signature.check_attempt()
            self._check_types(f"step {step.name}", step._signature.input, step._output)
        for name, limit in options.get("limits", {}).items():
            _check_limit(name, limit)

    def _add(self, part: Code) -> None:
        found = [one for one in _members_of(part) if isinstance(one, Step | Workflow) and one.function]
        entities = [entity for entity in map(entity_type_of, _members_of(part)) if entity and entity.handlers]
        if not (found or entities):
            raise TypeError(
                f"{part!r} has no code with the decorator @workflow or @step, and no @entity with a @handler"
            )
        for entity in entities:
            if self.entities.setdefault((entity.name, entity.version), entity) is not entity:
                raise ValueError(f"two classes have the name of entity {entity.name}; give one another name or version")
        for one in found:
            if isinstance(one, Workflow):
                known: Step[Any, Any] | Workflow[Any, Any] = self.workflows.setdefault((one.name, one.version), one)
            elif one._needs_instance:
                raise TypeError(f"step {one.name} is a method; give the worker an instance of its class")
            else:
                known = self.steps.setdefault(one.name, one)
            if known.function != one.function:
                raise ValueError(f"two functions have the name of {one!r}; give one another name or version")

    def _check_entity(self, entity: EntityType) -> None:
        if (entity.name, entity.version) in self.workflows:
            raise ValueError(f"a workflow has the name of entity {entity.name}; give one another name or version")
        entity.state.check()
        _warn_of_varying_defaults(f"the state of entity {entity.name}", entity.state.converter)
        for handler in entity.handlers.values():
            self._check_types(handler._what, handler._input_sender, handler._reply_reader)
            _warn_of_varying_defaults(f"the input of {handler._what}", handler._input_sender)

    def _check_types(self, what: str, input: Converter, output: Converter) -> None:
        if self._has_codec:
            return
        advice = "which the cluster would store readable; give clients and workers a codec"
        if (path := output.secret_field()) is not None:
            raise TypeError(f"the output{path} of {what} is a secret, {advice}")
        # Other programs may send it as an ordinary string.
        if (path := input.secret_field()) is not None:
            log.warning("the input%s of %s is a secret, %s", path, what, advice)

    def functions(self) -> list[Callable[..., Any]]:
        handlers = [handler for entity in self.entities.values() for handler in entity.handlers.values()]
        found = [one.function for one in self.workflows.values()] + [one.function for one in self.steps.values()]
        return [function for function in found + [one.function for one in handlers] if function]

    def describe(self, number: int, version: str) -> wire.WorkerSpec:
        """Returns the fields of the call `serve`."""
        options = self._options
        workflows: list[wire.WorkflowSpec] = [
            {"name": workflow.name, "version": workflow.version, "input": workflow._input.input_shape()}
            for workflow in self.workflows.values()
        ]
        return {
            "worker": number,
            "sdk": f"python/{version}",
            "queue": self._queue,
            "workflows": workflows + [entity.describe() for entity in self.entities.values()],
            "steps": {name: step._output.shape() for name, step in self.steps.items()},
            "limits": {name: limit._request() for name, limit in options.get("limits", {}).items()},
            "name": options.get("name"),
            "capacity": _checked_capacity(options.get("capacity")),
            "slots": options.get("slots"),
            "grace_ms": ms(options.get("grace")),
            "frozen_after_ms": ms(options.get("frozen_after")),
        }


def _checked_capacity(capacity: object) -> int | None:
    if capacity is None or (type(capacity) is int and capacity > 0):
        return capacity
    raise ValueError(f"capacity is {capacity!r}, and has to be an int of at least 1")


def _members_of(part: Code) -> Iterator[object]:
    if isinstance(part, Step | Workflow) or entity_type_of(part):
        yield part
    elif isinstance(part, ModuleType):
        yield from vars(part).values()
    else:
        # Reading every attribute would call properties.
        cls = part if isinstance(part, type) else type(part)
        attributes = {name: value for base in reversed(cls.__mro__) for name, value in vars(base).items()}
        yield from (getattr(part, name) for name, value in attributes.items() if isinstance(value, Step))


def _warn_of_varying_defaults(what: str, converter: Converter) -> None:
    """A start from another language may lack such a field. Each replay would then create another value for it."""
    factories = {field: create for part in converter.walk() for field, create in part.default_factories()}
    for field, create in factories.items():
        with suppress(Exception):  # it may need something that only a run has
            if create not in (list, dict, set, tuple) and may_vary(create):
                log.warning(
                    "%s has the field %s, whose default is another one in each replay of a run "
                    "that was started without it; remove the default, or use cx.uuid() or cx.now() in the workflow",
                    what,
                    field,
                )


def _check_limit(name: str, limit: Limit) -> None:
    if limit.rate is not None:
        return
    if limit.concurrency is None:
        raise TypeError(f"limit {name} needs a rate or a concurrency")
    if limit.burst is not None:
        raise TypeError(f"the burst of limit {name} needs a rate")
    if limit.per != Limit.per:
        raise TypeError(f"the period of limit {name} needs a rate")
