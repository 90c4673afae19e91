"""What deploys, rollbacks and repairs do to entities and loops, with a real node."""

from collections.abc import Iterator
from dataclasses import dataclass, make_dataclass
from datetime import datetime, timezone
from typing import Any

import pytest
from pydantic import BaseModel, SecretStr

import holdfast as hf
from holdfast.testing import Cluster, replay
from support import PATIENCE_S, Node, running_node, until

GO = hf.Signal[None]("go")
PAY = hf.Request[int, int]("pay")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """The tests share it, so each has its own name for its workflow, its queue and its run."""
    with running_node(tmp_path_factory.mktemp("node")) as node:
        yield node


def command(node: Node, *arguments: str, exit_code: int = 0) -> str:
    done = node.command(*arguments)
    assert done.returncode == exit_code, done.stdout + done.stderr
    return done.stdout + done.stderr


def account(name: str, version: int, *, limit: int = 300, fee: int = 0) -> Any:
    @hf.entity(name=name, version=version)
    @dataclass
    class Account:
        cents: int = 1000

        @hf.handler
        async def pay(self, cx: hf.Cx, cents: int) -> int:
            if cents > limit:
                raise hf.Fail("LIMIT")
            self.cents -= cents + fee
            return self.cents

        @hf.handler
        async def pay_later(self, cx: hf.Cx, cents: int) -> int:
            await cx.wait(GO, ask="Pay now?")
            return await self.pay(cx, cents)

    return Account


def renamed(name: str, version: int, **options: Any) -> Any:
    @hf.entity(name=name, version=version, **options)
    class Account(BaseModel):
        balance: int = 0

        @hf.handler
        async def pay(self, cx: hf.Cx, cents: int) -> int:
            self.balance -= cents
            return self.balance

    return Account


def rename(state: dict[str, Any]) -> dict[str, Any]:
    return {"balance": state["cents"]} if "cents" in state else state


def test_a_deploy_changes_only_the_requests_that_begin_after_it(node: Node) -> None:
    first, second = account("rules", 1), account("rules", 2, limit=600, fee=1)
    ada = node.client.entity(first, "rules")
    with hf.Worker(first, second, queue="rules", client=node.client):
        command(node, "deploy", "set", "rules@v1")
        with pytest.raises(hf.RequestRefused, match="LIMIT"):
            ada.request(PAY, 500, id="refused")
        assert ada.request(PAY, 100) == 900
        in_progress, queued = ada.send_request(first.pay_later, 100), ada.send_request(PAY, 400)
        until(lambda: node.client.waits("rules"))
        command(node, "deploy", "set", "rules@v2")
        ada.signal(GO, None)
        assert (in_progress.result(), queued.result()) == (800, 399)
        with pytest.raises(hf.RequestRefused, match="LIMIT"):
            ada.request(PAY, 500, id="refused")
    assert ada.state().cents == 399  # without a worker


def test_a_renamed_field_waits_for_a_migration_and_is_safe_from_a_rollback(node: Node) -> None:
    versions = account("field", 1), renamed("field", 2), renamed("field", 3, migrate=rename)
    ada = node.client.entity(versions[2], "field")
    with hf.Worker(*versions, queue="field", client=node.client):
        command(node, "deploy", "set", "field@v1")
        assert ada.request(PAY, 100) == 900
        assert "does not read: cents" in command(node, "deploy", "check", "field@v2", exit_code=8)
        command(node, "deploy", "check", "field@v3")
        for unfit, balance in [("field@v2", 900), ("field@v1", 800)]:
            command(node, "deploy", "set", unfit)
            waiting = ada.send_request(PAY, 100)
            until(lambda: ada.status() == "quarantined")
            assert ada.state().balance == balance
            command(node, "deploy", "set", "field@v3")
            assert waiting.result(PATIENCE_S) == balance - 100


def test_a_request_waits_for_the_deploy_that_brings_its_handler(node: Node) -> None:
    first = account("rolling", 1)

    @hf.entity(name="rolling", version=2)
    @dataclass
    class Second:
        cents: int = 0

        @hf.handler
        async def audit(self, cx: hf.Cx) -> int:
            return self.cents

    ada = node.client.entity(Second, "rolling")
    with hf.Worker(first, Second, queue="rolling", client=node.client):
        command(node, "deploy", "set", "rolling@v1")
        early = ada.send_request(Second.audit)
        assert ada.request(PAY, 100) == 900
        command(node, "deploy", "set", "rolling@v2")
        assert early.result(PATIENCE_S) == 900


