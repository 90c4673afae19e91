"""Nothing that a failed attempt leaves in a thread or a process reaches the next one."""

import asyncio
import os
import signal
import subprocess
import threading
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import create_engine, text
from sqlalchemy.orm import scoped_session, sessionmaker

import holdfast as hf
from holdfast.testing import Cluster
from support import PATIENCE_S, Node, output_of, until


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

def wait_and_kill(attempt):
    shell = subprocess.Popen(SHELL, shell=True)
    try:
        attempt.sleep(600)
    finally:
        shell.kill()

@hf.step(retry=hf.Retry(delay=0.01))
async def work(how: str, attempt: hf.Attempt) -> bool:
    if attempt.number > 1:
        return LOCK.exists() and subprocess.run(["flock", "--wait", "0.2", LOCK, "true"]).returncode == 0
    if how == "subprocess":
        await (await asyncio.create_subprocess_shell(SHELL)).wait()
    elif how == "finally":
        shell = await asyncio.create_subprocess_shell(SHELL)
        try:
            await shell.wait()
        finally:
            shell.kill()
            await shell.wait()
    elif how == "popen":
        await asyncio.to_thread(wait_and_kill, attempt)
    elif how == "own-timeout":
        await asyncio.to_thread(subprocess.run, SHELL, shell=True, timeout=2)
    elif how == "anyio":
        await anyio.to_thread.run_sync(hold)
    elif how == "pool":
        await asyncio.get_running_loop().run_in_executor(pool, hold)
    await asyncio.to_thread(subprocess.run, SHELL, shell=True)

@hf.workflow
async def job(cx: hf.Cx, how: str) -> bool:
    return await cx.step(work, how, timeout=1 if how != "own-timeout" and "NO_TIMEOUT" not in os.environ else None)

pool = ProcessPoolExecutor(1, multiprocessing.get_context("fork"))
pool.submit(int).result()
hf.serve(job, work, queue="jobs")
"""


def test_what_an_attempt_awaits_or_has_killed_has_ended_before_the_next_attempt(node: Node) -> None:
    node.serve(node.write(WORKER))
    for how in ("subprocess", "finally", "popen", "own-timeout", "anyio", "pool"):
        assert node.run("job", how, how).result(PATIENCE_S), how


@pytest.mark.parametrize("how", ["subprocess", "blocking"])
def test_the_processes_of_an_attempt_end_also_if_its_host_has_died(node: Node, how: str) -> None:
    worker = node.serve(program := node.write(WORKER), NO_TIMEOUT="yes")
    run = node.run("job", "job", how)
    until((node.folder / "lock").exists)
    os.kill(worker.hosts()[0], signal.SIGKILL)
    if how == "blocking":
        assert worker.exit_code() == 70
        node.serve(program)
    assert run.result(PATIENCE_S)


def test_a_server_that_a_failed_attempt_has_started_lives_on(holdfast: Cluster) -> None:
    servers: list[subprocess.Popen[bytes]] = []

    @hf.step
    def use_server() -> bool:
        if not servers:
            servers.append(subprocess.Popen(["sleep", "600"]))
            with subprocess.Popen(["sleep", "600"]) as other:
                other.kill()
            raise hf.TryAgain
        return servers[0].poll() is None

    @hf.workflow
    async def job(cx: hf.Cx) -> bool:
        return await cx.step(use_server)

    try:
        assert output_of(holdfast, job, use_server)
    finally:
        servers[0].kill()
        servers[0].wait()
