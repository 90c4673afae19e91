"""The web service of docs/workflows/webhooks.md: `uvicorn webhooks_guide:app`.

It needs the variables GITHUB_WEBHOOK_SECRET and STRIPE_WEBHOOK_SECRET.
"""

import hmac
import logging
import os

import stripe
from fastapi import FastAPI, HTTPException, Request, Response

import holdfast as hf
from webhooks_workflows import PAID, Push, Review, build, purchase, review

app = FastAPI()
client = hf.AsyncClient(timeout=5)


@app.exception_handler(hf.ClientError)
async def ask_for_repeat(request: Request, error: hf.ClientError) -> Response:
    logging.error("the event may not be stored: %s", error)
    return Response(status_code=503)


@app.post("/github", status_code=204)
async def on_github(request: Request) -> None:
    body = await request.body()
    secret = os.environ["GITHUB_WEBHOOK_SECRET"].encode()
    expected = "sha256=" + hmac.new(secret, body, "sha256").hexdigest()
    signature = request.headers.get("x-hub-signature-256", "")
    if not secret or not hmac.compare_digest(expected.encode(), signature.encode()):
        raise HTTPException(400, "wrong signature")
    if request.headers["x-github-event"] != "push":
        return
    push = Push.model_validate_json(body)  # keeps only the fields that the workflow needs
    try:
        await client.start(build, f"github-{request.headers['x-github-delivery']}", push)
    except hf.ClientError as error:
        if error.kind != hf.ErrorKind.ID_CONFLICT:  # a conflict is a repeat with another input
            raise


RUN_ENDED = "HF2002"


@app.post("/stripe", status_code=204)
async def on_stripe(request: Request) -> None:
    secret = os.environ["STRIPE_WEBHOOK_SECRET"]
    try:
        event = stripe.Webhook.construct_event(await request.body(), request.headers.get("stripe-signature"), secret)
    except (stripe.SignatureVerificationError, ValueError):
        raise HTTPException(400, "wrong signature") from None
    payment = event.data.object
    if event.type != "payment_intent.succeeded" or "order" not in payment.metadata:
        return
    order = payment.metadata["order"]
    try:
        await client.start(purchase, f"purchase-{order}", order, signal=(PAID, payment.id), signal_id=payment.id)
    except hf.ClientError as error:
        if error.code != RUN_ENDED:
            raise
        await client.start(review, f"review-{payment.id}", Review(reason="late payment", data=payment.id))
