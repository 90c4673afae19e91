"""Stands between a guest and the real host, and records their frames: `tap HOST FILE`."""

import json
import os
import subprocess
import sys
import threading
from pathlib import Path
from typing import IO, Any

from .frames import Frame, encode, read_frames, write_frame

PERIODIC_CALLS = {"ping", "renew", "working", "clock", "log"}
"""Their number depends on how long a load takes."""
TAKE_TRAFFIC: Frame = {"test": {"call": {"take_traffic": {}}}}


def count_frames(file: Path) -> dict[str, int]:
    """Counts the calls between the two calls `take_traffic` of a recording, and their answers."""
    is_measuring = False
    calls = set[tuple[bool, int | None]]()
    functions = set[int]()
    counted = []
    for is_from_host, frame in map(json.loads, file.read_text().split("\n")[:-1]):
        if "call" not in frame:
            if (not is_from_host, frame["id"]) in calls:
                counted.append(frame)
            continue
        [(name, fields)] = frame["call"].items()
        if frame["call"] == TAKE_TRAFFIC:
            is_measuring = not is_measuring
        elif name == "drop":
            # Nothing waits for this call, so it may come after the end of the measurement.
            if fields["function"] in functions:
                counted.append(frame)
        elif is_measuring and name != "test" and name not in PERIODIC_CALLS:
            counted.append(frame)
            calls.add((is_from_host, frame.get("id")))
            if name == "turn":
                functions.add(fields["function"])
    return {"frames": len(counted), "frame_bytes": sum(len(encode(_normalized(frame))) for frame in counted)}


def _normalized(value: Any) -> Any:
    """Replaces what has another length on another machine: numbers, such as clocks and IDs, and paths of code."""
    if isinstance(value, dict):
        return {name: "" if name == "at" else _normalized(field) for name, field in value.items()}
    if isinstance(value, list):
        return [_normalized(item) for item in value]
    return 0 if type(value) in (int, float) else value


def main(program: str, file: str) -> None:
    host = subprocess.Popen([program], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    # The guest kills this process, so nothing may stay in a buffer.
    recording = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_APPEND)

    def forward(source: IO[bytes], target: IO[bytes]) -> None:
        for frame in read_frames(source):
            os.write(recording, json.dumps([source is host.stdout, frame]).encode() + b"\n")
            write_frame(target, frame)
        os._exit(0)  # the other thread waits for its pipe

    threading.Thread(target=forward, args=(sys.stdin.buffer, host.stdin)).start()
    threading.Thread(target=forward, args=(host.stdout, sys.stdout.buffer)).start()


if __name__ == "__main__":
    main(*sys.argv[1:])
