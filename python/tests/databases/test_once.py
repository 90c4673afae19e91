"""One table of libraries, set-ups and faults for `once`, in Python and TypeScript. `make test-databases` runs it.

Each row orders an item with a stock of 10. It says in which status the run comes to rest, and what the stock is then.
"""

import json
import os
import re
import signal
from collections.abc import Callable
from dataclasses import dataclass, field

import pytest
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from sqlalchemy import MetaData, create_engine
from stock import Stock

import holdfast as hf
from support import PACKAGE, running_node, until

LIBRARIES = ["sqlalchemy", "sqlalchemy_async", "django", "drizzle", "kysely"]
STOCKS = [f"{library}-{dialect}" for library in LIBRARIES for dialect in ("postgresql", "sqlite")]
PYTHON = "sqlalchemy|django"

WARNINGS = "uses `once` several times|outside of the transaction"
IS_SERIALIZABLE = "SELECT 1 / CAST(current_setting('transaction_isolation') = 'serializable' AS integer)"


@dataclass
class Row:
    promise: str
    order: dict | None = None
    """The arguments of `Stock.order`."""
    ends: tuple[str, int] | None = None
    on: str = ""
    """A pattern for the names of the stocks to which it applies."""
    reason: str = ""
    warning: str | None = None
    """What the worker logs. With "", it logs none of `WARNINGS`."""
    resumed: tuple[str, int] | None = None
    play: Callable[[Stock], None] | None = field(default=None, repr=False)
    """A story with more than one order or fault."""


def at(point, fault, **order):
    return {"faults": {point: fault}, **order}


# fmt: off
TABLE = [
    # Steps and undos
    Row("without once a repeat counts twice", at("after-plain", "error", plain=True), ("completed", 8)),
    Row("a failure rolls back, and its undo is skipped", at("in-take", "fail"), ("failed", 10)),
    Row("an undo gets the output of a commit that was never recorded, and runs once",
        {"faults": {"after-take": "fail", "after-give": "error"}}, ("failed", 10)),
    Row("an output that cannot be recorded rolls back", at("output", "wrong"), ("paused", 10),
        reason="nothing is written", resumed=("completed", 9)),
    Row("the undo of a step from before once runs", {"plain": True, "returned": True}, ("failed", 10)),
    Row("an undo with from_start runs with a warning if its step has not used once",
        {"plain": True, "returned": True, "code": "from-start"}, ("failed", 10), warning="undo give .* finds no row"),
    Row("the undo of a step that has caught the error of its transaction runs",
        at("in-take", "fail", setup="catching", returned=True), ("failed", 11)),
    Row("the undo of a step that has caught the error of its transaction runs with from_start too",
        at("in-take", "fail", setup="catching", returned=True, code="from-start"), ("failed", 11)),
    Row("an undo without a step needs no row", {"added": True, "returned": True, "code": "from-start"}, ("failed", 11)),
    Row("a loop of inline steps is reported", {"keys": [None, None]}, ("completed", 8),
        warning=r"at \S+stock.worker\S+ uses `once` several times.*key_?[nN]ame"),
    Row("a loop with key names is not", {"keys": ["a", "b"]}, ("completed", 8), warning=""),

    # Set-ups
    Row("autocommit is refused before the code runs", {"setup": "autocommit"},
        ("paused", 10), on="sqlalchemy|drizzle|kysely", reason="autocommit mode", resumed=("paused", 10)),
    Row("a program that begins its transactions itself commits", at("after-take", "error", setup="manual"),
        ("completed", 9)),
    Row("a program that begins its transactions itself rolls back", at("in-take", "fail", setup="manual"),
        ("failed", 10)),
    Row("sessions without a bind are refused", {"setup": "unbound"}, ("paused", 10), on="sqlalchemy", reason="`bind`"),
    Row("a read of a second database is fine", at("in-take", "SELECT * FROM audit"), ("completed", 9), on=PYTHON,
        warning=""),
    Row("a write to a second database is reported", at("in-take", "INSERT INTO audit VALUES (1)"), ("completed", 9),
        on=PYTHON, warning=r"stock_worker.py:\d+ sends INSERT INTO audit to the database \S*other"),
    Row("an engine or a pool sets the isolation level", at("in-take", IS_SERIALIZABLE, setup="serializable"),
        ("completed", 9), on="postgresql"),

    # What the code does with its transaction
    Row("a session sets the isolation level", at("in-take", IS_SERIALIZABLE, code="serializable"), ("completed", 9),
        on="sqlalchemy.*postgresql"),
    Row("an isolation level that comes too late pauses", at("in-take", "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"),
        ("paused", 10), on="postgresql", reason="sets its isolation level", resumed=("completed", 9)),
    Row("another search path commits", at("in-take", "SET LOCAL search_path = tenant"), ("completed", 9),
        on="postgresql"),
    Row("a COMMIT pauses, and is not repeated", at("in-take", "COMMIT"), ("paused", 9), on="postgresql",
        reason="remove its commit", resumed=("paused", 9)),
    Row("a commit of the session is refused", at("in-take", "session.commit"), ("paused", 10), on="sqlalchemy",
        reason="remove its commit", resumed=("completed", 9)),
    Row("a callback of the commit that raises pauses", at("in-take", "callback"), ("paused", 9), on=PYTHON,
        reason="later callbacks have not run.*the mail server is down", resumed=("completed", 9)),
]
# fmt: on


