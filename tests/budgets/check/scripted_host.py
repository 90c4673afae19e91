"""A host without a cluster, which sends its guest the same frames each time: `scripted_host LOAD SIZE`.

It checks each answer, so that a guest which fails does not count as a fast one.
"""

import itertools
import sys
import time
from typing import Any

from .frames import Frame, read_frames, write_frame

WARM_UP = 30
"""The size with which each load runs first, so that Python has filled its caches and specialized its code."""
NOW_MS = 1_767_225_600_000
LEASE_MS = 60_000

frames = read_frames(sys.stdin.buffer)
ids = itertools.count(1)


def send(frame: Frame) -> None:
    write_frame(sys.stdout.buffer, frame)


def ask(call: Frame) -> Any:
    send({"id": next(ids), "call": call})
    while "working" in (frame := next(frames)).get("call", {}):
        send({"id": frame["id"]})
    assert "answer" in frame, f"the guest has answered {call} with {frame}"
    return frame["answer"]


def turn(function: int, event: Frame) -> Any:
    [action] = ask({"turn": {"function": function, "event": event, "now_ms": NOW_MS, "recorded": 0}})
    return action


def start_event(worker: int, workflow: str, **fields: object) -> Frame:
    constant = {"version": 1, "run": "run", "folded": None, "is_check": False, "schedule_zone": None}
    return {"start": {"worker": worker, "workflow": workflow, **constant, **fields}}


def play_run(worker: int, steps: int) -> None:
    function = next(ids)
    action = turn(function, start_event(worker, "steps", input=str(steps)))
    for _ in range(steps):
        attempt = {
            "worker": worker,
            "name": action["do"]["step"]["name"],
            "input": action["do"]["step"]["input"],
            "run": "run",
            "item": None,
            "number": 1,
            "key": f"{next(ids):032x}",
            "fence": str(next(ids)),
            "lease_end_ms": int(time.clock_gettime(time.CLOCK_MONOTONIC) * 1000) + LEASE_MS,
        }
        action = turn(function, {"ended": {"op": action["op"], "done": ask({"step": attempt})}})
    assert action["do"] == {"complete": {"output": str(steps)}}, action
    send({"call": {"drop": {"function": function}}})


def play_request(worker: int) -> None:
    function = next(ids)
    entity = {"state": '{"count":1}', "request": {"name": "add", "id": f"{function:032x}"}}
    action = turn(function, start_event(worker, "counter", input="1", entity=entity))
    assert action["do"] == {"handled": {"reply": "2", "state": '{"count":2}'}}, action
    send({"call": {"drop": {"function": function}}})


def play(worker: int, sizes: dict[str, int]) -> None:
    play_run(worker, sizes.get("step", 0))
    for _ in range(sizes.get("request", 0)):
        play_request(worker)
    for _ in range(sizes.get("backlog", 0)):
        play_run(worker, 1)


def main(load: str, size: str) -> None:
    send({"call": {"hello": {"protocols": [2], "version": "scripted"}}})
    for frame in frames:
        answer = None
        match frame["call"]:
            case {"hello": _} | {"connect": _}:
                pass
            case {"client": {"call": {"start": _}}}:
                answer = "key~0000"
            case {"serve": {"worker": worker}}:
                send({"call": {"registered": {"worker": worker}}})
                try:
                    play(worker, dict.fromkeys(("step", "request", "backlog"), WARM_UP))
                    play(worker, {load: int(size)})
                except Exception as error:
                    # If this process only ended, the guest would start it again.
                    return send({"id": frame["id"], "error": {"kind": "refused", "message": repr(error)}})
            case call:
                sys.exit(f"the scripted host does not know the call {call}")
        send({"id": frame["id"], "answer": answer})


if __name__ == "__main__":
    main(*sys.argv[1:])
