"""Changes the guesses with which the host lets a replay look ahead, and counts the frames of each function."""

from collections.abc import Callable
from dataclasses import dataclass
from itertools import cycle, pairwise

import pytest

from holdfast._host import wire
from holdfast._worker.guest import Guest

Guesses = list[wire.Guess]


def _with_outcome_of_next(guesses: Guesses) -> Guesses:
    return [{**later, "name": own["name"], "occurrence": own["occurrence"]} for own, later in pairwise(guesses)]


CHANGES: dict[str, Callable[[Guesses], Guesses]] = {
    "unchanged": lambda guesses: guesses,
    "wrong outcomes": _with_outcome_of_next,
    "none": lambda _: [],
    # A guest stops at an operation that was not requested yet, so only neighbours change places.
    "wrong order": lambda guesses: [*guesses[1::-1], *guesses[2:]],
}


@dataclass
class Watched:
    """One execution of a workflow function."""

    is_check: bool
    change: Callable[[Guesses], Guesses] | None = None
    frames: int = 0


def change_guesses(monkeypatch: pytest.MonkeyPatch, *changes: str) -> list[Watched]:
    """The replays in later clusters get these changes in turn. The list gets each function that is started."""
    on_turn, upcoming = Guest._on_turn, cycle(changes)
    functions: dict[tuple[Guest, int], Watched] = {}
    started: list[Watched] = []

    def on_changed_turn(guest: Guest, call: int, fields: wire.HostCallTurn) -> None:
        key = guest, fields["function"]
        if start := fields["event"].get("start"):
            functions[key] = Watched(start["is_check"])
            started.append(functions[key])
        function = functions[key]
        function.frames += 1
        if "ahead" in fields:
            function.change = function.change or CHANGES[next(upcoming)]
            fields["ahead"] = function.change(fields["ahead"])
        on_turn(guest, call, fields)

    monkeypatch.setattr(Guest, "_on_turn", on_changed_turn)
    return started
