"""Refuses a call that the journal of an open run may have all the same, because an earlier release has accepted it."""

from ._context import this_thread
from ._errors import Dropped
from ._source_lines import source_line_of


def refuse_unless_replayed(problem: str, error: type[Exception] = TypeError) -> None:
    """Raises `error`, or breaks the workflow function that calls this. Returns only if its journal goes on."""
    function = this_thread.function
    if function is None:
        raise error(problem)
    if function.recorded <= 0:
        # The function must not catch this, because a replay would not raise it.
        function.break_with(f"{problem} ({source_line_of()})")
        raise Dropped
