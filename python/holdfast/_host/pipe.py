"""`Pipe`: the child process `holdfast-host`, and the frames with which it and this program call each other."""

import logging
import os
import shutil
import subprocess
import sysconfig
import threading
import weakref
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from itertools import count
from pathlib import Path
from time import CLOCK_MONOTONIC, clock_gettime
from typing import Any, Literal, TypedDict

from .._context import log, warn_once
from .._errors import Dropped, HostError, exception_of
from .._failures import details_in
from .._values import dumps, loads
from .._values.halves import paths_to_halves, well_formed
from .._workflow.guard import refuse_in_workflow
from . import wire
from .answers import Answer, AsyncAnswer, deliver
from .writer import Writer

PROTOCOL = 2
FEATURES: list[wire.Feature] = ["look_ahead", "reread", "shutting_down", "overdue", "processes", "builds"]
"""The additions to the protocol that this package needs."""
OLDEST_HOST = "0.6.0"
"""The first release whose host has all of them."""
HELLO_WITHIN_S = 20
# A longer first frame is the text of another program.
HELLO_BYTES_MAX = 1000
LENGTH_BYTES = 4
READ_BYTES = 64 * 1024

Handler = Callable[[Any, Any], None]
"""Gets the id and the fields of a call of the host, on the thread that reads. It must not wait."""
GuestErrorKind = Literal[
    "retry", "not_yet", "throttled", "fail", "crashed", "unreadable", "unrecorded", "unsure", "stopped"
]

_PACKAGE = Path(__file__).parents[1]
_pipes: "weakref.WeakSet[Pipe]" = weakref.WeakSet()


class Frame(TypedDict, total=False):
    """A call of this program, or its answer to a call of the host."""

    id: int
    call: wire.GuestCall
    answer: object
    error: wire.CallError
    read_key: bool


class _FrameOfHost(TypedDict, total=False):
    id: int
    call: wire.HostCall
    answer: object
    error: wire.CallError


def find_host() -> str:
    packaged = _PACKAGE / "holdfast-host"
    if path := os.environ.get("HOLDFAST_HOST") or (str(packaged) if packaged.exists() else shutil.which(packaged.name)):
        return path
    raise HostError(
        f"the program holdfast-host is neither in {packaged.parent} nor on the PATH; "
        "install the wheel of Holdfast for this platform, or set HOLDFAST_HOST to the program"
    )


def _environment_of_host() -> dict[str, str] | None:
    """Names the program of the wheel `holdfast_server`, which is on the PATH only if its environment is activated."""
    if os.environ.get("HOLDFAST_BIN"):
        return None
    # The first folder is that of `pip install --target`.
    schemes = (sysconfig.get_preferred_scheme("prefix"), sysconfig.get_preferred_scheme("user"))
    folders = [_PACKAGE.parent / "bin", *(Path(sysconfig.get_path("scripts", one)) for one in schemes)]
    for folder in folders:
        if os.path.isfile(program := folder / "holdfast"):
            return {**os.environ, "HOLDFAST_BIN": str(program)}
    return None


