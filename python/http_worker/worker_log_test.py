"""Tests what `holdfast_worker.py` prints for the people who operate it."""

import io
import unittest
from contextlib import redirect_stderr
from typing import Any, Callable, List
from unittest import mock

from holdfast_worker import FAILURES_MAX, FAILURES_SECONDS, Attempt, Fail, FailureLog, Retry, Throttled
from worker_test import Cluster, Json, refused

FAILED = "holdfast: step resize of run album-1 failed, attempt 3"
BY_POLICY = "retrying if its policy allows it; `holdfast run explain` shows when"


def log_of(worker: Cluster) -> str:
    with redirect_stderr(io.StringIO()) as log:
        worker.reports()
    return log.getvalue()


def log_of_step(step: Callable[[Attempt], Any]) -> str:
    return log_of(Cluster(step, attempt=3))


def log_of_error(error: BaseException) -> str:
    def step(_: Attempt) -> None:
        raise error

    return log_of_step(step)


class WorkerLogTest(unittest.TestCase):
    def test_a_failed_attempt_is_one_line_with_its_error_and_what_follows(self) -> None:
        for error, line in [
            (Retry("no\nconnection"), f": no connection; {BY_POLICY}"),
            (Retry("", 0.5), "; retrying in 0.5 s if its policy allows it"),
            (Fail("TOO_FEW", "no images"), ": [TOO_FEW] no images; not retrying"),
            (Throttled("crm", 30, "busy"), ": busy; retrying after 30 s, when limit crm admits the step"),
        ]:
            self.assertEqual(log_of_error(error), f"{FAILED}{line}\n")
        self.assertEqual(log_of_step(lambda _: "resized"), "")

    def test_a_failed_attempt_is_printed_with_the_next_one_as_soon_as_the_node_has_decided(self) -> None:
        class Deciding(Cluster):
            def answer_report(self, body: Json) -> Json:
                return {**super().answer_report(body), "next_try": "next try in 12 s"}

        def step(_: Attempt) -> None:
            raise Retry("busy")

        self.assertEqual(log_of(Deciding(step, attempt=3)), f"{FAILED}: busy; next try in 12 s\n")

    def test_an_outage_does_not_fill_the_log_with_failed_attempts(self) -> None:
        worker = Cluster(lambda _: None, attempt=3)

        def lines_of(failures: int) -> List[str]:
            with redirect_stderr(io.StringIO()) as log:
                for _ in range(failures):
                    worker._report(Attempt(worker, worker.assignment), Retry("busy").report)
            return log.getvalue().splitlines()

        with mock.patch("holdfast_worker.failure_log", FailureLog()), mock.patch("time.monotonic") as clock:
            clock.return_value = 0.0
            lines = lines_of(3 * FAILURES_MAX)
            self.assertEqual(len(lines), FAILURES_MAX + 1)
            self.assertIn("`holdfast step list --retrying`", lines[-1])
            clock.return_value = FAILURES_SECONDS
            self.assertEqual(lines_of(1), [f"{FAILED}: busy; {BY_POLICY}"])

    def test_an_error_that_the_step_did_not_choose_has_a_traceback(self) -> None:
        line, traceback = log_of_error(KeyError("width")).split("\n", 1)
        self.assertEqual(line, f"{FAILED}: KeyError: 'width'; {BY_POLICY}")
        self.assertTrue(traceback.startswith("Traceback") and "in step" in traceback, traceback)

    def test_an_output_that_cannot_be_recorded_is_one_line(self) -> None:
        class Strict(Cluster):
            def answer_report(self, body: Json) -> Json:
                if body["outcome"] == "done":
                    raise refused("HF3002")
                return super().answer_report(body)

        for log, reason in [
            (log_of_step(lambda _: float("nan")), "Out of range float values are not JSON compliant"),
            (log_of(Strict(lambda _: "too deep", attempt=3)), "[HF3002] refused by the test"),
        ]:
            self.assertTrue(log.startswith(f"{FAILED}: its result cannot be recorded: {reason}"), log)
            self.assertTrue(log.endswith("; the run is paused until a person decides\n"), log)
            self.assertEqual(log.count("\n"), 1, log)

    def test_a_refused_worker_says_why_and_ends_with_exit_code_1(self) -> None:
        class Strict(Cluster):
            def answer_register(self, _: Json) -> Json:
                raise refused("HF4007")

        with redirect_stderr(io.StringIO()) as log, self.assertRaises(SystemExit) as ended:
            Strict(lambda _: None).run()
        self.assertEqual(ended.exception.code, 1)
        self.assertEqual(log.getvalue(), "holdfast: the node refused this worker: [HF4007] refused by the test\n")


if __name__ == "__main__":
    unittest.main()
