"""Transactions of SQLAlchemy and Django behind one interface. Neither is imported before a program uses it."""

import re
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from importlib import import_module
from typing import Any

from .._errors import Unsure
from .table import CLAIM, STEPS_TABLE_SQL

Database = Callable[[], Any] | str
Rows = Sequence[Sequence[Any]]

OWN_COMMIT = "`once` commits for the step, so remove its commit or rollback, and do not use autocommit"
_MISSING_TABLE = re.compile('no such table: holdfast_steps|Undefined[Tt]able|"holdfast_steps" does not exist')


@dataclass
class Transaction:
    dialect: str
    execute: Callable[[str, Mapping[str, Any]], Rows]
    session: Any = None

    def __post_init__(self) -> None:
        if self.dialect not in CLAIM:
            raise Unsure(f"`once` works with PostgreSQL and SQLite, but this database is {self.dialect}")

    def query(self, sql: str, **values: Any) -> Rows:
        try:
            return self.execute(sql, values)
        except Exception as error:
            if _MISSING_TABLE.search(f"{error} {error.__cause__!r}"):
                one_line = " ".join(STEPS_TABLE_SQL.split())
                raise RuntimeError(f"the table of `once` is missing; add a migration: {one_line}") from None
            raise

    @contextmanager
    def refusing_commits(self) -> Iterator[None]:
        """Django refuses them by itself."""
        if self.session is None:
            yield
            return
        event = import_module("sqlalchemy.event")
        event.listen(self.session, "before_commit", _refuse_commit)
        try:
            yield
        finally:
            event.remove(self.session, "before_commit", _refuse_commit)


def _refuse_commit(session: Any) -> None:
    if not session.in_nested_transaction():
        raise Unsure(f"nothing is written, because the step commits by itself; {OWN_COMMIT}")


@contextmanager
def begin(database: Database) -> Iterator[Transaction]:
    if isinstance(database, str):
        with import_module("django.db.transaction").atomic(using=database, durable=True):
            yield _of_django(import_module("django.db").connections[database])
    else:
        with _open_session(database, is_async=False) as session, session.begin():
            yield _of_sqlalchemy(session)


@asynccontextmanager
async def begin_async(database: Callable[[], Any]) -> AsyncIterator[tuple[Any, Transaction]]:
    """The transaction can be used within `run_sync` of the session."""
    async with _open_session(database, is_async=True) as session, session.begin():
        yield session, _of_sqlalchemy(session.sync_session)


def _open_session(sessions: Callable[[], Any], *, is_async: bool) -> Any:
    session = sessions()
    if hasattr(session, "run_sync") != is_async:
        raise Unsure("an async function needs an async_sessionmaker, and any other one a sessionmaker")
    return session


def _of_sqlalchemy(session: Any) -> Transaction:
    text = import_module("sqlalchemy").text
    dialect = session.get_bind().dialect.name
    return Transaction(dialect, lambda sql, values: session.execute(text(sql), values).all(), session)


def _of_django(connection: Any) -> Transaction:
    def execute(sql: str, values: Mapping[str, Any]) -> Rows:
        with connection.cursor() as cursor:
            cursor.execute(re.sub(r":(\w+)", r"%(\1)s", sql), values)
            return list(cursor.fetchall())

    return Transaction(connection.vendor, execute)
