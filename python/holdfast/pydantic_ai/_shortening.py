"""Keeps the JSON of a chat's messages below a size, and shortens messages that a provider refuses."""

from collections.abc import Iterator
from itertools import pairwise
from typing import Any

from .._values import dumps
from ._turn import NO_ANSWER

Message = dict[str, Any]

# A cut makes room for many turns, because it empties the provider's cache of the prompt.
_SHARE_KEPT = 0.75
_LEFT_OUT = "(This was too long to keep.)"
_FILE_REMOVED = "(A file was removed from this conversation.)"
_RESULTS_REMOVED = {
    "success": "(The tool was executed. Its result was removed from this conversation.)",
    "failed": "(The tool call has failed. Its error was removed from this conversation.)",
}


def shortened(messages: list[Message], bytes_max: int) -> list[Message]:
    """Removes whole turns at the front, but not their system prompts. The last turn stays."""
    if _size(messages) <= bytes_max:
        return messages
    *turns, kept = _turns_of(messages)
    room = bytes_max * _SHARE_KEPT
    if _size(kept) > bytes_max:
        _leave_out_contents(kept, room)
    room -= _size(kept)
    while turns and (size := _size(turns[-1])) <= room:
        kept = turns.pop() + kept
        room -= size
    return _with_prompts_of(messages[0], kept) if turns else kept


def without_contents(messages: list[Message]) -> list[list[Message]]:
    """Returns versions with all tool calls: without the unanswered results, and without any results or files."""
    versions = [messages]
    if [part.get("content") for part in messages[-1]["parts"]] == [NO_ANSWER]:
        versions.append([*messages[:-2], *map(_without_contents, messages[-2:])])
    versions.append(list(map(_without_contents, messages)))
    return [version for earlier, version in pairwise(versions) if version != earlier]


def _without_contents(message: Message) -> Message:
    return {**message, "parts": list(map(_without_content, message["parts"]))}


def _without_content(part: dict[str, Any]) -> dict[str, Any]:
    if part["part_kind"] == "tool-return" and not part.get("tool_kind"):
        return {**part, "content": _RESULTS_REMOVED.get(part.get("outcome", "success"), part["content"])}
    if part["part_kind"] == "user-prompt" and isinstance(part["content"], list):
        return {**part, "content": [_FILE_REMOVED if _is_file(item) else item for item in part["content"]]}
    return part


def _is_file(item: object) -> bool:
    return isinstance(item, dict) and item.get("kind") not in ("text-content", "cache-point")


def halves(messages: list[Message]) -> Iterator[list[Message]]:
    """Yields the newer half again and again, and at last nothing."""
    while messages:
        messages = _newer_half(messages)
        yield messages


def _newer_half(messages: list[Message]) -> list[Message]:
    """Of a single turn nothing is left, and the agent adds its system prompts again."""
    turns = _turns_of(messages)
    kept = [message for turn in turns[(len(turns) + 1) // 2 :] for message in turn]
    return _with_prompts_of(messages[0], kept) if kept else []


def _with_prompts_of(first: Message, kept: list[Message]) -> list[Message]:
    prompts = [part for part in first["parts"] if part["part_kind"] == "system-prompt"]
    return [{**kept[0], "parts": prompts + kept[0]["parts"]}, *kept[1:]]


def _turns_of(messages: list[Message]) -> list[list[Message]]:
    """A turn begins with a question, so no call is separated from its result."""
    turns: list[list[Message]] = []
    for message in messages:
        kinds = {part["part_kind"] for part in message["parts"]}
        has_result = any(part.get("tool_call_id") for part in message["parts"])
        if not turns or ("user-prompt" in kinds and not has_result):
            turns.append([])
        turns[-1].append(message)
    return turns


def _leave_out_contents(turn: list[Message], room: float) -> None:
    """Begins with the longest. Calls stay, and so does what a provider has signed or Pydantic AI parses."""
    parts = [part for message in turn for part in message["parts"] if not part.get("tool_kind")]
    texts = [part for part in parts if part["part_kind"] in ("user-prompt", "tool-return", "text")]
    excess = _size(turn) - room
    for part in sorted(texts, key=_size, reverse=True):
        saved = _size(part["content"]) - _size(_LEFT_OUT)
        if excess > 0 and saved > 0:
            part["content"] = _LEFT_OUT
            excess -= saved


def _size(plain: object) -> int:
    return len(dumps(plain).encode())
