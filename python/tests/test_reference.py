"""docs/reference/python.md has what the docstrings say about every public name. `UPDATE=1` writes it anew."""

import os
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from test_docstrings import ALIASES, PUBLIC

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs/reference/python.md"

pytestmark = pytest.mark.quick  # every version of Python has to write the same page


@pytest.fixture(scope="module")
def generated() -> str:
    command = [sys.executable, str(ROOT / "scripts/python/reference.py")]
    return subprocess.run(command, stdout=subprocess.PIPE, encoding="utf-8", check=True).stdout


def test_the_page_is_made_from_the_present_docstrings(generated: str) -> None:
    if os.environ.get("UPDATE"):
        PAGE.write_text(generated, encoding="utf-8")
    is_current = PAGE.read_text(encoding="utf-8") == generated
    assert is_current, "to write it: UPDATE=1 make test-python ONLY=test_reference"


def test_every_public_name_has_a_heading(generated: str) -> None:
    headings = set(re.findall(r"^#+ `@?([\w.]+)`", generated, re.M))

    def is_described(name: str) -> bool:
        owner, _, method = name.partition(".")
        if name in headings or not method:
            return name in headings
        # Async classes refer to the blocking ones, and a subclass to its base.
        others = [base.__name__.removeprefix("Async") for base in PUBLIC[owner].__mro__]
        return any(f"{other}.{method.replace('aclose', 'close')}" in headings for other in others)

    assert [name for name in [*PUBLIC, *ALIASES] if not is_described(name)] == []


def test_each_link_within_the_page_leads_to_exactly_one_heading(generated: str) -> None:
    titles = re.findall(r"^#+ (.*)", generated, re.M)
    anchors = Counter(re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles)
    assert [anchor for anchor, count in anchors.items() if count > 1] == []
    assert set(re.findall(r"\]\(#(.*?)\)", generated)) - anchors.keys() == set()


def test_the_page_has_no_private_names(generated: str) -> None:
    assert re.findall(r"\b_[A-Za-z]\w*", generated.replace("__name__", "").replace("__main__", "")) == []
