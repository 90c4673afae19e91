"""Tests `holdfast_worker.py` against a cluster that answers as each test says."""

import json
import sys
import threading
import time
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any, Callable, Dict, List, Tuple
from unittest import mock

from holdfast_worker import Attempt, Fail, NotYet, Refused, Retry, Stopped, Throttled, Worker

Json = Dict[str, Any]
PATIENCE_SECONDS = 10.0


class Cluster(Worker):
    """A worker whose calls are answered here. It gets one step, and has to shut down after its report."""

    def __init__(self, step: Callable[[Attempt], Any], **assignment: Any) -> None:
        super().__init__("images", {"resize": step})
        self.calls: List[Tuple[str, Json]] = []
        self.reported = threading.Event()
        self.assignment: Json = {
            "lease": "album-1/0/7",
            "run_id": "album-1",
            "step": "resize",
            "attempt": 1,
            "fence": "7",
            "idempotency_key": "k",
            "input": None,
            "saved": None,
            "purpose": "step",
            "timeout_ms": None,
            **assignment,
        }

    def _send(self, name: str, body: Json, seconds: float) -> Json:
        self.calls.append((name, body))
        answer: Json = getattr(self, f"answer_{name}")(body)
        return answer

    def answer_register(self, _: Json) -> Json:
        session = f"session {len(self.sent('register'))}"
        return {"session": session, "heartbeat_ms": 20, "lease_ms": 200, "partitions": 1}

    def answer_lease(self, _: Json) -> Json:
        if self.reported.is_set():
            return {"assignments": [], "drain": {"grace_ms": None}}
        return {"assignments": [self.assignment], "drain": None}

    def answer_heartbeat(self, _: Json) -> Json:
        return {"stop": [], "drain": None}

    def answer_report(self, _: Json) -> Json:
        self.reported.set()
        return {"result": "accepted"}

    def sent(self, name: str) -> List[Json]:
        return [body for called, body in self.calls if called == name]

    def reports(self) -> List[str]:
        """Executes the step, and returns the outcomes that were reported."""
        running = threading.Thread(target=self.run, daemon=True)
        running.start()
        running.join(PATIENCE_SECONDS)
        if running.is_alive():
            raise AssertionError(f"the worker still runs after {self.calls[-5:]}")
        return [body["outcome"] for body in self.sent("report")]


def refused(code: str) -> Refused:
    return Refused({"detail": "refused by the test", "code": code})


def report_of(error: Exception) -> Json:
    """What a node reads if a step raises this error. Like a node, it refuses texts that are not Unicode."""

    def step(_: Attempt) -> None:
        raise error

    worker = Cluster(step)
    worker.reports()
    report: Json = json.loads(json.dumps(worker.sent("report")[0], ensure_ascii=False).encode())
    return report


