"""`Claim`: decides from the row of a step whether the code of the step, or of its undo, has to run.

The state of a row is "done", "undone", or "doubted" if an undo has found no trace of its step. Until its transaction
ends, a new row has a random state, which tells it from all earlier ones.
"""

import hashlib
import json
import secrets
from collections import deque
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary, WeakSet

from .._context import log, warn_once
from .._errors import Unsure
from .._host.pipe import Pipe
from .._source_lines import source_line_of
from .._step.attempt import MARK_JSON, Attempt
from .._values import BadValue, Converter, decode, send
from .loops import warn_of_loop
from .table import CLAIM, FINISH, UNCLAIM
from .transaction import OWN_COMMIT, Transaction

_OUTPUT_BYTES_MAX = 32 << 20
_STATES = ("done", "undone", "doubted")

# An attempt has one key, so a second transaction would take the row of the first one for its own.
_claimed = WeakSet[Attempt]()
# A step with `from_start` saves no mark, so only its own worker knows that it has committed.
_committed_keys = deque[str](maxlen=10_000)
# Test clusters repeat their keys, so a row that this one has not inserted is from another.
_keys_of_tests = WeakKeyDictionary[Pipe, set[str]]()


class Options(NamedTuple):
    from_start: bool
    idle_ms: int


class _OutputFound(BaseException):
    """Ends the code of an undo, which is called again with the output of its step."""


