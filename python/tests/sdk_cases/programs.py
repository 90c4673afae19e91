"""The programs that the test cases name, as the README in the folder `sdk-cases` describes them."""

import json
import logging
import re
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Literal, Self

import holdfast as hf

log = logging.getLogger("conformance")
Script = list[dict[str, Any]]

_MOMENT_SECONDS = 0.02
_ENDLESS_ATTEMPTS = 2**32 - 1
_OPTIONS: dict[str, dict[str, Any]] = {
    "step": {"fails": [], "with": [], "retry": None, "sends": None, "polls": None},
    "open": {"ask": None, "timeout": None, "fallible": False, "heartbeat": None},
    "receive": {"timeout": None},
    "child": {"id": None, "timeout": None, "retry": None},
    "request": {"to": None, "script": [], "timeout": None, "undo": None, "key_name": None},
    "send": {"to": None, "script": [], "delay": None},
    "branches": {"rules": {}},
    "map": {"rules": {}},
}


@dataclass
class World:
    """What is outside of the workers, and survives them."""

    executions: list[str] = field(default_factory=list)
    tokens: dict[str, str] = field(default_factory=dict)


def root_of(run: str) -> str:
    """The run that a test has started. The IDs of its children and of its entities begin with its own."""
    return re.split("[~@]", run)[0]


def with_all_options(operation: dict[str, Any]) -> dict[str, Any]:
    kind = next(iter(operation))
    full = {kind: operation[kind], **_OPTIONS.get(kind, {}), **operation}
    if full.get("retry"):
        full["retry"] = {"attempts": None, "delay": None, "factor": None, **full["retry"]}
        full["retry"]["factor"] = full["retry"]["factor"] and float(full["retry"]["factor"])
    if "rules" in full:
        full["rules"] = {"max_in_flight": None, "enough": None, "tolerate": None, "settle": False, **full["rules"]}
    if kind in ("catch", "child", "map"):
        full[kind] = [with_all_options(inner) for inner in full[kind]]
    if "script" in full:
        full["script"] = [with_all_options(inner) for inner in full["script"]]
    if kind in ("race", "branches"):
        full[kind] = [[with_all_options(inner) for inner in script] for script in full[kind]]
    if kind == "value":
        full[kind] = with_sorted_keys(full[kind])
    return full


def with_sorted_keys(value: object) -> Any:
    return json.loads(json.dumps(value, sort_keys=True))


def given(options: dict[str, Any], *names: str) -> Any:
    return {name: options[name] for name in names if options[name] is not None}


def text_of(value: object) -> str:
    return value if isinstance(value, str) else ""


def policy(retry: dict[str, Any] | None) -> hf.Retry | None:
    if retry is None or retry["delay"] is None:
        return (retry and hf.Retry.never()) or None
    growth: Any = {"factor": retry["factor"], "cap": 1e12, "jitter": False} if retry["factor"] else {"factor": 1}
    attempts = sys.maxsize if retry["attempts"] == _ENDLESS_ATTEMPTS else retry["attempts"]
    return hf.Retry(max_attempts=attempts, delay=retry["delay"], then="fail", **growth)


