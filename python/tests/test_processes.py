"""The lives of a program and its host: they die, freeze, fork, reload and shut down, and nothing is lost."""

import asyncio
import json
import os
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from importlib import import_module
from pathlib import Path

import pytest

import holdfast as hf
from holdfast._host.pipe import Pipe
from holdfast._worker.worker import SAME_SIGNAL_WITHIN_S
from support import Node, Process, marked_line, until

# Its step notes each attempt in a file, and lasts until the file `go` exists.
GATED = """
    folder = Path(os.environ["FOLDER"])

    def note(text: str) -> None:
        with open(folder / "notes", "a") as notes:
            notes.write(text + "\\n")

    @hf.step
    def gated(checks: bool, attempt: hf.Attempt) -> str:
        note("begin")
        print('{"looks": "like a frame"}', end="\\0\\0\\0\\4")
        try:
            while not (folder / "go").exists():
                attempt.sleep(0.02) if checks else time.sleep(0.02)  # here
        finally:
            note("end")
        return os.environ.get("BUILD", "")

    @hf.workflow
    async def order(cx: hf.Cx, checks: bool) -> str:
        await cx.run("first", lambda: note("first"))
        return await cx.step(gated, checks)

    hf.serve(order, gated, queue="q", frozen_after=2, grace=60, if_stuck=os.environ.get("IF_STUCK", "exit"))
"""


def notes(node: Node) -> list[str]:
    file = node.folder / "notes"
    return file.read_text().split() if file.exists() else []


def begin_gated(node: Node, *, checks: bool = True) -> tuple[Process, hf.Run[str]]:
    worker = node.serve(node.write(GATED), BUILD="first")
    run = node.run("order", "run", checks)
    until(lambda: notes(node) == ["first", "begin"])
    return worker, run


def finish(node: Node, run: hf.Run[str]) -> str:
    (node.folder / "go").touch()
    return run.result(60)


def test_the_host_ends_with_its_program_and_another_worker_continues(node: Node) -> None:
    worker, run = begin_gated(node)
    worker.process.kill()
    until(lambda: not worker.hosts())
    node.serve(node.write(GATED), BUILD="second")
    assert (finish(node, run), notes(node)) == ("second", ["first", "begin", "begin", "end"])


def test_a_program_whose_host_dies_stops_its_steps_and_starts_another_host(node: Node) -> None:
    worker, run = begin_gated(node)
    os.kill(worker.hosts()[0], signal.SIGKILL)
    until(lambda: notes(node) == ["first", "begin", "end", "begin"])
    assert finish(node, run) == "first"
    assert "the host has ended with code -9, so another one starts" in worker.log()


def test_a_program_whose_codec_blocks_notices_the_end_of_its_host(node: Node) -> None:
    program = node.write("""
        class BlocksOnce:
            def encode(self, payload: bytes) -> bytes:
                if payload == b'"output"' and not (marker := Path(os.environ["FOLDER"], "blocked")).exists():
                    marker.touch()
                    time.sleep(600)
                return payload

            def decode(self, encoded: bytes) -> bytes:
                return encoded

        @hf.workflow
        async def order(cx: hf.Cx) -> str:
            return "output"

        hf.serve(order, queue="q", client=hf.Client(codec=BlocksOnce()))
    """)
    worker = node.serve(program)
    run = node.run("order", "run", None)
    until((node.folder / "blocked").exists)
    for host in worker.hosts():
        os.kill(host, signal.SIGKILL)
    until(lambda: run.status() == "completed")


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_a_step_that_outlasts_its_lease_ends_the_program_and_is_named(fault: int, node: Node) -> None:
    worker, _ = begin_gated(node, checks=False)
    os.kill(worker.hosts()[0], fault)
    assert worker.exit_code() == 70
    assert "step gated of run run did not stop before its lease ended" in worker.log()
    assert f"it is at {marked_line(node.folder / 'program.py')}" in worker.log()
    assert notes(node) == ["first", "begin"]


def test_an_async_step_that_blocks_the_loop_is_named_and_not_the_step_that_it_keeps_from_stopping(node: Node) -> None:
    program = node.write("""
        is_waiting = asyncio.Event()

        @hf.step
        async def innocent() -> None:
            is_waiting.set()
            await asyncio.sleep(60)

        @hf.step
        async def guilty() -> None:
            await is_waiting.wait()
            time.sleep(60)  # here

        @hf.workflow
        async def order(cx: hf.Cx) -> None:
            await asyncio.gather(cx.step(innocent), cx.step(guilty))

        hf.serve(order, innocent, guilty, queue="q")
    """)
    worker = node.serve(program)
    node.run("order", "run")
    blocks = f"step guilty of run run blocks the event loop of all async steps at {marked_line(program)}"
    worker.wait_for(f"holdfast: {blocks}")
    os.kill(worker.hosts()[0], signal.SIGKILL)
    assert worker.exit_code() == 70
    assert f"this worker ends, because {blocks}" in worker.log()