def story(on=""):
    return lambda play: TABLE.append(Row(play.__name__.replace("_", " "), on=on, play=play))


def cells():
    """The tests of one stock run in one process, where they share its worker."""
    for name in STOCKS:
        for row in TABLE:
            if re.search(row.on, name):
                yield pytest.param(name, row, id=f"{name}: {row.promise}", marks=pytest.mark.xdist_group(name))


@story()
def the_count_is_exact_wherever_the_worker_is_killed(stock):
    points = ["before-take", "after-take", "before-give", "after-give", "in-give", "in-take"]
    if "sqlite" in stock.name:
        points.remove("in-give")  # only one transaction can be open
    cancelled = stock.order({"after-take": "hang"})
    until(lambda: stock.has_met_faults(cancelled))
    runs, skus = [], [stock.add_item() for _ in points]
    for point, sku in zip(points, skus, strict=True):
        runs.append(stock.order({point: "hang"}, sku=sku, returned=True))
        until(lambda: stock.has_met_faults(runs[-1]))
    stock.worker.kill()
    cancelled.cancel("its undo gets the output from the row")
    assert [stock.outcome(run) for run in runs] == [("failed", 10)] * len(runs)
    assert stock.outcome(cancelled) == ("cancelled", 10)


@story()
def the_first_attempt_and_a_repeat_return_the_stored_decimal_and_time(stock):
    for faults in ({}, {"after-take": "error"}):
        run = stock.order(faults)
        assert stock.outcome(run) == ("completed", 9)
        assert run.result() == json.loads(stock.row(run, "output"))
        assert run.result()["price"] == "19.90"


@story()
def an_undo_pauses_if_the_database_has_lost_the_commit_of_its_step(stock):
    for code in (None, "from-start"):
        run = stock.order(code=code, waits=True)
        until(lambda run=run: "sleep" in stock.node.command("run", "explain", run.id).stdout.lower())
        stock.db.execute(f"DELETE FROM holdfast_steps WHERE run_id = '{run.id}'")
        stock.db.execute(f"UPDATE stock SET count = 10 WHERE sku = '{run.id}'")
        run.cancel("after a failover")
        assert stock.outcome(run) == ("paused", 10)
        assert "may have lost that commit" in run.describe().reason
        stock.node.command("step", "complete", run.id, "give").check_returncode()
        assert stock.outcome(run) == ("cancelled", 10)


@story()
def an_undo_in_doubt_pauses_until_a_person_completes_it_or_sets_from_start(stock):
    run = stock.order({"after-plain": "fail"}, plain=True)
    assert stock.outcome(run) == ("paused", 9)
    run.resume()
    assert stock.outcome(run) == ("paused", 9)
    stock.node.command("step", "complete", run.id, "give").check_returncode()
    assert stock.outcome(run) == ("failed", 9)

    run = stock.order({"before-plain": "fail"}, plain=True)
    assert stock.outcome(run) == ("paused", 10)
    stock.change_code(run.id, "from-start")
    run.resume()
    assert (stock.outcome(run), stock.row(run, "state")) == (("failed", 10), "undone")


@story(on="postgresql")
def a_row_that_the_cluster_does_not_know_pauses_its_step(stock):
    for change, reason in [
        ("input_digest = 'other'", "from another call"),
        ("step = 'other'", "from another call"),
        ("state = 'undone'", "was undone"),
        ("run_gone_ms = 1", "the ID is used again"),
    ]:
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