def test_a_test_cluster_deploys_and_rolls_back(holdfast: Cluster) -> None:
    first = account("account", 1)
    holdfast.serve(first, account("account", 2, fee=1))
    for version, left in [(1, 900), (2, 799), (1, 699)]:
        holdfast.deploy("account", version)
        assert holdfast.entity(first, "ada").request(PAY, 100) == left
    with pytest.raises(hf.ClientError):
        holdfast.deploy("account", 3)


def test_an_operator_replaces_a_state_unless_it_has_changed(node: Node) -> None:
    first = account("repair", 1)
    ada = node.client.entity(first, "repair")

    def pay_and_get_revision() -> str:
        ada.request(PAY, 1)
        entity = node.client.run("repair").describe().entity
        assert entity
        return entity.revision

    replace = ["run", "replace-state", "repair", '{"cents":50}', "--reason", "ticket", "--revision"]
    with hf.Worker(first, queue="repair", client=node.client):
        stale, current = pay_and_get_revision(), pay_and_get_revision()
        assert node.command(*replace, stale).returncode != 0
        command(node, *replace, current)
        assert ada.request(PAY, 1) == 49


class Inverted:
    def encode(self, payload: bytes) -> bytes:
        return bytes(255 - byte for byte in payload)

    decode = encode


def test_a_codec_hides_states_requests_and_sends(node: Node) -> None:
    @hf.entity
    class Vault(BaseModel):
        words: list[SecretStr] = []

        @hf.handler
        async def keep(self, cx: hf.Cx, word: str) -> str:
            self.words.append(SecretStr(word))
            if cx.run_id == "vault":
                cx.send("copy", Vault.keep, await cx.request("copy", Vault.keep, word))
            return word

    with hf.Client(node.address, codec=Inverted()) as client, hf.Worker(Vault, queue="vault", client=client):
        for _ in range(2):
            assert client.entity(Vault, "vault").request(Vault.keep, "sesame") == "sesame"
        until(lambda: client.entity(Vault, "copy").state().words == [SecretStr("sesame")] * 4)
    for id in ("vault", "copy"):
        exported = node.command("run", "export", id).stdout
        assert "keep" in exported and "sesame" not in exported
        replay(exported, Vault, codec=Inverted())
    with pytest.raises(hf.ClientError, match="codec"):
        node.client.entity(Vault, "vault").state()


@dataclass
class Cents:
    cents: int = 1000


@dataclass
class Balance:
    balance: int = 0


def loop(name: str, version: int, *, limit: int = 300, upgrade: bool = False) -> hf.Workflow[None, None]:
    @hf.workflow(name=name, version=version)
    async def folds_after_each_payment(cx: hf.Cx) -> None:
        state = cx.folded(Cents) or Cents()
        while (request := await cx.receive(PAY)).input > limit:
            request.refuse("LIMIT")
        state.cents = request.reply(state.cents - request.input)
        cx.fold(state, upgrade=upgrade)

    return folds_after_each_payment


def test_a_check_reports_a_refusal_of_a_loop_that_would_become_a_reply(node: Node) -> None:
    first = loop("limit", 1)
    with hf.Worker(first, loop("limit", 2, limit=600), queue="limit", client=node.client):
        command(node, "deploy", "set", "limit@v1")
        with pytest.raises(hf.RequestRefused):
            node.client.entity(first, "limit").request(PAY, 500)
        assert "LIMIT" in command(node, "deploy", "check", "limit@v2", exit_code=8)


def test_a_check_and_a_warning_name_the_field_that_a_loop_does_not_read(node: Node) -> None:
    @hf.workflow(name="unread", version=2)
    async def second(cx: hf.Cx) -> None:
        state = cx.folded(Balance) or Balance()
        while True:
            (await cx.receive(PAY)).reply(state.balance)

    ada = node.client.entity(second, "unread")
    with hf.Worker(loop("unread", 1), second, queue="unread", client=node.client):
        command(node, "deploy", "set", "unread@v1")
        assert ada.request(PAY, 100) == 900
        until(lambda: ada.status() == "waiting")
        assert "cents" in command(node, "deploy", "check", "unread@v2", exit_code=8)
        command(node, "deploy", "move", "unread", "unread@v2", "--accept", "fields")
        assert ada.request(PAY, 0) == 0
        until(lambda: "cents" in str(ada.describe().warnings))


def test_a_loop_takes_the_current_version_at_a_fold_and_hands_its_state_to_an_entity(node: Node) -> None:
    first, second = loop("handover", 1, upgrade=True), account("handover", 2, fee=1)
    ada = node.client.entity(first, "handover")
    with hf.Worker(first, second, queue="handover", client=node.client):
        command(node, "deploy", "set", "handover@v1")
        assert ada.request(PAY, 100) == 900
        until(lambda: ada.status() == "waiting")
        command(node, "deploy", "set", "handover@v2")
        assert [ada.request(PAY, 100) for _ in range(2)] == [800, 699]
    assert node.client.entity(second, "handover").state().cents == 699


