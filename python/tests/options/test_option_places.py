"""Each option is applied or reported, at each place that takes it.

The options of a place are read from its signature, so a new one fails here until it has a row.
"""

import inspect
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import pytest

import holdfast as hf
from holdfast import _options, testing
from holdfast._context import warn_once
from holdfast._definitions import entities
from holdfast._host import pipe
from support import echo

Row = tuple[Any, str] | Path
"""A value, and what the messages to the host, the log or the error contain only with it. An option that needs more than
one call to show its effect has the file with its test instead."""

GO = hf.Signal[bool]("go")
ADD = hf.Request[None, None]("add")
TEXT = hf.Stream[str]("text")
OTHER = hf.Step[Any, Any]("other")
TIME = datetime.fromtimestamp(7, UTC)


def work(_input: Any) -> None: ...


async def wait(cx: hf.Cx, _input: Any = None) -> None:
    await cx.wait(GO)


IDLE = hf.Workflow[Any, None]("idle", wait)

STRINGS = "after api_key ask build by ca_certificate cause client_certificate code cron id key_name name parent queue "
STRINGS += "reason request serial_key signal_id starting step tenant text traceparent workflow zone"
NUMBERS = "burst capacity concurrency factor generation input max_attempts max_in_flight max_items priority rate "
NUMBERS += "slots version"
DURATIONS = "cap catch_up delay every give_up_after grace heartbeat idle_timeout jitter max_wait per quiet "
DURATIONS += "remember_ids timeout valid_for"
FLAGS = "at_most_once fallible from_failure input_is_template losses movable retrying upgrade whole_cluster"
ROWS: dict[str, Row] = {
    **{name: ("x", f"{name}:x") for name in STRINGS.split()},
    **{name: (7, f"{name}:7") for name in NUMBERS.split()},
    **{name: (7, f"{name}_ms:7000") for name in DURATIONS.split()},
    **{name: (True, f"{name}:true") for name in FLAGS.split()},
    **{name: (TIME, f"{name}:7000") for name in ("started_after", "started_before", "ended_after", "ended_before")},
    "at": (TIME, "at_ms:7000"),
    "attributes": ({"x": 7}, "attributes:{x:7}"),
    "enough": (1, "enough:1"),
    "follow": (False, "wait:false"),
    "if_ended": ("reject", "if_ended:reject"),
    "limit": ("x", "limits:[x]"),
    "limits": ({"y": hf.Limit(rate=7)}, "y:{rate:7"),
    "overlap": ("queue", "overlap:queue"),
    "reconcile": (OTHER, "reconcile:other"),
    "retry": (hf.Retry.never(), "never:true"),
    "signal": ((GO, True), "name:go"),
    "start": (IDLE, "workflow:idle"),
    "status": ("paused", "status:[paused]"),
    "then": ("fail", "then:fail"),
    "tolerate": (1, "tolerate:1"),
    "undo": (OTHER, "undo:other"),
    "unless_held": (True, "result_unless_held"),
    "allow_io": Path("test_wrong_code.py"),
    "around_attempt": Path("test_steps.py"),
    "backups_kept": Path("databases/stock_worker.py"),
    "blocked_after": Path("test_wrong_code.py"),
    "client": Path("test_processes.py"),
    "codec": Path("test_client.py"),
    "details": Path("test_details.py"),
    "dropped": Path("entity/test_state_format.py"),
    "frozen_after": Path("test_processes.py"),
    "has_codec": Path("test_steps.py"),
    "if_stuck": Path("test_processes.py"),
    "ignore": Path("test_moving_keys.py"),
    "migrate": Path("entity/test_deploys.py"),
}


def reported(*names: str) -> dict[str, Row]:
    return {name: (row[0], f"option {name}") for name in names if isinstance(row := ROWS[name], tuple)}


def options_of(function: Any) -> set[str]:
    """The parameters that can only be keywords, with the keys that `**options` stands for."""
    names: set[str] = set()
    for parameter in inspect.signature(function).parameters.values():
        if parameter.kind is parameter.KEYWORD_ONLY:
            names.add(parameter.name)
        # Python 3.11 prints an evaluated `Unpack[X]` as `*X`.
        elif unpacked := re.search(r"(?:Unpack\[|\*).*?(\w+)\]?$", str(parameter.annotation)):
            names |= (vars(hf) | vars(_options) | vars(entities))[unpacked[1]].__annotations__.keys()
    return names


