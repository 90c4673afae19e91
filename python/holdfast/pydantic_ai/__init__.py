"""Makes a Pydantic AI agent durable: each call of a model or a tool is a step of the workflow that runs the agent.

Give the agent the capability `HoldfastDurability`, and run it inside `with durable(cx):`.
"""

from ._library import checking_library

with checking_library():
    from ._capability import HoldfastDurability
    from ._history import Answer, History
    from ._scope import current_attempt, current_cx, durable
    from ._waits import AskForApproval

__all__ = ["Answer", "AskForApproval", "History", "HoldfastDurability", "current_attempt", "current_cx", "durable"]
