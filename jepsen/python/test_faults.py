"""Short tests of Python workers under faults, for `make test-guest-faults`. They need `jepsen` beside HOLDFAST_BIN."""

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
ORDERS, PAYMENTS = ROOT / "jepsen/python/orders.py", ROOT / "python/examples/payments.py"


def jepsen(store: Path, *args: str) -> subprocess.CompletedProcess[str]:
    program = Path(os.environ["HOLDFAST_BIN"]).with_name("jepsen")
    env = {**os.environ, "PYTHONPATH": f"{ROOT / 'python'}:{PAYMENTS.parent}"}
    ended = subprocess.run([program, *args, "--store", store], env=env, capture_output=True, text=True, check=False)
    print(ended.stdout, ended.stderr)  # pytest shows it if the test fails
    return ended


def command_of(worker: Path) -> str:
    return shlex.join([sys.executable, str(worker)])


def test_a_proof_kills_leaders_hosts_and_guests_and_no_payment_is_lost_or_doubled(tmp_path: Path) -> None:
    ended = jepsen(
        tmp_path, "prove", "--worker", command_of(PAYMENTS), "--start", 'pay="{run}"', "--kills=12", "--json"
    )
    proof = json.loads(ended.stdout)
    assert (proof["verdict"], proof["worker_exits"]) == ("valid", 0)
    assert min(proof["leaders"], proof["hosts"], proof["guests"]) > 0
    assert proof["judged"]["effects"] == proof["runs"]


def test_orders_survive_leaders_hosts_and_guests_that_die_at_random_times(tmp_path: Path) -> None:
    worker = ["--worker-cmd", command_of(ORDERS), "--start", "order=null", "--workers=3", "--rate=6"]
    faults = ["--nemesis=kill-leader,kill-host,kill-guest", "--nemesis-interval=4s", "--duration=20s"]
    ended = jepsen(tmp_path, "run", *worker, *faults, "--require=kill-leader>=1,kill-host>=1,kill-guest>=1")
    assert ended.returncode == 0
    # A function that raises is tried again, so its run may still end well.
    logs = [log.read_text() for log in (tmp_path / "latest").glob("w*.log")]
    assert len(logs) == 3
    assert [log for log in logs if "Traceback" in log] == []


def bank_of_loops(store: Path, *args: str) -> subprocess.CompletedProcess[str]:
    worker = command_of(ROOT / "jepsen/python/bank_loops.py")
    return jepsen(store, "bank", "--worker-cmd", worker, "--nemesis=none", "--accounts=2", "--duration=5s", *args)


def violated(ended: subprocess.CompletedProcess[str]) -> set[str]:
    assert ended.returncode == 1
    return set(re.findall(r"^(B\d) .* violated$", ended.stdout, re.MULTILINE))


def test_the_bank_finds_the_keys_of_a_loop_that_move_after_a_restore(tmp_path: Path) -> None:
    assert violated(bank_of_loops(tmp_path, "--payments=deposit,pay,pay,pay", "--operator=restore")) >= {"B2", "B5"}


def test_the_bank_finds_the_money_that_a_step_creates_if_it_gives_up_on_a_request(tmp_path: Path) -> None:
    assert violated(bank_of_loops(tmp_path, "--payments=deposit,call", "--operator")) == {"B1", "B3"}


def test_no_move_lets_a_loop_carry_out_a_withdrawal_that_it_has_refused(tmp_path: Path) -> None:
    ended = bank_of_loops(tmp_path, "--payments=deposit,withdraw", "--operator=move", "--nemesis-interval=1s")
    assert ended.returncode == 0
    assert "may not move to account@v3" in ended.stderr
