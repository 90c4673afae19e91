"""Starts the programs that play the loads."""

import json
import os
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).parents[3]
BUILT = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug"
TIME_LIMIT_S = 600

LOADS = ("step", "request", "event", "backlog")
NODE_LOADS = {**dict.fromkeys(LOADS, (100, 1000)), "batched_step": (640, 6400)}
CROWDED_LOAD = {"crowded_step": (640,)}
"""Its warm-up takes too long for a second size, and for Cachegrind."""


def run(*command: object, variables: dict[str, str] | None = None, cwd: Path = ROOT) -> str:
    """Returns the output of a program. The caller's settings of Holdfast do not reach it."""
    words = [str(word) for word in command]
    env = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")} | (variables or {})
    ended = subprocess.run(words, env=env, cwd=cwd, capture_output=True, text=True, timeout=TIME_LIMIT_S, check=False)
    if ended.returncode != 0:
        sys.exit(f"budgets: {shlex.join(words)} has ended with code {ended.returncode}:\n{ended.stderr}")
    return ended.stdout


def count_in_rust(*arguments: object) -> dict[str, int]:
    return dict(json.loads(run(BUILT / "budgets", *arguments)))


@contextmanager
def temporary_folder() -> Iterator[Path]:
    with TemporaryDirectory() as folder:
        yield Path(folder)


def as_host(folder: Path, module: str, *arguments: object) -> dict[str, str]:
    """Returns the variables with which a guest starts a module of this package as its host."""
    script = folder / "host"
    command = [sys.executable, "-m", f"{__package__}.{module}", *map(str, arguments)]
    script.write_text(f"#!/bin/sh\nexec {shlex.join(command)}\n")
    script.chmod(0o755)
    return {"HOLDFAST_HOST": str(script)}
