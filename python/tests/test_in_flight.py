"""Maps and branches with `max_in_flight=0`."""

from typing import Any

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import echo, here, output_of, reason_of


def echoes(kind: str, items: list[int], limit: list[int]) -> hf.Workflow[None, list[Any]]:
    """A workflow that reads its limit from a list, so that a test can change it while the run sleeps."""

    @hf.workflow
    async def with_map(cx: hf.Cx) -> list[Any]:
        outputs = await cx.map(echo, items, max_in_flight=limit[0])  # here
        await cx.sleep(3600)
        return outputs

    @hf.workflow
    async def with_branches(cx: hf.Cx) -> list[Any]:
        outputs = await cx.branches([cx.step(echo, item) for item in items], max_in_flight=limit[0])  # here
        await cx.sleep(3600)
        return outputs

    return with_map if kind == "map" else with_branches


@pytest.mark.parametrize("limit", [0, -1])
@pytest.mark.parametrize("kind", ["map", "branches"])
def test_a_limit_below_1_is_refused_with_its_line(holdfast: Cluster, kind: str, limit: int) -> None:
    workflow = echoes(kind, [1, 2], [limit])
    reason = reason_of(holdfast, workflow)
    assert f"max_in_flight is {limit}, so nothing could begin" in reason
    assert here(workflow) in reason


@pytest.mark.parametrize("kind", ["map", "branches"])
def test_a_limit_of_0_is_right_for_no_items(holdfast: Cluster, kind: str) -> None:
    assert output_of(holdfast, echoes(kind, [], [0])) == []


@pytest.mark.parametrize("kind", ["map", "branches"])
def test_a_run_that_has_passed_a_limit_of_0_as_1_goes_on(holdfast: Cluster, kind: str) -> None:
    limit = [1]
    workflow = echoes(kind, [1, 2], limit)
    holdfast.serve(workflow, echo)
    run = holdfast.start(workflow, "run")
    holdfast.advance(60)
    limit[0] = 0
    assert run.result() == [1, 2]
