"""Passes the context variables of a workflow function on to its functions of `cx.run`."""

import decimal
import sys
from contextvars import Context, ContextVar
from functools import lru_cache
from typing import Any

# Their variables describe the workflow function and its event loop. For example, those of Pydantic AI would make a tool
# read the clock of the run, and keep it from using threads.
_NOT_INHERITED = frozenset({"holdfast", "pydantic_ai", "pydantic_graph", "anyio", "sniffio"})
_VARIABLES_REMEMBERED_MAX = 1000


def inherit_variables(caller: Context) -> None:
    """Sets the variables of the caller in the present context."""
    for variable, value in caller.items():
        if _is_inherited(variable):
            # Programs change a decimal context in place. A replay of the workflow would not see that change.
            variable.set(value.copy() if isinstance(value, decimal.Context) else value)


@lru_cache(_VARIABLES_REMEMBERED_MAX)
def _is_inherited(variable: ContextVar[Any]) -> bool:
    modules = [module for name, module in sys.modules.copy().items() if name.partition(".")[0] in _NOT_INHERITED]
    return not any(value is variable for module in modules if module for value in vars(module).copy().values())
