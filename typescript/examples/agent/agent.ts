// A support agent that looks up orders, and refunds them if a person approves.

import { generateText, isStepCount, tool } from "ai";
import { currentAttempt, stream, workflow } from "holdfast";
import { z } from "zod";
import { durable } from "./durable.ts";
import { model } from "./fake-model.ts";
import { shop } from "./fake-shop.ts";

const lookUp = tool({
  description: "Returns the state of an order.",
  inputSchema: z.object({ order: z.int() }),
  execute: ({ order }) => shop.find(order),
});

const refund = tool({
  description: "Pays an order back.",
  inputSchema: z.object({ order: z.int() }),
  execute: ({ order }) => shop.refund(order, { key: currentAttempt()?.idempotencyKey }),
});

export const tokens = stream<string>("tokens");

export const support = workflow("support", async (cx, prompt: string) => {
  const { text } = await durable(
    cx,
    {
      name: "support",
      model,
      tools: { lookUp, refund },
      tokens,
      idempotencyHeader: "Idempotency-Key",
      modelSteps: { timeout: "5m" },
      approvals: { refund: ({ order }) => `Refund order ${order}?` },
      approvalTimeout: "1d",
    },
    (settings) => generateText({ ...settings, prompt, stopWhen: isStepCount(20) }),
  );
  return text;
});
