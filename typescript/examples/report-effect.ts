// Reports the effects of steps to `jepsen prove` and `jepsen run`, which find those that happen twice.

import type { Attempt } from "holdfast";

/** Reports an effect as a service would receive it. Outside of a proof, this does nothing. */
export async function reportEffect(attempt: Attempt, effect: string, key = attempt.idempotencyKey): Promise<void> {
  const sink = process.env.JEPSEN_SINK;
  if (!sink) return;
  const response = await fetch(`http://${sink}/effects`, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ run: attempt.runId, effect, key, fence: Number(attempt.fence) }),
    signal: attempt.signal,
  });
  const answer = await response.text();
  if (!response.ok) throw new Error(answer); // an error retries the step
}
