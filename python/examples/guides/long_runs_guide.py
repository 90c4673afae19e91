"""The examples of docs/workflows/long-runs.md: a loop that folds its journal, and a large value."""

from dataclasses import dataclass
from datetime import timedelta

import holdfast as hf

sent: list[int] = []


@hf.step
def send_digest(number: int) -> None:
    sent.append(number)


ROUNDS_PER_FOLD = 3  # in a real program, a thousand


@dataclass
class Rounds:
    count: int
    pause: timedelta


@hf.workflow
async def digest(cx: hf.Cx, rounds: Rounds) -> int:
    first = cx.folded(int) or 0  # None until the first fold
    end = min(rounds.count, first + ROUNDS_PER_FOLD)
    for number in range(first, end):
        await cx.step(send_digest, number)
        await cx.sleep(rounds.pause)
    if end < rounds.count:
        cx.fold(end)  # never returns: the function begins again, and `folded` returns `end`
    return end


@hf.step
def transcribe(minutes: int) -> str:
    """Stands for a program that transcribes a recording of this length."""
    return "so you see " * 3_000 * minutes


@hf.step
def count_words(text: str) -> int:
    return len(text.split())


@hf.workflow
async def transcript(cx: hf.Cx, minutes: int) -> int:
    text = await cx.step(transcribe, minutes)  # may have up to 32 MiB
    return await cx.step(count_words, text)