@story(on="sqlalchemy.*postgresql|drizzle-postgresql")
def runs_that_share_one_connection_are_exact(stock):
    faults = [{"in-take": "fail" if nth % 2 else "SELECT pg_sleep(0.01)"} for nth in range(20)]
    runs = [stock.order(fault, "single") for fault in faults]
    assert [stock.outcome(run) for run in runs] == [("completed", 9), ("failed", 10)] * 10
    assert "take turns" in stock.worker.log()


@story(on="postgresql")
def steps_go_on_after_all_idle_connections_have_broken(stock):
    stock.db.execute("SELECT pg_advisory_lock(1)")
    runs = [stock.order({"in-take": "SELECT pg_advisory_xact_lock(1)"}) for _ in range(10)]
    until(lambda: all(map(stock.has_met_faults, runs)))
    stock.db.execute("SELECT pg_advisory_unlock(1)")
    assert {stock.outcome(run) for run in runs} == {("completed", 9)}
    stock.proxy.break_idle_connections()
    worker = stock.worker
    assert (stock.outcome(stock.order()), stock.worker) == (("completed", 9), worker)


@story(on="postgresql")
def a_connection_that_breaks_during_the_commit_counts_once(stock):
    for lost in ("request", "reply"):
        stock.proxy.loses = lost
        run = stock.order()
        assert (stock.outcome(run), stock.proxy.loses) == (("completed", 9), None)
        assert run.failed_attempts()


@story(on="drizzle-sqlite")
def a_write_of_the_program_stays_after_a_step_has_found_the_database_locked(stock):
    sku = stock.add_item("hasty")
    stock.db.execute("BEGIN IMMEDIATE")
    run = stock.order(sku=sku, faults={"after-busy": "wait"})
    until(lambda: stock.has_met_faults(run))
    stock.db.execute("COMMIT")
    (stock.node.folder / f"{sku}.program").write_text(f"UPDATE stock SET count = count + 5 WHERE sku = '{sku}'")
    assert stock.outcome(run) == ("completed", 14)
    assert stock.worker.log().count("concurrency: 1, timeout: 5000") == 1


@story(on="postgresql")
def deadlocks_and_serialization_failures_are_retried(stock):
    stock.db.execute("SET deadlock_timeout = '1min'")
    touch = "UPDATE stock SET count = count WHERE sku = '{}'".format
    waits_for_this_test = "SELECT count(*) FROM pg_locks WHERE pg_backend_pid() = ANY(pg_blocking_pids(pid))"
    for error in ("deadlock detected", "could not serialize"):
        sku, other = stock.add_item("serializable"), stock.add_item()
        with stock.db.transaction():
            stock.db.execute(touch(other))
            run = stock.order({"in-take": touch(other)}, sku=sku)
            until(lambda: stock.value(waits_for_this_test))
            stock.db.execute(touch(sku if "deadlock" in error else other))
        assert stock.outcome(run) == ("completed", 9)
        assert error in run.failed_attempts()[0].message


@story(on="postgresql")
def a_frozen_worker_loses_its_lock_and_cannot_commit_after_the_undo(stock):
    run = stock.order({"in-take": "SIGSTOP"}, "impatient", returned=True)
    until(lambda: stock.has_met_faults(run))
    frozen, stock.worker = stock.worker, stock.start()
    assert stock.outcome(run) == ("failed", 10)
    os.killpg(frozen.process.pid, signal.SIGCONT)
    frozen.process.terminate()
    frozen.exit_code()
    assert stock.outcome(run) == ("failed", 10)


@story(on="postgresql")
def a_step_costs_two_more_statements(stock):
    stock.outcome(stock.order())
    stock.proxy.completed.clear()
    stock.outcome(stock.order())
    completed = stock.proxy.completed
    assert completed[completed.index("BEGIN") :] == ["BEGIN", "INSERT", "UPDATE", "UPDATE", "COMMIT"]


@story()
def the_error_of_the_last_statement_does_not_show_the_output(stock):
    sku = stock.add_item()
    refuse = f"ALTER TABLE holdfast_steps ADD COLUMN extra integer CHECK (run_id != '{sku}' OR output IS NULL)"
    run = stock.order({"in-take": refuse}, sku=sku)
    assert stock.outcome(run) == ("completed", 9)
    [failure] = run.failed_attempts()
    assert re.search("a statement of `once` has failed.*check constraint", failure.message, re.IGNORECASE)
    assert "19.90" not in f"{failure!r} {stock.worker.log()}"