class Pipe:
    def __init__(self, *, has_codec: bool, is_test: bool = False) -> None:
        refuse_in_workflow("a client")
        self.has_codec = has_codec
        self.is_test = is_test
        self.path = find_host()
        try:
            self.process = subprocess.Popen(
                [self.path], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, env=_environment_of_host()
            )
        except OSError as cause:
            raise HostError(f"the host {self.path} cannot be started: {cause.strerror}") from None
        self.is_open = True
        self.ended = Future[int]()
        """Gets the exit code of the host."""
        self.handlers: dict[str, Handler] = {
            "hello": lambda _, fields: self._calls.pop(self._hello.id).set_result(fields),
            "log": _log,
            "ping": lambda call, _: self.answer(call, {}),
        }
        self.between_reads: Callable[[], None] = lambda: None
        """Is called after the handlers of the frames that have arrived together. If it waits, call `start_reader`."""
        self.before_read: Callable[[], None] = lambda: None
        """Is called last, so that the threads which it wakes find the GIL free. It must not wait."""
        assert self.process.stdin, "it is a pipe"
        self._writer = Writer(self.process.stdin)
        self._output: Any = self.process.stdout
        self._ids = count()
        self._hello = Answer(next(self._ids))
        self._calls: dict[int, Answer | AsyncAnswer] = {self._hello.id: self._hello}
        self._arrived = deque[AsyncAnswer]()
        self._unread = bytearray()
        self._reading = threading.Lock()
        """The thread that has this lock reads, and calls the handlers."""
        self._last_read_s = clock_gettime(CLOCK_MONOTONIC)
        _pipes.add(self)
        self.start_reader()
        self._greet()

    def _greet(self) -> None:
        try:
            host: wire.HostCallHello = self._hello.result(HELLO_WITHIN_S)
            self.version = host["version"]
            if PROTOCOL not in host["protocols"]:
                problem = f"has version {self.version}, which does not speak protocol {PROTOCOL}"
            elif not set(FEATURES) <= set(host.get("features", ())):
                problem = f"has version {self.version}, but this package needs {OLDEST_HOST} or later"
            else:
                self.ask({"hello": {"protocol": PROTOCOL, "features": FEATURES}})
                return
        except (HostError, TimeoutError):
            problem = "does not answer as holdfast-host does"
        self.process.kill()
        raise HostError(f"the host {self.path} {problem}; use the host of this package, or correct HOLDFAST_HOST")

    def call(self, call: wire.GuestCall) -> Answer:
        answer = Answer(next(self._ids))
        self._send_call(call, answer)
        return answer

    def call_async(self, call: wire.GuestCall) -> AsyncAnswer:
        answer = AsyncAnswer(next(self._ids), self._arrived)
        self._send_call(call, answer)
        return answer

    def _send_call(self, call: wire.GuestCall, answer: Answer | AsyncAnswer) -> None:
        refuse_in_workflow("a client")
        frame = _encode({"id": answer.id, "call": call})
        self._calls[answer.id] = answer
        if threading.current_thread() is threading.main_thread():
            self._writer.send_soon(frame)
        else:
            self._writer.send(frame)
        if not self.is_open:
            self._fail_calls()

    def ask(self, call: wire.GuestCall) -> Any:
        return self.call(call).result()

    def abandon(self, answer: Answer | AsyncAnswer) -> None:
        """Lets the host stop working on a call that nothing waits for any more."""
        if answer.id in self._calls:
            self.call({"abandon": {"id": answer.id}})

    def answer(self, call: int | None, frame: Frame) -> None:
        if call is not None:
            self._writer.send(_encode({"id": call, **frame}))

    def kill(self) -> None:
        if self.is_open:  # a fork must not end the host of its parent
            self.process.kill()

    def start_reader(self) -> None:
        """Of several such threads, each ends when it finds that another one reads."""
        threading.Thread(target=self._read, name="holdfast-pipe", daemon=True).start()

    def time_without_reader_s(self) -> float:
        return 0 if self._reading.locked() else clock_gettime(CLOCK_MONOTONIC) - self._last_read_s

    def _read(self) -> None:
        with suppress(Dropped):  # the watchdog has given up on a turn in this thread
            while self._reading.acquire(False) and self._read_or_end():
                self._last_read_s = clock_gettime(CLOCK_MONOTONIC)
                self._reading.release()
                self.between_reads()

    def _read_or_end(self) -> bool:
        has_read = False
        try:
            has_read = self._read_frames()
        except ValueError:
            pass  # the host is another program
        finally:
            if not has_read:
                self._end()
        return has_read

    def _read_frames(self) -> bool:
        """Returns False at the end of the frames."""
        self.before_read()
        if self._arrived:
            deliver(self._arrived)
        # A buffered file has a lock that a fork may inherit locked, and it does not know the pipes of gevent.
        part = self._output.read(READ_BYTES)
        if not part:
            return False
        unread = self._unread
        unread += part
        while len(unread) >= LENGTH_BYTES:
            end = LENGTH_BYTES + int.from_bytes(unread[:LENGTH_BYTES], "big")
            if end > HELLO_BYTES_MAX and self._hello.id in self._calls:
                return False
            if end > len(unread):
                break
            self._dispatch(loads(unread[LENGTH_BYTES:end].decode()))
            del unread[:end]
        return True

    def _end(self) -> None:
        self.is_open = False
        self.process.kill()
        code = self.process.wait()
        self._output.close()
        self._writer.close()
        self._fail_calls()
        self.ended.set_result(code)

    def _dispatch(self, frame: _FrameOfHost) -> None:
        if "call" in frame:
            [(name, fields)] = frame["call"].items()
            self.handlers[name](frame.get("id"), fields)
        elif "error" in frame:
            error: dict[str, Any] = {**frame["error"], "details": details_in(frame["error"])}
            self._calls.pop(frame["id"]).set_exception(exception_of(**error))
        else:
            self._calls.pop(frame["id"]).set_result(frame.get("answer"))

    def _fail_calls(self) -> None:
        with suppress(KeyError):
            while True:
                _, answer = self._calls.popitem()
                answer.set_exception(
                    HostError(f"the host {self.path} has ended; a call may or may not have taken effect")
                )
        deliver(self._arrived)


def _log(_: None, line: wire.HostCallLog) -> None:
    log.log(logging.getLevelName(line["level"].upper()), "%s", line["text"])


def _encode(frame: Frame) -> bytes:
    text = dumps(frame)
    try:
        body = text.encode()
    except UnicodeEncodeError:
        body = text.encode(errors="replace")
        for path in paths_to_halves(frame):
            field = ".".join(well_formed(path).split(".")[-2:])
            warn_once('the text of %s has half of a character, which arrives as "?"', field)
    return len(body).to_bytes(LENGTH_BYTES, "big") + body


def error_frame(kind: GuestErrorKind, message: str) -> Frame:
    return {"error": {"kind": kind, "message": message}}


def _close_in_fork() -> None:
    """Two writers would mix their frames. A client in the new process starts a host of its own."""
    for pipe in list(_pipes):
        pipe.is_open = False
        pipe._writer.close_in_fork()
        pipe._output.close()


os.register_at_fork(after_in_child=_close_in_fork)