class Stage:
    """A cluster, and the messages that its host has got."""

    def __init__(self, cluster: testing.Cluster) -> None:
        self.cluster = cluster
        self.frames: list[str] = []
        self.missing_run = cluster.run("missing")  # its calls end at once
        self._names = (f"run-{number}" for number in count())

    def serve(self, *code: Any, **options: Any) -> None:
        self.cluster.serve(echo, *code, **{"queue": "spare", **options})

    def run(self, code: Callable[[hf.Cx], Any], *steps: Any) -> None:
        """Runs code in a workflow."""
        errors = []

        @hf.workflow(name=next(self._names))
        async def trying(cx: hf.Cx) -> None:
            try:
                if inspect.isawaitable(operation := code(cx)):
                    await operation
            except TypeError as error:
                errors.append(error)

        self.serve(trying, *steps, queue=trying.name)
        self.frames.clear()
        run = self.cluster.start(trying, trying.name)
        self.cluster.advance()
        if errors:
            raise errors[0]
        with suppress(hf.ClientError):  # it may have ended
            run.terminate()


@dataclass
class OptionSite:
    """`function` has the signature, `use` passes options to it, and `rows` replaces or adds to the common ones."""

    name: str
    function: Any
    use: Callable[[Stage, Any], object]
    rows: dict[str, Row] = field(default_factory=dict)


def operation(name: str, /, *arguments: Any, **rows: Row) -> OptionSite:
    function = getattr(hf.Cx, name)
    return OptionSite(f"cx.{name}", function, lambda s, o: s.run(lambda cx: function(cx, *arguments, **o)), rows)


def method(handle: Callable[[Stage], Any], function: Any, *arguments: Any, then: Any = id, **rows: Row) -> OptionSite:
    """`then` gets the result, for a method that sends nothing itself."""
    return OptionSite(function.__qualname__, function, lambda s, o: then(function(handle(s), *arguments, **o)), rows)


def uses_of_step(what: str, use: Callable[[hf.Cx, Any], Any]) -> Iterator[OptionSite]:
    def declared(stage: Stage, options: Any) -> None:
        stage.run(lambda cx: use(cx, hf.Step("other", **options)))

    def registered(stage: Stage, options: Any) -> None:
        stage.run(lambda cx: use(cx, OTHER), hf.Step("other", lambda _: None, **options))

    yield OptionSite(f"the declaration of {what}", hf.Step, declared)
    yield OptionSite(f"the code of {what}", hf.Step, registered, reported("queue"))


def counter(options: Any, handler_options: Any) -> Any:
    @hf.entity(**options)
    @dataclass
    class Counter:
        @hf.handler(**handler_options)
        async def add(self, cx: hf.Cx) -> None: ...

    return Counter


def calling(define: Callable[[Any], Any]) -> Callable[[Stage, Any], None]:
    return lambda stage, options: stage.run(lambda cx: cx.step(define(options), 1))


of_client = partial(method, lambda stage: stage.cluster)
of_run = partial(method, lambda stage: stage.missing_run)
of_entity = partial(method, lambda stage: stage.cluster.entity(hf.entity(dataclass(type("Missing", (), {}))), "none"))
BRANCHES = dict.fromkeys(["max_in_flight", "enough", "tolerate"], Path("sdk_cases/programs.py"))
WORKER: dict[str, Row] = {"if_stuck": ("go_on", "option if_stuck"), "frozen_after": (7, "option frozen_after")}
WITHOUT_RATE = (7, "needs a rate")

