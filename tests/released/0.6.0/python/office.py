"""Runs that the package of the release begins, and that a later package has to finish.

    python office.py serve      is the worker
    python office.py begin      starts the runs, and returns once all of them wait
    python office.py finish     lets them end, and fails unless each value has arrived as it was sent

Each case in `values.py` has a run, which passes its value through every place that records one.
"""

import asyncio
import os
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from values import CASES, Case, form

import holdfast as hf

YEARS = timedelta(days=900)
PATIENCE_S = 90
GO = hf.Signal[bool]("go")
DRAWN = hf.View[str]("drawn")


def expect(case: Case, place: str, value: object) -> None:
    if form(value) != form(case.value):
        raise hf.Fail("WRONG_VALUE", f"{place} is {value!r}, and not {case.value!r}")


def is_open() -> bool:
    """Steps wait until `continue` sets this switch."""
    return "POST_OPEN" in os.environ


@dataclass
class Carrier:
    """The code for one case."""

    case: Case
    workflow: hf.Workflow[Any, Any]
    child: hf.Workflow[Any, Any]
    steps: list[hf.Step[Any, Any]]
    signal: hf.Signal[Any]
    view: hf.View[Any]


def steps_for(name: str, case: Case) -> list[hf.Step[Any, Any]]:
    Value = case.hint

    @hf.step(name=f"echo-{name}")
    def echo(value: Value) -> Value:
        expect(case, "the input of a step", value)
        return case.value

    @hf.step(name=f"hold-{name}")
    def hold(value: Value, attempt: hf.Attempt) -> Value:
        expect(case, "the input of an open step", value)
        saved = attempt.saved(Value)  # this also tells `save` the type
        if not is_open():
            attempt.save(case.value)
            raise hf.NotYet(YEARS)
        expect(case, "the saved value", saved)
        return value

    @hf.step(name=f"undo-{name}")
    def undo(done: hf.Undo[Value, Value]) -> None:
        expect(case, "the input in an undo", done.input)
        expect(case, "the output in an undo", done.output)

    return [echo, hold, undo]


def carrier_for(name: str, case: Case) -> Carrier:
    Value = case.hint
    signal, view = hf.Signal[Value]("value"), hf.View[Value]("value")
    echo, hold, undo = steps = steps_for(name, case)

    @hf.workflow(name=f"return-{name}")
    async def child(cx: hf.Cx, value: Value) -> Value:
        return value

    @hf.workflow(name=f"carry-{name}")
    async def carry(cx: hf.Cx, given: Value) -> Value:
        expect(case, "the input", given)
        folded = cx.folded(list[Value])  # in a list, because None means that the run has not folded
        if folded is None:
            cx.fold([case.value])
        expect(case, "the folded state", folded[0])
        mark = await cx.mark()
        # A replay compares the inputs of steps and children by their bytes: of a value as the program has made it,
        # and as the package has read it.
        output = await cx.step(echo, case.value, undo=undo)
        expect(case, "the output of a step", output)
        expect(case, "the output of an item", (await cx.map(echo, [case.value, output]))[1])
        expect(case, "the output of a child", await cx.child(child, case.value, id=f"child-{name}"))
        expect(case, "a signal that was read", await cx.wait(signal))
        cx.publish(view, case.value)
        expect(case, "the output of the open step", await cx.step(hold, given))
        # The release has recorded everything up to here, and the next signal.
        expect(case, "a signal that was kept", await cx.wait(signal))
        await cx.undo_to(mark)
        return await cx.step(echo, output)

    return Carrier(case, carry, child, steps, signal, view)


CARRIERS = {name: carrier_for(name, case) for name, case in CASES.items()}


@hf.step
async def double(number: int) -> int:
    return 2 * number


@hf.step
def greet(name: str, greeting: str = "hello") -> str:
    return f"{greeting}, {name}"


@hf.step
def refuse() -> None:
    raise hf.Fail("CLOSED", "the counter is closed")


@hf.workflow
async def errands(cx: hf.Cx) -> list[Any]:
    """Its journal depends on the order in which the event loop of the package executes tasks."""

    async def twice(number: int) -> int:
        await asyncio.sleep(0.01 * number)
        return await cx.step(double, await cx.step(double, number))

    def closure(number: int) -> int:
        return number + 1

    drawn = f"{cx.now().isoformat()} {cx.random()} {cx.uuid()}"
    cx.publish(DRAWN, drawn)
    cx.set_attribute("language", "Python")
    results: list[Any] = [cx.patched("new-route"), await cx.run("closure", closure, 1)]
    results.append(await asyncio.gather(twice(2), twice(1)))
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(twice(number)) for number in (3, 4)]
    results.append([task.result() for task in tasks])
    results.append(await cx.branches([twice(number) for number in (5, 6, 7)], max_in_flight=2))
    results.append((await cx.race(cx.sleep(YEARS), cx.step(double, 8)))[1])
    try:
        await cx.step(refuse)
    except hf.StepFailed as failed:
        results.append(failed.code)
    results += [await cx.step(greet, "Ada"), await cx.step(greet, "Ada", "hi")]
    answer = cx.open_wait(GO, ask="Are the errands done?")
    await cx.run("send-token", len, answer.token)
    async with asyncio.timeout(YEARS.total_seconds()):
        results.append(await answer)
    return [drawn, *results]


def code() -> list[Any]:
    carriers = CARRIERS.values()
    return [errands, double, greet, refuse, *(part for one in carriers for part in (one.workflow, one.child, *one.steps))]


def until(what: str, check: Callable[[], object]) -> None:
    ends = time.monotonic() + PATIENCE_S
    while not check():
        if time.monotonic() > ends:
            sys.exit(f"{what} has not happened within {PATIENCE_S} seconds")
        time.sleep(0.05)


def begin(client: hf.Client) -> None:
    client.start(errands, "python-errands")
    for name, one in CARRIERS.items():
        run = client.start(one.workflow, f"python-{name}", one.case.value)
        run.signal(one.signal, one.case.value)
        run.signal(one.signal, one.case.value)
    for name in CARRIERS:
        run = client.run(f"python-{name}")
        until(f"the step hold-{name}", lambda run=run: "polling" in str(run.describe()))
    until("the question about the errands", lambda: client.waits("python-errands"))


def finish_case(client: hf.Client, name: str, one: Carrier) -> None:
    run = client.run(f"python-{name}", one.workflow)
    expect(one.case, "the view", run.view(one.view))
    expect(one.case, "the output of a run of the release", client.run(f"child-{name}", one.child).result(PATIENCE_S))
    client.start(one.workflow, run.id, one.case.value)  # it is refused if the input has other bytes
    run.retry()
    expect(one.case, "the output", run.result(PATIENCE_S, unless_held=True))


def finish(client: hf.Client) -> None:
    problems = []
    for name, one in CARRIERS.items():
        try:
            finish_case(client, name, one)
        except Exception as error:
            problems.append(f"{name}: {error!r}")
    run = client.run("python-errands", errands)
    expected = [run.view(DRAWN), True, 2, [8, 4], [12, 16], [20, 24, 28], 16, "CLOSED", "hello, Ada", "hi, Ada", True]
    client.approve(client.waits(run.id)[0]["token"])
    if (results := run.result(PATIENCE_S, unless_held=True)) != expected:
        problems.append(f"errands: {results} instead of {expected}")
    if problems:
        sys.exit("\n".join(problems))


if __name__ == "__main__":
    if sys.argv[1:] == ["serve"]:
        hf.serve(*code(), queue="python-office", name="python-office")
    else:
        {"begin": begin, "finish": finish}[sys.argv[1]](hf.Client())
