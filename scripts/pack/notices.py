"""Prints the licences and notices of the third parties whose code is in a program.

    notices.py [--static] --package holdfast-cli
    notices.py [--static] --package holdfast --features host

The options that choose the program are those of cargo. `--static` adds the libraries of the system.
"""

import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path, PurePath
from typing import Any
from zipfile import ZipFile

SOURCES = Path(__file__).resolve().parents[2]
NOTICE_NAME = re.compile(r"(licen[cs]e|copying|copyright|notice|unlicense)(?!.*\.(rs|py|cc|h|js)$)", re.IGNORECASE)
# Crates for C libraries contain these folders, but the program has none of their code.
UNUSED_FOLDERS = {"snappy", "third-party", "java", "docs", "tests", "examples", "programs", "contrib", "node_modules"}
# The build script of the first crate puts the files of the second one into the program.
EMBEDDING_CRATE, EMBEDDED_CRATE = "utoipa-swagger-ui", "utoipa-swagger-ui-vendored"
CONSOLE_NOTICES = SOURCES / "console/dist/licenses.md"
LGPL = Path("/usr/share/common-licenses/LGPL-2.1")
RULE = "=" * 100

Crate = dict[str, Any]


def cargo(*arguments: str) -> str:
    command = [os.environ.get("CARGO", "cargo"), *arguments]
    return subprocess.run(command, cwd=SOURCES, stdout=subprocess.PIPE, text=True, check=True).stdout


def crates_in_program(selection: list[str]) -> list[Crate]:
    tree = cargo("tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=none", "--format={p}", *selection)
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    host = cargo("--version", "--verbose").partition("host: ")[2].split()[0]
    metadata = json.loads(
        cargo("metadata", "--locked", "--all-features", "--format-version=1", "--filter-platform", host)
    )
    crates = [crate for crate in metadata["packages"] if (crate["name"], f"v{crate['version']}") in linked]
    if any(crate["name"] == EMBEDDING_CRATE for crate in crates):
        crates += [crate for crate in metadata["packages"] if crate["name"] == EMBEDDED_CRATE]
    return crates


def notices_in(folder: Path) -> Iterator[str]:
    """Also reads archives, since a crate has the pages of Swagger UI in one."""
    for path in sorted(folder.rglob("*")):
        if is_notice(path.relative_to(folder)) and path.is_file():
            yield path.read_text(errors="replace")
        elif path.suffix == ".zip":
            with ZipFile(path) as archive:
                names = [name for name in archive.namelist() if is_notice(PurePath(name)) and not name.endswith("/")]
                yield from (archive.read(name).decode(errors="replace") for name in names)


def is_notice(path: PurePath) -> bool:
    return NOTICE_NAME.match(path.name) is not None and UNUSED_FOLDERS.isdisjoint(path.parts)


def system_libraries() -> str:
    glibc = os.confstr("CS_GNU_LIBC_VERSION")
    licence = LGPL.read_text() if LGPL.exists() else "https://www.gnu.org/licenses/old-licenses/lgpl-2.1.txt"
    return (
        f"The program is linked statically with {glibc} (LGPL-2.1-or-later), whose source is at\n"
        "https://sourceware.org/glibc, and with runtime libraries of GCC (GPL-3.0-or-later WITH GCC-exception-3.1).\n"
        "To link it with another glibc, run `make dist` in the source of Holdfast on a system\n"
        "that has this one.\n\n"
        f"{licence}"
    )


def main(arguments: list[str]) -> None:
    crates = crates_in_program([argument for argument in arguments if argument != "--static"])
    print("This program contains the standard library of Rust (MIT OR Apache-2.0), and these crates:\n")
    owners_of_text = defaultdict[str, list[str]](list)
    for crate in crates:
        if crate["source"] is None:
            continue  # it is a part of Holdfast
        name = f"{crate['name']} {crate['version']}"
        origin = crate["repository"] or ", ".join(crate["authors"])
        print(f"{name}: {crate['license'] or 'see its notices below'}, {origin}")
        for text in dict.fromkeys(map(str.strip, notices_in(Path(crate["manifest_path"]).parent))):
            owners_of_text[text].append(name)
    if any(crate["name"] == "holdfast-node" for crate in crates):
        owners_of_text[CONSOLE_NOTICES.read_text()].append("libraries of the web console")
    if "--static" in arguments:
        owners_of_text[system_libraries()].append("libraries of the system")
    for text, owners in owners_of_text.items():
        print(f"\n{RULE}\n{', '.join(owners)}\n{RULE}\n\n{text}")


if __name__ == "__main__":
    main(sys.argv[1:])
