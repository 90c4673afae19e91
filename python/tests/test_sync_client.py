"""`Client` is `AsyncClient` without `await`, so the two cannot differ. `UPDATE=1` writes it anew."""

import os
import re
import subprocess
import sys
from pathlib import Path

PACKAGE = Path(__file__).parents[1] / "holdfast"
REPLACEMENTS = {
    r"`_client.py` is made from this file.": "This file is made from `_async_client.py`, so change that one.",
    r" After a change, run ": "\nThen run ",
    r"for async programs. All tasks and threads": "whose calls block. All threads",
    r"\basync (def|with) ": r"\1 ",
    r"\bawait ": "",
    r"Async(?=[A-Z])": "",
    r"_async\(": "(",
    r"\baclose\b": "close",
    r"__a(enter|exit)__": r"__\1__",
}


def without_await(source: str) -> str:
    for pattern, replacement in REPLACEMENTS.items():
        source = re.sub(pattern, replacement, source)
    command = [sys.executable, "-m", "ruff", "format", "--no-cache", f"--stdin-filename={PACKAGE / '_client.py'}"]
    return subprocess.run(command, input=source, stdout=subprocess.PIPE, text=True, check=True).stdout


def test_the_client_is_made_from_the_async_client() -> None:
    made = without_await((PACKAGE / "_async_client.py").read_text())
    if os.environ.get("UPDATE"):
        (PACKAGE / "_client.py").write_text(made)
    assert (PACKAGE / "_client.py").read_text() == made
