"""Calls the program that `HOLDFAST_BIN` names, for the checks of manifests."""

import os
import subprocess
from typing import Any

Yaml = dict[str, Any]


def call(arguments: list[str], variables: dict[str, str] | None = None) -> str:
    """Returns the output. With `--help` as the last argument, the program only checks those before it."""
    command = [os.environ["HOLDFAST_BIN"], *arguments]
    done = subprocess.run(command, env=variables or {}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"holdfast {' '.join(arguments)}\n{done.stderr}"
    return done.stdout
