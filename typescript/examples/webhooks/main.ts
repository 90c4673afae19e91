// Serves the webhooks, and consumes from Kafka if KAFKA_BROKERS is set.

import { Client } from "holdfast";
import { Kafka } from "kafkajs";
import { createApp } from "./app.ts";
import { consume } from "./consumer.ts";

const { GITHUB_WEBHOOK_SECRET: github, STRIPE_WEBHOOK_SECRET: stripe, KAFKA_BROKERS, PORT } = process.env;
if (!github || !stripe) throw new Error("set GITHUB_WEBHOOK_SECRET and STRIPE_WEBHOOK_SECRET");

const client = new Client({ timeout: "5s" });
createApp(client, { github, stripe }).listen(Number(PORT ?? 8000), "127.0.0.1");

if (KAFKA_BROKERS) {
  const consumer = new Kafka({ brokers: KAFKA_BROKERS.split(",") }).consumer({ groupId: "welcome" });
  await consume(client, consumer);
}
