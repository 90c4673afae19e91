"""Drives Chromium for a test, through the pipes of its DevTools protocol."""

import json
import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import IO, Any


class Tab:
    def __init__(self, commands: IO[bytes], answers: IO[bytes]) -> None:
        self._commands = commands
        self._answers = answers
        self._ids = count(1)
        self._session: dict[str, str] = {}
        target = self.call("Target.createTarget", url="about:blank")
        self._session = self.call("Target.attachToTarget", **target, flatten=True)

    def call(self, method: str, **params: object) -> Any:
        id = next(self._ids)
        self._commands.write(
            json.dumps({"id": id, "method": method, "params": params, **self._session}).encode() + b"\0"
        )
        self._commands.flush()
        while (message := self._read()).get("id") != id:
            pass
        return message.get("result", {})

    def evaluate(self, script: str) -> Any:
        """Returns None if the script throws, as it does while the page loads."""
        return self.call("Runtime.evaluate", expression=script, returnByValue=True).get("result", {}).get("value")

    def _read(self) -> Any:
        message = bytearray()
        while (byte := self._answers.read(1)) != b"\0":
            assert byte, "Chromium has ended"
            message += byte
        return json.loads(message)


@contextmanager
def open_tab(profile: Path) -> Iterator[Tab]:
    # Chromium reads from the descriptor 3, and writes to 4.
    shell = ["sh", "-c", 'exec "$@" 3<&0 4>&1 >/dev/null 2>&1', "sh", os.environ.get("CHROMIUM", "chromium")]
    options = ["--headless", "--no-sandbox", "--remote-debugging-pipe", f"--user-data-dir={profile}"]
    offline = ["--disable-background-networking", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    pipe = subprocess.PIPE
    with subprocess.Popen([*shell, *options, *offline], stdin=pipe, stdout=pipe, start_new_session=True) as browser:
        try:
            assert browser.stdin and browser.stdout
            yield Tab(browser.stdin, browser.stdout)
        finally:
            os.killpg(browser.pid, signal.SIGKILL)
