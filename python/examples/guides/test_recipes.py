"""Counts the effects of each recipe of the guides, while each of its steps has its effect and then fails.

`make test-recipes` also kills the worker at every moment. A comment names the sections that a test stands for.
"""

import os
import re
from collections.abc import Callable
from datetime import timedelta
from decimal import Decimal
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest.mock import patch

import pytest
from sqlalchemy import NullPool, create_engine, select
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine

import approval_guide
import code_guide
import deploy_guide
import effects_guide
import entities
import holdfast as hf
import limits_guide
import long_runs_guide
import order as tutorial
import overlaps_guide
import parallel_guide
import requests_guide
import schedules_guide
import streams_guide
import trouble_guide
import waits_guide
import webshop
from holdfast.testing import Cluster, crash_everywhere

RECOVERY = timedelta(seconds=90)  # long enough for a retry and for a new worker

Scenario = Callable[[Cluster], None]
calls: list[tuple[str, Any]] = []  # the idempotency key and the input of each attempt of a stand-in


def stand_in(name: str, output: object) -> hf.Step[Any, Any]:
    @hf.step(name=name)
    def call_service(input: Any, attempt: hf.Attempt) -> Any:
        calls.append((attempt.idempotency_key, input))
        return output

    return call_service


def effects() -> list[Any]:
    """What a service that honours idempotency keys has done for the stand-ins."""
    by_key = dict(calls)
    assert all(by_key[key] == input for key, input in calls), "a key was used for two effects"
    return sorted(by_key.values())


def recipe(guide: ModuleType, *entities: type, **outputs: object) -> Callable[[Scenario], Callable[[], None]]:
    """Makes a test of a scenario. `outputs` names steps whose code a guide leaves to the reader: they get stand-ins."""
    code = vars(guide) | {name: stand_in(vars(guide)[name].name, output) for name, output in outputs.items()}
    steps = [step for step in code.values() if isinstance(step, hf.Step) and step is not code_guide.RESIZE]
    workflows = [workflow for workflow in code.values() if isinstance(workflow, hf.Workflow)]

    def play(scenario: Scenario, failing: list[hf.Step[Any, Any]], holdfast: Cluster) -> None:
        calls.clear()
        holdfast.serve(*workflows, *entities, *steps)
        for step in failing:
            holdfast.fail_after(step)
        scenario(holdfast)

    def test(scenario: Scenario) -> None:
        with Cluster() as holdfast:
            play(scenario, steps, holdfast)
        if os.environ.get("CRASH_EVERYWHERE"):
            crash_everywhere(partial(play, scenario, []))

    return lambda scenario: lambda: test(scenario)


def cancel(run: hf.Run[Any]) -> None:
    run.cancel()
    with pytest.raises(hf.RunFailed, match="CANCELLED"):
        run.result()


# tutorial.md: Write the workflow
# tutorial.md: Write the steps
@recipe(tutorial, notify=None)
def test_an_approved_order_is_charged_once_and_an_unanswered_one_is_refunded(holdfast: Cluster) -> None:
    tutorial.bank.charges.clear()
    tutorial.reserved.clear()
    yes = (tutorial.APPROVAL, tutorial.Approval("ada", True))
    receipt = holdfast.start(tutorial.process, "order-1", "1", signal=yes).result()
    with pytest.raises(hf.RunFailed, match="APPROVAL_TIMEOUT"):
        holdfast.start(tutorial.process, "order-2", "2").result()
    assert list(tutorial.bank.charges.values()) == [receipt]
    assert list(tutorial.reserved.values()) == [3]
    assert effects() == ["customer@example.com", "warehouse@example.com"]


# code.md: Declare a workflow and a step
# retries.md: Set retries and timeouts
# retries.md: Handle errors
@recipe(code_guide)
def test_each_checkout_pays_once(holdfast: Cluster) -> None:
    code_guide.payments.clear()
    for cents, workflow in enumerate([code_guide.quick_checkout, code_guide.checkout, code_guide.pay], 1):
        holdfast.start(workflow, f"order-{cents}", code_guide.Order("ada", cents)).result()
    assert list(code_guide.payments.values()) == [1, 2, 3]


# deploy.md: Changes without a new version
@recipe(deploy_guide, mail=None)
def test_a_patched_workflow_mails_each_reader_once(holdfast: Cluster) -> None:
    holdfast.start(deploy_guide.news, "news-1", ["ada", "bob"]).result()
    assert effects() == ["ada", "bob"]


