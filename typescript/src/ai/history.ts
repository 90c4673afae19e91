// `History`: the messages of a chat as JSON, within a limit of bytes.

import type { ModelMessage } from "ai";
import { pack, unpack } from "./pack.ts";
import { mapParts, type Part } from "./turn.ts";

/**
 * The messages of a chat as plain JSON. {@link historyOf} creates one, and {@link ask} adds to it.
 *
 * Make it a top-level field of the state of an entity, so that a request writes only its new messages.
 */
export type History = { role: string; content: unknown }[];

const TOO_LARGE = "[This was too large to keep in the history.]";
/** To replace a smaller part would save nothing. */
const REPLACED_BYTES_MIN = 256;

/** Returns a history with these messages, or an empty one. */
export function historyOf(messages: readonly ModelMessage[] = []): History {
  return pack(messages) as History;
}

/** Returns a copy of the messages of a history, for example to show them. */
export function messagesOf(history: History): ModelMessage[] {
  return unpack(history) as ModelMessage[];
}

/** Adds a turn, which is a question and all that follows it. Beyond the limit, the oldest turns are forgotten. */
export function addTurn(history: History, turn: ModelMessage[], bytesMax: number): void {
  const earlier = history.length;
  history.push(...historyOf(bytesOf(pack(turn)) > bytesMax ? shortened(turn, bytesMax) : turn));
  let bytes = bytesOf(history);
  if (bytes <= bytesMax) return;
  // A cut rewrites the whole state and voids the provider's cache, so it makes room for many turns.
  let cut = 0;
  while (cut < earlier && (bytes > bytesMax / 2 || history[cut]?.role !== "user")) {
    bytes -= bytesOf(history[cut]);
    cut += 1;
  }
  history.splice(0, cut, ...history.slice(0, cut).filter(({ role }) => role === "system"));
}

/** Returns the system messages and the newer half of the turns, or `undefined` if there is no turn. */
export function newerHalf(history: History): History | undefined {
  const turns = [...history.keys()].filter((position) => history[position]?.role === "user");
  const cut = turns[Math.ceil(turns.length / 2)] ?? history.length;
  const kept = history.filter(({ role }, position) => role === "system" || position >= cut);
  return kept.length < history.length ? kept : undefined;
}

/** Replaces the large parts of a turn, and keeps which tools were called. */
function shortened(turn: ModelMessage[], bytesMax: number): ModelMessage[] {
  const count = turn.flatMap(({ content }): unknown => content).length;
  const share = Math.max(bytesMax / count, REPLACED_BYTES_MIN);
  return mapParts(turn, (part, role): Part[] => {
    // A provider accepts the results of its own tools only in their format.
    if (part.type === "tool-call" ? part.providerExecuted : part.type === "tool-result" && role !== "tool") return [];
    if (bytesOf(pack(part)) <= share) return [part];
    if (part.type === "tool-result") return [{ ...part, output: { type: "text", value: TOO_LARGE } }];
    if (part.type === "tool-call") return [{ ...part, input: { note: TOO_LARGE } }];
    return [{ type: "text", text: TOO_LARGE }];
  });
}

function bytesOf(json: unknown): number {
  return Buffer.byteLength(JSON.stringify(json));
}
