"""The example with FastAPI and SQLAlchemy books an order once, although it is killed at its two worst moments."""

import re
import signal
import sqlite3
from contextlib import closing
from typing import Any

import httpx

from support import PACKAGE, Node, Process, until

# Serves the example. It dies where DIES_AT says: before the commit that empties the outbox, or after that of a booking.
LAUNCHER = """
    import signal
    import sqlalchemy, uvicorn
    import webshop

    @sqlalchemy.event.listens_for(webshop.database.sync_engine, "before_cursor_execute")
    def before_statement(connection, cursor, statement, *_):
        if os.environ["DIES_AT"] == "outbox" and statement.startswith("DELETE FROM outbox"):
            os.kill(os.getpid(), signal.SIGKILL)

    @sqlalchemy.event.listens_for(sqlalchemy.orm.Session, "after_commit")
    def after_commit(session):
        if os.environ["DIES_AT"] == "booking" and any(isinstance(row, webshop.BookingRow) for row in session):
            os.kill(os.getpid(), signal.SIGKILL)

    uvicorn.run(webshop.app, host="127.0.0.1", port=0)
"""


class Shop:
    def __init__(self, node: Node, dies_at: str) -> None:
        self.process: Process = node.start(
            node.write(LAUNCHER),
            DIES_AT=dies_at,
            DATABASE_URL=f"sqlite+aiosqlite:///{node.folder}/shop.db",
            PYTHONPATH=f"{PACKAGE}:{PACKAGE}/examples",
        )
        self.process.wait_for("Uvicorn running on")
        [self._url] = re.findall(r"running on (\S+)", self.process.log())

    def post(self, path: str, json: str) -> None:
        """The process may die before it answers."""
        try:
            headers = {"Content-Type": "application/json"}
            httpx.post(self._url + path, content=json, headers=headers, timeout=60, trust_env=False).raise_for_status()
        except httpx.TransportError:
            assert self.process.exit_code() == -signal.SIGKILL

    def get(self, path: str) -> Any:
        return httpx.get(self._url + path, timeout=60, trust_env=False).json()


def test_an_order_is_started_and_booked_once_although_the_application_is_killed(node: Node) -> None:
    def rows(query: str) -> list[Any]:
        with closing(sqlite3.connect(node.folder / "shop.db")) as database:
            return database.execute(query).fetchall()

    shop = Shop(node, dies_at="outbox")
    shop.post("/orders", '{"id": "1001", "customer": "ada", "amount": 1200.50}')
    assert shop.process.exit_code() == -signal.SIGKILL
    assert (rows("SELECT * FROM outbox"), [run.id for run in node.client.runs()]) == ([("1001",)], ["order-1001"])

    shop = Shop(node, dies_at="booking")
    [question] = until(node.client.waits)
    assert question.ask.startswith("Book 1200.5")
    until(lambda: rows("SELECT * FROM outbox") == [])
    shop.post("/orders/1001/approval", '{"by": "grace", "is_approved": true}')
    assert shop.process.exit_code() == -signal.SIGKILL
    assert rows("SELECT number, order_id, cents FROM bookings") == [(1, "1001", 120_050)]
    assert node.client.run("order-1001").status() != "completed"

    shop = Shop(node, dies_at="never")
    until(lambda: shop.get("/orders/1001") == {"status": "completed", "booking": 1})
    assert (len(rows("SELECT * FROM bookings")), len(node.client.runs())) == (1, 1)
    shop.process.process.terminate()
    shop.process.exit_code()
    assert "Application shutdown complete" in shop.process.log() and "Traceback" not in shop.process.log()
