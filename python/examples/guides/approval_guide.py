"""The web service of docs/workflows/waits.md, in which a person approves each order: `uvicorn approval_guide:app`."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import timedelta

from fastapi import FastAPI, HTTPException

import holdfast as hf


@dataclass
class Approval:
    approved: bool
    by: str
    reason: str = ""


APPROVAL = hf.Signal[Approval]("approval")


@hf.step
def reserve(order_id: str) -> None:
    print(f"reserved the goods of order {order_id}")


@hf.step
def release(undo: hf.Undo[str, None]) -> None:
    print(f"released the goods of order {undo.input}")


@hf.workflow
async def order(cx: hf.Cx, order_id: str) -> str:
    await cx.step(reserve, order_id, undo=release)  # released if the run fails below
    try:
        answer = await cx.wait(APPROVAL, ask=f"Ship order {order_id}?", timeout=timedelta(days=3))
    except TimeoutError:
        raise hf.Fail("APPROVAL_TIMEOUT", "no answer in 3 days") from None
    if not answer.approved:
        raise hf.Fail("REJECTED", f"by {answer.by}: {answer.reason}")
    return f"approved by {answer.by}"


client = hf.AsyncClient(timeout=5)


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with client, hf.Worker(order, reserve, release, queue="orders", client=client):
        yield


app = FastAPI(lifespan=lifespan)


@app.post("/orders/{order_id}", status_code=202)
async def place_order(order_id: str) -> None:
    await client.start(order, f"order-{order_id}", order_id)


@app.post("/orders/{order_id}/approval", status_code=202)
async def answer_order(order_id: str, answer: Approval) -> None:
    run = client.run(f"order-{order_id}", request="approval")  # the key refuses a second signal
    try:
        await run.signal(APPROVAL, answer)
    except hf.ClientError as error:
        if error.kind == hf.ErrorKind.REFUSED:
            raise HTTPException(409, "the order has an answer already, or has ended") from None
        raise HTTPException(404 if error.kind == hf.ErrorKind.NOT_FOUND else 503, error.message) from None