PLACES = [
    *uses_of_step("a step", lambda cx, step: cx.step(step, 1)),
    *uses_of_step("a map", lambda cx, step: cx.map(step, [1])),
    OptionSite("@step", hf.step, calling(lambda o: hf.step(**o)(work))),
    OptionSite("step(function)", hf.step, calling(lambda o: hf.step(work, **o))),
    OptionSite("@step twice", hf.step, calling(lambda o: hf.step(**o)()(work)), reported("name")),
    OptionSite("@workflow", hf.workflow, lambda s, o: s.serve(hf.workflow(**o)(wait))),
    OptionSite("workflow(function)", hf.workflow, lambda _, o: hf.workflow(wait, **o), reported("name", "version")),
    OptionSite("@workflow twice", hf.workflow, lambda _, o: hf.workflow(**o)(), reported("name", "version")),
    OptionSite("@entity", hf.entity, lambda s, o: s.serve(counter(o, {}))),
    OptionSite("@handler", hf.handler, lambda s, o: s.serve(counter({}, o)), {"name": ("x", "handlers:[x]")}),
    OptionSite(
        "Retry",
        hf.Retry,
        calling(lambda o: hf.Step("echo", retry=hf.Retry(**o))),
        {"jitter": (False, "without_jitter:true")},
    ),
    OptionSite("a rate limit", hf.Limit, lambda s, o: s.serve(limits={"y": hf.Limit(**{"rate": 1, **o})})),
    OptionSite(
        "another limit",
        hf.Limit,
        lambda s, o: s.serve(limits={"y": hf.Limit(**{"concurrency": 1, **o})}),
        {"per": WITHOUT_RATE, "burst": WITHOUT_RATE},
    ),
    operation("step", echo, 1, **reported("name")),
    OptionSite(
        "cx.run",
        hf.Cx.step,
        lambda s, o: s.run(lambda cx: cx.run("work", lambda: 1, **o)),
        {**reported("movable"), "queue": ("x", "register it to send it to a queue")},
    ),
    operation("map", echo, [1]),
    operation("map_settled", echo, [1]),
    operation("branches", [], **BRANCHES),
    operation("branches_settled", [], **BRANCHES),
    operation("child", IDLE),
    operation("detach", IDLE, **reported("retry")),
    operation("wait", GO),
    operation("open_wait", GO),
    operation("receive", ADD),
    operation("request", "idle-1", ADD, undo=(ADD, "undo:add")),
    operation("send", "idle-1", ADD),
    operation("unchecked"),
    OptionSite("cx.fold", hf.Cx.fold, lambda s, o: s.run(lambda cx: cx.folded(int) or cx.fold(1, **o))),
    of_client(hf.Client.start, IDLE, "idle-1", overlap=("latest", "overlap:latest")),
    of_client(hf.Client.execute, hf.Workflow("missing"), "idle-1", overlap=("latest", "overlap:latest")),
    OptionSite(
        "Debounce",
        hf.Debounce,
        lambda s, o: s.cluster.start(IDLE, "idle-1", overlap=hf.Debounce(**{"quiet": 1, "max_wait": 9, **o})),
    ),
    OptionSite(
        "Client.collect",
        hf.Client.collect,
        lambda s, o: s.cluster.collect(IDLE, "idle-1", 1, **{"serial_key": "k", "max_items": 1, "max_wait": 1, **o}),
    ),
    of_client(hf.Client.entity, IDLE, "idle-1", then=lambda run: run.send_request(ADD)),
    of_client(hf.Client.run, "missing", then=hf.Run.cancel),
    of_client(hf.Client.runs, limit=(7, "limit:7")),
    of_client(hf.Client.batch, "b", then=lambda batch: batch.preview("cancel"), limit=(7, "limit:7")),
    of_client(hf.Client.resolve, "token", "yes", signal=(GO, "cannot be sent")),
    of_client(hf.Client.approve, "token"),
    of_client(hf.Client.reject, "token"),
    of_client(hf.Client.create_schedule, IDLE, "daily"),
    of_client(hf.Client.schedule, "daily", then=hf.Schedule.trigger),
    OptionSite(
        "Schedule.update", hf.Schedule.update, lambda s, o: s.cluster.schedule("daily").update(**{"input": 1, **o})
    ),
    method(lambda stage: stage.cluster.batch("b", text="missing"), hf.Batch.preview_restart),
    of_run(hf.Run.result, 60),
    of_run(hf.Run.resume, "why", same_as=(7, "leftover:7"), as_new=(True, "choice:{new:")),
    of_run(hf.Run.restart, step=ROWS["step"]),
    of_run(hf.Run.preview_restart, "pay", **reported("from_failure")),
    of_run(hf.Run.complete_step, "pay", 1),
    of_run(hf.Run.fail_step, "pay", "NO"),
    of_run(hf.Run.read, TEXT, then=list),
    of_run(hf.Run.stream_token, TEXT),
    of_run(hf.Run.request, ADD),
    of_run(hf.Run.send_request, ADD),
    *(of_run(one, generation=ROWS["generation"]) for one in (hf.Run.describe, hf.Run.journal, hf.Run.failed_attempts)),
    of_entity(hf.Entity.request, ADD),
    of_entity(hf.Entity.send_request, ADD),
    # The host refuses this address, so the client calls no node.
    OptionSite("Client", hf.Client, lambda _, o: hf.Client("a:port", **o).runs(), {"timeout": Path("test_client.py")}),
    OptionSite("Cluster.serve", testing.Cluster.serve, lambda s, o: s.serve(**o), WORKER),
]

