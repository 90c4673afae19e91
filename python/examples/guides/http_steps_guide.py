"""The workflow of docs/workflows/http-steps.md, whose step `python/http_worker/worker.py` executes."""

from dataclasses import dataclass

import holdfast as hf


@dataclass
class Summary:
    mean: float
    deviation: float


SUMMARIZE = hf.Step[list[float], Summary]("summarize")  # only a name and types, without code


@hf.workflow
async def analysis(cx: hf.Cx, numbers: list[float]) -> str:
    summary = await cx.step(SUMMARIZE, numbers, queue="statistics")
    return f"{summary.mean:.1f} ± {summary.deviation:.1f}"


if __name__ == "__main__":
    hf.serve(analysis, queue="analyses")
