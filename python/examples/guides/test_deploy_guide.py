"""Tests of `deploy_guide.py`. A real node records and exports the runs of the code from before a change."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import deploy_guide
import holdfast as hf
from deploy_guide import Purchase, mail, news, purchase_v2
from holdfast.testing import Cluster, replay
from support import Node, running_node


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with running_node(tmp_path_factory.mktemp("node")) as node:
        yield node


def export_a_run(node: Node, workflow: hf.Workflow[Any, Any], step: hf.Step[Any, Any], input: object) -> str:
    with hf.Worker(workflow, step, queue=workflow.name, client=node.client):
        node.client.start(workflow, workflow.name, input).result()
    return node.command("run", "export", workflow.name).stdout


def test_the_cluster_and_not_the_client_chooses_the_version_of_a_run(node: Node) -> None:
    node.serve(Path(deploy_guide.__file__))
    first = node.client.start(deploy_guide.order_v1, "order-1", "1")
    assert node.command("deploy", "set", "order@v1").returncode == 0
    second = node.client.start(deploy_guide.order, "order-2", "2")
    assert [(run.result(), run.describe().version) for run in (first, second)] == [("receipt-1", 2), ("receipt-2", 1)]


def test_a_new_run_gets_a_patched_change(holdfast: Cluster) -> None:
    holdfast.serve(deploy_guide)
    holdfast.start(news, "news-1", ["ada"]).result()
    assert "step check_address" in holdfast.journal("news-1")


def test_a_patched_change_fits_a_run_from_before(node: Node) -> None:
    @hf.workflow(name="news")
    async def before(cx: hf.Cx, readers: list[str]) -> None:
        await cx.step(mail, readers[0])

    replay(export_a_run(node, before, mail, ["ada"]), deploy_guide)


def test_a_new_field_with_a_default_fits_a_run_from_before(node: Node) -> None:
    @hf.step(name="pay-purchase")
    def pay(purchase: Any) -> str:
        return "chair paid in EUR"

    @hf.workflow(name="purchase", version=2)
    async def before(cx: hf.Cx, purchase: dict[str, str]) -> str:
        return await cx.step(pay, purchase)

    replay(export_a_run(node, before, pay, {"item": "chair"}), deploy_guide)


def test_the_second_version_takes_another_type(holdfast: Cluster) -> None:
    holdfast.serve(deploy_guide)
    assert holdfast.start(purchase_v2, "purchase-1", Purchase("chair", "USD")).result() == "chair paid in USD"


def test_the_first_version_takes_the_name_of_an_item(holdfast: Cluster) -> None:
    holdfast.serve(deploy_guide.purchase_v1, deploy_guide.pay_v1)
    assert holdfast.start(deploy_guide.purchase_v1, "purchase-1", "chair").result() == "chair paid in EUR"