class Claim:
    def __init__(self, attempt: Attempt, output_type: Converter, options: Options) -> None:
        if attempt in _claimed:
            raise Unsure("it uses `once` twice, but has only one key; make each transaction a step of its own")
        _claimed.add(attempt)
        attempt._has_used_once = True
        self.needs_mark = attempt.number == 1 and not attempt._is_undo and not options.from_start
        if self.needs_mark and attempt._has_saved:
            warn_once(
                f"step {attempt.step} has saved a value, which `once` at {source_line_of()} replaces; "
                "make the transaction a step of its own, or set from_start=True if the step has always used `once`"
            )
        attempt._has_mark_without_row = not attempt._is_undo and not options.from_start
        self._attempt = attempt
        self._output_type = output_type
        self._options = options
        self._claim = f"begun {secrets.token_hex(8)}"
        self._state = self._claim
        self._output: str | None = None
        self._table = "holdfast_steps"
        given = json.loads(attempt._input)
        self._key: str = given["key"] if attempt._is_undo else attempt.idempotency_key
        input = given["input"] if attempt._is_undo else given
        self._digest = hashlib.sha256(json.dumps(input, sort_keys=True).encode()).hexdigest()
        warn_of_loop(attempt, self._digest)

    def take(self, transaction: Transaction) -> bool:
        """Inserts or locks the row, which orders this attempt among all others. Returns whether the code has to run."""
        attempt = self._attempt
        [(step, digest, self._state, self._output, gone_ms, table, _)] = transaction.query(
            CLAIM[transaction.dialect],
            key=self._key,
            run_id=attempt.run_id,
            step=attempt.step,
            digest=self._digest,
            claim=self._claim,
            idle_ms=str(self._options.idle_ms),
        )
        if transaction.is_autocommit(self._claim):
            transaction.query(UNCLAIM, key=self._key, claim=self._claim)
            raise Unsure(
                "nothing is written, because its connection is in autocommit mode, where nothing rolls back; "
                "give `once` a sessionmaker whose engine has another isolation_level than AUTOCOMMIT"
            )
        if not {":", "%"} & set(table):  # libraries would take them for parameters
            self._table = table
        if gone_ms is not None:
            raise self._conflict("is from a run that was gone, so the ID is used again, or a backup was restored")
        if self._state not in (*_STATES, self._claim):
            raise self._conflict("is from an attempt that has committed a part of its work by itself")
        if self._state in ("undone", "doubted") and not attempt._is_undo:
            raise self._conflict("says that the step was undone, as can happen after a restore")
        if digest != self._digest or not (attempt._is_undo or step == attempt.step):
            raise self._conflict(f"is from another call, of step {step}, as can happen after a restore")
        if attempt._pipe.is_test:
            self._warn_of_earlier_test()
        return self._needs_undo(transaction) if attempt._is_undo else self._state == self._claim

    def _warn_of_earlier_test(self) -> None:
        keys = _keys_of_tests.setdefault(self._attempt._pipe, set())
        if self._state == self._claim:
            keys.add(self._key)
        elif self._key not in keys and not self._attempt._is_undo:
            warn_once(
                f"step {self._attempt.step} finds a row of an earlier test in holdfast_steps, so `once` skips its "
                "code; test clusters repeat their keys, so empty the table before each test"
            )

    def _needs_undo(self, transaction: Transaction) -> bool:
        if self._state == "undone":
            return False
        attempt = self._attempt
        has_output = attempt._output_of_step() is not None
        if self._state == "done":
            if not has_output and self._output and self._output != "null":
                _claimed.remove(attempt)
                attempt._give_output_of_step(self._output)
                raise _OutputFound
            return True
        has_mark = attempt._ask({"saved_by_step": {}}) == MARK_JSON
        if not has_output:
            self._set_state(transaction, "undone" if has_mark or self._options.from_start else "doubted")
            return False
        # Neither `cx.add_undo` nor a mock writes a row, and test clusters repeat their keys.
        has_run_code = attempt._fields.get("undoes_step") and not attempt._pipe.is_test
        if has_mark or (has_run_code and self._key in _committed_keys):
            raise Unsure(
                "its step has completed with `once`, but has no row in holdfast_steps, so the database may have lost "
                "that commit, as in a failover; undo its effect by hand if it is there, and record that with "
                "`holdfast step complete`"
            )
        if has_run_code and self._options.from_start:
            log.warning(
                "undo %s of run %s finds no row of its completed step in holdfast_steps, and runs; unless that step "
                "has returned without a commit of `once`, the database has lost the commit, as in a failover",
                attempt.step,
                attempt.run_id,
            )
        return True

    def finish(self, transaction: Transaction, output: object) -> None:
        transaction.flush()  # the output may have a row that gets its ID now
        self._output = self._encode(output)
        self._set_state(transaction, "undone" if self._attempt._is_undo else "done")

    def result(self) -> Any:
        """After the commit. The first attempt reads its output back too, so that all attempts return the same."""
        self._attempt._has_mark_without_row = False
        if self._state == "done":
            _committed_keys.append(self._key)
        if self._state == "doubted":
            raise Unsure(
                "its step has neither an output nor a row in holdfast_steps, and may have run without `once`; "
                "undo its effect by hand if it has had one, and record that with `holdfast step complete`; "
                "if the step has always used `once`, set from_start=True and resume the run"
            )
        return None if self._output is None else decode(self._output, self._output_type)

    def _encode(self, output: object) -> str:
        what, has_codec = f"the output of step {self._attempt.step}", self._attempt._pipe.has_codec
        problem = "nothing is written, because the output cannot be recorded"
        try:
            text = send(what, output, self._output_type, has_codec=has_codec)
        except BadValue as cause:
            raise Unsure(problem if has_codec else f"{problem}: {cause}") from cause
        if len(text.encode()) > _OUTPUT_BYTES_MAX:
            raise Unsure(f"{problem}: it has more than {_OUTPUT_BYTES_MAX} bytes")
        return text

    def _set_state(self, transaction: Transaction, state: str) -> None:
        row = {"key": self._key, "found": self._state, "claim": self._claim}
        finish = FINISH[transaction.dialect].format(table=self._table)
        if not transaction.query(finish, state=state, output=self._output, **row):
            raise Unsure(f"its transaction has ended early, so a part of its work may be written; {OWN_COMMIT}")
        self._state = state

    def _conflict(self, what: str) -> Unsure:
        advice = "if this call has to write, delete the row and resume the run; otherwise use `holdfast step complete`"
        return Unsure(f"the row {self._key} of holdfast_steps {what}; {advice}")
