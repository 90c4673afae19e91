"""Which Rust tests are selected, and how many run at a time, with made-up counters of CPU time."""

from pathlib import Path
from unittest.mock import Mock

import pytest

import cpu_load
import run_tests
from cpu_load import CpuLoad, CpuTime
from run_tests import SLOTS, Program, has_room, select


@pytest.fixture
def load(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> CpuLoad:
    monkeypatch.setattr(cpu_load, "COUNTERS", tmp_path / "stat")
    monkeypatch.setattr(cpu_load, "MEASURE_FOR_S", 0)
    return CpuLoad()


def set_counters(user: int = 0, nice: int = 0, idle: int = 0, steal: int = 0) -> None:
    cpu_load.COUNTERS.write_text(f"cpu  {user} {nice} 0 {idle} 0 0 0 {steal} 0 0\n")


def uses_last_slot(load: CpuLoad) -> bool:
    test = Mock(slots=1)
    return has_room(test, [Mock(test=test)] * (SLOTS - 1), load)


def test_fewer_tests_run_until_the_machine_has_spare_time_again(load: CpuLoad) -> None:
    set_counters(user=40, idle=5, steal=55)
    assert not uses_last_slot(load)
    assert str(CpuTime.since_boot()) == "CPU 5% spare, 55% stolen"
    set_counters(user=50, idle=10, steal=55)
    assert uses_last_slot(load)


def test_work_at_a_low_priority_holds_back_no_test(load: CpuLoad) -> None:
    set_counters(user=50, nice=50)
    assert uses_last_slot(load)


def test_a_test_that_needs_all_slots_also_runs_on_a_saturated_machine(load: CpuLoad) -> None:
    set_counters(user=100)
    assert has_room(Mock(slots=SLOTS), [], load)


def test_a_system_without_counters_uses_all_slots(load: CpuLoad) -> None:
    assert uses_last_slot(load)
    assert str(CpuTime.since_boot()) == "CPU load unknown"


def test_a_test_that_is_taken_out_of_a_selection_is_among_the_others() -> None:
    program = Program("scheduler/stories", "", Path())
    quick, slow = (run_tests.Test(program, name) for name in ("quick", "slow"))
    texts = ["scheduler/stories", "!scheduler/stories slow"]
    assert select([quick, slow], texts) == [quick]
    assert select([quick, slow], ["--except", *texts]) == [slow]
