"""Makes a Pydantic AI agent durable: each call of a model or a tool is a step of the workflow that runs the agent.

Give the agent the capability `HoldfastDurability`, and run it inside `with durable(cx):`.
"""

from importlib.util import find_spec

if find_spec("pydantic_ai") is None:
    raise ModuleNotFoundError(
        "holdfast.pydantic_ai needs Pydantic AI; install it with: pip install 'pydantic-ai-slim>=2.82,<2.83'",
        name="pydantic_ai",
    )

from ._capability import HoldfastDurability
from ._history import History
from ._scope import current_attempt, durable
from ._waits import AskForApproval

__all__ = ["AskForApproval", "History", "HoldfastDurability", "current_attempt", "durable"]
