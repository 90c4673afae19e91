"""`DjangoTransaction`: a block of `atomic()`."""

import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from importlib import import_module
from typing import Any

from .transaction import Rows, Transaction


class DjangoTransaction(Transaction):
    _isolation_advice = 'give `once` the alias of a database that has "isolation_level" in its OPTIONS'

    def __init__(self, alias: str) -> None:
        self._connections = import_module("django.db").connections
        self._connection = self._connections[alias]
        self._needs_commit = False
        super().__init__(self._connection.vendor)

    @contextmanager
    def begin(self) -> Iterator[None]:
        with import_module("django.db.transaction").atomic(using=self._connection.alias, durable=True):
            yield
        if self._needs_commit:
            self._connection.commit()

    def guard(self, isolation_level: str | None) -> None:
        """Django itself refuses a commit within the block."""
        if self._connection.commit_on_exit:
            self._connection.on_commit(self._note_commit)
        for alias in self._connections:
            # This worker may lack the driver of a database that it never uses.
            with suppress(import_module("django.core.exceptions").ImproperlyConfigured):
                self._watch_connection(self._connections[alias])

    def is_autocommit(self, claim: str) -> bool:
        return False

    def flush(self) -> None:
        pass

    def commit(self) -> None:
        # With the setting AUTOCOMMIT off, even the outermost block is only a savepoint.
        self._needs_commit = not self._connection.commit_on_exit and len(self._connection.atomic_blocks) == 1

    def _execute(self, sql: str, values: Mapping[str, Any]) -> Rows:
        with self._connection.cursor() as cursor:
            cursor.execute(re.sub(r":(\w+)", r"%(\1)s", sql), values)
            return list(cursor.fetchall())

    def _note_commit(self) -> None:
        self._has_committed = True

    def _watch_connection(self, connection: Any) -> None:
        """`execute_wrapper` would remove the last wrapper, which the program may have added when it has connected."""
        if connection is not self._connection:
            connection.execute_wrappers.insert(0, self._watch_statement)
            self._guards.callback(connection.execute_wrappers.remove, self._watch_statement)

    def _watch_statement(self, send: Callable[..., Any], sql: object, values: object, many: bool, context: Any) -> Any:
        self._watch_other_database(sql, context["connection"].alias)
        return send(sql, values, many, context)
