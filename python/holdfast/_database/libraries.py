"""Chooses the library for a database. Neither SQLAlchemy nor Django is imported before a program uses it."""

from collections.abc import Callable
from typing import Any

from .in_django import DjangoTransaction
from .in_sqlalchemy import SessionTransaction
from .transaction import Transaction

Database = Callable[[], Any] | str


def transaction_in(database: Database) -> Transaction:
    if isinstance(database, str):
        return DjangoTransaction(database)
    return SessionTransaction(database, is_async=False)
