"""A deploy changes the type of the inputs that a run has recorded."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any

import pydantic
import pytest

import holdfast as hf
from holdfast.testing import replay
from support import Node, running_node, until

APPROVAL = hf.Signal[bool]("approval")
ORDER = {"cents": 5, "cart": {"tea": 1}}


@dataclass
class Before:
    cents: int
    cart: dict[str, int]
    coupon: str | None = None


@dataclass
class After:
    cents: float
    cart: dict[str, int]
    note: str = ""
    discount: int = 0


@dataclass
class WithNote(Before):
    note: str = ""
    discount: int = 0


@dataclass
class Renamed:
    amount: int = 0
    cart: dict[str, int] = field(default_factory=dict)


class ModelBefore(pydantic.BaseModel):
    cents: int
    cart: dict[str, int]


class ModelAfter(ModelBefore):
    currency: str = "EUR"


class ModelWithUnset(ModelBefore):
    coupon: str | None = None


class ModelWithMoreUnset(ModelWithUnset):
    currency: str = "EUR"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with running_node(tmp_path_factory.mktemp("node")) as node:
        yield node


def program(name: str, order_type: Any, change: Callable[[Any], Any] = lambda order: order) -> list[Any]:
    """A workflow that passes its input to each kind of operation, and then waits for its approval."""

    @hf.step
    def charge(order: order_type) -> None:
        pass

    @hf.step
    def release(undo: hf.Undo[order_type, None]) -> None:
        pass

    @hf.workflow(name=f"{name}-shipment")
    async def shipment(cx: hf.Cx, order: order_type) -> None:
        pass

    @hf.entity(name=f"{name}-stock")
    @dataclass
    class Stock:
        @hf.handler
        async def reserve(self, cx: hf.Cx, order: order_type) -> None:
            pass

    def log(order: order_type) -> None:
        pass

    @hf.workflow(name=name)
    async def workflow(cx: hf.Cx, order: order_type) -> str:
        order = change(order)
        await cx.step(charge, order)
        await cx.run("log", log, order)
        await cx.child(shipment, order)
        await cx.request(f"{name}-berlin", Stock.reserve, order)
        cx.send(f"{name}-berlin", Stock.reserve, order)
        await cx.signal(name, hf.Signal[order_type]("copy"), order)
        await cx.add_undo(release, order)
        if name != "numbers":  # the digest of the items of a map depends on the spelling of their numbers
            await cx.map(charge, [order, order])
        await cx.wait(APPROVAL)
        return "shipped"

    return [workflow, charge, release, shipment, Stock]


def start_order(node: Node, name: str, order_type: Any) -> hf.Run[Any]:
    """Returns once the run waits for its approval, and its worker has stopped."""
    code = program(name, order_type)
    with hf.Worker(*code, queue=name, client=node.client):
        run = node.client.start(code[0], name, order_type(**ORDER))
        until(lambda: "approval" in node.command("run", "explain", name).stdout)
    return run


@pytest.mark.parametrize(
    ("name", "before", "after"),
    [
        ("dataclass", Before, WithNote),
        ("numbers", Before, After),
        ("model", ModelBefore, ModelAfter),
        ("unset", ModelWithUnset, ModelWithMoreUnset),
    ],
)
def test_a_harmless_change_fits_a_replay_a_check_and_the_run(node: Node, name: str, before: Any, after: Any) -> None:
    run, code = start_order(node, name, before), program(name, after)
    replay(node.command("run", "export", name).stdout, *code)
    with hf.Worker(*code, queue=name, client=node.client):
        check = node.command("deploy", "check", f"{name}@v1")
        assert check.returncode == 0, check.stdout
        run.signal(APPROVAL, True)
        assert run.result() == "shipped"


def test_a_passed_value_a_grown_cart_a_renamed_amount_and_a_field_without_a_type_do_not_fit(node: Node) -> None:
    start_order(node, "misfit", Before)
    exported = node.command("run", "export", "misfit").stdout
    for code, expected in [
        (program("misfit", WithNote, lambda order: replace(order, discount=10)), "cx.patched.*`discount` is new"),
        (program("misfit", Before, lambda order: replace(order, cart={"tea": 1, "jam": 0})), "`cart.jam` is new"),
        (program("misfit", Renamed), "only if it was empty.*`cents` is gone"),
        (program("misfit", Any, lambda order: {**order, "note": ""}), "the type or the schema.*`note` is new"),
    ]:
        with pytest.raises(
            AssertionError, match=f"step charge with a different input.*test_changed_inputs.*{expected}"
        ):
            replay(exported, *code)
