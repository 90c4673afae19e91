"""The names of an agent's steps. Journals keep them, so they must never change."""

import re
import zlib

from pydantic_ai import durable_exec as ai

_NAME_LENGTH_MAX = 120


def valid_name(text: str) -> str:
    """A checksum keeps names apart that differ only in what has to be replaced or cut off."""
    name = re.sub(r"[^A-Za-z0-9._:@-]", "_", text)
    if name == text and len(name) <= _NAME_LENGTH_MAX:
        return name
    checksum = f"-{zlib.crc32(text.encode()):08x}"
    return name[: _NAME_LENGTH_MAX - len(checksum)] + checksum


def step_name(agent: str, operation: ai.DurableOperationId, tool: str | None) -> str:
    """Names leave out the model, so that a new one can continue open runs."""
    return valid_name(f"{agent}.{_job_of(operation, tool)}")


def _job_of(operation: ai.DurableOperationId, tool: str | None) -> str:
    match operation:
        case ai.ModelRequestId():
            return "model"
        case ai.ModelCountTokensId():
            return "count-tokens"
        case ai.ModelCompactMessagesId():
            return "compact"
        case ai.ModelCancelSuspendedResponseId():
            return "cancel-response"
        case ai.ToolsetCallToolId():
            return f"tool.{tool}"
        case ai.ToolsetValidateToolArgumentsId():
            return f"validate.{tool}"
        case ai.ToolsetGetToolsId():
            return f"list-tools.{operation.toolset_id}"
        case ai.ToolsetGetInstructionsId():
            return f"instructions.{operation.toolset_id}"
        case ai.CapabilityOperationId():
            return f"{operation.capability_id}.{operation.operation}"
        case ai.EventStreamHandlerId():
            return "event"
