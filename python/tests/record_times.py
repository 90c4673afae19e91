"""A plugin of pytest that appends the seconds of each test, with its fixtures, to the file that TEST_TIMES names."""

import os
import time
from collections.abc import Generator

import pytest

FILE = os.environ.get("TEST_TIMES", os.devnull)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    began = time.monotonic()
    result = yield
    with open(FILE, "a") as times:
        times.write(f"{time.monotonic() - began:.2f}\t{item.nodeid}\n")
    return result
