"""Gives the requests of an agent the recorded times of their responses, so that a replay has the same messages."""

from collections.abc import Sequence

from pydantic_ai import ModelMessage, ModelResponse


def use_recorded_times(messages: Sequence[ModelMessage]) -> None:
    """Changes only the messages of the agent's last run. Pydantic AI has stamped its requests with the clock."""
    last = next((message for message in reversed(messages) if isinstance(message, ModelResponse)), None)
    if last is None or last.run_id is None:
        return
    time = last.timestamp
    for message in reversed(messages):
        if isinstance(message, ModelResponse):
            if message.run_id != last.run_id:
                return
            time = message.request_timestamp or message.timestamp
        elif message.run_id in (last.run_id, None):
            message.timestamp = time
            for part in message.parts:
                if hasattr(part, "timestamp"):
                    part.timestamp = time
