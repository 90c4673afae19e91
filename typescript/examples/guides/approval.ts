// The first examples of docs/workflows/waits.md: an order that waits for a person, and a web handler for the answer.

import { type Client, ClientError, Fail, signal, step, undo, WaitTimedOut, workflow } from "holdfast";
import { z } from "zod";

const Approval = z.object({ approved: z.boolean(), by: z.string(), reason: z.string().optional() });
const approval = signal("approval", Approval);

export const reserve = step("reserve", (id: string) => console.log(`reserved the goods of order ${id}`));
export const release = undo("release", reserve, ({ input: id }) => console.log(`released the goods of order ${id}`));

export const order = workflow("order", async (cx, id: string) => {
  await cx.step(reserve, id, { undo: release }); // released if the run fails below
  const answer = await cx.wait(approval, { ask: `Ship order ${id}?`, timeout: "3d" }).catch((error) => {
    throw error instanceof WaitTimedOut ? new Fail("APPROVAL_TIMEOUT", "no answer in 3 days") : error;
  });
  if (!answer.approved) throw new Fail("REJECTED", `by ${answer.by}: ${answer.reason ?? ""}`);
  return `approved by ${answer.by}`;
});

export async function answerOrder(client: Client, id: string, request: Request): Promise<Response> {
  const answer = Approval.safeParse(await request.json());
  if (!answer.success) return new Response(answer.error.message, { status: 400 });
  const run = client.run(`order-${id}`, { request: "approval" }); // the key refuses a second signal
  try {
    await run.signal(approval, answer.data);
    return new Response(null, { status: 202 });
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    if (error.kind === "refused") return new Response("the order has an answer, or has ended", { status: 409 });
    return new Response(error.message, { status: error.kind === "not_found" ? 404 : 503 });
  }
}
