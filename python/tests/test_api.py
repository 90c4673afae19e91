"""docs/internals/sdk-parity.md says what each method of Rust is in Python, and type checkers know the types."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

import holdfast as hf
import holdfast.testing

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/internals/sdk-parity.md").read_text()
ROWS = [[cell.strip() for cell in row.split("|")[1:3]] for row in PAGE.splitlines() if re.match(r"\| `\w+::", row)]
TYPES = ["Cx", "StepCx", "Call", "MapCall", "Child", "Wait", "FallibleWait", "Branches", "Retry", "Worker", "Client"]
TYPES += ["Receive", "Received", "Replier", "AnyReceived", "OutgoingRequest", "SentRequest", "Reader", "Watch"]
TYPES += ["RequestCall"]


def methods_in_rust(name: str) -> set[str]:
    """The public methods of a type, without hidden ones and those that administer a cluster."""
    sources = (file.read_text() for file in (ROOT / "client/src").rglob("*.rs") if file.name != "admin.rs")
    blocks = re.findall(rf"^impl(?:<[^\n]*?>)? {name}(?:<[^\n]*>)? {{$(.*?)^}}$", "".join(sources), re.M | re.S)
    return set(re.findall(r"(?<!#\[doc\(hidden\)\]\n)^    pub (?:async )?fn (\w+)", "".join(blocks), re.M))


@pytest.mark.parametrize("name", [*TYPES, "Run", "Start", "Schedule", "TestCluster"])
def test_each_method_of_rust_has_a_row_in_the_parity_tables(name: str) -> None:
    listed = {method for rust, _ in ROWS if rust.startswith(f"`{name}::") for method in re.findall(r"(\w+)`", rust)}
    assert methods_in_rust(name)
    assert methods_in_rust(name) - listed == set()


def test_each_method_that_the_parity_tables_name_exists_in_python() -> None:
    owners = {"cx": hf.Cx, "attempt": hf.Attempt, "client": hf.Client, "run": hf.Run, "schedule": hf.Schedule}
    owners |= {
        "holdfast": holdfast.testing.Cluster,
        "entity": hf.Entity,
        "worker": hf.Worker,
        "request": hf.Received,
        "sent": hf.SentRequest,
    }
    named = [call for _, python in ROWS for call in re.findall(r"`(?:await )?(\w+)\.(\w+)\(", python)]
    assert len(named) > 60
    assert [(owner, method) for owner, method in named if not hasattr(owners.get(owner, hf), method)] == []


def test_a_type_checker_knows_steps_answers_and_results_and_refuses_wrong_ones(tmp_path: Path) -> None:
    (program := tmp_path / "program.py").write_text("""
from collections.abc import Sequence
from dataclasses import dataclass
from typing import assert_type
import holdfast as hf
from shop import APPROVAL, STAGE, Order, Receipt, charge, fetch_order, notify, purchase, refund

async def workflow(cx: hf.Cx, order: Order) -> None:
    assert_type(await cx.step(charge, order, undo=refund), Receipt)
    assert_type(await cx.step(notify, "ada"), None)
    assert_type(await cx.map(fetch_order, ["1"]), list[Order])
    assert_type(await cx.child(purchase, "1"), Receipt)
    assert_type(await cx.wait(APPROVAL, timeout=5), bool)
    assert_type(await cx.race(cx.step(fetch_order, "1"), cx.step(fetch_order, "2")), tuple[int, Order])
    print(await cx.step(charge, order, undo=refund), await cx.wait(APPROVAL))
    await cx.step(charge, "1")  # wrong
    await cx.step(fetch_order, "1", undo=refund)  # wrong
    await cx.step(charge, order, retries=3)  # wrong
    cx.publish(STAGE, 7)  # wrong
    await cx.step(charge)  # wrong
    await cx.child(purchase)  # wrong
    assert_type(await cx.step(greet, "hello", 2), str)
    assert_type(await cx.map(greet, [("hello", 2)]), list[str])
    await cx.step(greet, "hello")  # wrong
    await cx.step(greet, "hello", "twice")  # wrong
    assert_type((await cx.step(count), await cx.step(count, 2), await cx.step(number)), tuple[int, int, int])
    assert_type(await cx.step(Bank.charge, order), Receipt)
    assert_type(await cx.step(Bank().move, order, 2), bool)
    await cx.step(Bank.charge, "1")  # wrong
    await cx.signal("other", APPROVAL, "yes")  # wrong

ADD, STOP, WORDS = hf.Request[Order, int]("add"), hf.Request[None, str]("stop"), hf.Stream[str]("words")

async def entity(cx: hf.Cx, attempt: hf.Attempt) -> None:
    add = await cx.receive(ADD, timeout=5)
    assert_type((add.input, add.reply(1)), tuple[Order, int])
    assert_type((await cx.receive(ADD, STOP)).of(STOP), hf.Received[None, str] | None)
    add.reply("one")  # wrong
    cx.emit(WORDS, 1)  # wrong
    attempt.emit(WORDS, 1)  # wrong

