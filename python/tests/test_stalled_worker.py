"""A worker whose event loop stands still gets no new work, and its runs are shown as stuck."""

from support import PATIENCE_S, Node, until

# The log handler waits as the step does, like one that writes to the same full pipe.
WORKER = """
    import logging, time

    def wait_for_reader(*_: object) -> None:
        while not Path(os.environ["FOLDER"], "read").exists():
            time.sleep(0.02)

    @hf.step
    async def report(text: str) -> int:
        if text == "long":
            logging.getLogger("holdfast").addFilter(wait_for_reader)
            wait_for_reader()
        return os.getpid()

    @hf.workflow
    async def job(cx: hf.Cx, text: str) -> int:
        return await cx.step(report, text)

    hf.serve(job, report, queue="jobs")
"""


def test_a_worker_whose_event_loop_stands_still_is_passed_over_until_it_goes_on(node: Node) -> None:
    node.serve(node.write(WORKER))
    blocked = node.run("job", "blocked", "long")
    until(lambda: "stalled" in node.command("worker", "list").stdout)
    assert "is stalled" in node.command("run", "list", "--stuck").stdout

    node.serve(node.write(WORKER))
    runs = [node.run("job", f"job-{number}", "short") for number in range(10)]
    [other] = {run.result(PATIENCE_S) for run in runs}

    (node.folder / "read").touch()
    assert blocked.result(PATIENCE_S) != other
    until(lambda: "stalled" not in node.command("worker", "list").stdout)
