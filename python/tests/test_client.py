"""The client and the command line with a real node: runs, schedules, codecs, and new builds of a workflow."""

import asyncio
import json
import re
import sys
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import UUID

import httpx
import pytest

import holdfast as hf
from holdfast.testing import Cluster, replay
from support import PACKAGE, Node, echo, marked_line, refuse, run_python, until

JSON = {"Content-Type": "application/json"}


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


def test_a_client_starts_reads_and_changes_runs(node: Node) -> None:
    client = node.client
    with serving(client):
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
        assert (later.status(), later.terminate()) == ("scheduled", "terminated")
        later.delete()
        assert [one["id"] for one in client.runs()] == [run.id]


def test_errors_of_a_client_have_a_kind_and_name_their_cause(node: Node) -> None:
    with serving(node.client):
        node.client.start(order, "taken", "one")
        for call, kind, text in [
            (lambda: node.client.start(order, "taken", "other"), "id_conflict", r"^\[HF2001\] .*taken"),
            (lambda: node.client.run("nobody").status(), "not_found", r"^\[HF3003\] .*nobody"),
            (lambda: node.client.runs(status="runing"), "refused", "running"),
            (lambda: node.client.start(order, "x" * 300, ""), "refused", "200 bytes"),
            (lambda: hf.Client("no address").runs(), "refused", "no address"),
        ]:
            with pytest.raises(hf.ClientError, match=text) as error:
                call()  # type: ignore[no-untyped-call]
            assert error.value.kind == kind


def test_a_batch_changes_each_run_once(node: Node) -> None:
    with serving(node.client):
        runs = [node.client.start(order, f"run-{n}", "", attributes={"odd": n % 2}) for n in range(4)]
        assert node.client.batch("close", attributes={"odd": 1}).cancel("sold out") == {"run-1": None, "run-3": None}
        node.client.batch("answer", attributes={"odd": 0}).signal("go", 7)
        assert [run.result() for run in runs[::2]] == [7, 7]
        with pytest.raises(hf.RunFailed, match="CANCELLED"):
            runs[1].result()


def test_a_batch_deletes_the_runs_that_have_ended_and_names_those_that_are_open(node: Node) -> None:
    with serving(node.client):
        ended, _, other = (
            node.client.start(order, id, "", attributes={"customer": id[0]}) for id in ("a1", "a2", "b1")
        )
        for run in (ended, other):
            run.signal("go", 7)
            run.result()
        batch = node.client.batch("forget", attributes={"customer": "a"})
        assert sorted(batch.preview("delete")) == ["a1", "a2"]
        reasons = batch.delete("the customer has asked for it")
        assert reasons["a1"] is None
        assert "a2" in str(reasons["a2"])
        assert sorted(run.id for run in node.client.runs()) == ["a2", "b1"]


def test_a_schedule_starts_runs_that_know_their_time(node: Node) -> None:
    with serving(node.client):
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


def test_results_have_types_and_are_still_dictionaries_and_strings(node: Node) -> None:
    with serving(node.client):
        run = node.client.start(order, "run", "NO", signal=(hf.Signal[str]("go"), "fail"))
        with pytest.raises(hf.RunFailed):
            run.result()
    described, [listed] = run.describe(), node.client.runs()
    assert run.status() is described.status is listed.status is hf.Status.FAILED and run.status().has_ended
    assert described.failure and described.failure.code == described["failure"]["code"] == "NO"
    assert described.started == datetime.fromisoformat(described["started"]) and listed.starts is None
    assert json.loads(json.dumps(described)) == described and f"{run.status()}" == "failed"
    assert next(intent.kind for row in run.journal() for intent in row.intents) == "step"
    with pytest.raises(AttributeError, match="RunSummary has no attribute stauts"):
        listed.stauts  # type: ignore[attr-defined]  # noqa: B018


def test_previews_say_what_a_change_would_do_and_change_nothing(node: Node) -> None:
    with serving(node.client):
        failed = node.client.start(order, "failed", "NO", signal=(hf.Signal[str]("go"), "fail"))
        waiting = node.client.start(order, "waiting", "")
        until(lambda: (failed.status(), waiting.status()) == ("failed", "waiting"))
        assert waiting.explain().evidence and "go" in waiting.explain()
        preview = failed.preview_restart()
        assert ("echo", "done") in [(effect.name, effect.state) for effect in preview.repeated]
        batch = node.client.batch("all", workflow="order")
        assert batch.preview_restart() == {"failed": preview}
        assert (batch.preview("cancel"), batch.preview("restart"), batch.preview("resume")) == (
            ["waiting"],
            ["failed"],
            [],
        )
        assert (failed.status(), waiting.status()) == ("failed", "waiting")


@hf.workflow
async def tomorrow(cx: hf.Cx) -> str:
    days = cx.folded(int) or 0
    scheduled = cx.scheduled_for()
    assert scheduled
    await cx.sleep(0.001)
    return str(scheduled + timedelta(days=days)) if days else cx.fold(1)


