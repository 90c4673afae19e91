// Closes a turn of a chat, so that providers accept a further question after it.

import type { ModelMessage, ToolCallPart, ToolResultPart } from "ai";

export type Part = Exclude<ModelMessage["content"], string>[number];

export const NOT_EXECUTED = "The tool was not executed.";
export const NO_ANSWER = "[This turn has ended without an answer.]";

/** Returns the messages that follow a question, with a result for each tool call and with an answer at the end. */
export function closeTurn(responses: ModelMessage[]): ModelMessage[] {
  const closed = mapParts(responses, (part) => (isOnlyForThisTurn(part) ? [] : [part])).filter(saysSomething);
  // The loop ends with the first reply that leaves a call open.
  const position = closed.findLastIndex(({ role }) => role === "assistant");
  const open = openCalls(closed.slice(position).flatMap(partsOf));
  if (open.length > 0) closed.push({ role: "tool", content: open.map(notExecuted) });
  if (closed.at(-1)?.role !== "assistant") closed.push({ role: "assistant", content: NO_ANSWER });
  return closed;
}

export function calledTools(messages: ModelMessage[]): string[] {
  return messages.flatMap(partsOf).flatMap((part) => (part.type === "tool-result" ? [part.toolName] : []));
}

/** Replaces each part by any number of parts, and leaves out the messages that have none then. */
export function mapParts(messages: ModelMessage[], replace: (part: Part, role: string) => Part[]): ModelMessage[] {
  return messages
    .map((message) => ({ ...message, content: partsOf(message).flatMap((part) => replace(part, message.role)) }))
    .filter(({ content }) => content.length > 0) as ModelMessage[];
}

function partsOf({ content }: ModelMessage): Part[] {
  return typeof content === "string" ? [{ type: "text", text: content }] : content;
}

/** No provider gets these parts, and their random IDs differ in a replay. */
function isOnlyForThisTurn(part: Part): boolean {
  return part.type === "tool-approval-request" || (part.type === "tool-approval-response" && !part.providerExecuted);
}

/** Providers refuse an empty message, and reasoning that nothing follows. */
function saysSomething(message: ModelMessage): boolean {
  return partsOf(message).some((part) => (part.type === "text" ? part.text.trim() : part.type !== "reasoning"));
}

function openCalls(parts: Part[]): ToolCallPart[] {
  const answered = parts.filter((part) => part.type === "tool-result").map(({ toolCallId }) => toolCallId);
  const calls = parts.filter((part) => part.type === "tool-call");
  return calls.filter((call) => !call.providerExecuted && !answered.includes(call.toolCallId));
}

function notExecuted({ toolCallId, toolName }: ToolCallPart): ToolResultPart {
  return { type: "tool-result", toolCallId, toolName, output: { type: "error-text", value: NOT_EXECUTED } };
}