def test_a_step_that_times_out_is_not_repeated_while_its_thread_runs(node: Node) -> None:
    events: list[str] = []

    def pay() -> None:
        events.append("begin")
        threading.Event().wait(0.8)
        events.append("end")

    @hf.step(timeout=0.1, retry=hf.Retry(max_attempts=2, delay=0.001, then="fail"))
    async def slow() -> None:
        await asyncio.to_thread(pay)

    @hf.workflow
    async def paying(cx: hf.Cx) -> None:
        await cx.step(slow)

    with hf.Worker(paying, slow, queue="q", client=node.client, if_stuck="go_on"), pytest.raises(hf.RunFailed):
        try:
            node.client.start(paying, "run").result(60)
        finally:
            assert events == ["begin", "end"] * (len(events) // 2)


def test_a_program_may_choose_to_go_on_beside_a_step_that_does_not_stop(node: Node) -> None:
    worker = node.serve(node.write(GATED), IF_STUCK="go_on")
    run = node.run("order", "run", False)
    until(lambda: "begin" in notes(node))
    os.kill(worker.hosts()[0], signal.SIGKILL)
    until(lambda: notes(node) == ["first", "begin", "begin"])
    assert finish(node, run) == ""


def test_the_host_of_a_frozen_program_ends_so_that_others_get_its_runs(node: Node) -> None:
    worker, run = begin_gated(node)
    worker.process.send_signal(signal.SIGSTOP)
    node.serve(node.write(GATED), BUILD="second")
    assert finish(node, run) == "second"
    worker.process.send_signal(signal.SIGCONT)
    worker.wait_for("connected to", times=2)


def test_a_program_that_thaws_begins_no_step_that_it_was_sent_while_it_was_frozen(node: Node) -> None:
    worker = node.serve(node.write(GATED))
    worker.process.send_signal(signal.SIGSTOP)

    @hf.workflow
    async def caller(cx: hf.Cx) -> str:
        return await cx.step(hf.Step[bool, str]("gated"), True, queue="q")

    with hf.Worker(caller, queue="callers", client=node.client):
        run = node.client.start(caller, "run")
        until(lambda: not worker.hosts())
        node.serve(node.write(GATED), BUILD="second")
        assert finish(node, run) == "second"
    worker.process.send_signal(signal.SIGCONT)
    worker.wait_for("connected to", times=2)
    assert notes(node) == ["begin", "end"]


def test_a_worker_tries_again_if_its_next_host_does_not_start(node: Node) -> None:
    (host := node.folder / "holdfast-host").symlink_to(os.environ["HOLDFAST_HOST"])
    worker = node.serve(node.write(GATED), HOLDFAST_HOST=str(host))
    host.rename(away := node.folder / "away")
    os.kill(worker.hosts()[0], signal.SIGKILL)
    worker.wait_for("cannot be started")
    away.rename(host)
    worker.wait_for("connected to", times=2)


def test_a_worker_that_the_cluster_refuses_says_why_and_ends(node: Node) -> None:
    worker = node.start(program := node.write('hf.serve(hf.Step("one", lambda: 1), queue="")  # here'))
    assert worker.exit_code() == 1
    assert f"the worker at {marked_line(program)} has ended: [HF" in worker.log() and "Traceback" not in worker.log()


def test_a_step_that_keeps_the_interpreter_for_longer_than_a_lease_keeps_its_lease(node: Node) -> None:
    program = """
        import ctypes

        @hf.step
        def compute(_: None, attempt: hf.Attempt) -> int:
            ctypes.PyDLL(None).sleep(7)  # as a call of pandas does, it lets no other thread run
            attempt.check()
            return attempt.number

        @hf.workflow
        async def order(cx: hf.Cx) -> int:
            return await cx.step(compute)

        hf.serve(order, compute, queue="q")
    """
    worker = node.serve(node.write(program))
    assert node.run("order", "run").result(60) == 1
    assert worker.log().count("\n") == 1, "it has only connected"


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_to_the_whole_group_lets_the_steps_end(stop: int, node: Node) -> None:
    worker, run = begin_gated(node)
    os.killpg(worker.process.pid, stop)
    worker.wait_for("ends once its steps have ended (1 running)")
    (node.folder / "go").touch()
    assert worker.exit_code() == 0 and not worker.hosts()
    assert (run.result(60), notes(node)) == ("first", ["first", "begin", "end"])


def test_a_signal_that_the_system_gives_to_another_thread_stops_the_worker(node: Node) -> None:
    """Linux does so, for example, while the threads of a frozen process continue."""
    catches = "import signal, threading; signal.pthread_kill(threading.get_ident(), signal.SIGTERM)"
    worker = node.serve(node.write(GATED.replace('note("begin")', catches)), BUILD="first")
    run = node.run("order", "run", True)
    worker.wait_for("ends once its steps have ended (1 running)")
    assert (finish(node, run), worker.exit_code()) == ("first", 0)


def test_a_second_signal_stops_the_steps_at_once(node: Node) -> None:
    worker, _ = begin_gated(node)
    worker.process.terminate()
    worker.wait_for("ends once its steps have ended (1 running)")
    threading.Event().wait(SAME_SIGNAL_WITHIN_S)
    worker.process.terminate()
    assert worker.process.wait(30) == 0
    assert notes(node)[-1] == "end"


def test_two_signals_in_the_same_moment_count_as_one(node: Node) -> None:
    twice = "import signal; os.kill(os.getpid(), signal.SIGINT); os.kill(os.getpid(), signal.SIGTERM); time.sleep(1.5)"
    worker = node.serve(node.write(GATED.replace('note("begin")', f"{twice}; attempt.check()")), BUILD="first")
    (node.folder / "go").touch()
    run = node.run("order", "run", True)
    assert (worker.exit_code(), run.status()) == (0, "completed")


def test_a_fork_ends_at_a_signal_that_comes_right_after_its_start(node: Node) -> None:
    program = """
        import multiprocessing
        os.register_at_fork(after_in_child=lambda: time.sleep(0.3))  # the signal comes meanwhile

        @hf.step
        def forks() -> int | None:
            process = multiprocessing.get_context("fork").Process(target=time.sleep, args=[5])
            process.start()
            process.terminate()
            process.join()
            return process.exitcode

        @hf.workflow
        async def order(cx: hf.Cx) -> int | None:
            return await cx.step(forks)

        hf.serve(order, forks, queue="q")
    """
    node.serve(node.write(program))
    assert node.run("order", "run").result(60) == -signal.SIGTERM


@pytest.mark.parametrize("library", ["asyncio", "uvloop"])
@pytest.mark.parametrize("prefix", ["program", None])
def test_a_step_uses_the_default_executor_if_the_program_has_set_one(
    node: Node, library: str, prefix: str | None
) -> None:
    new_loop = import_module(library).new_event_loop

    @hf.step
    async def name_thread() -> str:
        return (await asyncio.to_thread(threading.current_thread)).name

    @hf.workflow
    async def order(cx: hf.Cx) -> str:
        return await cx.step(name_thread)

    async def main() -> str:
        if prefix:
            asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(thread_name_prefix=prefix))
        await asyncio.to_thread(int)  # otherwise the loop creates its own one now
        async with hf.Worker(order, name_thread, queue="q", client=node.client):
            return await asyncio.to_thread(lambda: node.client.start(order, "run").result(60))

    with asyncio.Runner(loop_factory=new_loop) as runner:
        assert runner.run(main()).startswith(prefix or "holdfast")