# These need a node or a whole scenario. A worker describes itself to the host in the same way as that of a test.
TESTED_ELSEWHERE = [
    hf.once,
    hf.prune_steps,
    hf.Received.refuse,
    hf.Worker,
    hf.serve,
    testing.Cluster,
    testing.Cluster.check_keys,
    testing.crash_everywhere,
    testing.replay,
]


@pytest.fixture
def stage(holdfast: testing.Cluster, monkeypatch: pytest.MonkeyPatch) -> Stage:
    stage, encode = Stage(holdfast), pipe._encode

    def record(frame: pipe.Frame) -> bytes:
        encoded = encode(frame)
        stage.frames.append(encoded[pipe.LENGTH_BYTES :].decode())
        return encoded

    monkeypatch.setattr(pipe, "_encode", record)
    return stage


def is_tested_in(file: Row, option: str) -> bool:
    return isinstance(file, Path) and option in (Path(__file__).parents[1] / file).read_text()


@pytest.mark.parametrize("place", PLACES, ids=lambda place: place.name)
def test_each_option_is_applied_or_reported(place: OptionSite, stage: Stage, caplog: pytest.LogCaptureFixture) -> None:
    def observe(options: dict[str, Any]) -> str:
        stage.frames.clear()
        caplog.clear()
        warn_once.cache_clear()
        error = ""
        try:
            place.use(stage, options)
        except (TypeError, ValueError, hf.ClientError, hf.RequestFailed) as raised:
            error = str(raised)
        return re.sub(r'\\*"', "", " ".join([*stage.frames, *caplog.messages, error]))

    plain = observe({})
    for option in sorted(options_of(place.function) | place.rows.keys()):
        row = place.rows.get(option) or ROWS[option]
        if isinstance(row, Path):
            assert is_tested_in(row, option)
            continue
        value, effect = row
        seen = observe({option: value})
        assert effect in seen and effect not in plain, f"{option}: {seen}"
        assert not re.search("unknown field|invalid type", seen), seen
    assert re.search(r"(option|argument|field|filter) \W?typo", observe({"typo": None}))


@pytest.mark.parametrize("is_declared", [True, False])
@pytest.mark.parametrize(
    "use",
    [
        lambda cx, step: cx.step(echo, 1, undo=step),
        lambda cx, step: cx.run("work", lambda: 1, reconcile=step),
        lambda cx, step: cx.add_undo(step, 1),
    ],
)
def test_each_option_of_an_undo_or_a_probe_is_reported(
    use: Any, is_declared: bool, stage: Stage, caplog: pytest.LogCaptureFixture
) -> None:
    options = {name: row[0] for name in options_of(hf.Step) if isinstance(row := ROWS[name], tuple)}
    code = hf.Step[Any, None]("other", lambda _: None, **options)
    stage.run(lambda cx: use(cx, code if is_declared else OTHER), code)
    assert re.findall(r"the option (\w+) of step other has no effect", caplog.text) == list(options)


def test_each_public_function_with_options_is_among_the_places() -> None:
    # The blocking client is generated from the async one. Exceptions, batches and notices have fields, not options.
    public = [
        getattr(module, name) for module in (hf, testing) for name in module.__all__ if not name.startswith("Async")
    ]
    classes = [one for one in public if inspect.isclass(one) and not issubclass(one, BaseException | dict | str)]
    members = [member for cls in classes for member in inspect.getmembers(cls, inspect.isfunction)]
    functions = [one for name, one in members if name == "__init__" or not name.startswith("_")]
    functions += filter(inspect.isfunction, public)
    covered: list[Any] = [*(place.function for place in PLACES), *TESTED_ELSEWHERE, hf.StreamBatch, hf.TroubleNotice]
    covered += [one.__init__ for one in covered]
    assert [one.__qualname__ for one in functions if options_of(one) and one not in covered] == []


@pytest.mark.parametrize("function", TESTED_ELSEWHERE)
def test_the_options_of_the_other_functions_have_tests_of_their_own(function: Any) -> None:
    for option in options_of(function) - (options_of(testing.Cluster.serve) - WORKER.keys()):
        # Entities have another option with the name `idle_timeout`.
        row = Path("databases/stock_worker.py") if function is hf.once else ROWS[option]
        assert is_tested_in(row, option)