# effects.md: Undo completed steps
@recipe(effects_guide)
def test_only_the_charge_of_a_shipped_order_remains(holdfast: Cluster) -> None:
    effects_guide.bank.effects.clear()
    holdfast.start(effects_guide.checkout, "order-1", effects_guide.Order("Bonn", 1)).result()
    with pytest.raises(hf.RunFailed, match="NO_ADDRESS"):
        holdfast.start(effects_guide.checkout, "order-2", effects_guide.Order("", 2)).result()
    assert list(effects_guide.bank.effects.values()) == ["receipt for 1 cents"]


# effects.md: Act on a cancellation
@recipe(effects_guide)
def test_a_cancelled_preorder_sends_one_apology(holdfast: Cluster) -> None:
    effects_guide.mailer.effects.clear()
    run = holdfast.start(effects_guide.preorder, "preorder-1", "Ada")
    holdfast.advance(RECOVERY)
    cancel(run)
    assert list(effects_guide.mailer.effects.values()) == ["Dear Ada, your order is cancelled."]


# effects.md: Undo steps while the run continues
@recipe(effects_guide)
def test_a_trip_keeps_the_bookings_of_one_plan(holdfast: Cluster) -> None:
    effects_guide.bookings.clear()
    holdfast.start(effects_guide.trip, "trip-1", [["flight", "full hotel"], ["train", "hostel"]]).result()
    assert sorted(effects_guide.bookings.values()) == ["hostel", "train"]


# effects.md: Idempotency keys
@recipe(effects_guide)
def test_each_unit_is_reserved_once(holdfast: Cluster) -> None:
    effects_guide.warehouse.effects.clear()
    holdfast.start(effects_guide.restock, "restock-1", 3).result()
    assert len(effects_guide.warehouse.effects) == 3


# effects.md: Probes
@recipe(effects_guide)
def test_a_service_that_can_only_look_up_sends_one_invoice(holdfast: Cluster) -> None:
    effects_guide.billing.references.clear()
    assert holdfast.start(effects_guide.bill, "bill-1", 42).result() == "invoice-1"
    assert len(effects_guide.billing.references) == 1


# effects.md: At most once
@recipe(effects_guide, transfer="sent")
def test_a_bank_without_keys_gets_one_transfer(holdfast: Cluster) -> None:
    run = holdfast.start(effects_guide.payout, "payout-1", 42)
    holdfast.advance(RECOVERY)
    if run.status() == hf.Status.PAUSED:
        if calls:
            run.complete_step(effects_guide.transfer, "sent")
        else:
            run.resume()
    assert run.result() == "sent"
    assert len(calls) == 1


# entities.md: Write an entity
@recipe(entities, entities.Account)
def test_a_bill_is_paid_once_and_one_that_fails_halfway_is_recalled(holdfast: Cluster) -> None:
    entities.paid.clear()
    ada = holdfast.entity(entities.Account, "account-ada")
    ada.request(entities.Account.deposit, 100, timeout=None)
    ada.request(entities.Account.pay, entities.Bill("1", "gym", 30), timeout=None)
    with pytest.raises(hf.RequestRefused, match="NO_PAYEE"):
        ada.request(entities.Account.pay, entities.Bill("2", "", 20), timeout=None)
    assert (ada.state().cents, list(entities.paid.values())) == (70, [30])


# entities.md: Send without waiting, and end an entity
# entities.md: Send a request from a workflow
@recipe(entities, entities.Account)
def test_a_fee_and_a_transfer_are_booked_once(holdfast: Cluster) -> None:
    entities.paid.clear()
    ada = holdfast.entity(entities.Account, "account-ada")
    ada.request(entities.Account.deposit, 100, timeout=None)
    ada.request(entities.Account.subscribe, timeout=None)
    holdfast.advance(timedelta(days=45))
    holdfast.start(entities.transfer, "transfer-1", entities.Transfer("account-ada", "account-bob", 10)).result()
    assert (ada.state().cents, entities.balance_of(holdfast, "bob")) == (90, 10)
    assert list(entities.paid.values()) == [5]


# limits.md: Call an API with a rate limit
# limits.md: Handle the status 429
# limits.md: A limit for each account
# order.md: Fair shares between tenants
@recipe(limits_guide, bill_account=None, send_mail=None)
def test_steps_with_limits_have_their_effects_once(holdfast: Cluster) -> None:
    limits_guide.crm.refusals = 1
    assert holdfast.start(limits_guide.sync_customers, "sync-1", ["ada"]).result() == 1
    holdfast.start(limits_guide.bill_accounts, "bill-1", ["ada", "bob"]).result()
    assert effects() == ["ada", "bob"]
    calls.clear()
    limits_guide.start_campaign(holdfast, "campaign-1", "ada", 2).result()
    assert effects() == [0, 1]


