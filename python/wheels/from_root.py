"""Lets pip install the package from the root of the repository, as in `pip install git+URL`.

This is a build backend (PEP 517) that only passes each call on to the one of the folder `python`.
"""

from contextlib import chdir
from pathlib import Path
from typing import Any

from hatchling import build

PROJECT = Path(__file__).resolve().parents[1]


def build_wheel(
    wheel_directory: str, config_settings: dict[str, Any] | None = None, metadata_directory: str | None = None
) -> str:
    folder = Path(wheel_directory).resolve()
    with chdir(PROJECT):
        return build.build_wheel(str(folder), config_settings, metadata_directory)


def build_editable(
    wheel_directory: str, config_settings: dict[str, Any] | None = None, metadata_directory: str | None = None
) -> str:
    folder = Path(wheel_directory).resolve()
    with chdir(PROJECT):
        return build.build_editable(str(folder), config_settings, metadata_directory)
