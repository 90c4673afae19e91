"""Tests of `http_steps_guide.py`."""

from pathlib import Path

import pytest

import holdfast as hf
import http_steps_guide
from holdfast.testing import Cluster
from http_steps_guide import Summary, analysis
from support import PACKAGE, running_node


def test_the_worker_in_one_file_executes_the_step(tmp_path: Path) -> None:
    with running_node(tmp_path) as node:
        node.start(PACKAGE / "http_worker" / "worker.py")
        node.serve(Path(http_steps_guide.__file__))
        assert node.client.start(analysis, "analysis-1", [4.0, 8.0, 15.0, 16.0, 23.0, 42.0]).result() == "18.0 ± 13.5"
        with pytest.raises(hf.RunFailed, match="TOO_FEW"):
            node.client.start(analysis, "analysis-2", [4.0]).result()


def test_a_test_cluster_takes_a_step_with_the_same_name_on_the_same_queue(holdfast: Cluster) -> None:
    @hf.step
    def summarize(numbers: list[float]) -> Summary:
        return Summary(2, 1)

    holdfast.serve(analysis)
    holdfast.serve(summarize, queue="statistics")
    assert holdfast.start(analysis, "analysis-1", [1.0, 2.0, 3.0]).result() == "2.0 ± 1.0"
