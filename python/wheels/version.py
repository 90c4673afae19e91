"""The versions of the two wheels, which hatchling reads from here."""

import tomllib
from pathlib import Path

_manifest = tomllib.loads((Path(__file__).resolve().parents[2] / "Cargo.toml").read_text(encoding="utf-8"))

PACKAGE: str = _manifest["workspace"]["package"]["version"].replace("-dev", ".dev0")
# PyPI accepts no version with a local label. So the extra `server` cannot install another project of this name.
SERVER = f"{PACKAGE}+local"
