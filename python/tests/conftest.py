"""The fixture `node`."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from support import Node, running_node


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    with running_node(tmp_path) as node:
        yield node
