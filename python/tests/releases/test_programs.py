"""Programs of every release run unchanged with today's package, and the package of a release works with today's host.

The tests with the mark `released` take long or need the commits of the releases, so only `make test-releases` runs
them.
"""

import os
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest
from released import ROOT, execute, folder_of, releases_with, run_tests, stage_of, wait_until_served, with_examples

from support import PACKAGE, PATIENCE_S, Node

for_each_release = pytest.mark.parametrize("release", releases_with("python"))
for_examples_of_each_release = pytest.mark.parametrize("release", with_examples(releases_with("python")))

# A program, its workflow, an input, a signal that it waits for, and the output.
WORKERS = [
    ("hello.py", "hello", "world", None, "hello, world, ten seconds later"),
    ("template/greeter.py", "greeter-hello", "world", None, "hello, world, a second later"),
    ("order.py", "order", "7", {"by": "ada", "approved": True}, {"charge": "charge of order 7"}),
    ("payments.py", "pay", "order-7", None, "order-7 is paid"),
    ("shop.py", "purchase", "7", True, {"number": "receipt-7"}),
    ("bench.py", "bench-steps", 4, None, 6),
    ("telemetry.py", "quote", "desk", None, 120),
]
# The tests of a release run these programs, and those in the folders `agent` and `guides`.
TESTED = {"webshop.py": "tests/test_webshop.py"}
# The tests of a release that use every call of the protocol. The others are about the package itself.
TESTS_OF_PROTOCOL = [f"tests/test_{name}.py" for name in ("operations", "client", "requests", "streams")]

REPLAY = """
import gzip, json, sys
import office
from holdfast.testing import replay

with gzip.open(sys.argv[1]) as file:
    runs = {id: run for id, run in json.load(file).items() if id.startswith(("python-", "child-"))}
for id, run in runs.items():
    try:
        replay(json.dumps(run), *office.code())
    except AssertionError as error:
        print(id, error)
print(len(runs) - 2 * len(office.CASES), "other run")
"""


def existing(stage: Path, files: Iterable[str]) -> list[str]:
    """Older releases have fewer tests."""
    return [file for file in files if (stage / "python" / file).exists()]


@pytest.mark.released
@for_examples_of_each_release
def test_the_tests_of_the_examples_and_of_the_template_of_a_release_pass(release: str) -> None:
    stage = stage_of(release, "today")
    run_tests(release, stage, "examples", *existing(stage, TESTED.values()))


@pytest.mark.released
@for_examples_of_each_release
def test_the_django_shop_of_a_release_passes_its_tests_with_sqlite(release: str, tmp_path: Path) -> None:
    package = stage_of(release, "today") / "python"
    shop = package / "examples/django_shop"
    if not shop.exists():
        pytest.skip("the release has no such example")
    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "unused", "TEST": {"NAME": str(tmp_path / "shop")}}
    (tmp_path / "with_sqlite.py").write_text(f"from settings import *\nDATABASES['default'] = {database}\n")
    python = Path(execute([ROOT / "scripts/tools/venv", "django"]).strip(), "bin/python")
    # That test has two writers at once, which SQLite does not allow.
    options = ["-p", "holdfast._pytest", "--ds=with_sqlite", "-k", "not InOneTransaction"]
    execute([python, "-m", "pytest", *options], shop, PYTHONPATH=f"{package}{os.pathsep}{tmp_path}")


@for_each_release
def test_the_journals_that_a_release_has_written_fit_its_code_for_a_value_of_every_type(release: str) -> None:
    exports = folder_of(release) / "expected/exports.json.gz"
    path = f"{PACKAGE}{os.pathsep}{folder_of(release) / 'python'}"
    assert execute([sys.executable, "-c", REPLAY, exports], PYTHONPATH=path) == "1 other run\n"


@pytest.mark.released
@for_examples_of_each_release
def test_the_examples_and_the_template_of_a_release_run_unchanged(release: str, node: Node) -> None:
    examples = stage_of(release, "today") / "python/examples"
    files = [*examples.glob("*.py"), *examples.glob("template/*.py")]
    programs = {str(file.relative_to(examples)) for file in files if not file.name.startswith("test_")} - set(TESTED)
    assert programs <= {program for program, *_ in WORKERS}, "add the new programs to WORKERS"
    outputs: dict[str, Any] = {}
    for program, workflow, input, approval, output in (row for row in WORKERS if row[0] in programs):
        node.start(examples / program)
        wait_until_served(node, workflow)
        run = node.run(workflow, workflow, input)
        if approval is not None:
            run.signal("approval", approval)
        outputs[workflow] = output
    client = node.start(examples / "shop.py", "1001")
    assert (client.exit_code(), client.log()) == (0, "receipt-1001, last stage: shipping\n")
    assert {id: node.client.run(id).result(PATIENCE_S) for id in outputs} == outputs


@pytest.mark.released
@for_each_release
def test_the_package_of_a_release_passes_its_tests_of_the_protocol_with_todays_host(release: str) -> None:
    stage = stage_of(release, "own")
    run_tests(release, stage, *existing(stage, TESTS_OF_PROTOCOL), HOLDFAST_HOST=os.environ["TODAYS_HOST"])


@pytest.mark.released
@for_examples_of_each_release
def test_the_package_of_a_release_passes_the_tests_of_its_examples_with_todays_host(release: str) -> None:
    tests = ["examples", "--ignore=examples/agent", "--ignore=examples/guides"]
    run_tests(release, stage_of(release, "own"), *tests, HOLDFAST_HOST=os.environ["TODAYS_HOST"])