# order.md: Runs that must not overlap
@recipe(limits_guide)
def test_each_deposit_with_a_serial_key_counts_once(holdfast: Cluster) -> None:
    with patch.dict(limits_guide.balances, {"account-7": 0}):
        limits_guide.accept_deposit(holdfast, "deposit-1", "account-7", 500)
        limits_guide.accept_deposit(holdfast, "deposit-2", "account-7", 250)
        assert holdfast.run("deposit-2").result() == limits_guide.balances["account-7"] == 750


# overlaps.md: Collect items
@recipe(overlaps_guide)
def test_each_collected_row_is_sent_once(holdfast: Cluster) -> None:
    overlaps_guide.warehouse.inserts.clear()
    rows = [overlaps_guide.Row("ada", cents) for cents in range(4)]
    for delivered in (rows[:2], rows):
        runs = [overlaps_guide.on_row(holdfast, "sales", str(row.cents), row) for row in delivered]
        holdfast.advance(6)
    runs[-1].result()
    assert [row for insert in overlaps_guide.warehouse.inserts.values() for row in insert] == rows


@recipe(overlaps_guide)
def test_only_the_newest_deploy_remains(holdfast: Cluster) -> None:
    overlaps_guide.deployed.clear()
    overlaps_guide.request_deploy(holdfast, "shop", "1", "a1")
    holdfast.advance(RECOVERY)
    overlaps_guide.request_deploy(holdfast, "shop", "2", "b2").result()
    assert overlaps_guide.deployed == {"b2"}


@hf.workflow
async def overdue(cx: hf.Cx) -> None:
    await cx.sleep(timedelta(days=1))


# trouble.md: Post a message
@recipe(trouble_guide, post_message=None)
def test_each_run_in_trouble_counts_in_one_message(holdfast: Cluster) -> None:
    """A chat has no idempotency keys, so it may show this message twice."""
    holdfast.serve(overdue, queue="overdue")
    holdfast.on_trouble(trouble_guide.report_trouble)
    for number in range(3):
        holdfast.start(overdue, number, timeout=RECOVERY)
    holdfast.advance(10 * RECOVERY)
    assert sum(int(count) for message in effects() for count in re.findall(r"- (\d+) timed_out", message)) == 3


# long-runs.md: Run loops for years
@recipe(long_runs_guide, send_digest=None)
def test_each_digest_is_sent_once_across_a_fold(holdfast: Cluster) -> None:
    holdfast.start(long_runs_guide.digest, "digest-1", long_runs_guide.Rounds(4, timedelta(days=1))).result()
    assert effects() == [0, 1, 2, 3]


# effects.md: Keys that survive a restore
# parallel.md: Run several operations at once
@recipe(parallel_guide, upload="uploaded")
def test_each_page_is_uploaded_once(holdfast: Cluster) -> None:
    holdfast.start(parallel_guide.publish, "site-1", ["a", "b"]).result()
    assert effects() == ["<h1>a</h1>", "<h1>b</h1>"]


# parallel.md: Get all results
@recipe(parallel_guide, mail=None)
def test_each_reader_gets_one_newsletter(holdfast: Cluster) -> None:
    assert holdfast.start(parallel_guide.newsletter, "news-1", ["ada", "bob"]).result() == []
    assert effects() == ["ada", "bob"]


# parallel.md: Process many items
@recipe(parallel_guide, resize=1)
def test_each_photo_is_resized_once(holdfast: Cluster) -> None:
    assert holdfast.start(parallel_guide.gallery, "gallery-1", 2).result().size == 2
    assert effects() == [0, 1]


# child-runs.md: Start a child
@recipe(parallel_guide, hand_over="parcel")
def test_each_child_run_ships_one_parcel(holdfast: Cluster) -> None:
    holdfast.start(parallel_guide.order, "order-1", ["Bonn", "Kiel"]).result()
    assert effects() == ["Bonn", "Kiel"]


# requests.md: Receive requests
# requests.md: Send a request from a workflow
@recipe(requests_guide, charge={"cents": 0})
def test_a_cart_gets_one_gift_and_is_charged_once(holdfast: Cluster) -> None:
    holdfast.start(requests_guide.birthday, "birthday-1", "ada").result()
    for _ in range(2):
        holdfast.run("cart-ada").request(requests_guide.CHECKOUT, id="order-1", timeout=None)
    assert effects() == [[{"name": "gift", "cents": 0}]]


# schedules.md: Give a run its time
@recipe(schedules_guide, send_invoices="sent")
def test_the_invoices_of_a_month_are_sent_once(holdfast: Cluster) -> None:
    holdfast.start(schedules_guide.invoices, "monthly/2026-12-01T00:00:00+01:00").result()
    assert effects() == ["2026-12"]


