"""The plugin that gives pytest the fixture `holdfast`."""

from collections.abc import Iterator

import pytest

from .testing import Cluster


@pytest.fixture
def holdfast() -> Iterator[Cluster]:
    """A cluster in memory, whose clock jumps over waits."""
    with Cluster() as cluster:
        yield cluster
