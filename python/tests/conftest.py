"""The fixtures that all tests share."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from holdfast._context import warn_once
from support import Node, running_node


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    with running_node(tmp_path) as node:
        yield node


@pytest.fixture(autouse=True)
def forget_earlier_warnings() -> None:
    warn_once.cache_clear()