def test_the_time_of_a_scheduled_run_has_the_zone_of_its_schedule(node: Node) -> None:
    with hf.Worker(tomorrow, queue="q", client=node.client):
        schedule = node.client.create_schedule(tomorrow, "daily", cron="0 9 * * *", zone="Europe/Berlin")
        day = datetime(2021, 3, 27, tzinfo=UTC), datetime(2021, 3, 28, tzinfo=UTC)
        preview = schedule.preview_backfill(*day)
        assert (preview.existing, node.client.runs()) == ([], [])
        [run] = schedule.backfill(*day)
        assert (preview.runs, node.client.run(run).result()) == ([run], "2021-03-28 09:00:00+02:00")
    replay(node.command("run", "export", run).stdout, tomorrow)


def test_a_tenant_is_a_string_an_integer_or_a_uuid() -> None:
    with Cluster() as cluster:
        cluster.serve(order, report, echo, refuse)
        tenants: list[Any] = ["Müller GmbH", "ada+1@example.com", 0, 2**70, UUID(int=7)]
        for index, tenant in enumerate(tenants):
            assert cluster.start(order, index, "A", tenant=tenant).describe().tenant == str(tenant)
        assert cluster.start(order, "none", "A", tenant=None).describe().tenant is None
        with pytest.raises(TypeError, match="a tenant is a string, an integer or a UUID, and not of type bool"):
            cluster.start(order, "wrong", "A", tenant=True)
        with pytest.raises(hf.ClientError, match="a tenant must not be empty"):
            cluster.start(order, "wrong", "A", tenant=" ")


def test_an_update_of_a_schedule_keeps_what_it_does_not_name(node: Node) -> None:
    with serving(node.client):
        options: Any = {"zone": "Asia/Tokyo", "priority": 3, "timeout": 60, "attributes": {"team": "a"}}
        schedule = node.client.create_schedule(order, "daily", "A", cron="0 9 * * *", **options)
        updated = schedule.update(cron="0 10 * * *", timeout=None)
        assert (updated.cron, updated.timeout, updated.next[0].hour) == ("0 10 * * *", None, 10)
        assert (updated.zone, updated.priority, updated.input, updated.attributes) == (
            "Asia/Tokyo",
            3,
            "A",
            {"team": "a"},
        )
        updated = schedule.update(input="B", attributes=None, every=timedelta(days=1), starting="2027-01-08T09:00:00")
        assert (updated.input, updated.attributes, updated.cron, updated.priority) == ("B", {}, None, 3)
        assert (schedule.update(tenant=0).tenant, schedule.update(tenant=None).tenant) == ("0", None)
        with pytest.raises(hf.BadValue, match="the input of schedule daily cannot be sent"):
            schedule.update(input=7)


@dataclass
class Payment:
    amount: Decimal


@hf.workflow
async def digits(cx: hf.Cx, payment: Payment) -> str:
    return str(payment.amount)


def test_a_number_keeps_its_digits_from_the_command_line_and_over_http(node: Node) -> None:
    with hf.Worker(digits, queue="q", client=node.client):
        started = node.command("run", "start", "digits", "--id", "by-command", '{"amount": 19.90}')
        assert started.returncode == 0, started.stderr
        body = '{"workflow": "digits", "id": "by-http", "input": {"amount": 12345678901234567.89}}'
        posted = httpx.post(f"http://{node.address}/api/v1/runs", content=body, headers=JSON, trust_env=False)
        assert posted.is_success, posted.text
        assert [node.client.run(id).result() for id in ("by-command", "by-http")] == ["19.90", "12345678901234567.89"]


def test_run_show_prints_the_traceback_of_the_last_failed_attempt(node: Node) -> None:
    with serving(node.client), pytest.raises(hf.RunFailed):
        node.client.start(order, "run", "NO", signal=(hf.Signal[str]("go"), "fail")).result()
    shown = node.command("run", "show", "run").stdout
    assert "traceback  of attempt 1 of refuse\n  Traceback (most recent call last):\n" in shown
    assert '      raise hf.Fail(code, "as requested")\n' in shown


def test_a_worker_may_signal_another_run_with_its_own_key(node: Node) -> None:
    @hf.workflow
    async def releasing(cx: hf.Cx) -> None:
        await cx.signal("waiting", "go", 7)

    def create_key(*arguments: str, **variables: str) -> str:
        return str(re.findall(r"hf_\w+", node.command("key", "create", *arguments, **variables).stdout)[0])

    admin_key = create_key("ada", "--role", "admin")
    worker_key = create_key("shop", "--role", "worker", HOLDFAST_KEY=admin_key)
    client = hf.Client(node.address, api_key=worker_key)
    with client, hf.Worker(order, releasing, echo, queue="q", client=client):
        waiting = client.start(order, "waiting", "")
        client.start(releasing, "releasing")
        assert waiting.result(60) == 7


def test_a_client_works_under_gevent_and_a_worker_names_it(node: Node) -> None:
    program = """
        from gevent import monkey
        monkey.patch_all()
        import holdfast as hf
        print(hf.Client().runs())
        hf.serve(hf.Step("one", lambda: 1), queue="q")
    """
    ended = run_python(program, HOLDFAST_ENDPOINTS=node.address)
    assert ended.stdout == "[]\n" and "gevent has replaced the threads of this process" in ended.stderr


class Inverted:
    def encode(self, payload: bytes) -> bytes:
        return bytes(255 - byte for byte in payload)

    decode = encode


def test_with_a_codec_the_cluster_stores_nothing_that_it_can_read(node: Node) -> None:
    with hf.Client(node.address, codec=Inverted()) as client, serving(client):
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