# streams.md: Emit pieces
# streams.md: Positions
@recipe(streams_guide, streams_guide.Chat)
def test_a_reader_never_shows_a_word_twice(holdfast: Cluster) -> None:
    run = holdfast.start(streams_guide.answer, "answer-1", "why?")
    holdfast.entity(streams_guide.Chat, "chat-7").request(streams_guide.Chat.ask, "why?", id="1", timeout=None)
    whole = run.result()
    texts = [*streams_guide.texts_so_far(run), *streams_guide.ask_chat(holdfast, "why?", "1")]
    assert [text for text in texts if not whole.startswith(text)] == []
    assert [stage for batch in run.read(streams_guide.STAGES) for stage in batch.pieces] == ["thinking", "done"]


# waits.md: Ask a person for approval
@recipe(approval_guide)
def test_only_the_goods_of_an_approved_order_stay_reserved(holdfast: Cluster) -> None:
    reserved = set[str]()
    holdfast.mock(approval_guide.reserve, reserved.add)
    holdfast.mock(approval_guide.release, lambda undo: reserved.discard(undo.input))
    yes = (approval_guide.APPROVAL, approval_guide.Approval(True, "ada"))
    holdfast.start(approval_guide.order, "order-1", "1", signal=yes).result()
    with pytest.raises(hf.RunFailed, match="APPROVAL_TIMEOUT"):
        holdfast.start(approval_guide.order, "order-2", "2").result()
    assert reserved == {"1"}


# waits.md: Links in mails
@recipe(waits_guide, mail=None)
def test_a_customer_gets_one_link_and_it_works(holdfast: Cluster) -> None:
    run = holdfast.start(waits_guide.offer, "offer-1", "ada")
    holdfast.advance(RECOVERY)
    [mail] = effects()
    waits_guide.on_accept(holdfast, mail["link"].rpartition("/")[2])
    assert run.result() is True


# external-jobs.md: Let it report back
@recipe(waits_guide, submit=None)
def test_the_farm_gets_one_token_and_it_works(holdfast: Cluster) -> None:
    run = holdfast.start(waits_guide.video, "video-1")
    holdfast.advance(RECOVERY)
    [token] = effects()
    holdfast.resolve(token, "film.mp4")
    assert run.result() == "film.mp4"


class FarmThatLosesAResponse(waits_guide.Farm):
    def start(self, scene: str, key: str) -> str:
        is_first = not self.jobs
        job = super().start(scene, key)
        if is_first:
            raise hf.TryAgain("the response was lost", after=2 * RECOVERY)
        return job


# external-jobs.md: Continue work that runs elsewhere
@recipe(waits_guide)
def test_a_film_starts_one_job(holdfast: Cluster) -> None:
    with patch.object(waits_guide, "farm", FarmThatLosesAResponse()) as farm:
        run = holdfast.start(waits_guide.film, "film-1", "sunrise")
        holdfast.advance(3 * RECOVERY)
        assert farm.jobs == ["sunrise"]
        farm.finished.add("job-1")
        assert run.result() == "job-1.mp4"


# external-jobs.md: Cancel the work
@recipe(waits_guide)
def test_a_job_is_cancelled_even_if_its_id_was_not_saved(holdfast: Cluster) -> None:
    with patch.object(waits_guide, "farm", FarmThatLosesAResponse()) as farm:
        run = holdfast.start(waits_guide.film, "film-1", "sunrise")
        holdfast.advance(RECOVERY)
        cancel(run)
        assert (farm.jobs, set(farm.cancelled)) == (["sunrise"], {"job-1"})


# background-workers.md: Commit a transaction once in Python
def test_a_step_that_fails_after_its_commit_books_once(holdfast: Cluster, tmp_path: Path) -> None:
    database = create_engine(f"sqlite:///{tmp_path}/shop.db", poolclass=NullPool)
    webshop.Table.metadata.create_all(database)
    engine = create_async_engine(f"sqlite+aiosqlite:///{tmp_path}/shop.db", poolclass=NullPool)
    holdfast.serve(webshop.fulfil, webshop.Ledger(async_sessionmaker(engine, expire_on_commit=False)))
    holdfast.fail_after(webshop.Ledger.book)
    run = holdfast.start(webshop.fulfil, "order-1", webshop.Order(id="1", customer="ada", amount=Decimal(5)))
    assert (run.result(), len(run.failed_attempts())) == (1, 1)
    with database.connect() as connection:
        assert list(connection.scalars(select(webshop.BookingRow.cents))) == [500]
