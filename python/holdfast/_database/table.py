"""The table of committed steps, and its statements. `typescript/src/database/table.ts` has the same ones."""

from importlib import import_module
from typing import Any

STEPS_TABLE_SQL = """\
CREATE TABLE holdfast_steps (
  step_key text NOT NULL PRIMARY KEY,
  run_id text NOT NULL,
  step text NOT NULL,
  input_digest text NOT NULL,
  state text NOT NULL,
  output text,
  run_gone_ms bigint
)"""
"""Creates the table that `once` needs, in PostgreSQL or SQLite. Put it into a migration."""


def steps_table(metadata: Any) -> Any:
    """Adds the table of `once` to the tables of SQLAlchemy, and returns it. Alembic then creates and keeps it.

    Args:
        metadata: The `MetaData` of your models, such as `Base.metadata`.
    """
    sql = import_module("sqlalchemy")
    return sql.Table(
        "holdfast_steps",
        metadata,
        sql.Column("step_key", sql.Text, primary_key=True),
        *(sql.Column(name, sql.Text, nullable=False) for name in ("run_id", "step", "input_digest", "state")),
        sql.Column("output", sql.Text),
        sql.Column("run_gone_ms", sql.BigInteger),
    )


# The update changes nothing, but it locks and returns a row that exists.
_CLAIM = """
INSERT INTO holdfast_steps (step_key, run_id, step, input_digest, state)
SELECT :key, :run_id, :step, :digest, :claim WHERE {before}
ON CONFLICT (step_key) DO UPDATE SET state = holdfast_steps.state
RETURNING step, input_digest, state, output, run_gone_ms, {name}, {after}"""

# These settings end with the transaction. The wait for another attempt is short, because it cannot be interrupted.
_SETTINGS = """
set_config('holdfast.claim', :claim, true)
|| set_config('idle_in_transaction_session_timeout', :idle_ms, true)
|| set_config('holdfast.lock_timeout', current_setting('lock_timeout'), true)
|| set_config('lock_timeout', '2s', true) IS NOT NULL"""
_OWN_LOCK_TIMEOUT = "set_config('lock_timeout', current_setting('holdfast.lock_timeout'), true)"
# The code of the step may change the search path before the last statement.
_FULL_NAME = "(pg_identify_object(CAST('pg_class' AS regclass), CAST('holdfast_steps' AS regclass), 0)).identity"

IS_SAME_TRANSACTION = "current_setting('holdfast.claim', true) = :claim"
_FINISH = """
UPDATE {{table}} SET state = :state, output = :output
WHERE step_key = :key AND state = :found AND {is_same_transaction} RETURNING state"""

CLAIM = {
    "postgresql": _CLAIM.format(before=_SETTINGS, name=_FULL_NAME, after=_OWN_LOCK_TIMEOUT),
    "sqlite": _CLAIM.format(before="true", name="'holdfast_steps'", after="NULL"),
}
FINISH = {
    "postgresql": _FINISH.format(is_same_transaction=IS_SAME_TRANSACTION),
    "sqlite": _FINISH.format(is_same_transaction="true"),
}
UNCLAIM = "DELETE FROM holdfast_steps WHERE step_key = :key AND state = :claim RETURNING state"

NEXT_ROWS = "SELECT step_key, run_id, run_gone_ms FROM holdfast_steps WHERE step_key > :key ORDER BY 1 LIMIT 500"
MARK_GONE = "UPDATE holdfast_steps SET run_gone_ms = :now_ms WHERE step_key = :key RETURNING state"
DELETE = "DELETE FROM holdfast_steps WHERE step_key = :key RETURNING state"