def test_a_codec_hides_dead_letters_and_their_retries_read_them(node: Node) -> None:
    first = account("hidden", 1)

    @hf.entity(name="hidden", version=2)
    @dataclass
    class Broken:
        @hf.handler
        async def pay(self, cx: hf.Cx, cents: int) -> int:
            raise KeyError

    with hf.Client(node.address, codec=Inverted()) as client, hf.Worker(first, Broken, queue="hidden", client=client):
        command(node, "deploy", "set", "hidden@v2")
        ada = client.entity(first, "hidden")
        with pytest.raises(hf.RequestRefused):
            ada.request(PAY, -987654321, id="click")
        assert [letter.input for letter in ada.dead_letters()] == [-987654321]
        assert "987654321" not in command(node, "dead-letter", "list", "--payloads")
        command(node, "deploy", "check", "hidden@v1")
        command(node, "deploy", "set", "hidden@v1")
        ada.retry_dead_letters("click")
        until(lambda: ada.state().cents == 987655321)


def test_the_check_names_requests_that_a_version_cannot_handle_and_what_its_options_delete(node: Node) -> None:
    def plan(version: int, name: str, input: Any, **options: Any) -> Any:
        @hf.entity(name="plan", version=version, **options)
        @dataclass
        class Plan:
            @hf.handler(name=name)
            async def renew(self, cx: hf.Cx, cents: input) -> int:
                cx.send(cx.run_id, PAY, cents, delay=3600)
                return 0

        return Plan

    versions = plan(1, "pay", int), plan(2, "charge", int), plan(3, "pay", str), plan(4, "pay", int, idle_timeout=60)
    ada = node.client.entity(versions[0], "plan")
    with hf.Worker(*versions, queue="plan", client=node.client):
        command(node, "deploy", "set", "plan@v1")
        ada.request(PAY, 5)
        with pytest.raises(hf.RequestRefused):
            ada.request(hf.Request[str, int]("pay"), "five")
        ada.pause()
        ada.send_request(PAY, 6)
        for version, code in [(2, "NO_HANDLER"), (3, "INPUT_TYPE")]:
            found = command(node, "deploy", "check", f"plan@v{version}", exit_code=8)
            assert all(text in found for text in [code, "pay", "2 of 3 stored values"]), found
        found = command(node, "deploy", "check", "plan@v4")
        assert all(text in found for text in ["for 1 entity, the idle timeout deletes", "dead letter"]), found


def test_the_check_reads_buffered_signals_and_the_inputs_of_schedules_and_of_runs_for_later(node: Node) -> None:
    def survey(version: int, input_field: str, signal_field: str) -> Any:
        forms: Any = [make_dataclass("Form", [(name, int)]) for name in [input_field, signal_field]]
        form: Any = forms[0]

        @hf.workflow(name="survey", version=version)
        async def code(cx: hf.Cx, input: form) -> None:
            await cx.wait(hf.Signal[forms[1]]("answer"))

        return code

    value, named = {"stars": 5}, hf.Workflow[Any, Any]("survey")
    versions = survey(1, "stars", "stars"), survey(2, "grade", "stars"), survey(3, "stars", "grade")
    with hf.Worker(*versions, queue="survey", client=node.client):
        command(node, "deploy", "set", "survey@v1")
        node.client.create_schedule(named, "survey", value, cron="@yearly")
        node.client.start(named, "survey", value, at=datetime(2099, 1, 1, tzinfo=timezone.utc)).signal("answer", value)
        command(node, "deploy", "check", "survey@v1")
        for version, kinds in [(2, ["schedule input", "run input"]), (3, ["signal answer"])]:
            found = command(node, "deploy", "check", f"survey@v{version}", exit_code=8)
            assert all(text in found for text in [*kinds, "grade"]), found


def test_the_state_of_a_terminated_entity_whose_data_has_expired_is_an_error(node: Node) -> None:
    ada = node.client.entity(first := renamed("expired", 1, remember_ids=1), "expired")
    with hf.Worker(first, queue="expired", client=node.client):
        ada.request(PAY, 1)
    command(node, "cluster", "set", "retention.failed.expired=1s", "--yes")
    ada.terminate("closed")
    with pytest.raises(hf.ClientError, match="its state is deleted"):
        until(lambda: ada.state().balance == 0)
