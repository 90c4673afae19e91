"""A fake provider of a model. It streams slowly, and writes each call to a ledger.

It charges once for each value of the header `Idempotency-Key`. A real provider may ignore this header.
"""

import asyncio
import json
import os
import re
from collections.abc import AsyncIterator
from pathlib import Path

from pydantic_ai import ModelMessage, ToolReturnPart, UserPromptPart
from pydantic_ai.models.function import AgentInfo, DeltaToolCall, DeltaToolCalls, FunctionModel

LEDGER = Path(os.environ.get("LEDGER", "ledger.jsonl"))
WORD_DELAY_S = float(os.environ.get("WORD_DELAY_S", "0.2"))
ADVICE = (
    "I am a fake model, and I write slowly, so that you have the time to reload this page or to kill my process. "
    "Start it again, and I will finish this answer. You can also ask me to refund order 7."
)


def charge(what: str, key: str) -> None:
    """Writes a call to the ledger. It is free if its key is there already."""
    with LEDGER.open("a+") as ledger:
        ledger.seek(0)
        is_new = all(json.loads(line)["key"] != key for line in ledger)
        ledger.write(json.dumps({"what": what, "key": key, "is_paid": is_new}) + "\n")


async def respond(messages: list[ModelMessage], info: AgentInfo) -> AsyncIterator[str | DeltaToolCalls]:
    charge("model", (info.model_settings or {})["extra_headers"]["Idempotency-Key"])
    questions = [str(part.content) for one in messages for part in one.parts if isinstance(part, UserPromptPart)]
    latest = messages[-1].parts[-1]
    if isinstance(latest, ToolReturnPart):
        answer = f"{latest.content} {ADVICE}"
    elif order := re.search(r"refund\D*(\d{1,9})", questions[-1], re.IGNORECASE):
        yield {0: DeltaToolCall("refund", json.dumps({"order": int(order[1])}))}
        return
    else:
        answer = f"Your question number {len(questions)} was: {questions[-1]} {ADVICE}"
    for word in re.findall(r"\S+\s*", answer):
        yield word
        await asyncio.sleep(WORD_DELAY_S)


model = FunctionModel(stream_function=respond, model_name="fake")
