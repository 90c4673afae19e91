"""`prune_steps`: deletes the rows that no attempt can need any more."""

import time
from collections.abc import Callable
from typing import Any

from .._client.client import Client
from .._errors import ClientError, ErrorKind
from .._time import Duration, ms
from .libraries import transaction_in
from .table import DELETE, MARK_GONE, NEXT_ROWS


def prune_steps(database: Callable[[], Any] | str, client: Client, *, backups_kept: Duration) -> int:
    """Deletes the rows of `once` whose runs cannot come back, and returns their number. Call it once a day.

    One call notes that the cluster has no data of a run any more. A call after `backups_kept` deletes its rows.

    Args:
        database: A `sessionmaker` of SQLAlchemy that is not async, or the alias of a database of Django.
        client: A client that sees all runs that use this table.
        backups_kept: The age of the oldest backup of the cluster that you might restore.

    Raises:
        ClientError: The cluster cannot say whether it has a run.
    """
    deleted, last_key = 0, ""
    while True:
        with (transaction := transaction_in(database)).begin():
            rows = transaction.query(NEXT_ROWS, key=last_key)
        if not rows:
            return deleted
        last_key = rows[-1][0]
        gone = {run_id for run_id in {run_id for _, run_id, _ in rows} if _is_gone(client, run_id)}
        now_ms = time.time_ns() // 1_000_000
        with (transaction := transaction_in(database)).begin():
            for key, run_id, gone_ms in rows:
                is_gone, was_gone = run_id in gone, gone_ms is not None
                if is_gone != was_gone:  # the time of a run that has come back begins again
                    transaction.query(MARK_GONE, key=key, now_ms=now_ms)
                elif is_gone and now_ms - gone_ms >= ms(backups_kept):
                    deleted += len(transaction.query(DELETE, key=key))
            transaction.commit()


def _is_gone(client: Client, run_id: str) -> bool:
    try:
        client.run(run_id).describe()
    except ClientError as error:
        if error.kind == ErrorKind.NOT_FOUND:  # also if only its ID is remembered
            return True
        raise
    return False
