"""The fixtures that all tests share."""

import gc
from collections.abc import Iterator
from pathlib import Path

import pytest

from folder_shop import Shop
from holdfast._context import warn_once
from support import Node, running_node


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "waits_long: waits for a minute, so it begins first and the others run meanwhile"
    )


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    items.sort(key=lambda item: item.get_closest_marker("waits_long") is None)


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    with running_node(tmp_path) as node:
        yield node


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    shop = Shop(tmp_path)
    yield shop
    shop.close()
    shop.kill_nodes()


@pytest.fixture(autouse=True)
def forget_earlier_warnings() -> None:
    warn_once.cache_clear()


@pytest.fixture(autouse=True, scope="session")
def keep_collections_short() -> None:
    """A collection follows each failed attempt. With all imported modules, it can outlast the next one's timeout."""
    gc.freeze()
