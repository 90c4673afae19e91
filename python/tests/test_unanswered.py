"""An at-most-once step without a retry policy is not repeated after a timeout or a broken connection."""

import asyncio
from typing import Any

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import output_of, reason_of


class ReadTimeout(Exception):
    """Like that of httpx, it is no `TimeoutError`."""


def caused_by(cause: Exception) -> Exception:
    error = RuntimeError("the transfer has failed")
    error.__cause__ = cause
    return error


class Bank:
    """Its first transfer raises the error, or hangs if there is none."""

    def __init__(self, error: Exception | None) -> None:
        self.error = error
        self.transfers = 0

    def payout(self, **options: Any) -> hf.Workflow[None, None]:
        async def transfer() -> None:
            self.transfers += 1
            if self.transfers == 1:
                if self.error:
                    raise self.error
                await asyncio.Event().wait()

        @hf.workflow
        async def payout(cx: hf.Cx) -> None:
            await cx.run("transfer", transfer, at_most_once=True, **options)

        return payout


@pytest.mark.parametrize(
    "error",
    [None, TimeoutError(), ReadTimeout(), caused_by(ConnectionResetError()), ExceptionGroup("", [BrokenPipeError()])],
    ids=repr,
)
def test_it_pauses_after_a_timeout_or_a_broken_connection(error: Exception | None, holdfast: Cluster) -> None:
    bank = Bank(error)
    assert "attempt 1 may have happened" in reason_of(holdfast, bank.payout(timeout=60 if error else 0.2))
    assert bank.transfers == 1


@pytest.mark.parametrize(
    "error", [RuntimeError("504, timed out"), caused_by(ConnectionRefusedError()), hf.TryAgain("timed out")], ids=repr
)
def test_other_errors_repeat_it(error: Exception, holdfast: Cluster) -> None:
    bank = Bank(error)
    output_of(holdfast, bank.payout())
    assert bank.transfers == 2


def test_a_policy_of_its_own_repeats_it_after_a_timeout(holdfast: Cluster) -> None:
    bank = Bank(TimeoutError())
    output_of(holdfast, bank.payout(retry=hf.Retry(max_attempts=2)))
    assert bank.transfers == 2
