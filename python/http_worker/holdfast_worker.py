"""Executes steps of Holdfast workflows.

Copy this file into your project. It needs nothing but the standard library of Python 3.9.
"""

from __future__ import annotations

import codecs
import http.client
import json
import math
import os
import re
import ssl
import sys
import threading
import time
import traceback
from contextlib import suppress
from datetime import datetime, timedelta
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any, Callable, Dict, Iterable, List, Optional, Union
from urllib.parse import urlsplit

Json = Dict[str, Any]
Step = Callable[["Attempt"], Any]
# Seconds, a duration such as "1m30s", a point in time with its zone, or the value of the header `Retry-After`.
Wait = Union[float, str, timedelta, datetime]

POLL_SECONDS = 20.0
ANSWER_SECONDS = 10.0
SESSION_ENDED = "HF5004"
# A call that ends with one of these can be repeated at another node.
NO_ANSWER = (OSError, http.client.HTTPException, ValueError)
MILLISECONDS_MAX = 2**32 - 1
# Nodes store no more of an error, which may be a whole page.
MESSAGE_CHARACTERS_MAX = 2_000
# The failures that are printed in each period. During an outage, a worker may have thousands of them.
FAILURES_MAX = 100
FAILURES_SECONDS = 10.0
# The wait after a busy service has named a time that cannot be read, or has throttled a step and named none.
UNKNOWN_WAIT_SECONDS = 60.0
UNIT_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3_600, "d": 86_400, "w": 604_800}
NUMBER = r"[0-9]+(?:\.[0-9]+)?"
# A text that is an API key, or enough of one to be a secret.
SECRET = re.compile("hf_[0-9a-fA-F]{32,}")


def _without_keys(text: str) -> str:
    return SECRET.sub("hf_…", text)


def _log(text: str, details: str = "") -> None:
    """Writes all of it at once, so that other threads cannot split it. If stderr is closed, it is lost."""
    line = "".join(character if character.isprintable() else " " for character in text)
    with suppress(Exception):
        sys.stderr.write(_without_keys(f"holdfast: {line}\n{details}"))


