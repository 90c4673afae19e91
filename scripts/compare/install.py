"""Installs the pinned peers in the cache, and builds what both sides need."""

import filecmp
import os
import shutil
import subprocess
import tempfile
from functools import cache
from pathlib import Path

from .processes import Failure

ROOT = Path(__file__).resolve().parents[2]
RESTATE = ROOT / "scripts/compare/restate"
TYPESCRIPT = ROOT / "scripts/compare/typescript"
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "holdfast/compare"
POSTGRESQL = "postgresql=18.6"


def call(*command: str | Path, folder: Path = ROOT) -> str:
    try:
        return subprocess.check_output(command, cwd=folder, text=True).strip()
    except FileNotFoundError:
        raise Failure(f"{command[0]} is missing; docs/internals/comparisons.md lists the requirements") from None
    except subprocess.CalledProcessError:
        raise Failure(f"`{' '.join(map(str, command))}` has failed") from None


def holdfast_programs() -> Path:
    """Builds the programs of `make release`."""
    return (ROOT / call("env", f"PGO={os.environ.get('PGO') or 'auto'}", "scripts/dist")).parent


def newest_release() -> str:
    return (ROOT / "tests/released/list").read_text().splitlines()[-1].split()[0]


def sources_of(release: str) -> Path:
    return Path(call("scripts/released", release, "sources"))


def holdfast_project(sources: Path, parent: Path) -> Path:
    """Returns a new folder with today's programs in TypeScript, and with the package of these sources."""
    project = Path(tempfile.mkdtemp(dir=parent))
    shutil.copytree(TYPESCRIPT, project, dirs_exist_ok=True)
    shutil.copy(ROOT / "typescript/examples/bench.ts", project)
    package = project / "node_modules/holdfast"
    call("scripts/tools/node-modules", "typescript", folder=sources)
    call("node", "typescript/build.js", package / "dist", folder=sources)
    shutil.copy(sources / "typescript/package.json", package)
    return project


def restate_packages() -> Path:
    """Returns a folder with Restate's packages from npm, and with the service that imports them."""
    home = CACHE / "restate"
    home.mkdir(parents=True, exist_ok=True)
    for name in ("package.json", "package-lock.json", "service.ts"):
        shutil.copy(RESTATE / name, home)
    shutil.copytree(TYPESCRIPT, CACHE / "typescript", dirs_exist_ok=True)
    installed = home / "node_modules/installed-lock.json"
    if not (installed.exists() and filecmp.cmp(installed, home / "package-lock.json", shallow=False)):
        # The script of one dependency would report the installation.
        call("npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund", folder=home)
        shutil.copy(home / "package-lock.json", installed)
    return home


def restate_server() -> Path:
    for server in restate_packages().glob("node_modules/@restatedev/restate-server-*/bin/restate-server"):
        return server
    raise Failure(f"npm has installed no server of Restate for this platform in {CACHE}")


@cache
def restate_bench() -> Path:
    call("cargo", "build", "--release", "--locked", "--target-dir", CACHE / "target", folder=RESTATE)
    return CACHE / "target/release/restate-bench"


def python_with_dbos() -> Path:
    return Path(call("scripts/tools/venv", "dbos")) / "bin/python"


def postgresql(folder: Path) -> Path:
    """Links the programs from the cache into the folder, because their user may be unable to read the cache."""
    home = folder / "postgresql"
    source = ["--root-prefix", str(CACHE / "conda"), "--override-channels", "--channel", "conda-forge"]
    call("micromamba", "create", "--quiet", "--yes", "--prefix", home, *source, POSTGRESQL)
    return home / "bin"
