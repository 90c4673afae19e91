"""Puts a program into a wheel, with its licences. Both wheels use this hook of hatchling.

It builds the program with cargo, unless `scripts/pack/wheels` has set these variables:

    HOLDFAST_WHEEL_PROGRAM    the path of the program
    HOLDFAST_WHEEL_FEATURES   the features that it has beyond those of a build by this hook, for its licences
    HOLDFAST_WHEEL_PLATFORM   the platform tags, if the program is static and so runs on other systems than this one
"""

import json
import os
import platform
import runpy
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface

SOURCES = Path(__file__).resolve().parents[2]
HOST = "holdfast-host"
NOTICES = "THIRD-PARTY-NOTICES"


class Extras(MetadataHookInterface):
    def update(self, metadata: dict[str, Any]) -> None:
        versions = runpy.run_path(str(Path(__file__).with_name("version.py")))
        metadata["optional-dependencies"] = {
            "server": [f"holdfast-server=={versions['SERVER']}"],
            # The adapter overrides private methods, which any minor release may change.
            "pydantic-ai": ["pydantic-ai-slim>=2.82,<3"],
        }


class AddProgram(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """`version` is the kind of the wheel: "standard" or "editable"."""
        name = self.config["program"]
        program = os.environ.get("HOLDFAST_WHEEL_PROGRAM") or _build(name, self.config["cargo"])
        if name != HOST:
            build_data["shared_scripts"][program] = name
        elif version == "editable":
            shutil.copy(program, Path(self.root, "holdfast", HOST))
        else:
            build_data["force_include"][program] = f"holdfast/{HOST}"

        portable_tags = os.environ.get("HOLDFAST_WHEEL_PLATFORM")
        build_data["tag"] = f"py3-none-{portable_tags or _tag_of_this_machine()}"
        build_data["pure_python"] = False

        self._work = TemporaryDirectory()
        notices = Path(self._work.name, NOTICES)
        options = list(self.config["cargo"])
        if portable_tags:
            options.append("--static")
        if features := os.environ.get("HOLDFAST_WHEEL_FEATURES"):
            options += ["--features", features]
        _write_notices(notices, options)
        licences = f"{self.metadata.name.replace('-', '_')}-{self.metadata.version}.dist-info/licenses"
        for file in (SOURCES / "LICENSE-APACHE", SOURCES / "LICENSE-MIT", notices):
            build_data["force_include"][str(file)] = f"{licences}/{file.name}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._work.cleanup()


def _build(name: str, selection: list[str]) -> str:
    """Returns the path of the program."""
    command = [_find_cargo(name), "build", "--release", "--locked", "--bin", name, *selection]
    built = subprocess.run(
        [*command, "--message-format=json-render-diagnostics"], cwd=SOURCES, stdout=subprocess.PIPE, check=False
    )
    if built.returncode != 0:
        sys.exit(f"holdfast: cargo could not build the program {name}; its reason is above")
    messages = map(json.loads, built.stdout.splitlines())
    return next(str(message["executable"]) for message in messages if message.get("executable"))


def _find_cargo(name: str) -> str:
    # A shell in which rustup has just been installed does not have it on its PATH yet.
    home = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo")
    return (
        shutil.which("cargo")
        or shutil.which("cargo", path=home / "bin")
        or sys.exit(
            f"holdfast: installing from the sources builds the program {name}, which needs Rust, but cargo is not on "
            "the PATH. Install Rust from https://rustup.rs, or install the wheels that `make wheel` has built on "
            "another machine."
        )
    )


def _write_notices(file: Path, arguments: list[str]) -> None:
    environment = {**os.environ, "CARGO": _find_cargo(HOST)}
    with file.open("wb") as notices:
        script = SOURCES / "scripts/pack/notices.py"
        subprocess.run([sys.executable, script, *arguments], stdout=notices, env=environment, check=True)


def _tag_of_this_machine() -> str:
    """The tag of Python itself may name several processors, as `universal2` does, but cargo builds for one."""
    system = "macosx_11_0" if sys.platform == "darwin" else sys.platform
    return f"{system}_{platform.machine()}"