class Steps:
    """The steps of one worker. `prefix` begins its executions."""

    def __init__(self, world_of: Callable[[str], World], prefix: str) -> None:
        self.world_of, self.prefix = world_of, prefix
        self.all: list[hf.Step[Any, Any]] = [hf.Step(name, self.execute) for name in ("a", "b", "c", "d", "item")]
        self.all += [hf.Step("undo", self.undo), double]
        self.letters = self.entity()

    def execute(self, input: tuple[dict[str, Any], Any], attempt: hf.Attempt) -> Any:
        spec, value = input
        world = self.world_of(attempt.run_id)
        while "second" in spec["with"] and not world.executions:
            attempt.sleep(_MOMENT_SECONDS)
        world.executions.append(self.prefix + spec["step"])
        if "ignores_stop" in spec["with"]:
            with suppress(hf.Stopped):
                attempt.sleep(60)
            time.sleep(_MOMENT_SECONDS)
            world.executions.append(f"{spec['step']} ends")
        log.info("working")
        if "emits" in spec:
            attempt.emit(hf.Stream[str](spec["emits"]), f"{spec['step']} {attempt.number}")
        match spec["fails"][attempt.number - 1 :]:
            case ["retryable", *_]:
                raise hf.TryAgain("try again")
            case [{"retry_after": delay}, *_]:
                raise hf.TryAgain("try later", after=delay)
            case ["terminal", *_]:
                raise hf.Fail("REFUSED", "never", details=spec.get("details"))
            case ["panic", *_]:
                raise SystemExit("as demanded")
        if spec["sends"]:
            world.tokens[spec["sends"]] = value
        if spec["polls"]:
            return poll(attempt, value, **spec["polls"])
        return value if "echo" in spec["with"] else text_of(value) + spec["step"]

    def undo(self, undo: hf.Undo[tuple[dict[str, Any], Any], Any], attempt: hf.Attempt) -> None:
        self.world_of(attempt.run_id).executions.append(f"{self.prefix}undo {undo.input[0]['step']}")

    def script(self) -> hf.Workflow[Script, Any]:
        @hf.workflow
        async def script(cx: hf.Cx, operations: Script) -> Any:
            return await Interpreter(cx, self).run([with_all_options(operation) for operation in operations], None)

        return script

    def entity(self) -> type:
        def handler(name: str) -> object:
            @hf.handler(name=name)
            async def append(state: "Letters", cx: hf.Cx, script: Script) -> Any:
                state.text += name
                return await Interpreter(cx, self).run(script, state.text)

            return append

        @hf.entity
        @dataclass
        class Letters:
            text: str = ""
            a, b, c, d = map(handler, "abcd")

        return Letters


def poll(attempt: hf.Attempt, value: object, until: int, every: int) -> object:
    before = attempt.saved(int) or value
    if not isinstance(before, int):
        return value
    if before + 1 >= until:
        return until
    attempt.save(before + 1)
    raise hf.NotYet(every)


@dataclass
class Interpreter:
    cx: hf.Cx
    steps: Steps

    async def run(self, script: Script, value: Any) -> Any:
        cx = self.cx
        waits: dict[str, tuple[hf.OpenWait[Any], bool]] = {}
        requests: dict[str, hf.Received[Any, Any]] = {}
        for operation in script:
            match operation:
                case {"value": value}:
                    pass
                case {"repeat": times}:
                    value *= times
                case {"count": text}:
                    value = json.dumps(value).count(text)
                case {"log": text}:
                    log.info(text)
                case {"fail": code}:
                    raise hf.Fail(code, "as demanded", details=operation.get("details"))
                case {"catch": inner}:
                    try:
                        value = await self.run(inner, value)
                    except hf.Fail as fail:
                        value = caught(fail)
                case {"sleep": seconds}:
                    await cx.sleep(seconds)
                case {"step": _}:
                    value = await self.step(operation, value)
                case {"open": name}:
                    wait = cx.open_wait(hf.Signal[Any](name), **given(operation, *_OPTIONS["open"]))
                    waits[name], value = (wait, operation["fallible"]), wait.token
                case {"await": name}:
                    value = await answer(*waits.pop(name))
                case {"receive": names, "timeout": timeout}:
                    request = await self.receive(names, timeout)
                    requests[request.name], value = request, request.input
                case {"reply": name}:
                    requests.pop(name).reply(value)
                case {"refuse": name}:
                    requests.pop(name).refuse("REFUSED", "as demanded", details=operation.get("details"))
                case {"emit": name}:
                    cx.emit(hf.Stream[Any](name), value)
                case {"child": inner, "id": id, "timeout": timeout, "retry": retry}:
                    child, input = hf.Workflow[Script, Any]("script"), [{"value": value}, *inner]
                    id = id and f"{cx.run_id}~{id}"
                    value = await cx.child(child, input, id=id, timeout=timeout, retry=policy(retry))
                case {"request": name, "to": id, "script": inner, "undo": undo}:
                    options = given(operation, "timeout", "key_name") | {"undo": undo and self.handler(undo)}
                    value = await cx.request(self.entity_id(id), self.handler(name), with_sorted_keys(inner), **options)
                case {"send": name, "to": id, "script": inner, "delay": delay}:
                    cx.send(self.entity_id(id), self.handler(name), with_sorted_keys(inner), delay=delay)
                case {"end_entity": _}:
                    cx.end_entity()
                case {"race": scripts}:
                    _, value = await cx.race(*(self.run(inner, value) for inner in scripts))
                case {"branches": scripts, "rules": rules}:
                    value = await self.branches([self.run(inner, value) for inner in scripts], rules)
                case {"map": items, "rules": rules}:
                    value = await self.map([(item, value) for item in items], rules)
        return value

    def entity_id(self, id: str) -> str:
        return f"{root_of(self.cx.run_id)}@{id}"

    def handler(self, name: str) -> Any:
        return getattr(self.steps.letters, name)

    async def step(self, spec: dict[str, Any], value: Any) -> Any:
        chosen: dict[str, dict[str, Any]] = {
            "other_queue": {"queue": "other"},
            "at_most_once": {"at_most_once": True},
            "undo": {"undo": hf.Step("undo")},
        }
        options: Any = {"retry": policy(spec["retry"])}
        for option in spec["with"]:
            options |= chosen.get(option, {})
        if "closure" in spec["with"]:
            return await self.cx.run(spec["step"], self.steps.execute, (spec, value), **options)
        return await self.cx.step(hf.Step[Any, Any](spec["step"]), (spec, value), **options)

    async def receive(self, names: list[str], timeout: int | None) -> hf.Received[Any, Any]:
        try:
            return await self.cx.receive(*map(hf.Request[Any, Any], names), timeout=timeout)
        except TimeoutError:
            raise hf.Fail("NO_REQUEST", "too late") from None

    async def branches(self, branches: list[Any], rules: dict[str, Any]) -> Any:
        limits = given(rules, "max_in_flight", "enough", "tolerate")
        if not rules["settle"]:
            return await self.cx.branches(branches, **limits)
        ended = await self.cx.branches_settled(branches, **limits)
        return [settled(ended.get(position, "not ended")) for position in range(len(branches))]

    async def map(self, items: list[Any], rules: dict[str, Any]) -> Any:
        item, limits = hf.Step[Any, Any]("item"), given(rules, "max_in_flight", "enough", "tolerate")
        if not rules["settle"]:
            return await self.cx.map(item, items, **limits)
        return [settled(outcome) for outcome in await self.cx.map_settled(item, items, **limits)]


