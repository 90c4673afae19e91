"""Prints the targets that cargo has to build for the Rust tests that some texts select.

    rust_targets.py [TEXT…]

A text may begin with a program, such as `scheduler/stories`, or with the beginning of one. If all of them do, and these
programs are in a folder `tests/`, no other program is compiled. An unknown program is an error.
"""

import json
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

EXAMPLES = ["template", *sorted(file.stem for file in Path("client/examples").glob("*.rs"))]
# The tests of the manual start the examples.
EVERYTHING = ["--tests", *(f"--example={name}" for name in EXAMPLES)]


@dataclass(frozen=True)
class Program:
    folder: str
    target: str
    has_own_source: bool
    """Unit tests and the tests of examples have none, and cargo builds them only all together."""

    def __str__(self) -> str:
        return f"{self.folder}/{self.target}"

    @property
    def targets(self) -> list[str]:
        if not self.has_own_source or str(self) == "cli/builds":
            return EVERYTHING
        server = ["--bin=holdfast"] if str(self) == "jepsen/harness" else []  # for its campaigns
        return [f"--test={self.target}", *server]


def programs_of_workspace() -> list[Program]:
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"]))
    return [
        Program(Path(package["manifest_path"]).parent.name, target["name"], target["kind"] == ["test"])
        for package in metadata["packages"]
        for target in package["targets"]
        if target["test"] or target["kind"] == ["test"]
    ]


def targets_for_text(text: str, programs: list[Program]) -> list[str]:
    if "/" not in text:
        return EVERYTHING
    beginning = "".join(text.partition(" ")[:2])
    named = [program for program in programs if f"{program} ".startswith(beginning)]
    if not named:
        known = ", ".join(sorted(map(str, programs)))
        sys.exit(f"there is no test program {beginning.strip()}; expected one of: {known}")
    return [target for program in named for target in program.targets]


def targets_for(texts: list[str], programs: list[Program]) -> list[str]:
    wanted = [text for text in texts if not text.startswith("!")]
    targets = [target for text in wanted for target in targets_for_text(text, programs)]
    return list(dict.fromkeys(targets or EVERYTHING))


if __name__ == "__main__":
    print(*targets_for(sys.argv[1:], programs_of_workspace()))
