"""The table of committed steps, and its statements. `typescript/src/database/table.ts` has the same ones."""

STEPS_TABLE_SQL = """\
CREATE TABLE holdfast_steps (
  step_key text PRIMARY KEY,
  run_id text NOT NULL,
  step text NOT NULL,
  input_digest text NOT NULL,
  state text NOT NULL,
  output text,
  run_gone_ms bigint
)"""
"""Creates the table that `once` needs, in PostgreSQL or SQLite. Put it into a migration."""

# The update changes nothing, but it locks and returns a row that exists.
_CLAIM = """
INSERT INTO holdfast_steps (step_key, run_id, step, input_digest, state)
SELECT :key, :run_id, :step, :digest, :claim WHERE {before}
ON CONFLICT (step_key) DO UPDATE SET state = holdfast_steps.state
RETURNING step, input_digest, state, output, run_gone_ms, {after}"""

# These settings end with the transaction. The wait for another attempt is short, because it cannot be interrupted.
_SETTINGS = """
set_config('holdfast.claim', :claim, true)
|| set_config('idle_in_transaction_session_timeout', :idle_ms, true)
|| set_config('holdfast.lock_timeout', current_setting('lock_timeout'), true)
|| set_config('lock_timeout', '2s', true) IS NOT NULL"""
_OWN_LOCK_TIMEOUT = "set_config('lock_timeout', current_setting('holdfast.lock_timeout'), true)"

_FINISH = """
UPDATE holdfast_steps SET state = :state, output = :output
WHERE step_key = :key AND state = :found AND {is_same_transaction} RETURNING state"""

CLAIM = {
    "postgresql": _CLAIM.format(before=_SETTINGS, after=_OWN_LOCK_TIMEOUT),
    "sqlite": _CLAIM.format(before="true", after="NULL"),
}
FINISH = {
    "postgresql": _FINISH.format(is_same_transaction="current_setting('holdfast.claim', true) = :claim"),
    "sqlite": _FINISH.format(is_same_transaction="true"),
}

NEXT_ROWS = "SELECT step_key, run_id, run_gone_ms FROM holdfast_steps WHERE step_key > :key ORDER BY 1 LIMIT 500"
MARK_GONE = "UPDATE holdfast_steps SET run_gone_ms = :now_ms WHERE step_key = :key RETURNING state"
DELETE = "DELETE FROM holdfast_steps WHERE step_key = :key RETURNING state"
