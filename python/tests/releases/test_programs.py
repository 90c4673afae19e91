"""Programs of the last release run unchanged with today's package, and its package works with today's host.

The tests with the mark `released` take long or need the commit of the release, so only `make test-releases` runs them.
"""

import os
import sys
from pathlib import Path
from typing import Any

import pytest
from released import ALL_RELEASES, ROOT, execute, folder_of, run_tests, stage_with, wait_until_served

from support import PACKAGE, PATIENCE_S, Node

WITH_PYTHON = ALL_RELEASES[ALL_RELEASES.index("0.2.0") :]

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
# The tests of the release run these programs, and those in the folders `agent` and `guides`.
TESTED = {"webshop.py": "tests/test_webshop.py"}
# The tests of the release that use every call of the protocol. The others are about the package itself.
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


@pytest.mark.released
def test_the_tests_of_the_examples_and_of_the_template_of_the_last_release_pass() -> None:
    run_tests(stage_with("today"), "examples", *TESTED.values())


@pytest.mark.released
def test_the_django_shop_of_the_last_release_passes_its_tests_with_sqlite(tmp_path: Path) -> None:
    package = stage_with("today") / "python"
    shop = package / "examples/django_shop"
    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "unused", "TEST": {"NAME": str(tmp_path / "shop")}}
    (tmp_path / "with_sqlite.py").write_text(f"from settings import *\nDATABASES['default'] = {database}\n")
    python = Path(execute([ROOT / "scripts/tools/venv", "django"]).strip(), "bin/python")
    # That test has two writers at once, which SQLite does not allow.
    options = ["-p", "holdfast._pytest", "--ds=with_sqlite", "-k", "not InOneTransaction"]
    execute([python, "-m", "pytest", *options], shop, PYTHONPATH=f"{package}{os.pathsep}{tmp_path}")


@pytest.mark.parametrize("release", WITH_PYTHON)
def test_the_journals_that_a_release_has_written_fit_its_code_for_a_value_of_every_type(release: str) -> None:
    exports = folder_of(release) / "expected/exports.json.gz"
    workers = [folder_of(later) / "python" for later in ALL_RELEASES[ALL_RELEASES.index(release) :]]
    path = os.pathsep.join(map(str, [PACKAGE, *workers]))
    assert execute([sys.executable, "-c", REPLAY, exports], PYTHONPATH=path) == "1 other run\n"


@pytest.mark.released
def test_the_examples_and_the_template_of_the_last_release_run_unchanged(node: Node) -> None:
    examples = stage_with("today") / "python/examples"
    files = [*examples.glob("*.py"), *examples.glob("template/*.py")]
    programs = {str(file.relative_to(examples)) for file in files if not file.name.startswith("test_")} - set(TESTED)
    assert programs == {program for program, *_ in WORKERS}, "WORKERS has to list all programs"
    outputs: dict[str, Any] = {}
    for program, workflow, input, approval, output in WORKERS:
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
def test_the_package_of_the_last_release_passes_its_tests_of_the_protocol_with_todays_host() -> None:
    run_tests(stage_with("own"), *TESTS_OF_PROTOCOL, HOLDFAST_HOST=os.environ["TODAYS_HOST"])


@pytest.mark.released
def test_the_package_of_the_last_release_passes_the_tests_of_its_examples_with_todays_host() -> None:
    tests = ["examples", "--ignore=examples/agent", "--ignore=examples/guides"]
    run_tests(stage_with("own"), *tests, HOLDFAST_HOST=os.environ["TODAYS_HOST"])
