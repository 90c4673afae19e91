"""The client and the command line with a real node: runs, schedules, codecs, and new builds of a workflow."""

import asyncio
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

import holdfast as hf
from holdfast.testing import replay
from support import PACKAGE, Node, echo, marked_line, refuse, until


@hf.workflow
async def order(cx: hf.Cx, code: str) -> Any:
    await cx.step(echo, code)
    answer = await cx.wait("go")
    return await (cx.step(refuse, code) if answer == "fail" else cx.step(echo, answer))


@hf.workflow
async def report(cx: hf.Cx) -> datetime | None:
    return cx.scheduled_for()


def serving(client: hf.Client) -> hf.Worker:
    return hf.Worker(order, report, echo, refuse, queue="q", client=client)


def registered(node: Node) -> None:
    until(lambda: "order" in node.command("deploy", "list").stdout)


def test_a_client_starts_reads_and_changes_runs(node: Node) -> None:
    client = node.client
    with serving(client):
        registered(node)
        run = client.start(order, "Bestellung 1", "NO", attributes={"vip": True}, priority=3, serial_key="ada")
        assert client.start(order, run.id, "NO").id == "Bestellung 1"
        with pytest.raises(TimeoutError):
            run.result(timeout=0.1)
        until(lambda: "go" in run.explain())
        assert run.pause("look first") == "paused"
        with pytest.raises(hf.ClientError, match="paused"):
            run.result(unless_held=True)
        run.resume()
        for _ in range(2):
            client.run(run.id, request="once").signal("go", "fail")
        with pytest.raises(hf.RunFailed) as failed:
            run.result()
        assert (failed.value.code, failed.value.message) == ("NO", "refuse: as requested")
        assert (run.describe()["input"], run.describe()["priority"], run.describe()["unread_signals"]) == ("NO", 3, [])
        assert run.failed_attempts()[0]["name"] == "refuse"
        assert [one["id"] for one in client.runs(code="NO", attributes={"vip": True}, status=["failed"])] == [run.id]
        assert client.runs(started_after=datetime.now(UTC) + timedelta(days=1)) == []
        run.restart()
        run.signal("go", 7)

        async def awaited() -> Any:
            return await run

        assert asyncio.run(awaited()) == 7
        assert (run.describe()["generation"], run.describe(generation=1)["status"]) == (2, "failed")
        later = client.start(order, "later", "", at=datetime.now(UTC) + timedelta(days=1), timeout=60)
        assert (later.status(), later.terminate("mistake")) == ("scheduled", "terminated")
        later.delete()
        assert [one["id"] for one in client.runs()] == [run.id]


def test_errors_of_a_client_have_a_kind_and_name_their_cause(node: Node) -> None:
    with serving(node.client):
        registered(node)
        node.client.start(order, "taken", "one")
        for call, kind, text in [
            (lambda: node.client.start(order, "taken", "other"), "id_conflict", "taken"),
            (lambda: node.client.run("nobody").status(), "not_found", "nobody"),
            (lambda: node.client.runs(status="runing"), "refused", "running"),
            (lambda: node.client.start(order, "x" * 300, ""), "refused", "200 bytes"),
            (lambda: hf.Client("no address").runs(), "refused", "no address"),
        ]:
            with pytest.raises(hf.ClientError, match=text) as error:
                call()  # type: ignore[no-untyped-call]
            assert error.value.kind == kind


def test_a_batch_changes_each_run_once(node: Node) -> None:
    with serving(node.client):
        registered(node)
        runs = [node.client.start(order, f"run-{n}", "", attributes={"odd": n % 2}) for n in range(4)]
        assert node.client.batch("close", attributes={"odd": 1}).cancel("sold out") == {"run-1": None, "run-3": None}
        node.client.batch("answer", attributes={"odd": 0}).signal("go", 7)
        assert [run.result() for run in runs[::2]] == [7, 7]
        with pytest.raises(hf.RunFailed, match="CANCELLED"):
            runs[1].result()


