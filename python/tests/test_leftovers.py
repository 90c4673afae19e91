"""Nothing that a failed attempt leaves in a thread or a process reaches the next one."""

import asyncio
import threading
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import create_engine, text
from sqlalchemy.orm import scoped_session, sessionmaker

import holdfast as hf
from holdfast.testing import Cluster
from support import PATIENCE_S, Node, output_of


@pytest.mark.parametrize("is_async", [False, True])
def test_a_scoped_session_of_a_failed_attempt_is_neither_committed_nor_keeps_its_lock(
    holdfast: Cluster, tmp_path: Path, is_async: bool
) -> None:
    engine = create_engine(f"sqlite:///{tmp_path}/shop.db?timeout={PATIENCE_S}")
    session = scoped_session(sessionmaker(engine))
    session.execute(text("CREATE TABLE rows (attempt)"))

    def insert(attempt: hf.Attempt) -> None:
        session.execute(text(f"INSERT INTO rows VALUES ({attempt.number})"))
        if attempt.number == 1:
            raise hf.TryAgain
        session.commit()

    async def in_thread(attempt: hf.Attempt) -> None:
        await asyncio.to_thread(insert, attempt)

    step = hf.Step[None, None]("insert", in_thread if is_async else insert)

    @hf.workflow
    async def order(cx: hf.Cx) -> None:
        await cx.step(step)

    output_of(holdfast, order, step)
    assert session.scalars(text("SELECT * FROM rows")).all() == [2]
    session.remove()
    engine.dispose()


def test_attempts_do_not_wait_for_the_threads_of_each_other(holdfast: Cluster) -> None:
    together = threading.Barrier(40, timeout=PATIENCE_S / 2)

    @hf.step(retry=hf.Retry.never())
    async def meet() -> int:
        return await asyncio.to_thread(together.wait)

    @hf.workflow
    async def all_meet(cx: hf.Cx) -> Any:
        return await asyncio.gather(*(cx.step(meet) for _ in range(40)))

    assert sorted(output_of(holdfast, all_meet, meet)) == list(range(40))


WORKER = """
import fcntl, multiprocessing, subprocess, anyio
from concurrent.futures import ProcessPoolExecutor
LOCK = Path(os.environ["FOLDER"], "lock")
SHELL = f"flock {LOCK} sleep 600; true"

def hold():
    with LOCK.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        time.sleep(2)

@hf.step(timeout=1)
async def work(how: str, attempt: hf.Attempt) -> bool:
    if attempt.number > 1:
        return LOCK.exists() and subprocess.run(["flock", "--wait", "0.2", LOCK, "true"]).returncode == 0
    if how == "subprocess":
        await (await asyncio.create_subprocess_shell(SHELL)).wait()
    elif how == "anyio":
        await anyio.to_thread.run_sync(hold)
    elif how == "pool":
        await asyncio.get_running_loop().run_in_executor(pool, hold)
    await asyncio.to_thread(subprocess.run, SHELL, shell=True)

@hf.workflow
async def job(cx: hf.Cx, how: str) -> bool:
    return await cx.step(work, how)

pool = ProcessPoolExecutor(1, multiprocessing.get_context("fork"))
pool.submit(int).result()
hf.serve(job, work, queue="jobs")
"""


def test_what_an_attempt_awaits_has_ended_before_the_next_attempt(node: Node) -> None:
    worker = node.serve(program := node.write(WORKER))
    for how in ("subprocess", "anyio", "pool"):
        assert node.run("job", how, how).result(PATIENCE_S), how
    blocked = node.run("job", "blocking", "blocking")
    assert worker.exit_code() == 70
    node.serve(program)
    assert blocked.result(PATIENCE_S)
