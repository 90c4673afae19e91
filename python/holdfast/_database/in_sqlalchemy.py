"""`SessionTransaction`: the transaction of a session of SQLAlchemy."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager, nullcontext
from importlib import import_module
from threading import Lock
from typing import Any
from weakref import WeakKeyDictionary

from .._context import current_attempt, warn_once
from .._errors import Unsure
from .table import IS_SAME_TRANSACTION
from .transaction import OWN_COMMIT, NeedsIsolation, Rows, Transaction

_TURN_POLLED_EVERY_S = 0.005

_turns = WeakKeyDictionary[object, Lock]()


class SessionTransaction(Transaction):
    """With an async session, the methods that are not async can be used within its `run_sync`."""

    _isolation_advice = 'begin the step with session.connection(execution_options={"isolation_level": …})'

    def __init__(self, sessions: Callable[[], Any], *, is_async: bool) -> None:
        self._sqlalchemy = import_module("sqlalchemy")
        self.session = sessions()
        if hasattr(self.session, "run_sync") != is_async:
            raise Unsure("an async function needs an async_sessionmaker, and any other one a sessionmaker")
        self._sync_session = self.session.sync_session if is_async else self.session
        try:
            self._bind = self._sync_session.get_bind()
        except self._sqlalchemy.exc.UnboundExecutionError:
            raise Unsure("`once` needs a sessionmaker whose `bind` is the database with holdfast_steps") from None
        self._connection: Any = None
        self._has_sent_commit = False
        super().__init__(self._bind.dialect.name)

    @contextmanager
    def begin(self) -> Iterator[None]:
        with self._turn() or nullcontext(), self.session, self.session.begin():
            yield

    @asynccontextmanager
    async def begin_async(self) -> AsyncIterator[None]:
        turn = self._turn() or Lock()
        while not turn.acquire(blocking=False):  # a lock of asyncio would belong to one event loop
            await asyncio.sleep(_TURN_POLLED_EVERY_S)
        try:
            async with self.session, self.session.begin():
                yield
        finally:
            turn.release()

    def guard(self, isolation_level: str | None) -> None:
        session = self._sync_session
        options = {"isolation_level": isolation_level} if isolation_level else None
        self._connection = session.connection(execution_options=options)
        self._listen(session, "before_commit", _refuse_commit)
        self._listen(session, "after_begin", self._watch_other_connection)
        if self.dialect == "postgresql":
            self._catch_isolation_level(isolation_level)

    def is_autocommit(self, claim: str) -> bool:
        pooled = self._connection.connection
        if self.dialect == "sqlite":
            return not getattr(pooled.driver_connection, "in_transaction", True)
        # A listener of the program may send BEGIN in place of the driver.
        is_suspect = getattr(pooled.dbapi_connection, "autocommit", False)
        return is_suspect and not self.query(f"SELECT 1 WHERE {IS_SAME_TRANSACTION}", claim=claim)

    def flush(self) -> None:
        self._sync_session.flush()

    def commit(self) -> None:
        self._guards.close()
        if self._connection is None:
            return
        self._listen(self._connection, "commit", self._note_sent_commit)
        try:
            self._sync_session.commit()
        except Exception:
            # After a commit that has failed, the connection keeps its transaction until the rollback.
            self._has_committed = self._has_sent_commit and self._connection.get_transaction() is None
            raise
        finally:
            self._guards.close()

    def _execute(self, sql: str, values: Mapping[str, Any]) -> Rows:
        return list(self._sync_session.execute(self._sqlalchemy.text(sql), values))

    def _turn(self) -> "Lock | None":
        """Steps that share one connection would share its transaction."""
        is_connection = isinstance(self._bind, self._sqlalchemy.Connection)
        attempt = current_attempt.get()
        if attempt is None or not (is_connection or isinstance(self._bind.pool, self._sqlalchemy.StaticPool)):
            return None
        if not attempt._pipe.is_test:
            warn_once(
                "the sessions of `once` share one connection, so its steps take turns, and other queries would join "
                "their transactions; bind the sessionmaker to an engine with a pool"
            )
        return _turns.setdefault(self._bind if is_connection else self._bind.pool, Lock())

    def _catch_isolation_level(self, current: str | None) -> None:
        """SQLAlchemy would ignore the level, because the session has its connection already."""
        session, connect = self._sync_session, self._sync_session.connection

        def connection(bind_arguments: Any = None, execution_options: Any = None) -> Any:
            options = dict(execution_options or {})
            level = options.get("isolation_level")
            if level and level != "AUTOCOMMIT" and not bind_arguments:
                if current is None:
                    raise NeedsIsolation(level)
                if level == current:
                    del options["isolation_level"]
            return connect(bind_arguments, options or None)

        session.connection = connection
        self._guards.callback(delattr, session, "connection")

    def _watch_other_connection(self, _session: object, _transaction: object, connection: Any) -> None:
        if connection is not self._connection:
            self._listen(connection, "before_cursor_execute", self._watch_statement)

    def _watch_statement(self, connection: Any, _cursor: object, sql: str, *_: object) -> None:
        self._watch_other_database(sql, connection.engine.url.database)

    def _note_sent_commit(self, _connection: object) -> None:
        self._has_sent_commit = True

    def _listen(self, target: object, event: str, listener: Callable[..., None]) -> None:
        self._sqlalchemy.event.listen(target, event, listener)
        self._guards.callback(self._sqlalchemy.event.remove, target, event, listener)


def _refuse_commit(session: Any) -> None:
    if not session.in_nested_transaction():
        raise Unsure(f"nothing is written, because the step commits by itself; {OWN_COMMIT}")
