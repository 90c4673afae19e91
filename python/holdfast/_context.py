"""What the present code belongs to, a workflow function or an attempt, and how log records show it."""

from __future__ import annotations

import logging
import threading
from contextvars import ContextVar
from functools import lru_cache
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from ._step.attempt import Attempt
    from ._workflow.function import Function

_WARNINGS_REMEMBERED_MAX = 1000

log = logging.getLogger("holdfast")
warn_once = lru_cache(_WARNINGS_REMEMBERED_MAX)(log.warning)
current_attempt: ContextVar[Attempt | None] = ContextVar("holdfast_attempt", default=None)


class _Thread(threading.local):
    function: Function | None = None


this_thread = _Thread()


def is_replaying() -> bool:
    """Returns whether the caller is in a workflow function that is being replayed, like `Cx.is_replaying`.

    This is for code without a `Cx`, such as the filter of a logger. The module `logging` needs no such filter,
    because its records are dropped during a replay.

    Example:
        ```python
        def is_new(record: object) -> bool:
            return not hf.is_replaying()
        ```
    """
    function = this_thread.function
    return function is not None and function.is_silent


class _RecordFactory:
    """Gives log records the run and the step, and keeps those of a replay from all handlers."""

    def __init__(self) -> None:
        self._create = logging.getLogRecordFactory()

    def __call__(self, *args: Any, **kwargs: Any) -> logging.LogRecord:
        record = self._create(*args, **kwargs)
        owner = this_thread.function or current_attempt.get()
        record.holdfast_run = getattr(owner, "run_id", None)
        record.holdfast_step = getattr(owner, "step", None)
        record.holdfast_item = getattr(owner, "item", None)
        record.holdfast_attempt = getattr(owner, "number", None)
        if is_replaying() and record.name != log.name:
            record.levelno = -1  # no handler takes it
        return record


def name_log_records() -> None:
    """A format may have these fields before the first worker starts. The program may set a factory of its own later."""
    if not isinstance(logging.getLogRecordFactory(), _RecordFactory):
        logging.setLogRecordFactory(_RecordFactory())


name_log_records()
