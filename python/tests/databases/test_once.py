"""A step with `once` commits once, with each library of Python and TypeScript. `make test-databases` runs this."""

import json
import os
import re
import signal

import pytest
from stock import Stock

import holdfast as hf
from support import PACKAGE, running_node, until

LIBRARIES = ["sqlalchemy", "sqlalchemy_async", "django", "drizzle", "kysely"]
POINTS = [f"{when}-{step}" for step in ("take", "give") for when in ("before", "in", "after")]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HOLDFAST_LEASE__TERM", "2s")
        patch.setenv("HOLDFAST_LEASE__BEAT", "250ms")
        with running_node(tmp_path_factory.mktemp("node")) as node:
            yield node


@pytest.fixture(scope="class")
def stock(node, request):
    stock = Stock(node, request.param)
    yield stock
    stock.close()


def stocks(dialect, libraries=LIBRARIES):
    """The tests of one stock run in one process, where they share its worker."""
    names = [f"{library}-{dialect}" for library in libraries]
    groups = [pytest.param(name, marks=pytest.mark.xdist_group(name)) for name in names]
    return pytest.mark.parametrize("stock", groups, indirect=True)


class InEachDatabase:
    def test_the_count_is_exact_wherever_the_worker_is_killed(self, stock):
        for point in self.kill_points:
            assert stock.outcome(stock.order({point: "SIGKILL"}, returned=True)) == ("failed", 10), point

    def test_without_the_helper_a_repeat_counts_twice(self, stock):
        assert stock.outcome(stock.order({"after-plain": "error"}, plain=True)) == ("completed", 8)

    def test_the_first_attempt_and_a_repeat_return_the_stored_decimal_and_time(self, stock):
        for faults in ({}, {"after-take": "error"}):
            run = stock.order(faults)
            assert stock.outcome(run) == ("completed", 9)
            assert run.result() == json.loads(stock.row(run, "output"))
            assert run.result()["price"] == "19.90"

    def test_a_failure_rolls_back_and_its_undo_is_skipped(self, stock):
        run = stock.order({"in-take": "fail"})
        assert (stock.outcome(run), stock.row(run, "state")) == (("failed", 10), "undone")

    def test_a_commit_whose_output_was_never_recorded_is_undone_once(self, stock):
        assert stock.outcome(stock.order({"after-take": "fail", "after-give": "error"})) == ("failed", 10)

    def test_an_output_that_cannot_be_recorded_rolls_back_so_that_a_resume_writes_once(self, stock):
        run = stock.order({"output": "wrong"})
        assert stock.outcome(run) == ("paused", 10)
        assert "nothing is written" in run.describe().reason
        run.resume()
        assert stock.outcome(run) == ("completed", 9)

    def test_an_undo_without_a_row_runs_if_its_step_has_an_output(self, stock):
        assert stock.outcome(stock.order(plain=True, returned=True)) == ("failed", 10)

    def test_an_undo_in_doubt_pauses_until_a_person_completes_it(self, stock):
        run = stock.order({"after-plain": "fail"}, plain=True)
        assert stock.outcome(run) == ("paused", 9)
        run.resume()
        assert stock.outcome(run) == ("paused", 9)
        stock.node.command("step", "complete", run.id, "give").check_returncode()
        assert stock.outcome(run) == ("failed", 9)

    def test_an_undo_in_doubt_is_skipped_after_the_advised_deploy_with_from_start(self, stock):
        run = stock.order({"before-plain": "fail"}, plain=True)
        assert stock.outcome(run) == ("paused", 10)
        stock.deploy(FROM_START="1")
        try:
            run.resume()
            assert (stock.outcome(run), stock.row(run, "state")) == (("failed", 10), "undone")
        finally:
            stock.deploy()

    def test_a_missing_table_is_reported_with_the_sql_that_creates_it(self, stock):
        stock.db.execute("DROP TABLE holdfast_steps")
        run = stock.order()
        message = until(run.failed_attempts)[0].message
        advised = " ".join(hf.STEPS_TABLE_SQL.split())  # a terminal shows a line break as \n
        assert advised in message
        stock.db.execute(advised)
        assert stock.outcome(run) == ("completed", 9)

    def test_only_rows_of_runs_that_no_backup_has_are_pruned(self, stock):
        runs = [stock.order({"after-plain": "fail"}, plain=True), stock.order(), stock.order()]
        assert [stock.outcome(run)[0] for run in runs] == ["paused", "completed", "completed"]
        stock.node.command("run", "delete", runs[2].id, "--yes").check_returncode()
        for days, of_deleted in [("0", "done"), ("1", "done"), ("0", None)]:
            assert stock.start(days).exit_code() == 0
            assert [stock.row(run, "state") for run in runs] == ["doubted", "done", of_deleted]


@stocks("sqlite")
class TestSqlite(InEachDatabase):
    kill_points = ("in-take",)


