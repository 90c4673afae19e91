"""Finds calls of `cx.run` whose rows differ in nothing but their position, which a restore can change."""

import re
from functools import lru_cache

from .._context import warn_once
from .._source_lines import source_line_of
from .._step.attempt import Attempt

_CALLS_REMEMBERED_MAX = 1000
# Other keys end with the digest of a key name or a request.
_KEY_BY_POSITION = re.compile(r":u?\d+:\d+$")


def warn_of_loop(attempt: Attempt, digest: str) -> None:
    if "function" not in attempt._fields or not _KEY_BY_POSITION.search(attempt._key):
        return
    first = _first_call(attempt.run_id, attempt.step, digest)
    if first.setdefault("key", attempt._key) != attempt._key:
        warn_once(
            'cx.run("%s") at %s uses `once` several times in a run, and its calls differ only in their order; after a '
            "restore, one can take the row of another; give it a key_name, such as the ID of what it writes",
            attempt.step,
            source_line_of(),
        )


@lru_cache(_CALLS_REMEMBERED_MAX)
def _first_call(run_id: str, step: str, digest: str) -> dict[str, str]:
    return {}
