"""Each public name has a docstring with its parameters and a working example, and results have the API's fields."""

import ast
import asyncio
import inspect
import json
import re
import textwrap
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any, get_args, is_typeddict

import pytest

import holdfast as hf
import shop
from entities import Account
from holdfast import testing
from holdfast._definitions.entities import entity_type_of
from holdfast._host import pipe
from support import PATIENCE_S, Node, running_node, until

ROOT = Path(__file__).parents[2]
# Python keeps no docstring for an alias. Editors show the string below it.
ALIASES = {"Duration", "Id", "Mark", "Op"}


def public_names() -> Iterator[tuple[str, Any]]:
    for module in (hf, testing):
        for name in set(module.__all__) - ALIASES:
            value = getattr(module, name)
            yield name, value
            own = [base for base in getattr(value, "__mro__", ()) if base.__module__.startswith("holdfast")]
            for member in {member for base in own for member in vars(base) if not member.startswith("_")}:
                method = inspect.getattr_static(value, member)
                if isinstance(method, property | staticmethod | classmethod) or inspect.isfunction(method):
                    yield f"{name}.{member}", getattr(value, member)


PUBLIC = dict(sorted(public_names()))


def documented_names(value: Any) -> list[str]:
    if is_typeddict(value):
        return list(value.__annotations__)
    if inspect.isfunction(value) and value.__qualname__.partition(".")[0] not in ("Codec", "Found", "Operation"):
        return [name for name in inspect.signature(value).parameters if name != "self"]
    return []


def test_every_public_name_has_a_docstring_with_its_parameters_and_options() -> None:
    assert len(PUBLIC) > 200
    assert [name for name, value in PUBLIC.items() if not value.__doc__] == []
    for name, value in PUBLIC.items():
        missing = [one for one in documented_names(value) if not re.search(rf"\b{one}: ", value.__doc__)]
        assert missing == [], name


EXAMPLES = {
    textwrap.dedent(example): name
    for name, value in PUBLIC.items()
    for example in re.findall(r"```python\n(.*?)```", value.__doc__ or "", re.S)
}


@hf.workflow
async def checkout(cx: hf.Cx, id: str) -> shop.Receipt:
    return await cx.step(shop.charge, await cx.step(shop.fetch_order, id))


@hf.workflow
async def export(cx: hf.Cx, ids: list[str]) -> None: ...


ADD = hf.Request[str, int]("add")
ADDED = hf.Stream[str]("added")


@hf.workflow
async def cart(cx: hf.Cx) -> None:
    for count in range(1, 100):
        request = await cx.receive(ADD)
        cx.emit(ADDED, request.input)
        request.reply(count)


def execute(example: str, client: hf.Client | hf.AsyncClient) -> list[Any]:
    """Returns the steps, workflows and entities that the example defines."""
    modules = {"hf": hf, "time": time, "timedelta": timedelta, "Path": Path, **vars(testing)}
    known = {**vars(shop), **modules, "checkout": checkout, "counters": Counter(), "client": client}
    known |= {"cart": cart, "export": export, "ADD": ADD, "ADDED": ADDED, "Account": Account, "dataclass": dataclass}
    names = dict(known)
    result = eval(compile(example, "<example>", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names)
    if inspect.iscoroutine(result):
        asyncio.run(result)
    defined = [value for name, value in names.items() if name not in known]
    return [value for value in defined if isinstance(value, hf.Step | hf.Workflow) or entity_type_of(value)]


def is_about_clients(example: str) -> bool:
    return "client" in example


@pytest.mark.parametrize("example", [one for one in EXAMPLES if not is_about_clients(one)], ids=EXAMPLES.get)
def test_the_workflow_of_an_example_completes(example: str, holdfast: testing.Cluster) -> None:
    defined = execute(example, holdfast)
    holdfast.serve(shop, checkout, Account, *defined)
    holdfast.start(shop.purchase, "order-7", "7")
    for workflow in defined:
        if isinstance(workflow, hf.Workflow):
            holdfast.start(workflow, workflow.name).result()


@pytest.fixture(scope="module")
def shop_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    folder = tmp_path_factory.mktemp("shop")
    code = (shop, checkout, Account, cart, export)
    with running_node(folder) as node, hf.Worker(*code, queue="checkout", client=node.client):
        yield node


@pytest.mark.parametrize("example", [one for one in EXAMPLES if is_about_clients(one)], ids=EXAMPLES.get)
def test_the_example_of_a_client_works(example: str, shop_node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOLDFAST_ENDPOINTS", shop_node.address)
    run = shop_node.client.start(shop.purchase, "order-7", "7", if_ended="new_generation")
    until(lambda: shop_node.client.waits("order-7"))
    execute(example, hf.AsyncClient() if re.search("await |async ", example) else shop_node.client)
    if not until(lambda: run.status() if run.status() in ("waiting", "completed", "cancelled") else None).has_ended:
        run.signal(shop.APPROVAL, True)
        run.result(PATIENCE_S)


SCHEMAS = json.loads((ROOT / "docs/openapi.json").read_text())["components"]["schemas"]


def test_statuses_have_the_words_of_the_http_api() -> None:
    assert list(hf.Status) == SCHEMAS["Status"]["enum"]


def test_the_host_the_package_and_the_page_of_the_protocol_have_the_same_kinds_of_errors() -> None:
    source = (ROOT / "client/src/host/error.rs").read_text().partition("enum Kind {")[2].partition("}")[0]
    of_host = {re.sub(r"(?<=.)(?=[A-Z])", "_", name).lower() for name in re.findall(r"^    (\w+),$", source, re.M)}
    section = (ROOT / "docs/internals/guests.md").read_text().partition("## Errors")[2].partition("\n## ")[0]
    of_page = {kind for row in re.findall(r"^\| (`.*?) \|", section, re.M) for kind in re.findall(r"`(\w+)`", row)}
    assert of_host - {"unknown"} == of_page - {"kind"}
    assert {*get_args(pipe.GuestErrorKind), *hf.ErrorKind} <= of_host
