"""Lets a test play the host, and give a workflow function its turns."""

from collections.abc import Callable, Coroutine
from typing import Any

from holdfast._host import wire
from holdfast._workflow.function import Function

START: wire.EventStart = {
    "worker": 0,
    "workflow": "test",
    "version": 1,
    "run": "run",
    "input": "null",
    "folded": None,
    "is_check": False,
    "schedule_zone": None,
}


def function_of(main: Callable[[Function], Coroutine[Any, Any, None]]) -> Function:
    return Function(START, main, findings=None, has_codec=False)  # type: ignore[abstract]


def play_turn(
    function: Function, event: wire.Event, recorded: int = 0, values: dict[str, list[str | None]] | None = None
) -> list[wire.Action]:
    requests = function.turn({"function": 1, "event": event, "now_ms": 0, "recorded": recorded, "values": values or {}})
    assert isinstance(requests, list)
    return [request["do"] for request in requests]
