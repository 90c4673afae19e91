"""Tells the host which processes an attempt starts and kills. The host finds and ends what they leave behind."""

import signal
import subprocess
import sys
from concurrent.futures import Future
from contextlib import suppress
from functools import cache, wraps
from threading import Thread
from typing import Any

from .._context import current_attempt
from .._host.pipe import Pipe

CAN_END_PROCESSES = sys.platform == "linux"
_ENDING_SIGNALS = {signal.SIGINT, signal.SIGTERM, signal.SIGKILL}


@cache
def watch_subprocesses() -> None:
    """The audit event of `Popen` comes before the process has an ID."""
    start, send_signal = subprocess.Popen.__init__, subprocess.Popen.send_signal

    @wraps(start)
    def start_and_note(self: Any, *args: Any, **options: Any) -> None:
        start(self, *args, **options)
        note_process(self.pid)

    @wraps(send_signal)
    def note_and_send_signal(self: Any, sig: int) -> None:
        if sig in _ENDING_SIGNALS and (attempt := current_attempt.get()) and self.poll() is None:
            attempt._helpers.killed.add(self.pid)
        send_signal(self, sig)

    subprocess.Popen.__init__ = start_and_note  # type: ignore[method-assign]
    subprocess.Popen.send_signal = note_and_send_signal  # type: ignore[method-assign]


def note_process(pid: int) -> None:
    attempt = current_attempt.get()
    if attempt and attempt._pipe.is_open and CAN_END_PROCESSES:
        attempt._pipe.call({"started_process": {"attempt": attempt._call, "pid": pid}})


def end_processes(pipe: Pipe, attempt: int, pids: list[int]) -> Future[None]:
    """Ends processes of an attempt with their descendants. If the host has died, another one does that."""
    ended = Future[None]()

    def end_without_host() -> None:
        with suppress(OSError):
            subprocess.run([pipe.path, "end", *map(str, pids)], stdin=subprocess.DEVNULL, check=False)
        ended.set_result(None)

    def on_answer(answer: Future[Any]) -> None:
        if answer.exception():
            Thread(target=end_without_host, name="holdfast", daemon=True).start()
        else:
            ended.set_result(None)

    pipe.call({"end_processes": {"attempt": attempt, "pids": pids}}).add_done_callback(on_answer)
    return ended