class FailureLog:
    """Prints failures of steps, unless there are too many of them."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._period_began = -math.inf
        self._failures = 0

    def print(self, text: str, details: str = "") -> None:
        with self._lock:
            now = time.monotonic()
            if now - self._period_began >= FAILURES_SECONDS:
                self._period_began, self._failures = now, 0
            self._failures += 1
            failures = self._failures
        if failures <= FAILURES_MAX:
            _log(text, details)
        elif failures == FAILURES_MAX + 1:
            hint = "see `holdfast step list --retrying`"
            _log(f"many steps fail, so for a few seconds no more failures are listed here; {hint}")


# All workers of this program print to the same log.
failure_log = FailureLog()


def _parse_wait(text: str) -> Wait:
    """Reads the seconds and dates of `Retry-After`, and durations and times as Holdfast writes them."""
    if re.fullmatch(NUMBER, text):
        if float(text) >= 1e9:
            raise ValueError("it may be a Unix time; pass that as a datetime")
        return float(text)
    part = rf"({NUMBER}) *(ms|[smhdw]) *"  # `M` is no unit, because it could mean months
    if re.fullmatch(f"(?:{part})+", text):
        return sum(float(number) * UNIT_SECONDS[unit] for number, unit in re.findall(part, text))
    with suppress(ValueError, TypeError, OverflowError):
        if re.match("[0-9]{4}-[0-9]{2}-[0-9]{2}[T ]", text):
            return datetime.fromisoformat(text.replace("Z", "+00:00"))
        return parsedate_to_datetime(text)
    raise ValueError("use a form like 30, 250ms, 1m30s or 2026-03-01T09:30:00Z")


def _seconds(wait: Wait) -> float:
    """How long a wait is from now on. A time that another service has named may be over."""
    if isinstance(wait, str):
        return _seconds(_parse_wait(wait.strip()))
    if isinstance(wait, datetime):
        if wait.utcoffset() is None:
            raise ValueError("it has no time zone")
        return _seconds(wait.timestamp() - time.time())
    seconds = wait.total_seconds() if isinstance(wait, timedelta) else wait
    if math.isnan(seconds):
        raise ValueError("it is not a number")
    return max(float(seconds), 0)


def _read_wait(wait: Optional[Wait], message: object) -> tuple[int, object]:
    """The milliseconds of a wait, and the message for its report. An error here would retry the step at once."""
    try:
        if wait is None:
            raise ValueError("the service has named no time")
        seconds = _seconds(wait)
    except (ValueError, TypeError, OverflowError) as error:
        seconds = UNKNOWN_WAIT_SECONDS
        message = f"cannot wait for {wait!r:.80} ({error}), so the wait is {seconds:g} s: {message}"
    return round(min(seconds * 1000, MILLISECONDS_MAX)), message


def _reportable(text: str) -> str:
    """Python keeps bytes that are not UTF-8, as in some file names, as surrogates. Nodes refuse those."""
    return re.sub("[\ud800-\udfff]", "\ufffd", _without_keys(text)[:MESSAGE_CHARACTERS_MAX])


class Outcome(Exception):
    """Ends an attempt in another way than with an output."""

    def __init__(self, outcome: str, message: object, **details: Any) -> None:
        super().__init__(message)
        self.report: Json = {"outcome": outcome, "message": str(message), **details}


class Retry(Outcome):
    """The attempt failed, and the retry policy of the step decides. Every other exception has the same effect."""

    def __init__(self, message: object, after_seconds: Optional[Wait] = 0) -> None:
        after_ms, message = _read_wait(after_seconds or 0, message)
        super().__init__("retryable", message, after_ms=after_ms)


class NotYet(Outcome):
    """Nothing has failed: the step polls a condition that is not met yet, and is executed again after this time."""

    def __init__(self, after_seconds: Wait) -> None:
        super().__init__("not_yet", "not yet", after_ms=round(min(_seconds(after_seconds) * 1000, MILLISECONDS_MAX)))


class Fail(Outcome):
    """The step failed, and is not retried. The workflow sees the code."""

    def __init__(self, code: object, message: object) -> None:
        super().__init__("terminal", message, code=str(code))


class Throttled(Outcome):
    """Another service refuses calls for some time. Until then, no step under this limit begins."""

    def __init__(self, limit: str, after_seconds: Optional[Wait], message: object) -> None:
        after_ms, message = _read_wait(after_seconds, message)
        super().__init__("throttled", message, limit=str(limit), after_ms=after_ms)


class Stopped(Outcome):
    """The attempt has to stop: its result is not needed, or another worker gets the step."""

    def __init__(self) -> None:
        super().__init__("stopped", "")


def _report_output(output: Any) -> Json:
    try:
        json.dumps(output, allow_nan=False)
    except Exception as error:
        return _report_unrecorded(error)
    return {"outcome": "done", "output": output}


def _report_unrecorded(error: Exception) -> Json:
    """The step may have taken effect, so it is not repeated before a person has decided."""
    return {"outcome": "unsure", "message": f"its result cannot be recorded: {error}"}


def _describe_failure(report: Json, next_try: Optional[str]) -> Optional[str]:
    """Why an attempt failed, and what follows. The node has applied the retry policy, and says so in `next_try`."""
    outcome, error = report["outcome"], report.get("message", "")
    after = f"{report.get('after_ms', 0) / 1000:.10g} s"
    if outcome == "terminal":
        error, then = f"[{report.get('code', 'STEP_FAILED')}] {error}".rstrip(), "not retrying"
    elif outcome == "throttled":
        then = f"retrying after {after}, when limit {report.get('limit')} admits the step"
    elif outcome == "unsure":
        then = "the run is paused until a person decides"
    elif outcome == "retryable" and next_try:
        then = next_try
    elif outcome == "retryable" and report.get("after_ms"):
        then = f"retrying in {after} if its policy allows it"
    elif outcome == "retryable":
        then = "retrying if its policy allows it; `holdfast run explain` shows when"
    else:
        return None
    return f": {error}; {then}" if error.strip() else f"; {then}"


class Refused(Exception):
    """The cluster has refused a call, and would refuse it again."""

    def __init__(self, problem: Json) -> None:
        self.code: str = problem.get("code", "")
        detail = problem.get("detail", problem)
        super().__init__(f"[{self.code}] {detail}" if self.code else detail)


class Attempt:
    """One attempt at a step, a probe or an undo."""

    def __init__(self, worker: Worker, assignment: Json) -> None:
        self.lease: str = assignment["lease"]
        self.run_id: str = assignment["run_id"]
        self.step: str = assignment["step"]
        self.number: int = assignment["attempt"]
        self.fence = int(assignment["fence"])
        # The same for all attempts: another service can recognize a repeated call by it.
        self.idempotency_key: str = assignment["idempotency_key"]
        self.input: Any = assignment["input"]
        # What an earlier attempt has saved.
        self.saved: Any = assignment["saved"]
        self.stopped = threading.Event()
        self.is_undo: bool = assignment["purpose"] == "undo"
        timeout_ms: Optional[int] = assignment["timeout_ms"]
        self._ends = time.monotonic() + timeout_ms / 1000 if timeout_ms else math.inf
        self._worker = worker
        self._values_saved = 0

    def sleep(self, seconds: Wait) -> None:
        """Waits, and ends the attempt if it has to stop."""
        try:
            seconds = _seconds(seconds)
        except (ValueError, TypeError) as error:
            raise Retry("the attempt has ended instead of sleeping", seconds) from error
        left = self._ends - time.monotonic()
        if self.stopped.wait(min(seconds, left)):
            raise Stopped
        if seconds >= left:
            raise Retry("the attempt took longer than its timeout")

    def check(self) -> None:
        """Ends the attempt if it has to stop. Call this often in a long step."""
        self.sleep(0)

    def save(self, value: Any) -> None:
        """Saves a value for later attempts, such as the ID of a job that was just started elsewhere.

        If that is impossible, the step fails: another attempt would start the same job again.
        """
        self.check()
        self._values_saved += 1
        try:
            json.dumps(value, allow_nan=False)
            self._worker.save(self.lease, {"number": self._values_saved, "value": value})
        except Exception as error:
            if isinstance(error, Refused) and error.code == SESSION_ENDED:
                raise Stopped from error
            raise Fail("NOT_SAVED", f"the value cannot be saved: {error}") from error
        self.check()


def _variable(name: str) -> Optional[str]:
    """An empty variable counts as not set."""
    return os.environ.get(name) or None


def addresses() -> List[str]:
    """The URLs of the nodes in `HOLDFAST_ENDPOINTS`, where the scheme and the port may be missing."""
    endpoints = [endpoint.strip().rstrip("/") for endpoint in os.environ.get("HOLDFAST_ENDPOINTS", "").split(",")]
    endpoints = [endpoint for endpoint in endpoints if endpoint] or ["127.0.0.1"]
    has_certificates = _variable("HOLDFAST_CA") or _variable("HOLDFAST_CERTIFICATE")
    is_encrypted = has_certificates or any(endpoint.startswith("https://") for endpoint in endpoints)
    return [_checked(_url("https" if is_encrypted else "http", endpoint)) for endpoint in endpoints]


def _checked(url: str) -> str:
    """Refuses an address at which no node could ever answer."""
    if "@" in url or SECRET.search(url):
        raise ValueError("HOLDFAST_ENDPOINTS must not contain a password or a key; a key belongs in HOLDFAST_KEY")
    with suppress(ValueError):
        parts = urlsplit(url)
        if re.fullmatch(r"\S+", parts.hostname or "") and parts.port != 0:
            return url
    raise ValueError(f"HOLDFAST_ENDPOINTS: {url!r} is not an address; use a form like 10.0.0.1:7100 or [::1]:7100")


def _url(scheme: str, endpoint: str) -> str:
    if "://" in endpoint:
        return endpoint
    is_ipv6 = endpoint.count(":") > 1 and "[" not in endpoint
    host = f"[{endpoint}]" if is_ipv6 else endpoint
    has_port = ":" in host.rpartition("]")[2]
    return f"{scheme}://{host}" if has_port else f"{scheme}://{host}:7100"


def _path(name: str) -> Optional[str]:
    """The path in a variable. If something exists under exactly this name, the path stays as it is."""
    path = _variable(name)
    if not path or os.path.lexists(path):
        return path
    # Later errors would show the path, which is the secret.
    if SECRET.search(path):
        raise ValueError(f"{name} has to be the path of a file; a key belongs in HOLDFAST_KEY")
    if "-----BEGIN" in path:
        raise ValueError(f"{name} has to be the path of a file, and not its content")
    return _expand(name, path.strip())


def _expand(source: str, path: str) -> str:
    """Replaces `~`, `$NAME` and `${NAME}`, because systemd, Docker and Kubernetes set variables without a shell."""
    if not path or re.search(r"[\x00-\x1f\x7f-\x9f]", path):
        raise ValueError(f"{source}: the path is empty, or contains a control character")
    if re.match("~[^/]", path):
        raise ValueError(f"{source}: only ~/ stands for a home folder; write the whole path")

    def value_of(found: re.Match[str]) -> str:
        if found[0] == "${":
            raise ValueError(f"{source}: a variable in a path is written as $NAME or ${{NAME}}")
        name = "HOME" if found[0] == "~" else found[0].strip("${}")
        value = _variable(name)
        if not value:
            raise ValueError(f"{source}: the path needs the variable {name}, which is not set; write the whole path")
        return value

    return re.sub(r"^~|\$[A-Za-z_]\w*|\$\{(?:[A-Za-z_]\w*\})?", value_of, path, flags=re.ASCII)


def _parse_key(source: str, text: str) -> str:
    """The errors do not repeat the text, because it may be a damaged key."""
    key = text.replace("\ufeff", " ").strip()
    if not key:
        raise ValueError(f"{source}: there is no API key in it")
    if not re.fullmatch("hf_[0-9a-f]{64}", key):
        form = "an API key begins with hf_ and has 64 hexadecimal digits after that"
        raise ValueError(f"{source}: {form}; remove everything else")
    return key


def _read_key() -> Optional[str]:
    """The API key in `HOLDFAST_KEY`, or in the file that `HOLDFAST_KEY_FILE` names."""
    key = _variable("HOLDFAST_KEY")
    if key:
        return _parse_key("HOLDFAST_KEY", key)
    path = _path("HOLDFAST_KEY_FILE")
    if not path:
        return None
    try:
        content = Path(path).read_bytes()
    except OSError as error:
        raise type(error)(f"HOLDFAST_KEY_FILE: cannot read {path}: {error.strerror}") from None
    # PowerShell writes UTF-16.
    is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return _parse_key(path, content.decode("utf-16" if is_utf16 else "utf-8", "replace"))


def _certificate_changes() -> List[int]:
    """When the files with the certificates were changed."""
    certificate = _path("HOLDFAST_CERTIFICATE") or ""
    files = [_path("HOLDFAST_CA") or "", certificate, os.path.splitext(certificate)[0] + ".key"]
    return [os.stat(file).st_mtime_ns for file in files if os.path.exists(file)]


def _read_certificates() -> ssl.SSLContext:
    """The CA in `HOLDFAST_CA`, or else those of this machine, and the certificate of this program, if it has one."""
    ca, certificate = _path("HOLDFAST_CA"), _path("HOLDFAST_CERTIFICATE")
    try:
        context = ssl.create_default_context(cafile=ca)
        if certificate:
            with open(certificate, encoding="utf-8") as file:
                has_key = "PRIVATE KEY-----" in file.read()
            context.load_cert_chain(certificate, None if has_key else os.path.splitext(certificate)[0] + ".key")
    except (OSError, ValueError) as error:
        files = f"HOLDFAST_CA ({ca or 'not set'}) with HOLDFAST_CERTIFICATE ({certificate or 'not set'})"
        raise ValueError(f"cannot use {files}: {error}") from error
    return context


class Worker:
    """Executes the steps of a queue, each in a thread of its own. Each partition of the cluster has all slots."""

    def __init__(self, queue: str, steps: Dict[str, Step], slots: int = 1, partition: int = 1) -> None:
        self._queue = queue
        self._steps = steps
        self._slots = slots
        self._partition = partition
        self._partitions = 1
        self._nodes = addresses()
        self._node = 0
        self._key = _read_key()
        is_encrypted = any(node.startswith("https://") for node in self._nodes)
        self._certificate_changes = _certificate_changes()
        self._certificates = _read_certificates() if is_encrypted else None
        # Why the key or the certificates could not be read again. It is printed once.
        self._file_problem: Optional[str] = None
        self._session: Optional[str] = None
        self._heartbeat_seconds = 1.0
        self._lease_seconds = 0.0
        # When the worker sent the last heartbeat that was answered.
        self._confirmed = 0.0
        self._is_draining = False
        # Whether steps begin that are not in `_attempts` yet.
        self._is_starting = False
        self._attempts: Dict[str, Attempt] = {}
        # Notified when an attempt has ended, and when the worker has to shut down.
        self._changed = threading.Condition()

    def run(self) -> None:
        """Executes steps until the worker is drained. If the cluster refuses the worker, the exit code is 1."""
        try:
            self._run()
        except Refused as refused:
            _log(f"the node refused this worker: {refused}")
            sys.exit(1)

    def _run(self) -> None:
        self._register()
        others = []
        if self._partition == 1:
            for partition in range(2, self._partitions + 1):
                other = Worker(self._queue, self._steps, self._slots, partition)
                others.append(threading.Thread(target=other.run, daemon=True))
                others[-1].start()
        threading.Thread(target=self._send_heartbeats, daemon=True).start()
        threading.Thread(target=self._watch_leases, daemon=True).start()
        while not self._is_draining:
            self._start_steps()
        with self._changed:
            self._changed.wait_for(lambda: not self._attempts)
        if self._session:
            self._call("heartbeat", {"session": self._session, "leaving": True})
        for thread in others:
            thread.join()

    def save(self, lease: str, saved: Json) -> None:
        attempt = {"lease": lease, "saved": saved}
        reply = self._call("heartbeat", {"session": self._session, "attempts": [attempt]})
        self._stop(stop["lease"] for stop in reply["stop"])
        self._drain(reply["drain"])

    def _start_steps(self) -> None:
        """Waits until there are steps and free slots."""
        with self._changed:
            self._changed.wait_for(lambda: self._is_draining or len(self._attempts) < self._slots)
            leases = list(self._attempts)
        if self._is_draining:
            return
        session = self._session or self._register()
        request = {
            "session": session,
            "leases": leases,
            "free_slots": self._slots - len(leases),
            "wait_ms": round(POLL_SECONDS * 1000),
        }
        try:
            reply = self._call("lease", request, POLL_SECONDS + ANSWER_SECONDS)
            self._drain(reply["drain"])
            attempts = [Attempt(self, assignment) for assignment in reply["assignments"]]
            if attempts:
                self._begin(session, leases, attempts)
        except Refused as refused:
            self._end_session(session)
            if refused.code != SESSION_ENDED:
                raise
        except NO_ANSWER:
            self._node += 1  # The next call returns the steps again.

    def _begin(self, session: str, leases: List[str], attempts: List[Attempt]) -> None:
        """Starts new attempts. The cluster counts a step as begun once a heartbeat has named its lease."""
        with self._changed:
            if self._is_draining:
                return  # Other workers get the steps.
            self._is_starting = True
        try:
            # The response may have been on its way for long, so a heartbeat has to confirm the new leases.
            stops = self._renew(session, leases + [attempt.lease for attempt in attempts])
            with self._changed:
                for attempt in attempts:
                    if attempt.lease in stops:
                        attempt.stopped.set()
                    if not self._continue(attempt):
                        self._attempts[attempt.lease] = attempt
                        threading.Thread(target=self._execute, args=[attempt], daemon=True).start()
        finally:
            self._is_starting = False

    def _continue(self, new: Attempt) -> bool:
        """Whether the worker still executes this step, although it was silent for too long and had lost the lease."""
        for attempt in list(self._attempts.values()):
            if attempt.idempotency_key == new.idempotency_key:
                del self._attempts[attempt.lease]
                attempt.lease, attempt.stopped = new.lease, new.stopped
                self._attempts[new.lease] = attempt
                return True
        return False

    def _register(self) -> str:
        steps = {"queue": self._queue, "steps": list(self._steps), "slots": self._slots}
        registered = self._call("register", {**steps, "partition": self._partition})
        self._partitions = registered["partitions"]
        self._heartbeat_seconds = registered["heartbeat_ms"] / 1000
        self._lease_seconds = registered["lease_ms"] / 1000
        session: str = registered["session"]
        self._session = session
        return session

    def _end_session(self, session: str) -> None:
        """The worker was silent for too long. Its leases have ended, and it registers again."""
        if self._session == session:
            self._session = None
            self._stop(list(self._attempts))

    def _execute(self, attempt: Attempt) -> None:
        """Executes a step, and reports how the attempt has ended."""
        details = ""
        try:
            attempt.check()
            output = self._steps[attempt.step](attempt)
            report = _report_output(None if attempt.is_undo else output)
        except Outcome as outcome:
            report = outcome.report
        except BaseException as error:  # Also a step that calls `sys.exit` is over.
            details = traceback.format_exc()
            report = {"outcome": "retryable", "message": f"{type(error).__name__}: {error}"}
        try:
            self._report(attempt, report, details)
        finally:
            with self._changed:
                del self._attempts[attempt.lease]
                self._changed.notify_all()

    def _report(self, attempt: Attempt, report: Json, details: str = "") -> None:
        """The result is "accepted", "duplicate" or "stale". The worker forgets the attempt in each case."""
        texts = {field: _reportable(report[field]) for field in ("message", "code", "limit") if field in report}
        report = {**report, **texts}
        next_try: Optional[str] = None
        refusal: Optional[Refused] = None
        try:
            next_try = self._call("report", {"lease": attempt.lease, **report}).get("next_try")
        except Refused as refused:
            refusal = refused
        step = f"step {attempt.step} of run {attempt.run_id}"
        failure = _describe_failure(report, next_try)
        if failure:
            failure_log.print(f"{step} failed, attempt {attempt.number}{failure}", details)
        if refusal and report["outcome"] == "unsure":
            failure_log.print(f"the node refused the report on {step}, attempt {attempt.number}: {refusal}")
        elif refusal:
            # Without any report, the worker would get the same attempt again.
            self._report(attempt, _report_unrecorded(refusal))

    def _send_heartbeats(self) -> None:
        while True:
            time.sleep(self._heartbeat_seconds)
            # No more attempts begin then, so all of them are named.
            leaving = self._is_draining and not self._is_starting
            session, leases = self._session, list(self._attempts)
            if not leases or not session:
                continue
            try:
                self._stop(self._renew(session, leases, leaving))
            except Refused:
                self._end_session(session)  # The next call for steps says why.
            except NO_ANSWER:
                self._node += 1

    def _watch_leases(self) -> None:
        """Stops all attempts if no heartbeat is answered for too long, because other workers may get their steps."""
        while True:
            leases = list(self._attempts)
            left = self._confirmed + self._lease_seconds - time.monotonic()
            if left <= 0:
                self._stop(leases)
            time.sleep(left if left > 0 else self._heartbeat_seconds)

    def _renew(self, session: str, leases: List[str], leaving: bool = False) -> List[str]:
        """Extends the leases. Returns those whose attempts have to stop."""
        attempts = [{"lease": lease} for lease in leases]
        sent = time.monotonic()
        request = {"session": session, "attempts": attempts, "leaving": leaving}
        reply = self._send("heartbeat", request, self._lease_seconds / 2)
        self._confirmed = max(self._confirmed, sent)
        self._drain(reply["drain"])
        return [stop["lease"] for stop in reply["stop"]]

    def _stop(self, leases: Iterable[str]) -> None:
        for lease in leases:
            attempt = self._attempts.get(lease)
            if attempt:
                attempt.stopped.set()

    def _drain(self, drain: Optional[Json]) -> None:
        """Takes no more steps. Those that take longer than the grace period are stopped."""
        if not drain or self._is_draining:
            return
        with self._changed:
            self._is_draining = True
            self._changed.notify_all()
        if drain["grace_ms"]:
            timer = threading.Timer(drain["grace_ms"] / 1000, lambda: self._stop(list(self._attempts)))
            timer.daemon = True
            timer.start()

    def _call(self, name: str, body: Json, seconds: float = ANSWER_SECONDS) -> Json:
        """Repeats a call until a node answers it. That is safe for all calls."""
        failures = 0
        while True:
            try:
                return self._send(name, body, seconds)
            except NO_ANSWER as error:
                self._node += 1
                failures += 1
                if failures == len(self._nodes):
                    _log(f"no answer from {', '.join(self._nodes)}, trying again: {error}")
                time.sleep(0.2)

    def _read_files_again(self) -> None:
        """Uses keys and certificates that were replaced. While a file is incomplete, the old ones remain."""
        problem = None
        for read in (self._read_certificates_again, self._read_key_again):
            try:
                read()
            except (OSError, ValueError) as error:
                problem = f"{error}; this program keeps what it has"
        if problem and problem != self._file_problem:
            _log(problem)
        self._file_problem = problem

    def _read_key_again(self) -> None:
        self._key = _read_key() or self._key

    def _read_certificates_again(self) -> None:
        changes = _certificate_changes()
        if self._certificates and changes != self._certificate_changes:
            self._certificates = _read_certificates()
            self._certificate_changes = changes

    def _connect(self, seconds: float) -> http.client.HTTPConnection:
        node = urlsplit(self._nodes[self._node % len(self._nodes)])
        if node.scheme == "https":
            return http.client.HTTPSConnection(node.netloc, timeout=seconds, context=self._certificates)
        return http.client.HTTPConnection(node.netloc, timeout=seconds)

    def _send(self, name: str, body: Json, seconds: float) -> Json:
        self._read_files_again()
        headers = {"content-type": "application/json"}
        if self._key:
            headers["authorization"] = f"Bearer {self._key}"
        connection = self._connect(seconds)
        try:
            connection.connect()
            # A node that refuses a large request answers before it has read all of it, and closes the connection.
            with suppress(BrokenPipeError, ConnectionResetError):
                connection.request("POST", f"/api/v1/steps/{name}", json.dumps(body), headers)
            response = connection.getresponse()
            answer: Json = json.loads(response.read())
        finally:
            connection.close()
        if response.status == 200:
            return answer
        # The answer may be that of a proxy, which does not say whether the call can be repeated.
        if answer.get("retryable", response.status in (408, 429) or response.status >= 500):
            raise ConnectionError(answer.get("detail", answer))
        raise Refused(answer)
