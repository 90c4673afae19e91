"""An example for the library `holdfast_worker.py`: the step of the workflow in `client/examples/remote/main.rs`."""

import statistics
import sys
from typing import Any, Dict, List

from holdfast_worker import Attempt, Fail, Retry, Throttled, Worker


def summarize(attempt: Attempt) -> Dict[str, float]:
    numbers: List[float] = attempt.input
    if len(numbers) < 2:
        raise Fail("TOO_FEW", "a summary needs at least two numbers")
    return {"mean": statistics.mean(numbers), "deviation": statistics.stdev(numbers)}


def conformance(attempt: Attempt) -> int:
    """Does what `holdfast conformance` asks for, which judges `holdfast_worker.py` in this way."""
    plan: List[Dict[str, Any]] = attempt.input
    task = plan[min(attempt.number, len(plan)) - 1]
    attempt.sleep(task["work_ms"] / 1000)
    if task["outcome"] == "retryable":
        raise Retry(task["message"])
    if task["outcome"] == "terminal":
        raise Fail(task["code"], task["message"])
    if task["outcome"] == "throttled":
        raise Throttled(task["limit"], task["after_ms"] / 1000, task["message"])
    return attempt.number


if __name__ == "__main__":
    if sys.argv[1:] == ["conformance"]:
        Worker("conformance", {"conformance": conformance}).run()
    else:
        Worker("statistics", {"summarize": summarize}, slots=4).run()
