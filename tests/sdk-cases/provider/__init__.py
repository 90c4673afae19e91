"""A mock model provider for tests. The README in this folder describes it."""

from .conversation import Conversation, Request
from .faults import Fault
from .replies import Reply
from .server import Provider

__all__ = ["Conversation", "Fault", "Provider", "Reply", "Request"]
