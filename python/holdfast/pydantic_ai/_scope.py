"""`durable`: the block in which an agent finds the `Cx` of its workflow."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from pydantic_ai._utils import disable_threads
from pydantic_ai.durable_exec import replay_scope
from pydantic_ai.exceptions import UserError

from .. import _context
from .._step.attempt import Attempt
from .._workflow.cx import Cx
from ._errors import failing_the_run

_cx = ContextVar[Cx | None]("holdfast_agent_cx", default=None)


@contextmanager
def durable(cx: Cx) -> Iterator[None]:
    """Lets a workflow function run agents that have the capability `HoldfastDurability`.

    The block may read clocks and random numbers, because Pydantic AI puts times and IDs into its messages. They differ
    in a replay, so messages must not become inputs of steps. I/O is refused, as everywhere in a workflow function.

    Args:
        cx: The `Cx` of the workflow function.

    Raises:
        Fail: An error of the agent has left the block. Its code is the name of the error's class in upper case, such as
            `USAGE_LIMIT_EXCEEDED`. Inside the block, you can catch the error itself.
    """
    token = _cx.set(cx)
    try:
        with (
            cx.unchecked(allow_io=False),
            disable_threads(),
            replay_scope(is_replaying=_context.is_replaying),
            failing_the_run(),
        ):
            yield
    finally:
        _cx.reset(token)


def current_attempt() -> Attempt | None:
    """Returns the attempt of the step in which a tool, a model or an event handler runs, or None outside of a step.

    A tool passes its `idempotency_key` to the service that it calls.
    """
    return _context.current_attempt.get()


def is_in_workflow() -> bool:
    return _context.this_thread.function is not None


def current_cx() -> Cx:
    """Returns the `Cx` of the agent's workflow, in a tool that the option `workflow_tools` names.

    Raises:
        UserError: The caller is not workflow code.
    """
    function = _context.this_thread.function
    if not function:
        raise UserError("only workflow code has a cx; name this tool in HoldfastDurability(workflow_tools=[…])")
    return _cx.get() or function.refuse("an agent outside of `durable`", "run it inside `with durable(cx):`")