async def caller(run: hf.Run[None], async_run: hf.AsyncRun[None], order: Order) -> None:
    assert_type((run.request(ADD, order), run.request(STOP), run.send_request(STOP).result()), tuple[int, str, str])
    assert_type(await async_run.sent_request("id", ADD).result(), int)
    assert_type([batch.pieces async for batch in async_run.read(WORDS)], list[list[str]])
    assert_type(list(run.watch(STAGE)), list[str])
    run.request(ADD, 1)  # wrong

@hf.entity(version=2)
@dataclass
class Till:
    cents: int = 0
    @hf.handler
    async def sell(self, cx: hf.Cx, order: Order) -> Receipt:
        assert_type(await self.add(cx, 1), int)
        await self.add(cx, "1")  # wrong
        return 1  # wrong
    @hf.handler(name="plus")
    async def add(self, cx: hf.Cx, cents: int) -> int: return cents
    @hf.handler
    async def tip(self, cx: hf.Cx, cents: int = 1) -> int: return cents
    @hf.handler
    async def close(self, cx: hf.Cx) -> str: return ""

@hf.entity
@dataclass
class Door:
    @hf.handler
    async def close(self, cx: hf.Cx) -> str: return ""

async def with_handlers(cx: hf.Cx, client: hf.Client, async_client: hf.AsyncClient, order: Order) -> None:
    till = client.entity(Till, 7)
    assert_type((till.request(Till.sell, order), till.request(Till.close), till.state()), tuple[Receipt, str, Till])
    assert_type((till.request(Till.tip), till.request(Till.tip, 2), till.request(ADD, order)), tuple[int, int, int])
    assert_type(await (await async_client.entity(Till, "7").send_request(Till.add, 1)).result(), int)
    till.request(Till.sell, 1)  # wrong
    till.request(Till.sell)  # wrong
    till.request(Till.close, 1)  # wrong
    till.request(Door.close)  # wrong
    till.send_request(Till.add, "1")  # wrong
    assert_type(await cx.request("7", Till.add, 1, undo=Till.add, key_name=1), int)
    assert_type((await cx.request("7", Till.close), await cx.request("7", ADD, order)), tuple[str, int])
    await cx.request("7", Till.add, "1")  # wrong
    await cx.request("7", Till.add)  # wrong
    await cx.request("7", Till.add, 1, undo=Till.sell)  # wrong
    cx.send("7", Till.close, delay=1)
    cx.send("7", Till.sell, 1)  # wrong

@hf.step
async def greet(greeting: str, times: int, attempt: hf.Attempt) -> str: ...  # type: ignore[empty-body]
@hf.step
def count(start: int = 0) -> int: ...  # type: ignore[empty-body]
@hf.step
def number(attempt: hf.Attempt) -> int: ...  # type: ignore[empty-body]

class Bank:
    @hf.step(timeout=5)
    async def charge(self, order: Order, attempt: hf.Attempt) -> Receipt: ...  # type: ignore[empty-body]
    @hf.step
    def move(self, order: Order, times: int) -> bool: ...  # type: ignore[empty-body]

async def async_client(client: hf.AsyncClient) -> None:
    run = await client.start(purchase, "id", "1")
    assert_type((await run.result(), await run, await run.status()), tuple[Receipt, Receipt, hf.Status])
    assert_type((await run.describe()).open[0].name, str)
    print((await run.describe()).stauts)  # wrong

def client(client: hf.Client) -> None:
    run = client.start(purchase, "id", "1")
    assert_type(run.result(), Receipt)
    print(assert_type(run.view(STAGE), str | None))
    run.signal(APPROVAL, "yes")  # wrong
    client.start(purchase, "id", 1)  # wrong
    client.start(purchase, "id", "1", serial_key="k", overlap=hf.Debounce(quiet=1, max_wait=2))
    client.start(purchase, "id", "1", serial_key="k", overlap="queue")  # wrong

def collector(client: hf.Client, sums: hf.Workflow[list[int], int], joins: hf.Workflow[Sequence[str], str]) -> None:
    assert_type(client.collect(sums, "id", 1, serial_key="k", max_items=2, max_wait=1), hf.Run[int])
    assert_type(client.collect(joins, "id", "1", serial_key="k", max_items=2, max_wait=1), hf.Run[str])
    client.collect(sums, "id", "1", serial_key="k", max_items=2, max_wait=1)  # wrong
    client.collect(sums, "id", [1], serial_key="k", max_items=2, max_wait=1)  # wrong
    client.collect(sums, "id", 1, max_items=2, max_wait=1)  # wrong
    client.collect(purchase, "id", "1", serial_key="k", max_items=2, max_wait=1)  # wrong
""")
    mypy = [sys.executable, "-m", "mypy", "--strict", "--config-file=", f"--cache-dir={tmp_path}", str(program)]
    path = f"{ROOT}/python:{ROOT}/python/examples"
    checked = subprocess.run(mypy, env={"MYPYPATH": path}, cwd=tmp_path, capture_output=True, text=True, check=False)
    wrong = {nth for nth, line in enumerate(program.read_text().splitlines(), 1) if line.endswith("# wrong")}
    assert {int(line) for line in re.findall(r":(\d+): error", checked.stdout)} == wrong, checked.stdout
