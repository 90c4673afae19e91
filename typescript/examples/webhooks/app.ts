// The web service of docs/workflows/webhooks.md.

import { verify } from "@octokit/webhooks-methods";
import express, { type Express, type Request } from "express";
import { type Client, ClientError } from "holdfast";
import Stripe from "stripe";
import { build, Push, paid, purchase, review } from "./workflows.ts";

export function createApp(client: Client, secrets: { github: string; stripe: string }): Express {
  const app = express(); // Express 5 answers 500 if a handler throws
  const raw = express.raw({ type: "application/json", limit: "25mb" });
  app.post("/github", raw, async (req, res) => res.sendStatus(await onGitHub(client, secrets.github, req)));
  app.post("/stripe", raw, async (req, res) => res.sendStatus(await onStripe(client, secrets.stripe, req)));
  return app;
}

async function onGitHub(client: Client, secret: string, request: Request): Promise<number> {
  const body = request.body?.toString();
  const signature = request.get("x-hub-signature-256");
  if (!body || !signature || !(await verify(secret, body, signature))) return 400;
  if (request.get("x-github-event") !== "push") return 204;
  const delivery = request.get("x-github-delivery");
  if (!delivery) return 400;
  const push = Push.parse(JSON.parse(body)); // keeps only the fields that the workflow needs
  try {
    await client.start(build, `github-${delivery}`, push);
  } catch (error) {
    // A conflict is a repeat with another input.
    if (!(error instanceof ClientError && error.kind === "id_conflict")) throw error;
  }
  return 204;
}

const RUN_ENDED = "HF2002";

async function onStripe(client: Client, secret: string, request: Request): Promise<number> {
  let event: Stripe.Event;
  try {
    event = Stripe.webhooks.constructEvent(request.body, request.get("stripe-signature") ?? "", secret);
  } catch {
    return 400;
  }
  if (event.type !== "payment_intent.succeeded") return 204;
  const payment = event.data.object;
  const { order } = payment.metadata;
  if (!order) return 204;
  try {
    await client.start(purchase, `purchase-${order}`, order, { withSignal: [paid, payment.id], signalId: payment.id });
  } catch (error) {
    if (!(error instanceof ClientError && error.code === RUN_ENDED)) throw error;
    await client.start(review, `review-${payment.id}`, { reason: "late payment", data: payment.id });
  }
  return 204;
}