async def answer(wait: hf.OpenWait[Any], is_fallible: bool) -> Any:
    try:
        return await wait
    except TimeoutError:
        if is_fallible:
            raise
        raise hf.Fail("NO_ANSWER", "too late") from None


def caught(fail: hf.Fail) -> object:
    return f"caught {fail.code}" if fail.details is None else {"caught": fail.code, "details": fail.details}


def settled(outcome: object) -> object:
    if not isinstance(outcome, hf.Fail):
        return outcome
    return "not ended" if outcome.code == "STOPPED" else {"failed": outcome.code}


@dataclass
class Price:
    """A type with a format of its own: 420 cents are "4.20"."""

    cents: int

    def to_json(self) -> str:
        return f"{self.cents // 100}.{self.cents % 100:02}"

    @classmethod
    def from_json(cls, text: str) -> Self:
        return cls(int(text.replace(".", "")))


@hf.step
def double(price: Price, attempt: hf.Attempt) -> Price:
    """The second attempt continues with the value that the first one has saved."""
    if doubled := attempt.saved(Price):
        return doubled
    attempt.save(Price(2 * price.cents))
    raise hf.TryAgain("the result is saved")


@hf.workflow
async def doubled(cx: hf.Cx, price: Price) -> Price:
    return await cx.step(double, price)


@hf.workflow
async def typed(cx: hf.Cx, way: Literal["step", "other_queue", "child", "branches", "map", "answer"]) -> int:
    price = Price(420)
    match way:
        case "step":
            prices = [await cx.step(double, price)]
        case "other_queue":
            prices = [await cx.step(double, price, queue="other")]
        case "child":
            prices = [await cx.child(doubled, price)]
        case "branches":
            prices = await cx.branches(cx.step(double, price) for _ in range(2))
        case "map":
            prices = await cx.map(double, [price, price])
        case "answer":
            prices = [await cx.wait(hf.Signal[Price]("a"), ask="How much?")]
    await cx.sleep(1)
    return sum(price.cents for price in prices)
