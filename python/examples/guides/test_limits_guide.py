"""Tests of `limits_guide.py`."""

from datetime import timedelta
from pathlib import Path

import limits_guide
from holdfast.testing import Cluster
from limits_guide import LIMITS, sync_customer, sync_customers
from support import running_node


def test_the_crm_gets_ten_calls_per_second(holdfast: Cluster) -> None:
    holdfast.serve(sync_customers, sync_customer, limits=LIMITS)
    begin = holdfast.now()
    customers = [f"customer-{number}" for number in range(11)]
    assert holdfast.start(sync_customers, "sync-1", customers).result() == 11
    assert holdfast.now() - begin == timedelta(seconds=1)  # the first call starts at once


def test_a_status_429_closes_the_limit_for_other_runs(holdfast: Cluster) -> None:
    holdfast.serve(limits_guide, limits=LIMITS)
    limits_guide.crm.refusals = 1
    begin = holdfast.now()
    holdfast.start(sync_customers, "sync-1", ["ada"])
    holdfast.advance()
    holdfast.start(sync_customers, "sync-2", ["grace"]).result()
    assert timedelta(seconds=30) <= holdfast.now() - begin < timedelta(seconds=32)


def test_each_account_has_a_rate_of_its_own(holdfast: Cluster) -> None:
    holdfast.serve(limits_guide, limits=limits_guide.STRIPE_LIMITS)
    begin = holdfast.now()
    holdfast.start(limits_guide.bill_accounts, "bill-1", ["acct_42", "acct_43", "acct_44", "acct_42"]).result()
    assert holdfast.now() - begin == timedelta(milliseconds=50)
    holdfast.check_keys()


def test_a_small_campaign_does_not_wait_for_a_large_one(holdfast: Cluster) -> None:
    holdfast.serve(limits_guide, limits=limits_guide.MAIL_LIMITS)
    limits_guide.start_campaign(holdfast, "large", "acme", 100)
    holdfast.advance(1)
    begin = holdfast.now()
    limits_guide.start_campaign(holdfast, "small", "ada", 2).result()
    assert holdfast.now() - begin <= timedelta(seconds=1)


def test_deposits_to_one_account_do_not_overlap(holdfast: Cluster) -> None:
    holdfast.serve(limits_guide)
    limits_guide.balances["account-7"] = 0
    limits_guide.accept_deposit(holdfast, "deposit-1", "account-7", 500)
    limits_guide.accept_deposit(holdfast, "deposit-2", "account-7", 250)
    assert holdfast.run("deposit-2").result() == 750


def test_a_later_run_passes_the_limit_before_one_with_a_low_priority(holdfast: Cluster) -> None:
    holdfast.serve(limits_guide, limits=LIMITS)
    background = limits_guide.sync_in_background(holdfast, ["ada", "grace", "mary", "edsger"])
    holdfast.advance()
    urgent = holdfast.start(sync_customers, "sync-2", ["barbara"])
    holdfast.advance(timedelta(milliseconds=100))
    assert (urgent.status(), background.status()) == ("completed", "waiting")


def test_the_program_declares_its_limit(tmp_path: Path) -> None:
    with running_node(tmp_path) as node:
        node.serve(Path(limits_guide.__file__))
        assert "10/s" in node.command("limit", "list").stdout
