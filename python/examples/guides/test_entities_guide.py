"""Tests of `entities.py`."""

import pytest

import holdfast as hf
from entities import (
    MONTH,
    Account,
    AccountV2,
    Bill,
    Transfer,
    balance_of,
    charge_card,
    collect_fee,
    notify_payee,
    paid,
    pay_bill,
    recall,
    transfer,
    wire,
)
from holdfast.testing import Cluster, crash_everywhere

RENT = Bill("bill-1", "landlord", 30)
TO_BOB = Transfer("account-ada", "account-bob", 10)


def open_account(holdfast: Cluster) -> hf.Entity[Account]:
    paid.clear()
    holdfast.serve(Account, transfer, collect_fee, wire, recall, notify_payee, charge_card)
    ada = holdfast.entity(Account, "account-ada")
    ada.request(Account.deposit, 100, timeout=None)
    return ada


def test_a_bill_is_paid_once_and_only_with_enough_money(holdfast: Cluster) -> None:
    open_account(holdfast)
    assert [pay_bill(holdfast, "ada", RENT) for _ in range(2)] == ["You have 70 cents left."] * 2
    assert pay_bill(holdfast, "ada", Bill("bill-2", "gym", 71)) == "Sorry, the balance is too low."
    assert (balance_of(holdfast, "ada"), list(paid.values())) == (70, [30])
    holdfast.check_keys()


def test_a_payment_that_fails_halfway_is_recalled(holdfast: Cluster) -> None:
    open_account(holdfast)
    assert "the bill names no payee" in pay_bill(holdfast, "ada", Bill("bill-1", "", 30))
    assert (balance_of(holdfast, "ada"), paid) == (100, {})


def test_no_crash_loses_money() -> None:
    def scenario(holdfast: Cluster) -> None:
        ada = open_account(holdfast)
        ada.request(Account.pay, RENT, id=RENT.id, timeout=None)
        holdfast.start(transfer, "transfer-1", TO_BOB).result()
        assert (ada.state().cents, balance_of(holdfast, "bob"), sum(paid.values())) == (60, 10, 30)

    crash_everywhere(scenario)


def test_a_transfer_that_does_not_reach_its_target_is_paid_back(holdfast: Cluster) -> None:
    open_account(holdfast)
    bob = holdfast.entity(Account, "account-bob")
    bob.request(Account.deposit, 1)
    bob.pause()
    with pytest.raises(hf.RunFailed, match="TIMED_OUT"):
        holdfast.start(transfer, "transfer-1", TO_BOB).result()
    bob.resume()
    holdfast.advance()
    assert (balance_of(holdfast, "ada"), balance_of(holdfast, "bob")) == (100, 1)
    holdfast.check_keys()


def test_one_fee_is_charged_each_month_until_the_account_is_closed(holdfast: Cluster) -> None:
    ada = open_account(holdfast)
    ada.request(Account.subscribe)
    ada.request(Account.subscribe)
    holdfast.advance(2.5 * MONTH)
    with pytest.raises(hf.RequestRefused, match="NOT_SETTLED"):
        ada.request(Account.close)
    assert ada.request(Account.withdraw, 100) == 0
    ada.request(Account.close)
    holdfast.advance(2 * MONTH)
    assert (ada.state(), list(paid.values())) == (Account(), [5, 5])


def test_the_fees_go_on_after_a_declined_card(holdfast: Cluster) -> None:
    open_account(holdfast).request(Account.subscribe)
    holdfast.fail_times(charge_card, 1, hf.Fail("DECLINED"))
    holdfast.advance(12.5 * MONTH)
    assert len(paid) == 11


def test_version_2_continues_with_the_balance_of_version_1(holdfast: Cluster) -> None:
    open_account(holdfast)
    holdfast.serve(AccountV2)
    holdfast.deploy("account", 2)
    ada = holdfast.entity(AccountV2, "account-ada")
    assert ada.state() == AccountV2(balance=100)
    assert [ada.request(AccountV2.deposit, 1) for _ in range(2)] == [101, 102]
    with pytest.raises(hf.BadValue, match="balance"):
        balance_of(holdfast, "ada")
