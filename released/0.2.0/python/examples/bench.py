"""The worker for `holdfast bench steps --worker 'python bench.py'`. With the argument `async`, its step is async."""

import sys

import holdfast as hf


@hf.step
def noop(number: int) -> int:
    return number


@hf.step
async def async_noop(number: int) -> int:
    return number


step = async_noop if "async" in sys.argv else noop


@hf.workflow(name="bench-steps")
async def steps(cx: hf.Cx, count: int) -> int:
    total = 0
    for number in range(count):
        total += await cx.step(step, number)
    return total


if __name__ == "__main__":
    hf.serve(steps, step, queue="bench", slots=1024)
