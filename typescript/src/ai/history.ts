// `History`: the messages of a chat as JSON, within a limit of bytes.

import { isDeepStrictEqual } from "node:util";
import type { ModelMessage } from "ai";
import { pack, unpack } from "./pack.ts";
import { mapParts, NO_ANSWER, NOT_EXECUTED, type Part } from "./turn.ts";

/**
 * The messages of a chat as plain JSON. {@link historyOf} creates one, and {@link ask} adds to it.
 *
 * Make it a top-level field of the state of an entity, so that a request writes only its new messages.
 */
export type History = { role: string; content: unknown }[];

const TOO_LARGE = "[This was too large to keep in the history.]";
const FILE_REMOVED = "[A file was removed from this conversation.]";
const RESULT_REMOVED = "[The tool was executed. Its result was removed from this conversation.]";
const ERROR_REMOVED = "[The tool call has failed. Its error was removed from this conversation.]";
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

/** Returns versions with all tool calls: without the results that have no answer, and without any results or files. */
export function withoutContents(history: History): History[] {
  const isUnanswered = JSON.stringify(history.at(-1)?.content ?? "").includes(NO_ANSWER);
  const lastCall = history.slice(0, -1).findLastIndex(({ role }) => role === "assistant");
  const versions = [isUnanswered ? lastCall + 1 : history.length, 0].map((first) =>
    historyOf(messagesOf(history).map((message, position) => (position < first ? message : withoutContent(message)))),
  );
  return versions.filter((version, nth) => !isDeepStrictEqual(version, versions[nth - 1] ?? history));
}

function withoutContent(message: ModelMessage): ModelMessage {
  if (typeof message.content === "string" || message.role === "assistant") return message;
  const content = message.content.map((part): Part => {
    if (part.type === "file" || part.type === "image") return { type: "text", text: FILE_REMOVED };
    if (part.type !== "tool-result") return part;
    const { output } = part;
    if (output.type === "execution-denied" || output.value === NOT_EXECUTED) return part;
    if (output.type.startsWith("error")) return { ...part, output: { type: "error-text", value: ERROR_REMOVED } };
    return { ...part, output: { type: "text", value: RESULT_REMOVED } };
  });
  return { ...message, content } as ModelMessage;
}

/** Yields the newer half again and again, until only system messages are left. */
export function* halves(history: History): Generator<History> {
  for (let half = newerHalf(history); half; half = newerHalf(half)) yield half;
}

/** Returns the system messages and the newer half of the turns, or `undefined` if there is no turn. */
function newerHalf(history: History): History | undefined {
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
