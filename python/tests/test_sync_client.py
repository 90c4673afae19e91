"""`Client` is `AsyncClient` without `await`, so the two cannot differ. `UPDATE=1` writes it anew."""

import os
import re
import subprocess
import sys
from pathlib import Path

PACKAGE = Path(__file__).parents[1] / "holdfast/_client"
MODULES = ["client", "requests", "streams"]
REPLACEMENTS = {
    r"`(\w+).py` is made from this file.": r"This file is made from `async_\1.py`, so change that one.",
    r"from \.async_": "from .",
    r" After a change, run ": "\nThen run ",
    r"for async programs. All tasks and threads": "whose calls block. All threads",
    r"\basync (def|with|for) ": r"\1 ",
    r"\bawait ": "",
    r"Async(?=[A-Z])": "",
    r"_async\(": "(",
    r"\baclose\b": "close",
    r"__a(enter|exit)__": r"__\1__",
}


def without_await(source: str) -> str:
    for pattern, replacement in REPLACEMENTS.items():
        source = re.sub(pattern, replacement, source)
    for command in (["check", "--quiet", "--select=I", "--fix-only"], ["format"]):
        ruff = [sys.executable, "-m", "ruff", *command, "--no-cache", f"--stdin-filename={PACKAGE / 'client.py'}"]
        source = subprocess.run(ruff, input=source, stdout=subprocess.PIPE, text=True, check=True).stdout
    return source


def test_the_client_is_made_from_the_async_client() -> None:
    for module in MODULES:
        made = without_await((PACKAGE / f"async_{module}.py").read_text())
        if os.environ.get("UPDATE"):
            (PACKAGE / f"{module}.py").write_text(made)
        assert (PACKAGE / f"{module}.py").read_text() == made, module