def test_no_step_runs_twice_in_a_hundred_shutdowns(node: Node) -> None:
    """temporalio/sdk-python#368"""
    executed: list[tuple[str, int]] = []
    has_begun = threading.Event()

    @hf.step
    def work(number: int, attempt: hf.Attempt) -> None:
        executed.append((attempt.run_id, number))
        has_begun.set()

    @hf.workflow
    async def endless(cx: hf.Cx) -> None:
        first = cx.folded(int) or 0
        for number in range(first, first + 10):
            await cx.step(work, number)
        cx.fold(first + 10)

    for shutdown in range(100):
        has_begun.clear()
        with hf.Worker(endless, work, queue="q", client=node.client, grace=0.01):
            if shutdown == 0:
                node.client.start(endless, "one")
                node.client.start(endless, "two")
            assert has_begun.wait(60)
    assert len(executed) == len(set(executed)) >= 100


def test_a_drained_worker_ends_and_is_listed_with_its_language_and_process(node: Node) -> None:
    worker = node.serve(node.write(GATED))
    listed = node.command("worker", "list", "-o", "json").stdout
    assert '"python/' in listed and f'-{worker.process.pid}"' in listed
    assert node.command("worker", "drain", node.command("worker", "list", "-o", "id").stdout.strip()).returncode == 0
    assert worker.exit_code() == 0


