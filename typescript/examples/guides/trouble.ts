// The code of docs/operate/trouble.md: one message in a chat for many runs in trouble.

import { type LossNotice, step, type TroubleNotice, troubleAndLossNotices, workflow } from "holdfast";

const CONSOLE = "https://holdfast.example.com";

export const postMessage = step("post-message", async (text: string, attempt) => {
  // Slack would read <!channel> in an ID as a mention.
  const escaped = text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
  const response = await fetch(process.env.CHAT_WEBHOOK_URL ?? "", {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ text: escaped }),
    signal: attempt.signal,
  });
  if (!response.ok) throw new Error(`the chat has answered with status ${response.status}`);
});

function summarize(notices: (TroubleNotice | LossNotice)[]): string {
  const groups = new Map<string, { count: number; example: string }>();
  for (const { status, step, code, run_id, message } of notices) {
    const cause = [status, step, code].filter(Boolean).join(", ");
    const group = groups.get(cause) ?? { count: 0, example: `${run_id}: ${message}` };
    groups.set(cause, { ...group, count: group.count + 1 });
  }
  const name = notices[0]?.workflow ?? ""; // all notices are about the same workflow
  const lines = [...groups].map(([cause, { count, example }]) => `- ${count} ${cause}; for example ${example}`);
  const link = `${CONSOLE}/runs?workflow=${encodeURIComponent(name)}`;
  return [`Runs of ${name} are in trouble:`, ...lines, link].join("\n");
}

export const reportTrouble = workflow("report-trouble", { input: troubleAndLossNotices }, async (cx, notices) => {
  await cx.step(postMessage, summarize(notices));
});
