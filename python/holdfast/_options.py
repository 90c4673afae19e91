"""The options of steps, maps, child runs, waits, starts and lists."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import TYPE_CHECKING, Any, Literal, TypedDict, cast
from uuid import UUID

from ._context import warn_once
from ._host import wire
from ._ids import Id, id_text
from ._inputs import T
from ._names import name_in
from ._refusal import refuse_unless_replayed
from ._source_lines import source_line_of
from ._time import Duration, ms

if TYPE_CHECKING:
    from ._definitions.steps import Step
    from ._definitions.workflows import Workflow

Attributes = Mapping[str, str | int | bool | UUID]
"""Up to eight values by which `Client.runs` finds a run. A `UUID` stands for its text."""

_COUNT_MAX = 2**32 - 1


@dataclass(frozen=True, kw_only=True)
class Retry:
    """A retry policy, which says when a step or a child run is retried.

    When the policy of a step gives up, the run pauses by default. So `Retry(max_attempts=5)` pauses the run after the
    fifth failure. Add `then="fail"` to get `StepFailed` in the workflow instead.

    Attributes:
        max_attempts: The number of attempts after which it gives up. With this, the default of `give_up_after` does not
            apply.
        delay: The delay after the first failure, 200 ms by default.
        factor: Each delay is this many times as long as the one before, 2 by default.
        cap: The longest delay, a minute by default.
        jitter: Whether delays vary at random, so that many runs do not retry at the same moment.
        give_up_after: The time after which it gives up, 24 hours by default.
        then: What follows when it gives up. With "pause", the default, the run waits for a person. With "fail", the
            workflow gets `StepFailed`. With "compensate", the run undoes its steps and fails.

    Example:
        ```python
        @hf.step(retry=hf.Retry(max_attempts=5, delay=1, then="fail"))
        def call_bank() -> None: ...
        ```
    """

    max_attempts: int | None = None
    delay: Duration | None = None
    factor: float | None = None
    cap: Duration | None = None
    jitter: bool = True
    give_up_after: Duration | None = None
    then: Literal["pause", "fail", "compensate"] | None = None

    @staticmethod
    def never() -> Retry:
        """Returns the policy with which the workflow gets `StepFailed` after the first failure."""
        return Retry(max_attempts=1, then="fail")

    def _request(self) -> wire.RetryRequest:
        if self == Retry.never():
            return {"never": True}
        return {
            "max_attempts": _bounded(self.max_attempts),
            "delay_ms": ms(self.delay),
            "factor": self.factor,
            "cap_ms": ms(self.cap),
            "without_jitter": not self.jitter,
            "give_up_after_ms": ms(self.give_up_after),
            "then": self.then,
        }


@dataclass(frozen=True, kw_only=True)
class Limit:
    """How many steps with the option `limit` may start, across all runs and workers. It needs a rate or a concurrency.

    Attributes:
        rate: The number of steps that may start in each period `per`.
        per: The period that `rate` refers to, a second by default. It needs a `rate`.
        burst: How many steps may start at once after an idle period, 1 by default. It needs a `rate`.
        concurrency: How many steps may run at the same time.
        whole_cluster: Whether these numbers are for all partitions of the cluster together, and not for each of them.
            `burst` and `concurrency` must then be at least the number of partitions, which is also the default burst.
    """

    rate: int | None = None
    per: Duration = 1
    burst: int | None = None
    concurrency: int | None = None
    whole_cluster: bool = False

    def _request(self) -> wire.Limit:
        return {
            "rate": self.rate,
            "per_ms": ms(self.per),
            "burst": self.burst,
            "concurrency": self.concurrency,
            "whole_cluster": self.whole_cluster,
        }


class MapOptions(TypedDict, total=False):
    """The options that single steps and the items of a map have in common.

    Attributes:
        retry: The retry policy. By default a step is retried for 24 hours, and then the run pauses.
        timeout: How long one attempt may take.
        limit: The name of a `Limit` that each attempt has to pass, or several names.
    """

    retry: Retry
    timeout: Duration
    limit: str | Sequence[str]


class StepOptions(MapOptions, total=False):
    """The options of `@step` and `Cx.step`.

    Attributes:
        retry: The retry policy. By default a step is retried for 24 hours, and then the run pauses.
        timeout: How long one attempt may take.
        limit: The name of a `Limit` that each attempt has to pass, or several names.
        heartbeat: An attempt fails if it does not call `Attempt.heartbeat` for this long.
        queue: The queue whose workers execute the step. By default it is that of the workflow.
        movable: If the worker of its run has no room for it, another worker of the same queue may execute it.
        at_most_once: If its worker dies, the step is not repeated. The run pauses until a person decides, without
            `retry` also after a timeout or a broken connection. Other errors are retried, so set `retry` too. The
            retry of a dead letter takes the output of a completed one.
    """

    heartbeat: Duration
    queue: str
    movable: bool
    at_most_once: bool


# With these options, another worker may execute a step. So a step whose code only this worker has cannot have them.
FOR_OTHER_WORKERS = frozenset({"queue", "movable"})


class BranchOptions(TypedDict, total=False):
    """The options of `Cx.branches`.

    Attributes:
        max_in_flight: How many branches run at the same time. By default, all do. It has to be at least 1.
        enough: After this many have succeeded, the others are cancelled.
        tolerate: This many may fail. One more failure cancels the others.
    """

    max_in_flight: int
    enough: int
    tolerate: int


class ItemOptions(StepOptions, BranchOptions, total=False):
    """The options of `Cx.map`. Those of a step apply to each item.

    Attributes:
        retry: The retry policy of each item.
        timeout: How long one attempt may take.
        limit: The name of a `Limit` that each attempt has to pass, or several names.
        heartbeat: An attempt fails if it does not call `Attempt.heartbeat` for this long.
        queue: The queue whose workers execute the items. By default it is that of the workflow.
        movable: If the worker of the run has no room for an item, another worker of the same queue may execute it.
        at_most_once: An item is not repeated if its worker dies, as in `StepOptions`.
        max_in_flight: How many items run at the same time, 64 by default. It has to be at least 1.
        enough: The map ends after this many items have succeeded. Items that are still running are stopped.
        tolerate: This many items may fail. One more failure ends the map.
        undo: The undo of each item, as in `Cx.step`.
        reconcile: The probe of each item, as in `Cx.step`.
    """

    undo: Step[Any, None]
    reconcile: Step[Any, Any]


class WaitOptions(TypedDict, total=False):
    """The options of `Cx.wait` and `Cx.open_wait`.

    Attributes:
        ask: A question. The console, `holdfast wait list` and `Client.waits` show it, so that a person can answer.
        timeout: After this time, the wait raises `WaitTimedOut`.
        fallible: Whether the wait accepts a failure as its answer. `Client.reject` with a code then raises `WaitFailed`
            in the workflow.
        heartbeat: The wait raises `WaitFailed` if `Client.heartbeat` is not called for this long. This implies
            `fallible`.
    """

    ask: str
    timeout: Duration
    fallible: bool
    heartbeat: Duration


class DetachOptions(TypedDict, total=False):
    """The options of `Cx.detach`.

    Attributes:
        id: The ID of the child run. By default it is derived from that of this run.
        timeout: How long the child run may take.
    """

    id: Id | None
    timeout: Duration | None


class ChildOptions(DetachOptions, total=False):
    """The options of `Cx.child`.

    Attributes:
        id: The ID of the child run. By default it is derived from that of this run.
        timeout: How long the child run may take.
        retry: The policy by which a failed child run is started again. By default it is not retried. Each attempt has
            new idempotency keys, except for steps with a `key_name` that may have happened and were not undone.
    """

    retry: Retry | None


class CollectOptions(TypedDict, total=False):
    """The options of a run, for `Client.collect`. An item with another timeout, priority or tenant begins a new list.

    Attributes:
        timeout: How long the run may take. After that, it undoes its steps and ends as timed out.
        attributes: Up to eight values by which `Client.runs` finds the run. It has those of its first item.
        priority: If workers are busy, runs with a higher number go first. It is from -100 to 100, and 0 by default.
        tenant: The customer or team that the run works for.
    """

    timeout: Duration
    attributes: Attributes
    priority: int
    tenant: Id | None


class StartOptions(TypedDict, total=False):
    """The options of a run, for `Client.start` and `Client.create_schedule`.

    Attributes:
        timeout: How long the run may take. After that, it undoes its steps and ends as timed out.
        attributes: Up to eight values by which `Client.runs` finds the run.
        serial_key: Runs with the same key run one after another, in the order of their starts.
        priority: If workers are busy, runs with a higher number go first. It is from -100 to 100, and 0 by default.
        tenant: The customer or team that the run works for. Within a priority, tenants take turns at workers and at
            limits. The children of the run, and the entities that it creates, inherit it.
    """

    timeout: Duration
    attributes: Attributes
    serial_key: Id
    priority: int
    tenant: Id | None


class ScheduleChanges(TypedDict, total=False):
    """What `Schedule.update` changes. A setting that is left out stays, and one that is None gets its default.

    Attributes:
        input: The input of each run.
        input_is_template: Whether `{{time}}`, `{{date}}` and `{{month}}` in `input` are replaced by the time of each
            run. It needs `input`.
        cron: The times as a cron expression.
        every: The times as an interval.
        starting: The first time of an interval, such as "2027-01-08T09:00:00".
        zone: The time zone of `cron` or `starting`.
        overlap: What happens to a time that comes while an earlier run is open.
        catch_up: How late a run may start, for example after an outage.
        jitter: Each run starts up to this much later than its time.
        timeout: How long each run may take.
        attributes: The attributes of each run.
        serial_key: The serial key of each run.
        priority: The priority of each run.
        tenant: The tenant of each run.
    """

    input: Any
    input_is_template: bool
    cron: str
    every: Duration
    starting: datetime | date | str | None
    zone: str | None
    overlap: Literal["skip", "queue", "allow", "cancel"] | None
    catch_up: Duration | None
    jitter: Duration | None
    timeout: Duration | None
    attributes: Attributes | None
    serial_key: Id | None
    priority: int | None
    tenant: Id | None


class RunFilter(TypedDict, total=False):
    """What `Client.runs` and `Client.batch` select. A run has to match all filters.

    Attributes:
        status: A `Status`, or several of which the run has one.
        workflow: Its workflow, or the name of its workflow or entity.
        version: The version of its workflow.
        parent: The ID of the run that has started it.
        tenant: Its tenant.
        attributes: Attributes that it has.
        retrying: With True, one of its steps has failed and is retried.
        losses: With True, it has dead letters, or has dropped something in the last seven days.
        step: The step that is failing, or that has made the run fail, or its name.
        code: The code of its error.
        cause: The key of the cause of its error, as in `RunError.cause`.
        text: A part of its ID or of its error message, in upper or lower case.
        started_after: It was started after this time.
        started_before: It was started before this time.
        ended_after: It has ended after this time.
        ended_before: It has ended before this time.
    """

    status: str | Sequence[str]
    workflow: Workflow[Any, Any] | str
    version: int
    parent: Id
    tenant: Id
    attributes: Attributes
    retrying: bool
    losses: bool
    step: Step[Any, Any] | str
    code: str
    cause: str
    text: str
    started_after: datetime
    started_before: datetime
    ended_after: datetime
    ended_before: datetime


_DURATIONS = {"timeout", "heartbeat", "every", "catch_up", "jitter", "delay"}


def refuse_unknown(what: str, options: Mapping[str, Any], known: type) -> None:
    """The host would accept an unknown option that is None, or that has the name of one of its fields."""
    if unknown := options.keys() - known.__annotations__.keys():
        raise TypeError(f"{what} has no option {min(unknown)}; its options are {', '.join(known.__annotations__)}")


def refuse_lost_option(decorator: str, option: str) -> None:
    """Open runs have recorded the name and the version that the code gets without the option, so it cannot apply."""
    refuse_unless_replayed(
        f"the option {option} has no effect here; write {decorator}({option}=…)(function), with all options in the "
        "first call, or remove the option if runs of this code are open"
    )


def required(what: str, value: T) -> T:
    if value is None:
        raise TypeError(f"{what} is None")
    return value


def limits_of(limit: str | Sequence[str]) -> list[str]:
    return [id_text(name, "a limit") for name in ([limit] if isinstance(limit, Id) else limit)]


def _bounded(maximum: Any) -> Any:
    """Lets `math.inf` and `sys.maxsize` stand for the largest count that the host reads."""
    return min(maximum, _COUNT_MAX) if isinstance(maximum, int | float) else maximum


def options_for_host(options: Mapping[str, Any]) -> Any:
    """Returns options as the host reads them. It refuses those that it does not know."""
    request: dict[str, Any] = {}
    for name, value in options.items():
        if name in _DURATIONS:
            request[f"{name}_ms"] = ms(value)
        elif name == "limit":
            request["limits"] = limits_of(value)
        elif name in ("max_in_flight", "tolerate") and value is not None:
            request[name] = _bounded(value)
        elif name == "key_name" and value == "":
            raise ValueError("key_name is empty; take it from your data, such as the number of a bill")
        elif name in ("id", "key_name") and value is not None:
            request[name] = id_text(value)
        elif name in ("tenant", "serial_key", "queue") and value is not None:
            request[name] = id_text(value, f"a {name}")
        elif name == "attributes" and isinstance(value, Mapping):
            request[name] = _attributes_for_host(value)
        elif isinstance(value, Retry):
            request[name] = value._request()
        elif isinstance(value, Mapping):
            request[name] = dict(value)
        elif value is not None:
            request[name] = value
    return request


def _attributes_for_host(attributes: Mapping[str, Any]) -> dict[str, Any]:
    for name, value in attributes.items():
        if not isinstance(value, str | int | float | UUID | None):  # the host names what else is wrong
            allowed = "a string, an integer, a bool or a UUID"
            raise TypeError(f"the attribute {name} is of type {type(value).__name__}, and has to be {allowed}")
    return {name: str(value) if isinstance(value, UUID) else value for name, value in attributes.items()}


def filter_for_host(limit: int, filters: RunFilter) -> wire.Filter:
    request: dict[str, Any] = {
        name: ms(value) if isinstance(value, datetime) else value for name, value in filters.items()
    }
    if isinstance(request.get("status"), str):
        request["status"] = [request["status"]]
    if isinstance(request.get("attributes"), Mapping):
        request["attributes"] = _attributes_for_host(request["attributes"])
    for name in request.keys() & {"workflow", "step"}:
        request[name] = name_in(request[name])
    for name in request.keys() & {"tenant", "parent", "code", "text"}:
        request[name] = id_text(request[name], f"the filter {name}")
    return cast(wire.Filter, {**request, "limit": _bounded(limit)})


def check_batch_filter(filters: RunFilter) -> None:
    """A variable that is not set must not let a batch change more runs unnoticed. The host refuses "" and []."""
    empty = [name for name, value in filters.items() if value is None or value is False or value == {}]
    if not empty:
        return
    problem = f"the filter {' and '.join(empty)} of the batch at {source_line_of()} has no value that narrows it"
    if len(empty) == len(filters):
        raise ValueError(f"{problem}, so it would select all runs; pass no filter if you mean them")
    warn_once("%s, so only the other filters select its runs", problem)


def choice_for_host(same_as: int | None, *, as_new: bool) -> wire.ResumeChoice | None:
    if same_as is None:
        return {"new": {}} if as_new else None
    if as_new:
        raise ValueError("resume takes either same_as or as_new")
    if type(same_as) is not int or same_as < 1:
        raise ValueError(f"same_as is {same_as!r}, and has to be the number of a leftover, which is at least 1")
    return {"same_as": {"leftover": same_as}}


def restart_for_host(step: str | None, *, from_failure: bool) -> wire.Restart:
    if step is not None and from_failure:
        raise ValueError("a restart takes either a step or the option from_failure")
    return {"step": step, "from_failure": from_failure}
