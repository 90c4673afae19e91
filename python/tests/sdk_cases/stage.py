"""Plays a test case of the folder `sdk-cases` in a test cluster."""

import json
import os
from collections import defaultdict
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from programs import Steps, World, doubled, root_of, typed

import holdfast as hf
from guesses import CHANGES, change_guesses
from holdfast.testing import Cluster

FOLDER = Path(__file__).parents[3] / "tests/sdk-cases"
CASES = {name: case for file in sorted(FOLDER.glob("*.json")) for name, case in json.loads(file.read_text()).items()}


def vary_guesses(monkeypatch: pytest.MonkeyPatch) -> None:
    """The replays take turns with right, wrong and no guesses. `GUESSES` chooses one of these changes for all."""
    change_guesses(monkeypatch, *([os.environ["GUESSES"]] if "GUESSES" in os.environ else CHANGES))


class Stage:
    """A cluster with the workers of the test cases. It can play many, one after the other."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._worlds = defaultdict[str, World](World)
        steps = Steps(self._world_of, "")
        cluster.serve(steps.script(), steps.letters, typed, doubled, *steps.all, queue="main")
        cluster.serve(*Steps(self._world_of, "other ").all, queue="other")

    def _world_of(self, run: str) -> World:
        return self._worlds[root_of(run)]

    def play(self, id: str, case: dict[str, Any]) -> dict[str, Any]:
        """Runs the program of a test case, and returns what it can expect."""
        cluster, world = self._cluster, self._world_of(id)
        if "kill_worker_after" in case:
            cluster.crash_worker_after(hf.Step(case["kill_worker_after"]))
        if "fail_after" in case:
            cluster.fail_after(hf.Step(case["fail_after"]))
        begin = cluster.now()
        run = cluster.start(hf.Workflow[Any, Any](case["program"]), id, case["input"])
        requests = []
        for second, action in case.get("outside", []):
            cluster.advance(begin + timedelta(seconds=second) - cluster.now())
            if sent := act(cluster, run, world, action):
                requests.append(sent)
        try:
            end = {"output": run.result()}
        except hf.RunFailed as failed:
            end = (
                {"cancelled": True} if failed.code == "CANCELLED" else {"fails": failed.code, "details": failed.details}
            )
        children = sorted(cluster.runs(parent=id), key=lambda child: child["id"])
        return end | {
            "executions": list(world.executions),
            "executed": set(world.executions),
            "seconds": (cluster.now() - begin) // timedelta(seconds=1),
            "children": [child["status"].replace("_", " ") for child in children],
            "recorded": recorded(run),
            "replies": [outcome_of(sent) for sent in requests],
            "streams": {stream.name: pieces_of(run, stream.name) for stream in run.streams()},
        }


def act(cluster: Cluster, run: hf.Run[Any], world: World, action: object) -> hf.SentRequest[Any] | None:
    """Returns the request, if the action sends one."""

    def token_of(wait: str) -> Any:
        own = (one for one in cluster.waits() if root_of(one["run_id"]) == run.id)
        return world.tokens.get(wait) or next(one["token"] for one in own if one["signal"] == wait)

    match action:
        case {"answer": [wait, value]}:
            cluster.resolve(token_of(wait), json.loads(json.dumps(value, sort_keys=True)))  # as Rust sends it
        case {"reject": [wait, code]}:
            cluster.reject(token_of(wait), "no", code=code)
        case {"heartbeat": wait}:
            cluster.heartbeat(token_of(wait))
        case {"signal": [name, value]}:
            run.signal(hf.Signal[Any](name), value)
        case {"request": [name, input]}:
            return run.send_request(hf.Request[Any, Any](name), input)
        case _:
            run.cancel("not needed")
    return None


def outcome_of(sent: hf.SentRequest[Any]) -> Any:
    try:
        return sent.result()
    except hf.RequestRefused as refusal:
        details = {} if refusal.details is None else {"details": refusal.details}
        return {"refused": refusal.code, **details}
    except hf.RequestNotReceived:
        return "not received"
    except hf.RequestUnanswered:
        return "unanswered"


def pieces_of(run: hf.Run[Any], stream: str) -> list[Any]:
    batches = run.read(hf.Stream[Any](stream))
    return [piece for batch in batches for piece in (["retry", *batch.pieces] if batch.is_retry else batch.pieces)]


def recorded(run: hf.Run[Any]) -> list[Any]:
    """The outputs of steps, items and children, and the answers to waits, as the journal has them."""
    rows = run.journal()
    maps = [intent["entry"] for row in rows for intent in row["intents"] if intent["kind"] == "map"]
    outcomes = [outcome for row in rows for outcome in (row.get("items") or {}).get("outcomes", []) + row["outcomes"]]
    return [one["value"] for one in outcomes if one["entry"] not in maps and one.get("value") is not None]
