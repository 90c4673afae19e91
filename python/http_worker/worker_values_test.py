"""Tests how `holdfast_worker.py` reads keys, paths, addresses, waits and errors as people and services write them."""

import io
import json
import os
import tempfile
import threading
import traceback
import unittest
from contextlib import redirect_stderr
from datetime import datetime, timedelta, timezone
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any, List, Optional
from unittest import mock

from holdfast_worker import Fail, Retry, Throttled, Wait, Worker
from worker_log_test import log_of_error
from worker_test import PATIENCE_SECONDS, Cluster, report_of

KEY = "hf_" + "0123456789abcdef" * 4
NEXT_KEY = "hf_" + "fedcba9876543210" * 4
NOW = datetime(2026, 3, 1, 9, 30, tzinfo=timezone.utc)


class Echo(BaseHTTPRequestHandler):
    """A node that answers with the key that it has got."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"key": self.headers["authorization"]}).encode())

    def log_message(self, *_: Any) -> None:
        pass


class VariablesTest(unittest.TestCase):
    def setUp(self) -> None:
        home = tempfile.TemporaryDirectory()
        self.addCleanup(home.cleanup)
        self.file = Path(home.name, "w.key")
        self.node = HTTPServer(("127.0.0.1", 0), Echo)
        self.addCleanup(self.node.server_close)
        endpoint = f"http://127.0.0.1:{self.node.server_port}/"
        variables = {"HOME": home.name, "HOLDFAST_ENDPOINTS": endpoint, "HOLDFAST_KEY_FILE": str(self.file)}
        environment = mock.patch.dict("os.environ", variables, clear=True)
        environment.start()
        self.addCleanup(environment.stop)

    def sent_key(self, worker: Worker) -> str:
        threading.Thread(target=self.node.handle_request, daemon=True).start()
        header: str = worker._send("register", {}, PATIENCE_SECONDS)["key"]
        return header.removeprefix("Bearer ")

    def refusal(self, **variables: str) -> str:
        """Everything that Python prints if a worker does not start with these variables."""
        with mock.patch.dict("os.environ", variables):
            try:
                Worker("images", {})
            except (ValueError, OSError):
                return traceback.format_exc()
        self.fail("the worker has started")

    def test_a_key_is_read_as_editors_and_shells_write_it(self) -> None:
        for encoding in ("utf-8", "utf-8-sig", "utf-16-le", "utf-16-be"):
            mark = "\ufeff" if "16" in encoding else ""
            self.file.write_bytes(f"{mark}{KEY}\r\n".encode(encoding))
            self.assertEqual(self.sent_key(Worker("images", {})), KEY, encoding)
        os.environ["HOLDFAST_KEY"] = f"\ufeff{NEXT_KEY}\n"
        self.assertEqual(self.sent_key(Worker("images", {})), NEXT_KEY)

    def test_anything_but_one_key_is_refused_at_the_start_with_its_source_and_without_its_text(self) -> None:
        for text in (f"{KEY}\nKeep this key: it is not shown again.\n", f'"{KEY}"', KEY[:-1], f"Bearer {KEY}"):
            self.file.write_text(text)
            for source, refusal in [(self.file, self.refusal()), ("HOLDFAST_KEY", self.refusal(HOLDFAST_KEY=text))]:
                self.assertIn(f"{source}: an API key begins with hf_", refusal)
                self.assertNotIn(KEY[3:20], refusal)
        self.file.write_text("\n")
        self.assertIn("there is no API key in it", self.refusal())

    def test_a_replaced_key_is_used_and_a_damaged_one_is_reported_once(self) -> None:
        self.file.write_text(KEY)
        worker = Worker("images", {})
        damaged = f"{NEXT_KEY}\nKeep this key"
        with redirect_stderr(io.StringIO()) as log:
            for text, sent in [(damaged, KEY), (damaged, KEY), (NEXT_KEY, NEXT_KEY)]:
                self.file.write_text(text)
                self.assertEqual(self.sent_key(worker), sent)
        self.assertEqual(log.getvalue().count("this program keeps what it has"), 1)
        self.assertNotIn(NEXT_KEY[3:20], log.getvalue())

    def test_a_secret_in_the_wrong_variable_is_not_shown(self) -> None:
        self.file.write_text(KEY)
        secret = KEY[3:]
        for name, value in [
            ("HOLDFAST_KEY_FILE", KEY),
            ("HOLDFAST_KEY_FILE", f" {KEY}\nKeep this key"),
            ("HOLDFAST_CERTIFICATE", f"-----BEGIN PRIVATE KEY-----\n{secret}"),
            ("HOLDFAST_ENDPOINTS", f"http://worker:{secret}@127.0.0.1:{self.node.server_port}"),
        ]:
            refusal = self.refusal(**{name: value})
            self.assertIn(f"ValueError: {name}", refusal)
            self.assertNotIn(secret, refusal)

    def test_a_path_is_expanded_as_a_shell_would(self) -> None:
        self.file.write_text(KEY)
        for path in ("~/w.key", "$HOME/w.key", "${HOME}/w.key", f" {self.file}\t"):
            os.environ["HOLDFAST_KEY_FILE"] = path
            self.assertEqual(self.sent_key(Worker("images", {})), KEY, path)
        os.environ["HOLDFAST_KEY_FILE"] = str(self.file.rename(self.file.with_name("$HOME.key")))
        self.assertEqual(self.sent_key(Worker("images", {})), KEY, "a file with exactly this name exists")

    def test_a_path_that_cannot_be_expanded_is_refused_with_its_variable_and_the_cause(self) -> None:
        self.file.write_text(KEY)
        for path, cause in [
            ("$SECRETS/file", "the path needs the variable SECRETS"),
            ("${HOME/file", "a variable in a path is written as"),
            ("~ada/file", "only ~/ stands for a home folder"),
            ("a\tb", "the path is empty, or contains a control character"),
        ]:
            for name in ("HOLDFAST_KEY_FILE", "HOLDFAST_CA", "HOLDFAST_CERTIFICATE"):
                self.assertIn(f"{name}: {cause}", self.refusal(**{name: path}))
        self.assertIn("HOLDFAST_KEY_FILE: cannot read", self.refusal(HOLDFAST_KEY_FILE="~/missing.key"))

    def test_an_address_at_which_no_node_can_answer_is_refused_at_the_start(self) -> None:
        self.file.write_text(KEY)
        for address in ("n1:71000", "n1:port", ":7100", "n1 n2"):
            self.assertIn("is not an address", self.refusal(HOLDFAST_ENDPOINTS=address), address)


class WaitsTest(unittest.TestCase):
    def setUp(self) -> None:
        clock = mock.patch("time.time", return_value=NOW.timestamp())
        clock.start()
        self.addCleanup(clock.stop)

    def test_a_wait_is_read_as_services_and_programs_write_it(self) -> None:
        waits: List[Wait] = [90, "90", " 90.0\r\n", "1m30s", "1.5m", "90000ms", timedelta(seconds=90)]
        waits += ["Sun, 01 Mar 2026 09:31:30 GMT", "2026-03-01T09:31:30Z", "2026-03-01 10:31:30+01:00"]
        for wait in [*waits, NOW + timedelta(seconds=90)]:
            for outcome in (Retry("busy", wait), Throttled("crm", wait, "busy")):
                self.assertEqual((outcome.report["after_ms"], outcome.report["message"]), (90_000, "busy"), wait)
        self.assertEqual(Retry("busy", "Sun, 01 Mar 2026 09:00:00 GMT").report["after_ms"], 0)

    def test_a_wait_that_could_be_misread_is_named_and_the_busy_service_is_not_called_at_once(self) -> None:
        waits: List[Wait] = ["1M", "1h30", "1772357490", "9:31", "2026-03-01 09:31", "01 Mar 2026 10:31 CET", "soon"]
        for wait in [*waits, NOW.replace(tzinfo=None), float("nan")]:
            slept = Cluster(lambda attempt: attempt.sleep(attempt.input), input=wait)
            slept.reports()
            for report in (Retry("busy", wait).report, Throttled("crm", wait, "busy").report, *slept.sent("report")):
                self.assertEqual(report["after_ms"], 60_000, wait)
                self.assertIn(repr(wait), report["message"])

    def test_without_the_header_a_limit_closes_for_a_minute_and_a_retry_follows_its_policy(self) -> None:
        missing: List[Optional[str]] = [None, ""]
        for header in missing:
            self.assertEqual(Throttled("crm", header, "busy").report["after_ms"], 60_000)
            self.assertEqual(Retry("busy", header).report, Retry("busy").report)

    def test_an_attempt_sleeps_for_a_wait_in_a_text(self) -> None:
        self.assertEqual(Cluster(lambda attempt: attempt.sleep("0.001")).reports(), ["done"])


class ErrorsTest(unittest.TestCase):
    def test_an_error_with_a_file_name_that_is_not_utf_8_is_reported_as_any_other(self) -> None:
        name = b"M\xfcller.pdf".decode(errors="surrogateescape")
        self.assertEqual(report_of(ValueError(name))["message"], "ValueError: M\ufffdller.pdf")
        self.assertEqual(report_of(Fail(name, name))["code"], "M\ufffdller.pdf")
        self.assertEqual(report_of(Throttled(name, 1, name))["outcome"], "throttled")

    def test_a_key_in_the_error_of_a_step_is_neither_printed_nor_reported(self) -> None:
        error = ValueError(f"refused: Bearer {KEY}")
        self.assertEqual(report_of(error)["message"], "ValueError: refused: Bearer hf_…")
        self.assertNotIn(KEY[3:20], log_of_error(error))


if __name__ == "__main__":
    unittest.main()