def test_heartbeats_of_many_steps_and_functions_that_compute_all_end(node: Node) -> None:
    """temporalio/sdk-python#1642"""
    program = """
        @hf.step
        def beat(number: int, attempt: hf.Attempt) -> int:
            for progress in range(5):
                attempt.heartbeat(progress)
                attempt.sleep(0.01)
            return number

        @hf.workflow
        async def order(cx: hf.Cx) -> int:
            async def compute(number: int) -> int:
                return await cx.step(beat, number) + sum(range(20_000)) % 2
            return sum(await asyncio.gather(*(compute(number) for number in range(100))))

        hf.serve(order, beat, queue="q")
    """
    node.serve(node.write(program))
    assert [run.result(120) for run in [node.run("order", f"run-{n}") for n in range(5)]] == [4950] * 5


def test_a_thousand_runs_are_replayed_although_all_of_their_steps_block(node: Node) -> None:
    """dbos-inc/dbos-transact-py#582"""
    program = """
        import threading
        everyone = threading.Barrier(1000)

        @hf.workflow
        async def order(cx: hf.Cx) -> None:
            await cx.wait("go")
            await cx.run("block", lambda: everyone.wait(100) and None)

        hf.serve(order, queue="q", slots=1000)
    """
    worker = node.serve(node.write(program))
    runs = node.run_many("order", [f"run-{number}" for number in range(1000)])
    until(lambda: not node.client.runs(status=["ready", "running"], limit=1))
    until(lambda: len(node.client.runs(status="waiting")) == 1000)
    worker.process.terminate()
    worker.exit_code()
    assert not any(node.client.batch("go", workflow="order").signal("go", None).values())
    node.serve(node.write(program))
    runs[-1].result(120)
    until(lambda: len(node.client.runs(status="completed")) == 1000)


def test_forks_neither_disturb_the_pipe_nor_keep_the_host_alive(node: Node) -> None:
    program = node.write("""
        import ctypes, multiprocessing
        client = hf.Client()

        def status(run: str) -> str:
            return client.run(run).status()

        @hf.step  # here
        def forks(_: None, attempt: hf.Attempt) -> list[str]:
            own = status(attempt.run_id)
            with multiprocessing.get_context("fork").Pool(2) as pool:
                statuses = pool.map(status, [attempt.run_id] * 2)
            if os.fork() == 0:
                return ["the fork returns as well"]
            if (libc := ctypes.PyDLL(None)).fork() == 0:  # as a library in C does it, so the pipe stays open
                libc.sleep(600)
            return [own, *statuses, status(attempt.run_id)]

        @hf.workflow
        async def order(cx: hf.Cx) -> list[str]:
            return await cx.step(forks)

        hf.serve(order, forks, queue="q")
    """)
    worker = node.serve(program)
    assert node.run("order", "run").result(60) == ["running"] * 4
    worker.wait_for(f"a fork of step forks at {marked_line(program)} ends here")
    worker.process.kill()
    until(lambda: not worker.hosts())


def test_a_worker_says_that_it_does_not_survive_a_fork(node: Node) -> None:
    program = """
        worker = hf.Worker(hf.Step("one", lambda: 1), queue="q")
        worker.start()
        worker.wait() if os.fork() == 0 else os.wait()
    """
    node.start(node.write(program)).wait_for("a worker does not survive a fork; start one in each process")


def test_a_worker_ends_and_names_the_line_if_functions_keep_too_many_threads(node: Node) -> None:
    program = node.write("""
        import queue

        @hf.workflow
        async def order(cx: hf.Cx) -> None:
            queue.SimpleQueue().get()  # here

        hf.serve(order, queue="q", blocked_after=1)
    """)
    worker = node.serve(program)
    for number in range(32):
        node.run("order", f"run-{number}")
    assert worker.exit_code() == 70
    last_words = worker.log().split("this worker ends, because functions block 32 threads")[1]
    assert marked_line(program) in last_words


def test_a_program_that_replaces_itself_continues_its_runs_with_one_host(node: Node) -> None:
    reloading = """
    import signal
    signal.signal(signal.SIGHUP, lambda *_: os.execve(sys.executable, sys.orig_argv, os.environ | {"BUILD": "second"}))
    """
    worker = node.serve(node.write(reloading + GATED), BUILD="first")
    run = node.run("order", "run", True)
    until(lambda: "begin" in notes(node))
    worker.process.send_signal(signal.SIGHUP)
    worker.wait_for("connected to", times=2)
    assert (finish(node, run), len(worker.hosts()), notes(node).count("first")) == ("second", 1, 1)


