"""What the model says, whatever the wire format."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Literal, NotRequired, TypedDict

Json = dict[str, Any]


class Tool(TypedDict):
    name: str
    input: Json
    id: NotRequired[str]


class Usage(TypedDict):
    input: int
    output: int


class Reply(TypedDict, total=False):
    when: str
    repeat: bool
    text: str | Sequence[str]
    commentary: str
    reasoning: str
    tools: Sequence[Tool]
    finish: Literal["stop", "length", "content_filter", "refusal"]
    usage: Usage


@dataclass
class Call:
    id: str
    name: str
    input: Json

    @property
    def arguments(self) -> str:
        return json.dumps(self.input, separators=(",", ":"))


class Answer:
    """A reply in a given turn, with its defaults and ids filled in."""

    def __init__(self, reply: Reply, turn: int, model: str) -> None:
        text = reply.get("text", [])
        self.turn = turn
        self.model = model
        self.pieces = [text] if isinstance(text, str) else list(text)
        self.commentary = [reply["commentary"]] if "commentary" in reply else []
        self.reasoning = reply.get("reasoning")
        self.signature = f"signature{turn:07}"  # Google's library decodes it as Base64.
        self.finish = reply.get("finish", "stop")
        self.usage = reply.get("usage", Usage(input=10, output=5))
        self.tokens = self.usage["input"] + self.usage["output"]
        self.calls = [
            Call(tool.get("id", f"call_{turn}_{index}"), tool["name"], tool["input"])
            for index, tool in enumerate(reply.get("tools", []))
        ]


def script_for(replies: Sequence[Reply], body: Json) -> list[Reply]:
    text = json.dumps(body)
    conditions = (reply["when"] for reply in replies if "when" in reply)
    matching = next((when for when in conditions if json.dumps(when)[1:-1] in text), None)
    return [reply for reply in replies if reply.get("when") == matching]


def halves(text: str) -> list[str]:
    middle = len(text) // 2
    return [text[:middle], text[middle:]]
