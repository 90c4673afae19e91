// The consumer of docs/workflows/webhooks.md.

import { type Client, ClientError } from "holdfast";
import type { Consumer } from "kafkajs";
import { review, Signup, welcome } from "./workflows.ts";

function readSignup(value: Buffer) {
  try {
    return Signup.parse(JSON.parse(value.toString()));
  } catch {
    return undefined;
  }
}

/** An earlier version of this code has started the run of this message, with another input. */
function ignoreConflict(error: unknown): void {
  if (!(error instanceof ClientError && error.kind === "id_conflict")) throw error;
}

/** Never returns. It throws once the consumer has stopped for good, which kafkajs only reports as an event. */
export async function consume(client: Client, consumer: Consumer): Promise<void> {
  const crashed = new Promise<Error>((resolve) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || resolve(payload.error));
  });
  await consumer.connect();
  await consumer.subscribe({ topic: "signups", fromBeginning: true });
  await consumer.run({
    autoCommit: false,
    async eachMessage({ topic, partition, message }) {
      const id = `${topic}:${partition}:${message.offset}`;
      const value = message.value ?? Buffer.alloc(0);
      const signup = readSignup(value);
      if (signup) await client.start(welcome, id, signup).catch(ignoreConflict);
      else await client.start(review, `review-${id}`, { reason: "unreadable message", data: value.toString("base64") });
      await consumer.commitOffsets([{ topic, partition, offset: String(BigInt(message.offset) + 1n) }]);
    },
  });
  throw await crashed;
}
