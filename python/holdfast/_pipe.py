"""`Pipe`: the child process `holdfast-host`, and the frames with which it and this program call each other."""

import json
import logging
import os
import shutil
import subprocess
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from itertools import count
from pathlib import Path
from queue import SimpleQueue
from typing import Any

from ._errors import ClientError, Fail, HostError, RunFailed, Stopped, TryAgain
from ._guard import log, refuse_in_workflow
from ._values import dumps

PROTOCOL = 1
HELLO_WITHIN_S = 20

Handler = Callable[[Any, dict[str, Any]], None]
"""Gets the id and the fields of a call of the host, on the thread that reads. It must not wait."""

_pipes: "weakref.WeakSet[Pipe]" = weakref.WeakSet()


def find_host() -> str:
    packaged = Path(__file__).with_name("holdfast-host")
    if path := os.environ.get("HOLDFAST_HOST") or (str(packaged) if packaged.exists() else shutil.which(packaged.name)):
        return path
    raise HostError(
        f"the program holdfast-host is neither in {packaged.parent} nor on the PATH; "
        "install the wheel of Holdfast for this platform, or set HOLDFAST_HOST to the program"
    )


class Pipe:
    def __init__(self) -> None:
        refuse_in_workflow("a client")
        self.path, self.ended = find_host(), Future[int]()
        try:
            self.process = subprocess.Popen([self.path], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        except OSError as cause:
            raise HostError(f"the host {self.path} cannot be started: {cause.strerror}") from None
        self._input: Any = self.process.stdin
        self._output: Any = self.process.stdout
        self._calls: dict[int, Future[Any]] = {0: (hello := Future[Any]())}
        self._ids, self._unsent, self.is_open = count(1), SimpleQueue[bytes](), True
        self.handlers: dict[str, Handler] = {
            "hello": lambda _, fields: self._calls.pop(0).set_result(fields),
            "log": lambda _, line: log.log(logging.getLevelName(line["level"].upper()), "%s", line["text"]),
            "ping": lambda call, _: self.answer(call, {}),
        }
        _pipes.add(self)
        for work in (self._read, self._write):
            threading.Thread(target=work, name="holdfast-pipe", daemon=True).start()
        self._check_version(hello)

    def _check_version(self, hello: Future[Any]) -> None:
        try:
            host = hello.result(HELLO_WITHIN_S)
            self.version: str = host["version"]
            if PROTOCOL in host["protocols"]:
                return
            problem = f"has version {self.version}, which does not speak protocol {PROTOCOL}"
        except (HostError, TimeoutError):
            problem = "does not answer as holdfast-host does"
        self.process.kill()
        raise HostError(f"the host {self.path} {problem}; use the host of this package, or correct HOLDFAST_HOST")

    def call(self, call: object) -> Future[Any]:
        refuse_in_workflow("a client")
        self._calls[id := next(self._ids)] = answer = Future[Any]()
        answer.set_running_or_notify_cancel()
        self._send({"id": id, "call": call})
        if not self.is_open:
            self._fail_calls()
        return answer

    def ask(self, call: object) -> Any:
        return self.call(call).result()

    def answer(self, call: int | None, frame: dict[str, Any]) -> None:
        if call is not None:
            self._send({"id": call, **frame})

    def _send(self, frame: dict[str, Any]) -> None:
        body = dumps(frame).encode(errors="replace")
        self._unsent.put(len(body).to_bytes(4, "big") + body)

    def _write(self) -> None:
        """Writes frames that are waiting together, because each write lets another thread take the interpreter."""
        with suppress(OSError), self._input:  # the thread that reads notices the end of the host
            while first := self._unsent.get():
                unsent = memoryview(first + b"".join([self._unsent.get() for _ in range(self._unsent.qsize())]))
                while unsent:
                    unsent = unsent[self._input.write(unsent) :]

    def kill(self) -> None:
        if self.is_open:  # a fork must not end the host of its parent
            self.process.kill()

    def _read(self) -> None:
        try:
            with open(self._output.fileno(), "rb", 65536, closefd=False) as frames:
                while size := int.from_bytes(frames.read(4), "big"):
                    if 0 in self._calls and size > 1000:
                        break  # this is no hello, but the text of another program
                    self._dispatch(json.loads(frames.read(size).decode()))
        except ValueError:
            pass  # the host has died in the middle of a frame, or is another program
        finally:
            self.is_open = False
            self.process.kill()
            code = self.process.wait()
            self._output.close()
            self._unsent.put(b"")
            self._fail_calls()
            self.ended.set_result(code)

    def _dispatch(self, frame: dict[str, Any]) -> None:
        if "call" in frame:
            [(name, fields)] = frame["call"].items()
            self.handlers[name](frame.get("id"), fields)
        elif "error" in frame:
            self._calls.pop(frame["id"]).set_exception(_exception(**frame["error"]))
        else:
            self._calls.pop(frame["id"]).set_result(frame.get("answer"))

    def _fail_calls(self) -> None:
        with suppress(KeyError):
            while True:
                error = HostError(f"the host {self.path} has ended; a call may or may not have taken effect")
                self._calls.popitem()[1].set_exception(error)


def error_frame(kind: str, message: str, **details: object) -> dict[str, Any]:
    return {"error": {"kind": kind, "message": message, **details}}


def _exception(kind: str, code: str, message: str) -> BaseException:
    if kind in ("fail", "run_failed"):
        return (Fail if kind == "fail" else RunFailed)(code, message)
    plain = {"stopped": Stopped, "retry": TryAgain, "timed_out": TimeoutError, "misfit": AssertionError}
    return plain[kind](message) if kind in plain else ClientError(kind, code, message)


def _close_in_fork() -> None:
    """Two writers would mix their frames. A client in the new process starts a host of its own."""
    for pipe in list(_pipes):
        pipe.is_open = False
        pipe._input.close()
        pipe._output.close()


os.register_at_fork(after_in_child=_close_in_fork)