def test_a_schedule_starts_runs_that_know_their_time(node: Node) -> None:
    with serving(node.client):
        registered(node)
        node.client.create_schedule(report, "daily", every=timedelta(days=7))
        schedule = node.client.create_schedule(report, "daily", cron="0 9 * * *", zone="Asia/Tokyo", overlap="allow")
        [run] = schedule.backfill(datetime(2020, 3, 1, 12, tzinfo=UTC), datetime(2020, 3, 2, 12, tzinfo=UTC))
        assert str(node.client.run(run, report).result()) == "2020-03-02 09:00:00+09:00"
        assert node.client.run(schedule.trigger(), report).result()
        schedule.pause("holidays")
        assert "holidays" in str(schedule.describe())
        schedule.resume()
        assert [one["name"] for one in node.client.schedules()] == ["daily"]
        schedule.delete()
        assert node.client.schedules() == []


class Inverted:
    def encode(self, payload: bytes) -> bytes:
        return bytes(255 - byte for byte in payload)

    decode = encode


def test_with_a_codec_the_cluster_stores_nothing_that_it_can_read(node: Node) -> None:
    with hf.Client(node.address, codec=Inverted()) as client, serving(client):
        registered(node)
        run = client.start(order, "run", "secret input", signal=(hf.Signal[str]("go"), "secret answer"))
        assert run.result() == "secret answer"
    exported = node.command("run", "export", "run").stdout
    assert "echo" in exported and "secret" not in exported
    replay(exported, order, echo, codec=Inverted())
    with pytest.raises(AssertionError, match="codec"):
        replay(exported, order, echo)


BUILD = """
    def named(name: str) -> hf.Step[None, str]:
        return hf.Step(name, lambda: name + os.environ["BUILD"])

    step = {name: named(name) for name in ("fetch", "check", "ship")}

    @hf.workflow(name="order")
    async def first(cx: hf.Cx) -> list[str]:
        fetched = await cx.step(step["fetch"])
        await cx.wait("go")
        return [fetched, await cx.step(step["ship"])]

    @hf.workflow(name="order", version=2)
    async def second(cx: hf.Cx) -> None:
        WRONG  # here
        await cx.step(step["fetch"])
        await cx.wait("go")

    hf.serve(first, *step.values(), *([second] if os.environ["BUILD"] == "2" else []), queue="q")
"""


def begin_under_first_build(node: Node, wrong: str) -> tuple[Path, hf.Run[Any]]:
    program = node.write(BUILD.replace("WRONG", wrong))
    worker = node.serve(program, BUILD="1")
    run = node.run("order", "run")
    until(lambda: run.status() == "waiting")
    worker.process.terminate()
    assert worker.exit_code() == 0
    return program, run


def test_a_run_that_began_under_one_build_continues_under_the_next(node: Node) -> None:
    program, run = begin_under_first_build(node, "pass")
    node.serve(program, BUILD="2")
    assert node.command("deploy", "check", "order@v2").returncode == 0
    run.signal("go", None)
    assert run.result(60) == ["fetch1", "ship2"]


@pytest.mark.parametrize(("wrong", "named"), [('await cx.step(step["check"])', "step check"), ("time.time()", "clock")])
def test_deploy_check_and_replay_name_the_line_that_does_not_fit(wrong: str, named: str, node: Node) -> None:
    program, _ = begin_under_first_build(node, wrong)
    node.serve(program, BUILD="2")
    checked = node.command("deploy", "check", "order@v2", "-o", "json")
    assert checked.returncode != 0 and named in checked.stdout and marked_line(program) in checked.stdout
    (exported := node.folder / "run.json").write_text(node.command("run", "export", "run").stdout)
    command = ["replay", "--worker", f"BUILD=2 {sys.executable} {program}", str(exported), "-o", "json"]
    assert node.command(*command).returncode == 0
    replayed = node.command(*command, "--as", "v2")
    assert replayed.returncode != 0 and named in replayed.stdout and marked_line(program) in replayed.stdout


def test_the_examples_work_as_their_texts_say(node: Node) -> None:
    examples = PACKAGE / "examples"
    node.serve(examples / "shop.py")
    submit = node.start(examples / "shop.py", "1001")
    assert (submit.exit_code(), submit.log()) == (0, "receipt-1001, last stage: shipping\n")
    worker = f"{sys.executable} {examples}/bench.py"
    measured = node.command("bench", "steps", "--local", "1", "--secs", "1", "--warm-up", "0", "--worker", worker)
    assert measured.returncode == 0 and "its host" in measured.stdout, measured