@story()
def a_missing_table_is_reported_with_the_sql_that_creates_it(stock):
    stock.db.execute("DROP TABLE holdfast_steps")
    run = stock.order()
    message = until(run.failed_attempts)[0].message
    advised = " ".join(hf.STEPS_TABLE_SQL.split())  # a terminal shows a line break as \n
    assert advised in message
    stock.db.execute(advised)
    assert stock.outcome(run) == ("completed", 9)


@story(on="django")
def a_wrapper_that_the_program_adds_to_another_connection_stays(stock):
    run = stock.order({"in-take": "wrapper"})
    assert stock.outcome(run) == ("completed", 9)
    assert "wrappers: ['of_program']" in stock.worker.log()


@story(on="sqlalchemy-")
def alembic_keeps_the_table(stock):
    hf.steps_table(metadata := MetaData())
    engine = create_engine(f"sqlite:///{stock.file}" if stock.file else f"postgresql+psycopg:///{stock.name}")
    with engine.connect() as connection:
        only_ours = {"include_name": lambda name, *_: name != "stock"}
        assert compare_metadata(MigrationContext.configure(connection, opts=only_ours), metadata) == []
    engine.dispose()


@story(on="sqlalchemy-sqlite|django-postgresql|drizzle-postgresql|kysely-sqlite")
def only_rows_of_runs_that_no_backup_has_are_pruned(stock):
    runs = [stock.order({"after-plain": "fail"}, plain=True), stock.order(), stock.order()]
    assert [stock.outcome(run)[0] for run in runs] == ["paused", "completed", "completed"]
    stock.node.command("run", "delete", runs[2].id, "--yes").check_returncode()
    for days, of_deleted in [("0", "done"), ("1", "done"), ("0", None)]:
        assert stock.start(days).exit_code() == 0
        assert [stock.row(run, "state") for run in runs] == ["doubted", "done", of_deleted]


@story(on="drizzle-postgresql")
def the_advice_for_a_result_of_the_driver_writes_once(stock):
    sku = stock.add_item()
    run = stock.order(sku=sku, inline=f"UPDATE stock SET count = count - 5 WHERE sku = '{sku}'")
    assert stock.outcome(run) == ("paused", 5)
    explanation = stock.node.command("run", "explain", sku).stdout
    [advice] = re.findall("holdfast ((?:run resume|step complete) .*)", explanation)
    stock.node.command(*advice.replace("JSON", "null").split()).check_returncode()
    assert stock.outcome(run) == ("completed", 4)


@story(on="drizzle-postgresql")
def a_write_outside_of_a_step_happens_once_and_its_line_is_named(stock):
    stock.outcome(stock.order())  # the pool has an open connection now
    sku = stock.add_item()
    run = stock.order(sku=sku, outside=f"UPDATE stock SET count = count - 1 WHERE sku = '{sku}'")
    until(lambda: stock.outcome(run) == ("quarantined", 9))
    [line] = re.findall(r"stock-worker.js:(\d+)", run.describe().reason)
    source = (PACKAGE.parent / "typescript/test/databases/stock-worker.js").read_text()
    assert "outside of a step" in source.splitlines()[int(line) - 1]


@pytest.fixture(scope="module")
def stock_named(tmp_path_factory):
    stocks = {}

    def stock_named(name):
        if name not in stocks:
            close_stocks()
            stocks[name] = Stock(node, name)
        return stocks[name]

    def close_stocks():
        while stocks:
            stocks.popitem()[1].close()

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HOLDFAST_LEASE__TERM", "2s")
        patch.setenv("HOLDFAST_LEASE__BEAT", "250ms")
        with running_node(tmp_path_factory.mktemp("node")) as node:
            yield stock_named
            close_stocks()


@pytest.mark.parametrize(("name", "row"), list(cells()))
def test_once(stock_named, name, row):
    stock = stock_named(name)
    if row.play:
        return row.play(stock)
    logged = len(stock.worker.log())
    run = stock.order(**row.order)
    assert stock.outcome(run) == row.ends, run.describe()
    if row.ends[0] == "completed":  # a fault happens once, so a retry would hide what it has broken
        assert len(run.failed_attempts()) == list(row.order.get("faults", {}).values()).count("error")
    assert re.search(row.reason, str(run.describe()))
    if row.warning is not None:
        log = stock.worker.log()[logged:]
        assert re.search(row.warning, log) if row.warning else not re.search(WARNINGS, log), log
    if row.resumed:
        run.resume()
        assert stock.outcome(run) == row.resumed
