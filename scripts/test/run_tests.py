"""Builds Rust tests, and runs each in a process of its own: several at a time, and with a time limit.

    run_tests.py [--long | TEXT… | --except TEXT…] -- ARGUMENTS OF CARGO BUILD…

Texts select the tests that have one of them in their names. Without any, all tests run except the long ones.
A text that begins with `!` takes its tests out of the selection.
TEST_TIMES names a file that gets the seconds of each test.

`cargo test` runs the tests of a program in one process, where they would share failpoints, metrics and open files.
It never stops one that hangs, either. cargo-nextest would do both, but a new user would have to compile it first.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections import deque
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from cpu_load import CpuLoad, CpuTime

# Most tests start clusters and spend their time waiting, so each processor can run two of them.
SLOTS = min(2 * len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else 4, 16)
# On a slow or busy machine, so many clusters would starve each other until they lose their leaders.
SLOTS_IF_SATURATED = SLOTS // 2
TIME_LIMIT_S = 300
COMPILER_TIME_LIMIT_S = 1200
SLOW_S = 30
PROGRESS_EVERY_S = 30
POLL_EVERY_S = 0.005
# These tests let cargo check a project with all its dependencies.
COMPILING = (
    "cli/builds new::a_new_project_builds",
    "cli/builds new::the_lints_of_a_new_project",
    "cli/builds new::the_tests_of_a_new_project",
)
# `make test-long` runs them, and the tests that play whole campaigns of faults.
LONG = (*COMPILING, "jepsen/harness campaigns::")


@dataclass(frozen=True)
class Program:
    """A test program. Its name is that of its crate's folder and of its target, such as `scheduler/stories`."""

    name: str
    executable: str
    folder: Path


@dataclass(frozen=True)
class Test:
    program: Program
    name: str

    def __str__(self) -> str:
        return f"{self.program.name} {self.name}"

    @property
    def slots(self) -> int:
        if str(self).startswith(COMPILING):
            return SLOTS  # its compiler would slow down the clusters of other tests too much
        if "campaigns::prove" in self.name:
            return 2  # it starts three nodes and four workers, and kills them again and again
        return 1

    @property
    def time_limit_s(self) -> int:
        return COMPILER_TIME_LIMIT_S if self.program.name == "cli/builds" else TIME_LIMIT_S


class RunningTest:
    """A test in a process group of its own, which ends together with everything that the test has started."""

    def __init__(self, test: Test) -> None:
        self.test = test
        self.began = time.monotonic()
        self._cpu_time_before = CpuTime.since_boot()
        # A pipe would stay open as long as any child of the test.
        self._output = tempfile.TemporaryFile()  # noqa: SIM115
        self._process = subprocess.Popen(
            [test.program.executable, "--exact", test.name, "--nocapture"],
            cwd=test.program.folder,
            stdin=subprocess.DEVNULL,
            stdout=self._output,
            stderr=self._output,
            process_group=0,
        )

    @property
    def seconds(self) -> float:
        return time.monotonic() - self.began

    @property
    def conditions(self) -> str:
        """Tells a slow test from a slow machine."""
        return f"{self.seconds:.0f} s, {CpuTime.since_boot() - self._cpu_time_before}"

    def is_over(self) -> bool:
        return self._process.poll() is not None or self.seconds > self.test.time_limit_s

    def finish(self) -> str | None:
        """Ends all processes of the test. Returns why it has failed, with its output, or None if it has passed."""
        code = self._process.poll()
        with suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()
        with self._output as output:
            output.seek(0)
            text = output.read().decode(errors="replace")
        if code is None:
            return f"stopped after {self.conditions}\n{text}"
        # A program also ends with 0 if it has run no test, or if the test has ended the process.
        if code != 0 or "test result: ok. 1 passed" not in text:
            return f"exit code {code} after {self.conditions}\n{text}"
        return None


