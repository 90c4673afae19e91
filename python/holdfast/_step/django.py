"""Looks after the database connections of Django in the threads of steps, as Django itself does only around requests.

Each thread has connections of its own. In a program that has not imported Django's ORM, nothing happens here.
"""

import sys
from collections.abc import Callable
from concurrent.futures import Executor
from contextlib import suppress
from threading import get_ident
from typing import Any
from weakref import WeakSet

from .._context import warn_once
from .._inputs import T

_CLOSED_WITHIN_S = 5

_executors_of_tests = WeakSet[Executor]()
_connections_of_tests = WeakSet[Any]()
"""Those of the threads that have started the workers of test clusters."""


def is_django_used() -> bool:
    return "django.db" in sys.modules


class DjangoConnections:
    """The work of one attempt in a thread begins with `check_thread`, and ends with `leave_thread`."""

    def __init__(self, *, is_test: bool) -> None:
        self._is_test = is_test
        self._checked_threads: set[int] = set()

    def __enter__(self) -> None:
        self.check_thread()

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        self.leave_thread(error)

    def leave_thread(self, error: BaseException | None) -> None:
        if self._is_test:
            _for_each_connection(_warn_if_test_never_commits)
        # A test runner cannot drop a database that has connections.
        _for_each_connection(_close if self._is_test else _close_if_obsolete)
        _recover_from(error)

    def run_in(self, executor: Executor | None, call: Callable[..., T], *arguments: Any) -> T:
        """Makes a call for an async step, in a thread of this executor. None is that of `asyncio.to_thread`."""
        if executor is None:
            with self:
                return call(*arguments)
        # The async ORM has one thread for the whole program, in which others may have cursors open between their calls.
        # So a connection that works stays open.
        self.check_thread()
        try:
            return call(*arguments)
        except Exception as error:
            _recover_from(error)
            raise
        finally:
            if self._is_test:
                _for_each_connection(_warn_if_test_never_commits)
                _for_each_connection(lambda _: _executors_of_tests.add(executor))

    def check_thread(self) -> None:
        """A retry may get another thread, whose connection the database has dropped as well."""
        if get_ident() not in self._checked_threads:
            self._checked_threads.add(get_ident())
            _for_each_connection(_close_if_broken)


def close_connections_of_thread() -> None:
    _for_each_connection(_close)


def note_connections_of_test() -> None:
    if is_django_used() and sys.modules["django.conf"].settings.configured:
        _connections_of_tests.update(sys.modules["django.db"].connections.all(initialized_only=True))


def _warn_if_test_never_commits(of_step: Any) -> None:
    of_tests = [connection for connection in _connections_of_tests if connection.alias == of_step.alias]
    blocks = [block for connection in of_tests for block in connection.atomic_blocks]
    if of_step.connection is not None and any(block._from_testcase for block in blocks):
        warn_once(
            "a step uses the database in a test that never commits, so it does not see the rows of the test, and what "
            "it writes is not rolled back; use TransactionTestCase, or the fixture transactional_db"
        )


def close_connections_of_tests() -> None:
    while _executors_of_tests:
        with suppress(RuntimeError, TimeoutError):  # the executor has ended, or a step still blocks it
            _executors_of_tests.pop().submit(close_connections_of_thread).result(_CLOSED_WITHIN_S)


def _recover_from(error: BaseException | None) -> None:
    if isinstance(error, getattr(sys.modules.get("django.db"), "Error", ())):
        _for_each_connection(_close_if_broken)
        _for_each_connection(_check_pool)


def _for_each_connection(action: Callable[[Any], object]) -> None:
    """Never raises, because a step that is done must not be repeated."""
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    if connections is None:
        return
    try:
        if sys.modules["django.conf"].settings.configured:
            for connection in connections.all(initialized_only=True):
                # Other code, such as a test, manages a connection that it shares or whose transaction it has left open.
                if not (connection.in_atomic_block or connection.allow_thread_sharing):
                    action(connection)
    except Exception as error:
        warn_once("the database connections of Django cannot be checked or closed: %s", repr(error))


def _close(connection: Any) -> None:
    connection.close()


def _close_if_obsolete(connection: Any) -> None:
    connection.close_if_unusable_or_obsolete()


def _close_if_broken(connection: Any) -> None:
    if connection.connection is not None and not connection.is_usable():
        connection.close()


def _check_pool(connection: Any) -> None:
    """Otherwise each dropped connection in the pool of psycopg would cost an attempt."""
    pool = getattr(connection, "pool", None) if connection.vendor == "postgresql" else None
    if pool is not None and not pool.closed:
        pool.check()
