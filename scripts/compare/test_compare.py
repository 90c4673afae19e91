"""The order of turns, the arithmetic and the checks of the comparison, without any peer."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from . import table
from .languages import assign_loads
from .loads import Kind, Load
from .processes import Conditions, Failure, new_processes
from .python import callers
from .python.orders import new_order, total_cents
from .train_host import verify_counts
from .turns import Measurement, Series, Side, take_turns

LOAD = Load.parse("steps10x64")


def side(name: str, speeds: dict[int, list[float]]) -> Side:
    """It has these runs per second in its rounds, for each number of partitions."""

    def measure(_: Load, partitions: int) -> Measurement:
        speed = speeds[partitions].pop(0)
        return Measurement(speed, 1000 / speed, 2000 / speed)

    return Side(name, measure, list(speeds))


def order_of(*sides: Side, rounds: int) -> str:
    turns: list[str] = []
    take_turns(sides, LOAD, rounds, lambda _, series: turns.append(f"{series.side.name}{series.partitions}"))
    return " ".join(turns)


def best_of(*sides: Side) -> list[Series]:
    return take_turns(sides, LOAD, 3, lambda *_: None)


def test_the_sides_take_turns_and_each_round_reverses_the_order() -> None:
    sides = [side(name, {1: [2, 2, 2], 3: [1, 1, 1]}) for name in "AB"]
    assert order_of(*sides, rounds=3) == "A1 B1 A3 B3 B3 A3 B1 A1 A1 B1 A3 B3"


def test_a_side_gets_more_partitions_while_it_gains_and_keeps_its_two_best_numbers() -> None:
    loses = side("A", {1: [2, 2], 3: [1, 1], 8: [], 24: []})
    gains = side("B", {1: [1], 3: [2], 8: [4, 4], 24: [3, 3]})
    assert order_of(loses, gains, side("C", {1: [1, 1]}), rounds=2) == "A1 B1 C1 A3 B3 B8 B24 B24 A3 C1 B8 A1"


def test_one_lucky_measurement_does_not_decide_the_number_of_partitions() -> None:
    (best,) = best_of(side("A", {1: [5, 5, 5], 3: [90, 4, 4]}))
    assert best.partitions == 1


def test_the_table_has_medians_with_their_ranges_and_compares_within_rounds() -> None:
    best = best_of(side("A", {1: [100, 900, 200]}), side("B", {3: [200, 100, 50]}))
    assert [row.replace("\N{EN DASH}", "-") for row in table.rows(LOAD, best)] == [
        "| steps10x64 | A | 1 | 2,000 (1,000-9,000) steps/s | 5.0 | 10.0 |  |",
        "| steps10x64 | B | 3 | 1,000 (500-2,000) steps/s | 10.0 | 20.0 | 2.00 (0.50-9.00) |",
    ]


def test_a_request_counts_once_however_many_counters_there_are() -> None:
    (row,) = table.rows(Load.parse("counter1000x8"), best_of(side("A", {1: [7, 7, 7]})))
    assert "| 7 (7\N{EN DASH}7) requests/s |" in row


def test_the_callers_report_their_rate_and_percentiles() -> None:
    assert callers.summarize(range(200, 0, -1), secs=4) == Measurement(runs_per_s=50, p50_ms=100, p99_ms=198)


def test_a_wrong_output_ends_the_comparison() -> None:
    with pytest.raises(Failure, match="returned 44 instead of 45"):
        asyncio.run(callers.Runs(LOAD, lambda *_: asyncio.sleep(0, 44)).measure(secs=60))


def test_a_counter_that_loses_a_request_ends_the_comparison() -> None:
    counters = callers.Counters(Load.parse("counter1x2"), lambda _: asyncio.sleep(0.01, 1))
    with pytest.raises(Failure, match="counter-0 has lost or repeated a request"):
        asyncio.run(counters.measure(secs=1))


def test_a_run_with_orders_has_to_return_the_sum_of_all_their_lines() -> None:
    assert Load.parse("orders3x1").output == sum(total_cents(new_order(number)) for number in range(3))


def test_a_side_gets_no_turn_at_a_load_that_it_lacks() -> None:
    assert order_of(side("A", {1: [1]}), replace(side("B", {1: [1]}), lacks=[Kind.STEPS]), rounds=1) == "A1"


def test_each_language_gets_the_loads_that_it_has_and_no_load_is_dropped() -> None:
    names = ["payload1x1", "orders1x1"]
    payload, orders = map(Load.parse, names)
    assert assign_loads(["rust", "python"], names) == {"rust": [payload], "python": [orders]}
    with pytest.raises(Failure, match="orders1x1 does not exist in rust"):
        assign_loads(["rust"], names)


def test_a_backlog_has_a_rate_and_the_memory_of_the_largest_node() -> None:
    output = '{"bench": "backlog", "rss_mib": [150, 152, 149]}\n{"bench": "draining", "runs_per_s": 7}'
    (row,) = table.rows(Load.parse("backlog1000x4"), [Series(side("A", {}), 1, [Measurement.parse_backlog(output)])])
    assert "| 7 (7\N{EN DASH}7) runs/s, 152 MiB in a node |  |  |" in row


def test_one_host_without_counts_ends_the_training(tmp_path: Path) -> None:
    (tmp_path / "host-1.profraw").write_text("counts")
    verify_counts(tmp_path)
    (tmp_path / "host-2.profraw").touch()
    with pytest.raises(Failure, match="no counts"):
        verify_counts(tmp_path)


def test_a_failed_run_ends_the_comparison() -> None:
    with pytest.raises(Failure, match="runs have failed"):
        Measurement.parse('{"runs_per_s": 9, "p50_ms": 1, "p99_ms": 2, "errors": 1}')


def test_a_server_that_exits_ends_the_comparison_with_its_log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("os.sync", lambda: None)  # It would wait for the files of other tests.
    expected = "node has exited with status 3\nnode: no space"
    with pytest.raises(Failure, match=expected), new_processes(Conditions(tmp_path, 1, 1), {}) as processes:
        processes.start("node", ["sh", "-c", "echo no space; exit 3"])
        processes.wait_until("it answers", lambda: False)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("name", ["steps10", "steps10x0", "naps1x1", "children10x2", "backlog1000x1", "backlog9x4"])
def test_a_load_that_cannot_be_measured_is_refused(name: str) -> None:
    with pytest.raises(Failure, match="write"):
        Load.parse(name)
