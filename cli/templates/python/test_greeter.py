"""Tests without a server: the fixture `holdfast` is a cluster in memory, whose clock jumps from timer to timer."""

import pytest
from greeter import greet, hello

from holdfast import RunFailed
from holdfast.testing import Cluster


def test_hello_greets_by_name_although_the_first_attempt_fails(holdfast: Cluster) -> None:
    holdfast.serve(hello, greet)
    run = holdfast.start(hello, "hello-1", "ada")
    assert run.result() == "hello, ada, a second later"
    assert len(run.failed_attempts()) == 1


def test_a_run_without_a_name_fails(holdfast: Cluster) -> None:
    holdfast.serve(hello, greet)
    with pytest.raises(RunFailed, match="NO_NAME"):
        holdfast.start(hello, "hello-1", "").result()
