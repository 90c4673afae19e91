"""A workflow, a step and a worker.

`python greeter.py` is the worker, and `holdfast run start greeter-hello world --wait` starts a run.
"""

from datetime import timedelta

import holdfast as hf


@hf.step(retry=hf.Retry(max_attempts=5))
def greet(name: str, attempt: hf.Attempt) -> str:
    """Does the work. I/O belongs in steps, such as a request to a service that is not always there."""
    if not name:
        raise hf.Fail("NO_NAME", "there is nobody to greet")  # not retried
    if attempt.number == 1:
        raise ConnectionError("the first attempt fails on purpose")  # retried, like any other exception
    return f"hello, {name}"


@hf.workflow(name="greeter-hello")
async def hello(cx: hf.Cx, name: str) -> str:
    """Decides what happens. It may be replayed at any time, but the steps that it awaits are not repeated."""
    greeting = await cx.step(greet, name)
    await cx.sleep(timedelta(seconds=1))  # needs no worker
    return f"{greeting}, a second later"


if __name__ == "__main__":
    hf.serve(hello, greet, queue="greeter-greetings")  # until SIGTERM or Ctrl-C
