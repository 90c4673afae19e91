"""`Pipe`: the child process `holdfast-host`, and the frames with which it and this program call each other."""

import logging
import os
import select
import shutil
import subprocess
import sysconfig
import threading
import weakref
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from itertools import count
from pathlib import Path
from queue import SimpleQueue
from typing import Any, Literal, TypedDict

from .._context import log, warn_once
from .._errors import HostError, exception_of
from .._failures import details_in
from .._values import dumps, loads
from .._values.halves import paths_to_halves, well_formed
from .._workflow.guard import refuse_in_workflow
from . import wire

PROTOCOL = 2
FEATURES: list[wire.Feature] = ["look_ahead", "shutting_down"]
"""The additions to the protocol that this package uses if its host has them."""
HELLO_WITHIN_S = 20
# A longer first frame is the text of another program.
HELLO_BYTES_MAX = 1000
LENGTH_BYTES = 4
READ_BYTES = 64 * 1024
# A guest is busy, and writes its answers in batches, if one of its last reads has had more than two frames.
FRAMES_OF_CALM_READ = 2
CALM_AFTER_READS = 20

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


class Answer(Future[Any]):
    """The answer to one call. Nothing cancels it, because the thread that reads will set it."""

    def __init__(self, id: int) -> None:
        super().__init__()
        self.id = id
        self.set_running_or_notify_cancel()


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
        self.after_frames: Callable[[], None] = lambda: None
        """Is called after the handlers of all frames that have arrived together. It must not wait."""
        self._input: Any = self.process.stdin
        self._output: Any = self.process.stdout
        self._ids = count()
        self._hello = Answer(next(self._ids))
        self._calls = {self._hello.id: self._hello}
        self._unsent = SimpleQueue[bytes]()
        self._writing = threading.Lock()
        self._calm_reads = 0
        _pipes.add(self)
        for work in (self._read, self._write):
            threading.Thread(target=work, name="holdfast-pipe", daemon=True).start()
        self._choose_protocol()

    def _choose_protocol(self) -> None:
        try:
            host: wire.HostCallHello = self._hello.result(HELLO_WITHIN_S)
            self.version = host["version"]
            if PROTOCOL in host["protocols"]:
                features = [feature for feature in FEATURES if feature in host.get("features", ())]
                self.ask(
                    {"hello": {"protocol": PROTOCOL, "features": features} if features else {"protocol": PROTOCOL}}
                )
                return
            problem = f"has version {self.version}, which does not speak protocol {PROTOCOL}"
        except (HostError, TimeoutError):
            problem = "does not answer as holdfast-host does"
        self.process.kill()
        raise HostError(f"the host {self.path} {problem}; use the host of this package, or correct HOLDFAST_HOST")

    def call(self, call: wire.GuestCall) -> Answer:
        refuse_in_workflow("a client")
        answer = Answer(next(self._ids))
        self._calls[answer.id] = answer
        self._send({"id": answer.id, "call": call})
        if not self.is_open:
            self._fail_calls()
        return answer

    def ask(self, call: wire.GuestCall) -> Any:
        return self.call(call).result()

    def abandon(self, answer: Answer) -> None:
        """Lets the host stop working on a call that nothing waits for any more."""
        if not answer.done():
            self.call({"abandon": {"id": answer.id}})

    def answer(self, call: int | None, frame: Frame) -> None:
        if call is not None:
            self._send({"id": call, **frame})

    def answer_directly(self, call: int | None, frame: Frame, *, may_wait: bool) -> None:
        """Like `answer`, but if no other frame follows soon, this thread writes it, which saves waking another one."""
        if call is None:
            return
        encoded = _encode({"id": call, **frame})
        if self._calm_reads < CALM_AFTER_READS or not self._unsent.empty() or not self._writing.acquire(blocking=False):
            return self._unsent.put(encoded)
        try:
            with suppress(OSError, ValueError):  # the host has ended
                if may_wait or self._has_room_for(encoded):
                    self._write_all(encoded)
                else:
                    self._unsent.put(encoded)
        finally:
            self._writing.release()

    def _has_room_for(self, frame: bytes) -> bool:
        """A pipe that is ready for writing takes `PIPE_BUF` bytes at once."""
        ready = select.poll()
        ready.register(self._input, select.POLLOUT)
        return len(frame) <= select.PIPE_BUF and bool(ready.poll(0))

    def kill(self) -> None:
        if self.is_open:  # a fork must not end the host of its parent
            self.process.kill()

    def _send(self, frame: Frame) -> None:
        self._unsent.put(_encode(frame))

    def _write(self) -> None:
        """Writes frames that are waiting together, because each write lets another thread take the interpreter."""
        with suppress(OSError):  # the thread that reads notices the end of the host
            while first := self._unsent.get():
                with self._writing:
                    others = [self._unsent.get() for _ in range(self._unsent.qsize())]
                    self._write_all(b"".join([first, *others]))
                if b"" in others:
                    break
        with suppress(OSError), self._writing:
            self._input.close()

    def _write_all(self, frames: bytes) -> None:
        unsent = memoryview(frames)
        while unsent:
            unsent = unsent[self._input.write(unsent) :]

    def _read(self) -> None:
        try:
            for body in self._frames():
                self._dispatch(loads(body.decode()))
        except ValueError:
            pass  # the host is another program
        finally:
            self.is_open = False
            self.process.kill()
            code = self.process.wait()
            self._output.close()
            self._unsent.put(b"")
            self._fail_calls()
            self.ended.set_result(code)

    def _frames(self) -> Iterator[bytearray]:
        """A buffered file has a lock that a fork may inherit locked, and it does not know the pipes of gevent."""
        unread = bytearray()
        while part := self._output.read(READ_BYTES):
            unread += part
            frames = 0
            while len(unread) >= LENGTH_BYTES:
                end = LENGTH_BYTES + int.from_bytes(unread[:LENGTH_BYTES], "big")
                if end > HELLO_BYTES_MAX and not self._hello.done():
                    return
                if end > len(unread):
                    break
                yield unread[LENGTH_BYTES:end]
                del unread[:end]
                frames += 1
            self._calm_reads = self._calm_reads + 1 if frames <= FRAMES_OF_CALM_READ else 0
            self.after_frames()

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
        pipe._input.close()
        pipe._output.close()


os.register_at_fork(after_in_child=_close_in_fork)
