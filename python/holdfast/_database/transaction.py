"""`Transaction`: what `once` needs of a library for SQL, and the errors that it explains for all of them."""

import re
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import Any

from .._context import warn_once
from .._errors import Unsure
from .._source_lines import describe, source_line_of_code, text_of
from .table import CLAIM, STEPS_TABLE_SQL

Rows = Sequence[Sequence[Any]]

OWN_COMMIT = "`once` commits for the step, so remove its commit or rollback"
_MISSING_TABLE = re.compile('no such table: holdfast_steps|Undefined[Tt]able|"holdfast_steps" does not exist')
_LATE_ISOLATION = "ISOLATION LEVEL must be called before any query"
_WRITE = re.compile(r"\s*((?:INSERT|UPDATE|DELETE|MERGE|REPLACE)\s+(?:INTO\s+|FROM\s+)?[^\s(]+)", re.IGNORECASE)


class NeedsIsolation(BaseException):
    """The code has asked for an isolation level, which only a new transaction can get."""

    def __init__(self, level: str) -> None:
        self.level = level


class Transaction(ABC):
    session: Any = None
    """What the code of the step gets as its first argument."""
    _isolation_advice: str

    def __init__(self, dialect: str) -> None:
        if dialect not in CLAIM:
            raise Unsure(f"`once` works with PostgreSQL and SQLite, but this database is {dialect}")
        self.dialect = dialect
        self._function: object = None
        self._has_committed = False
        self._guards = ExitStack()

    @abstractmethod
    def begin(self) -> AbstractContextManager[object]:
        """Any exception rolls back."""

    @abstractmethod
    def guard(self, isolation_level: str | None) -> None:
        """Begins to watch what the code of a step does. Call it before the first statement, within `of_step`."""

    @abstractmethod
    def is_autocommit(self, claim: str) -> bool:
        """Whether the statement that has claimed the row was a transaction of its own."""

    @abstractmethod
    def flush(self) -> None:
        """Sends the changes that the library has kept in memory."""

    @abstractmethod
    def commit(self) -> None:
        """Commits now, or at the end of `begin`."""

    @abstractmethod
    def _execute(self, sql: str, values: Mapping[str, Any]) -> Rows: ...

    def query(self, sql: str, **values: Any) -> Rows:
        try:
            return self._execute(sql, values)
        except Exception as error:
            if _MISSING_TABLE.search(f"{error} {error.__cause__!r}"):
                one_line = " ".join(STEPS_TABLE_SQL.split())
                raise RuntimeError(f"the table of `once` is missing; add a migration: {one_line}") from None
            raise _without_values(error) from None

    @contextmanager
    def of_step(self, function: object) -> Iterator[None]:
        """Pauses the run after the errors that a retry would hide or only repeat. Enter it before `begin`."""
        self._function = function
        try:
            with self._guards:
                yield
        except Exception as error:
            if self._has_committed:
                raise Unsure(
                    "it has committed, but a callback of the commit has raised, so later callbacks have not run; "
                    f"do their work by hand, and resume the run, which repeats none of them: {describe(error)}"
                ) from error
            if _LATE_ISOLATION in text_of(error):
                raise Unsure(
                    "nothing is written, because the step sets its isolation level after `once` has begun; "
                    f"{self._isolation_advice}: {describe(error)}"
                ) from error
            raise

    def _watch_other_database(self, sql: object, database: str) -> None:
        """It only warns, because a write that may be repeated, such as that of a log, is right."""
        if write := isinstance(sql, str) and _WRITE.match(sql):
            warn_once(
                "the function at %s sends %s to the database %s, which is outside of the transaction of `once`, so "
                "this write can happen twice; move it to a step of its own, with `once` for that database",
                source_line_of_code(self._function),
                write[1],
                database,
            )


def _without_values(error: Exception) -> Exception:
    """Libraries and servers show the parameters after the first line, and a codec may have to hide the output.

    The error keeps its class, by which programs and libraries recognize a broken connection.
    """
    first_line = text_of(error).partition("\n")[0]
    error.args = (f"a statement of `once` has failed: {first_line}",)
    for name in ("statement", "params"):  # SQLAlchemy adds them to the message
        if hasattr(error, name):
            setattr(error, name, None)
    return error