class WorkerTest(unittest.TestCase):
    def test_a_step_begins_only_after_a_heartbeat_has_confirmed_its_lease(self) -> None:
        class Late(Cluster):
            def answer_heartbeat(self, body: Json) -> Json:
                if body["session"] == "session 1":
                    raise refused("HF5004")
                return super().answer_heartbeat(body)

        worker = Late(lambda _: len(worker.sent("register")))
        self.assertEqual(worker.reports(), ["done"])
        self.assertEqual(worker.sent("report")[0]["output"], 2)

    def test_a_step_continues_if_the_worker_had_lost_it_and_gets_it_again(self) -> None:
        class Lost(Cluster):
            def answer_lease(self, body: Json) -> Json:
                if body["session"] == "session 1" and body["leases"]:
                    raise refused("HF5004")
                if body["session"] == "session 2" and body["leases"] == ["album-1/0/7"]:
                    self.assignment = {**self.assignment, "lease": "album-1/0/8", "attempt": 2}
                elif body["leases"]:
                    continued.set()
                    self.reported.wait(PATIENCE_SECONDS)
                return super().answer_lease(body)

        continued = threading.Event()
        worker = Lost(lambda attempt: [continued.wait(PATIENCE_SECONDS), attempt.number])
        worker._slots = 2
        self.assertEqual(worker.reports(), ["done"])
        report = worker.sent("report")[0]
        self.assertEqual((report["lease"], report["output"]), ("album-1/0/8", [True, 1]))

    def test_a_step_begins_although_the_heartbeat_that_confirms_it_says_that_the_worker_has_to_shut_down(self) -> None:
        class Draining(Cluster):
            def answer_heartbeat(self, _: Json) -> Json:
                return {"stop": [], "drain": {"grace_ms": None}}

        self.assertEqual(Draining(lambda _: None).reports(), ["done"])

    def test_a_step_whose_output_cannot_be_recorded_is_not_repeated(self) -> None:
        for output in (float("nan"), threading.Event()):
            self.assertEqual(Cluster(lambda attempt: attempt.input, input=output).reports(), ["unsure"])

        class Strict(Cluster):
            def answer_report(self, body: Json) -> Json:
                if body["outcome"] == "done":
                    raise refused("HF3002")
                return super().answer_report(body)

        self.assertEqual(Strict(lambda _: "too deep").reports(), ["done", "unsure"])

    def test_a_step_that_cannot_save_its_value_is_not_repeated(self) -> None:
        for value in (float("nan"), threading.Event()):
            self.assertEqual(Cluster(lambda attempt: attempt.save(attempt.input), input=value).reports(), ["terminal"])

        class Strict(Cluster):
            def answer_heartbeat(self, body: Json) -> Json:
                if any("saved" in attempt for attempt in body.get("attempts", [])):
                    raise refused("HF3001")
                return super().answer_heartbeat(body)

        self.assertEqual(Strict(lambda attempt: attempt.save("too large")).reports(), ["terminal"])

    def test_a_step_that_exits_is_retried_and_the_worker_continues(self) -> None:
        self.assertEqual(Cluster(lambda _: sys.exit("no disk")).reports(), ["retryable"])

    def test_a_failure_is_reported_whatever_its_values_are(self) -> None:
        self.assertEqual(report_of(Retry(ValueError("busy"), -5))["after_ms"], 0)
        self.assertEqual(report_of(Fail(404, None))["code"], "404")
        self.assertEqual(report_of(Retry("<p>" * 2**20))["message"], ("<p>" * 2**10)[:2_000])
        self.assertLess(report_of(Throttled("crm", 1e12, "busy"))["after_ms"], 2**32)
        polled = report_of(NotYet("5m"))
        self.assertEqual((polled["outcome"], polled["after_ms"]), ("not_yet", 300_000))

    def test_an_error_of_a_proxy_is_not_an_answer_of_the_cluster(self) -> None:
        statuses = iter([502, 429])

        class Proxy(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["content-length"]))
                self.send_response(next(statuses))
                self.end_headers()
                self.wfile.write(b'{"message":"upstream is busy"}')

            def log_message(self, *_: Any) -> None:
                pass

        with HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
            with mock.patch.dict("os.environ", HOLDFAST_ENDPOINTS=f"127.0.0.1:{proxy.server_port}"):
                worker = Worker("images", {})
            for _ in range(2):
                threading.Thread(target=proxy.handle_request, daemon=True).start()
                with self.assertRaisesRegex(ConnectionError, "upstream is busy"):
                    worker._send("lease", {}, PATIENCE_SECONDS)

    def test_a_refusal_that_arrives_before_a_large_request_was_sent_is_not_a_missing_answer(self) -> None:
        refusal = b'{"detail":"too large","code":"HF3001","retryable":false}'

        class Strict(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                self.send_response(413)
                self.send_header("content-length", str(len(refusal)))
                self.end_headers()
                self.wfile.write(refusal)

            def log_message(self, *_: Any) -> None:
                pass

        with HTTPServer(("127.0.0.1", 0), Strict) as node:
            with mock.patch.dict("os.environ", HOLDFAST_ENDPOINTS=f"127.0.0.1:{node.server_port}"):
                worker = Worker("images", {})
            threading.Thread(target=node.handle_request, daemon=True).start()
            with self.assertRaisesRegex(Refused, "too large"):
                worker._send("report", {"output": "x" * 2**26}, PATIENCE_SECONDS)

    def test_an_attempt_ends_at_its_timeout(self) -> None:
        worker = Cluster(lambda attempt: attempt.sleep(PATIENCE_SECONDS), timeout_ms=50)
        self.assertEqual(worker.reports(), ["retryable"])

    def test_an_attempt_ends_with_its_lease_although_a_heartbeat_still_waits_for_an_answer(self) -> None:
        class Silent(Cluster):
            def answer_heartbeat(self, body: Json) -> Json:
                if len(self.sent("heartbeat")) > 1:
                    self.reported.wait(PATIENCE_SECONDS)
                return super().answer_heartbeat(body)

        took: List[float] = []

        def step(attempt: Attempt) -> None:
            began = time.monotonic()
            try:
                attempt.sleep(PATIENCE_SECONDS)
            except Stopped:
                took.append(time.monotonic() - began)
                raise

        self.assertEqual(Silent(step).reports(), ["stopped"])
        self.assertLess(took[0], PATIENCE_SECONDS / 2)

    def test_another_worker_serves_the_second_partition(self) -> None:
        class Two(Cluster):
            def answer_register(self, body: Json) -> Json:
                return {**super().answer_register(body), "partitions": 2}

        with mock.patch("holdfast_worker.Worker") as other:
            self.assertEqual(Two(lambda _: None).reports(), ["done"])
        other.assert_called_once_with("images", mock.ANY, 1, 2)
        other.return_value.run.assert_called_once_with()


if __name__ == "__main__":
    unittest.main()
