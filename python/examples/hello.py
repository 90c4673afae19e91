"""The workflow of the quickstart with its worker, as `client/examples/hello.rs` has it in Rust."""

from datetime import timedelta

import holdfast as hf


@hf.step
def greet(name: str) -> str:
    print(f"greeting {name}")
    return f"hello, {name}"


@hf.workflow
async def hello(cx: hf.Cx, name: str) -> str:
    greeting = await cx.step(greet, name)  # recorded, and never repeated
    await cx.sleep(timedelta(seconds=10))  # needs no worker
    return f"{greeting}, ten seconds later"


if __name__ == "__main__":
    hf.serve(hello, greet, queue="greetings", capacity=32)
