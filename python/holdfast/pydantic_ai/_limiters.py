"""The options `max_concurrency` and `max_tool_concurrency` of an agent.

A workflow function can wait only for what its journal records, and not for another run in the same process.
"""

from typing import Any
from weakref import WeakKeyDictionary

from pydantic_ai.agent import AbstractAgent
from pydantic_ai.concurrency import AbstractConcurrencyLimiter, ConcurrencyLimiter

from .._context import this_thread, warn_once
from .._workflow.function import Function

_ATTRIBUTES = {"max_concurrency": "_concurrency_limiter", "max_tool_concurrency": "_max_tool_concurrency"}
_ADVICE = "give the worker an hf.Limit with a concurrency, and name it as the limit of model_steps or tool_steps"

# Agents that share a limiter also share its copy.
_copies: WeakKeyDictionary[Function, dict[ConcurrencyLimiter, ConcurrencyLimiter]] = WeakKeyDictionary()


def limit_each_run_separately(agent: AbstractAgent[Any, Any], name: str) -> None:
    for option, attribute in _ATTRIBUTES.items():
        limiter = getattr(agent, attribute, None)
        if type(limiter) is ConcurrencyLimiter:
            setattr(agent, attribute, _PerRun(limiter))
            warn_once(f"the {option} of agent {name} counts only within each run; to limit all runs, {_ADVICE}")
        elif isinstance(limiter, AbstractConcurrencyLimiter) and not isinstance(limiter, _PerRun):
            warn_once(f"the {option} of agent {name} can quarantine a run that has to wait; instead, {_ADVICE}")


class _PerRun(AbstractConcurrencyLimiter):
    """Gives each workflow function its own copy of a limiter. Other code uses the original."""

    def __init__(self, original: ConcurrencyLimiter) -> None:
        self._original = original

    async def acquire(self, source: str) -> None:
        await self._current().acquire(source)

    def release(self) -> None:
        self._current().release()

    def _current(self) -> ConcurrencyLimiter:
        original, function = self._original, this_thread.function
        if function is None:
            return original
        copies = _copies.setdefault(function, {})
        if original not in copies:
            copies[original] = ConcurrencyLimiter(
                original.max_running, max_queued=original._max_queued, name=original.name
            )
        return copies[original]