def build(arguments: list[str]) -> list[Program]:
    command = ["cargo", "build", "--message-format", "json-render-diagnostics", *arguments]
    built = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode != 0:
        sys.exit(built.returncode)
    programs = []
    for message in map(json.loads, built.stdout.splitlines()):
        if message.get("executable") and message["profile"]["test"]:
            folder = Path(message["manifest_path"]).parent
            programs.append(Program(f"{folder.name}/{message['target']['name']}", message["executable"], folder))
    return sorted(programs, key=lambda program: program.name)


def tests_of(program: Program) -> list[Test]:
    def listed(*options: str) -> list[str]:
        command = [program.executable, "--list", "--format", "terse", *options]
        lines = subprocess.check_output(command, cwd=program.folder, text=True).splitlines()
        return [line.removesuffix(": test") for line in lines if line.endswith(": test")]

    ignored = set(listed("--ignored"))
    return [Test(program, name) for name in listed() if name not in ignored]


def record_time(ended: RunningTest) -> None:
    with open(os.environ.get("TEST_TIMES", os.devnull), "a") as times:
        times.write(f"{ended.seconds:.2f}\t{ended.test}\n")


def has_room(test: Test, running: list[RunningTest], load: CpuLoad) -> bool:
    slots = SLOTS_IF_SATURATED if load.is_saturated() else SLOTS
    return not running or sum(other.test.slots for other in running) + test.slots <= slots


def run(tests: list[Test]) -> list[Test]:
    """Runs the tests in their order, and returns those that have failed. None is repeated."""
    waiting = deque(tests)
    running: list[RunningTest] = []
    failed: list[Test] = []
    load = CpuLoad()
    progress_at = time.monotonic()
    try:
        while waiting or running:
            while waiting and has_room(waiting[0], running, load):
                running.append(RunningTest(waiting.popleft()))
            time.sleep(POLL_EVERY_S)
            for ended in [other for other in running if other.is_over()]:
                running.remove(ended)
                record_time(ended)
                if failure := ended.finish():
                    failed.append(ended.test)
                    print(f"FAILED {ended.test}: {failure}", flush=True)
                elif ended.seconds > SLOW_S:
                    print(f"slow   {ended.test}: {ended.conditions}", flush=True)
            if time.monotonic() > progress_at + PROGRESS_EVERY_S:
                progress_at = time.monotonic()
                done = len(tests) - len(waiting) - len(running)
                print(f"{done} of {len(tests)} tests are done, {len(failed)} have failed", flush=True)
    finally:
        for interrupted in running:
            interrupted.finish()
    return failed


def named_by(texts: list[str], tests: list[Test]) -> list[Test]:
    """Each text has to name a test, so that a renamed test does not leave a list unseen."""
    for text in texts:
        if not any(text.removeprefix("!") in str(test) for test in tests):
            sys.exit(f"no test has this text in its name: {text}")
    unwanted = [text[1:] for text in texts if text.startswith("!")]
    wanted = [test for test in tests if any(text in str(test) for text in texts)]
    return [test for test in wanted if not any(text in str(test) for text in unwanted)]


def select(tests: list[Test], arguments: list[str]) -> list[Test]:
    ordinary = [test for test in tests if not str(test).startswith(LONG)]
    match arguments:
        case []:
            return ordinary
        case ["--long"]:
            return named_by(list(LONG), tests)
        case ["--except", *texts]:
            left_out = set(named_by(texts, tests))
            return [test for test in ordinary if test not in left_out]
        case _:
            return named_by(arguments, tests)


def main(arguments: list[str]) -> int:
    if "--" not in arguments:
        sys.exit("usage: run_tests.py [--long | TEXT… | --except TEXT…] -- ARGUMENTS OF CARGO BUILD…")
    split = arguments.index("--")
    tests = [test for program in build(arguments[split + 1 :]) for test in tests_of(program)]
    tests = select(tests, arguments[:split])
    if not tests:
        sys.exit("no test is selected")
    began = time.monotonic()
    failed = run(tests)
    for test in failed:
        print(f"FAILED {test}")
    print(f"{len(tests) - len(failed)} of {len(tests)} tests passed in {time.monotonic() - began:.0f} s")
    return 1 if failed else 0


if __name__ == "__main__":
    for stop in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, lambda number, _: sys.exit(128 + number))
    sys.exit(main(sys.argv[1:]))
