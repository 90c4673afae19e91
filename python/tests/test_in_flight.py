"""Maps and branches with `max_in_flight=0`."""

from typing import Any

import pytest

import holdfast as hf
from holdfast.testing import Cluster
from support import echo, here, output_of, warnings_in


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
def test_a_limit_below_1_gets_one_warning_with_its_line(
    holdfast: Cluster, kind: str, limit: int, caplog: pytest.LogCaptureFixture
) -> None:
    workflow = echoes(kind, [1, 2], [limit])
    assert output_of(holdfast, workflow) == [1, 2]
    assert warnings_in(caplog) == f"max_in_flight is {limit} at {here(workflow)}, which counts as 1; use at least 1"


def test_branches_with_a_limit_of_0_run_one_at_a_time(holdfast: Cluster) -> None:
    @hf.workflow
    async def napping(cx: hf.Cx) -> int:
        async def nap() -> None:
            await cx.sleep(86_400)

        began = cx.now()
        await cx.branches([nap() for _ in range(3)], max_in_flight=0)
        return (cx.now() - began).days

    assert output_of(holdfast, napping) == 3


@pytest.mark.parametrize("kind", ["map", "branches"])
def test_a_limit_of_0_is_right_for_no_items(holdfast: Cluster, kind: str, caplog: pytest.LogCaptureFixture) -> None:
    assert output_of(holdfast, echoes(kind, [], [0])) == []
    assert warnings_in(caplog) == ""


@pytest.mark.parametrize("kind", ["map", "branches"])
def test_a_run_that_has_passed_a_limit_of_0_as_1_goes_on(holdfast: Cluster, kind: str) -> None:
    limit = [1]
    workflow = echoes(kind, [1, 2], limit)
    holdfast.serve(workflow, echo)
    run = holdfast.start(workflow, "run")
    holdfast.advance(60)
    limit[0] = 0
    assert run.result() == [1, 2]
