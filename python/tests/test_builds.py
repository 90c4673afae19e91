"""The build of a worker: what the program or the environment names, or else a digest of its code."""

import json

from support import Node

PROGRAM = """
import rates

@hf.step
def price() -> int:
    return rates.RATE

hf.serve(price, queue="prices", **({"build": os.environ["OPTION"]} if "OPTION" in os.environ else {}))
"""


def build_with(node: Node, rate: int, **variables: str) -> str:
    def builds() -> dict[str, str]:
        workers = json.loads(node.command("worker", "list", "-o", "json").stdout)
        return {worker["process"]: worker["build"] for worker in workers}

    before = builds()
    node.write(f"RATE = {rate}", "rates")
    node.serve(node.write(PROGRAM), PYTHONDONTWRITEBYTECODE="1", **variables)
    (build,) = (build for process, build in builds().items() if process not in before)
    return build


def test_a_derived_build_changes_with_a_file_that_has_no_step_and_with_nothing_else(node: Node) -> None:
    first, again, changed = build_with(node, 1), build_with(node, 1, HOLDFAST_BUILD=" "), build_with(node, 2)
    assert len(first) == 7
    assert first == again != changed


def test_the_program_names_its_build_before_the_environment_does(node: Node) -> None:
    assert build_with(node, 1, HOLDFAST_BUILD="shop/web:1.4+β\n") == "shop/web:1.4+β"
    assert build_with(node, 1, HOLDFAST_BUILD="4f2a1c", OPTION="named") == "named"