@stocks("postgresql")
class TestPostgresql(InEachDatabase):
    kill_points = POINTS

    def test_a_step_costs_two_more_statements(self, stock):
        stock.outcome(stock.order())
        stock.proxy.completed.clear()
        stock.outcome(stock.order())
        completed = stock.proxy.completed
        assert completed[completed.index("BEGIN") :] == ["BEGIN", "INSERT", "UPDATE", "UPDATE", "COMMIT"]

    @pytest.mark.parametrize("lost", ["request", "reply"])
    def test_a_connection_that_breaks_during_the_commit_counts_once(self, stock, lost):
        stock.proxy.loses = lost
        run = stock.order()
        assert (stock.outcome(run), stock.proxy.loses) == (("completed", 9), None)
        assert run.failed_attempts()

    def test_a_frozen_worker_loses_its_lock_and_cannot_commit_after_the_undo(self, stock):
        run = stock.order({"in-take": "SIGSTOP"}, returned=True)
        until(lambda: stock.has_met_faults(run))
        frozen, stock.worker = stock.worker, stock.start()
        assert stock.outcome(run) == ("failed", 10)
        os.killpg(frozen.process.pid, signal.SIGCONT)
        frozen.process.terminate()
        frozen.exit_code()
        assert stock.outcome(run) == ("failed", 10)

    def test_code_that_commits_by_itself_pauses_and_is_not_repeated(self, stock):
        run = stock.order({"in-take": "COMMIT"})
        assert stock.outcome(run) == ("paused", 9)
        assert "remove its commit" in run.describe().reason
        run.resume()
        assert stock.outcome(run) == ("paused", 9)
        if stock.library.startswith("sqlalchemy"):
            assert stock.outcome(stock.order({"in-take": "session.commit"})) == ("paused", 10)

    @pytest.mark.parametrize(
        ("change", "reason"),
        [
            ("input_digest = 'other'", "from another call"),
            ("step = 'other'", "from another call"),
            ("state = 'undone'", "was undone"),
            ("run_gone_ms = 1", "the ID is used again"),
        ],
    )
    def test_a_row_that_the_cluster_does_not_know_pauses_its_step(self, stock, change, reason):
        run = stock.order({"in-take": "COMMIT"})
        stock.outcome(run)
        for columns in ("state = 'done'", change):
            stock.db.execute(f"UPDATE holdfast_steps SET {columns} WHERE run_id = '{run.id}'")
        run.resume()
        assert stock.outcome(run) == ("paused", 9)
        [key] = re.findall(f"the row (.*) of holdfast_steps .*{reason}", run.describe().reason)
        stock.db.execute(f"DELETE FROM holdfast_steps WHERE step_key = '{key}'")
        run.resume()
        assert stock.outcome(run) == ("completed", 8)

    def test_deadlocks_and_serialization_failures_are_retried(self, stock):
        stock.worker.process.terminate()
        stock.worker.exit_code()
        stock.worker = stock.start(PGOPTIONS="-c default_transaction_isolation=serializable")
        stock.db.execute("SET deadlock_timeout = '1min'")
        touch = "UPDATE stock SET count = count WHERE sku = '{}'".format
        waits_for_this_test = "SELECT count(*) FROM pg_locks WHERE pg_backend_pid() = ANY(pg_blocking_pids(pid))"
        for error in ("deadlock detected", "could not serialize"):
            sku, other = stock.add_item(), stock.add_item()
            with stock.db.transaction():
                stock.db.execute(touch(other))
                run = stock.order({"in-take": touch(other)}, sku)
                until(lambda: stock.value(waits_for_this_test))
                stock.db.execute(touch(sku if "deadlock" in error else other))
            assert stock.outcome(run) == ("completed", 9)
            assert error in run.failed_attempts()[0].message


@stocks("alone", ["drizzle"])
class TestWrongCodeWithPg:
    def test_a_write_outside_of_a_step_happens_once_and_its_line_is_named(self, stock):
        stock.outcome(stock.order())  # the pool has an open connection now
        sku = stock.add_item()
        run = stock.order(sku=sku, outside=f"UPDATE stock SET count = count - 1 WHERE sku = '{sku}'")
        until(lambda: stock.outcome(run) == ("quarantined", 9))
        [line] = re.findall(r"stock-worker.js:(\d+)", run.describe().reason)
        source = (PACKAGE.parent / "typescript/test/databases/stock-worker.js").read_text()
        assert "outside of a step" in source.splitlines()[int(line) - 1]

    def test_the_advice_for_a_result_of_the_driver_writes_once(self, stock):
        sku = stock.add_item()
        run = stock.order(sku=sku, inline=f"UPDATE stock SET count = count - 5 WHERE sku = '{sku}'")
        assert stock.outcome(run) == ("paused", 5)
        [advice] = re.findall(
            "holdfast ((?:run resume|step complete) .*)", stock.node.command("run", "explain", sku).stdout
        )
        stock.node.command(*advice.replace("JSON", "null").split()).check_returncode()
        assert stock.outcome(run) == ("completed", 4)
