"""Tests of `long_runs_guide.py`."""

from datetime import timedelta

import long_runs_guide
from holdfast.testing import Cluster
from long_runs_guide import Rounds, digest, transcript


def test_a_loop_sends_each_digest_once_and_keeps_only_the_rounds_since_its_last_fold(holdfast: Cluster) -> None:
    holdfast.serve(long_runs_guide)
    long_runs_guide.sent.clear()
    assert holdfast.start(digest, "digest-1", Rounds(7, timedelta(days=7))).result() == 7
    assert long_runs_guide.sent == list(range(7))
    assert holdfast.journal("digest-1").count("step send_digest") == 1
    holdfast.check_keys()


def test_a_value_above_256_kib_is_passed_like_any_other(holdfast: Cluster) -> None:
    holdfast.serve(long_runs_guide)
    assert holdfast.start(transcript, "transcript-1", 20).result() == 180_000