def test_a_module_that_serves_again_when_it_is_imported_fails_only_that_attempt(node: Node) -> None:
    program = node.write("""
        @hf.step(retry=hf.Retry.never())
        def reloads() -> None:
            import program

        @hf.workflow
        async def order(cx: hf.Cx, is_wrong: bool) -> None:
            await (cx.step(reloads) if is_wrong else cx.sleep(0))

        hf.serve(order, reloads, queue="q")  # here
    """)
    node.serve(program)
    with pytest.raises(hf.RunFailed, match=f"serve at {marked_line(program)} is called while"):
        node.run("order", "wrong", True).result(60)
    assert node.run("order", "right", False).result(60) is None


def test_a_program_that_serves_while_multiprocessing_imports_it_gets_a_warning(node: Node) -> None:
    program = node.write("""
        import multiprocessing

        @hf.workflow
        async def order(cx: hf.Cx) -> None: ...

        if __name__ == "__main__":
            multiprocessing.get_context("spawn").Process(target=int).start()
        hf.serve(order, queue="q")  # here
    """)
    worker = node.serve(program)
    worker.wait_for("connected to", times=2)
    assert worker.log().count(f"serve at {marked_line(program)} is called while a child process") == 1


@pytest.mark.parametrize("method", ["spawn", "forkserver", "fork"])
def test_a_program_starts_its_workers_with_multiprocessing(node: Node, method: str) -> None:
    worker = node.serve(
        node.write(f"""
        import multiprocessing

        @hf.workflow
        async def order(cx: hf.Cx) -> None: ...

        def work() -> None:
            hf.serve(order, queue="q")

        if __name__ == "__main__":
            multiprocessing.get_context("{method}").Process(target=work).start()
    """)
    )
    assert node.run("order", "run").result(60) is None
    assert "is called while" not in worker.log()


def fake_host(folder: Path, output: bytes) -> str:
    (file := folder / "host").write_text(f"#!{sys.executable}\nimport os\nos.write(1, {output!r})\nos.read(0, 1)\n")
    file.chmod(0o755)
    return str(file)


def test_a_missing_older_or_foreign_host_is_named_with_the_line_that_needs_it(node: Node) -> None:
    program = node.write('hf.serve(hf.Step("one", lambda: 1), queue="q")  # here')

    def message(**variables: str) -> str:
        worker = node.start(program, **variables)
        assert worker.exit_code() == 1
        assert worker.log().startswith(f"holdfast: {marked_line(program)}: ") and worker.log().count("\n") == 1
        return worker.log()

    assert "holdfast-host is neither in" in message(HOLDFAST_HOST="", PATH="/nowhere")
    assert "the host /nowhere cannot be started: No such file" in message(HOLDFAST_HOST="/nowhere")
    for fields, problem in [
        ({"version": "0.2.0", "protocols": [1]}, "which does not speak protocol 2"),
        ({"version": "0.3.0", "protocols": [1, 2]}, "but this package needs 0.6.0 or later"),
        ({"version": "0.5.0", "protocols": [1, 2], "features": ["look_ahead"]}, "but this package needs 0.6.0"),
    ]:
        hello = json.dumps({"call": {"hello": fields}}).encode()
        older = fake_host(node.folder, len(hello).to_bytes(4, "big") + hello)
        assert f"the host {older} has version {fields['version']}, {problem}" in message(HOLDFAST_HOST=older)
    assert "does not answer as holdfast-host does" in message(HOLDFAST_HOST=fake_host(node.folder, b"usage: host\n"))
    assert "HOLDFAST_KEY" in message(HOLDFAST_KEY="not a key")


@pytest.mark.parametrize("size", [1000, 1_000_000])
def test_a_frozen_host_does_not_block_the_event_loop_that_answers_for_steps(size: int) -> None:
    pipe = Pipe(has_codec=False)

    def fill_pipe() -> None:
        for _ in range(2_000_000 // size):
            pipe.answer(1, {"answer": "x" * size})

    try:
        pipe.process.send_signal(signal.SIGSTOP)
        os.waitpid(pipe.process.pid, os.WUNTRACED)
        loop = threading.Thread(target=fill_pipe, daemon=True)
        loop.start()
        loop.join(20)
        assert not loop.is_alive()
        pipe.process.send_signal(signal.SIGCONT)
        pipe.call({"clock": {}}).result(20)  # the host would end at a frame that is not whole
    finally:
        pipe.kill()
