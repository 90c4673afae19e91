// `ask`, which plays one turn of a chat.

import { type FinishReason, generateText, type ModelMessage, type Output, type ToolSet, type UserContent } from "ai";
import { Cancelled, type Cx, Fail, log } from "../index.ts";
import { durable, type Settings } from "./durable.ts";
import { addTurn, type History, halves, messagesOf, withoutContents } from "./history.ts";
import type { Agent } from "./options.ts";
import { calledTools, closeTurn } from "./turn.ts";

const HISTORY_BYTES = 512 * 1024;
/** The state of an entity has at most 2 MiB, and needs room for other fields. */
const HISTORY_BYTES_MAX = 1536 * 1024;
/** A `ToolLoopAgent` has the same default. */
const MODEL_CALLS = 20;
/** The codes of failures that follow from what the messages contain. */
const REFUSED_CONTENT = /^(MODEL_REFUSED(_400|_413|_422)?|DOWNLOAD_REFUSED|PROMPT_INVALID)$/;

/** How a question of {@link ask} has ended. A handler can return it as its reply. */
export interface Answer<T = string> {
  /** The last text of the model, or the value of the option `output`. It is `null` after a failure. */
  output: T | null;
  /** Why the model has stopped, such as `"length"` at its token limit. It is `"error"` after a failure. */
  finishReason: FinishReason;
  /** The code of a failure that {@link durable} would throw, or `null` if the agent has answered. */
  failure: string | null;
  /** The cause of the failure, for people. */
  message: string;
}

/** The options of {@link ask}: those of `generateText`, a question and a limit of the history. */
export type AskOptions<Tools extends ToolSet = ToolSet, T = unknown> = Omit<
  Parameters<typeof generateText<Tools, Record<string, unknown>, Output.Output<T>>>[0],
  keyof Settings | "prompt" | "messages" | "output" | "timeout"
> & { question: UserContent; output?: Output.Output<T> | undefined; bytesMax?: number | undefined };

/**
 * Asks an agent the next question of a chat, and adds the turn to the history.
 *
 * It returns a failure instead of throwing it, because a handler that throws loses its new state. So the history keeps
 * the tool calls that were finished before the failure. A failed turn without any leaves the history as it was.
 *
 * If the provider refuses the messages, it asks again without the results of tools and without files, and then without
 * the older half of the messages, until none is left. They are forgotten only if that helps.
 *
 * @param history Is changed in place.
 * @param options `question` is a text, or a list of texts and files. Beyond `bytesMax`, 512 KiB by default, the
 *   older half of the history is forgotten. Without `stopWhen`, a turn ends after 20 calls of the model.
 * @throws {TypeError} An option is wrong.
 * @example
 * ```ts
 * import { openai } from "@ai-sdk/openai";
 *
 * const tutor = { name: "tutor", model: openai("gpt-5") };
 * const lesson = entity("lesson", {
 *   state: () => ({ history: historyOf() }),
 *   handlers: {
 *     ask: (cx, { history }, question: string) => ask(cx, tutor, history, { question, instructions: "Be brief." }),
 *   },
 * });
 * ```
 */
export function ask<Tools extends ToolSet, T = string>(
  cx: Cx,
  agent: Agent<Tools>,
  history: History,
  options: AskOptions<NoInfer<Tools>, T>,
): Promise<Answer<T>>;
export async function ask(cx: Cx, agent: Agent, history: History, options: AskOptions): Promise<Answer<unknown>> {
  const { question, bytesMax = HISTORY_BYTES, stopWhen = hasUsedAllCalls, ...others } = options;
  if (question === undefined) throw new TypeError("ask needs the option question");
  if (!(bytesMax >= 0 && bytesMax <= HISTORY_BYTES_MAX)) {
    throw new TypeError(`bytesMax is ${bytesMax}, but a state only has room for 0 to ${HISTORY_BYTES_MAX}`);
  }
  const asked: ModelMessage = { role: "user", content: question };
  const responses: ModelMessage[] = [];
  const onStepEnd: AskOptions["onStepEnd"] = (step) => {
    responses.push(...step.response.messages);
    return (others.onStepEnd ?? others.onStepFinish)?.(step);
  };
  let earlier = history;
  const shorterOnes = shorterVersions(cx, history);
  function keepTurn(): void {
    if (earlier !== history) history.splice(0, history.length, ...earlier);
    addTurn(history, [asked, ...closeTurn(responses)], bytesMax);
  }
  async function generate(settings: Settings): Promise<Answer<unknown>> {
    const own = { ...settings, messages: [...messagesOf(earlier), asked] };
    const replaced = [...Object.keys(own), "prompt"].find((option) => option in others);
    if (replaced) throw new TypeError(`ask has no option ${replaced}, which follows from its other arguments`);
    const result = await generateText({ ...others, ...own, stopWhen, onStepEnd });
    const output = others.output ? result.output : result.text;
    return { output, finishReason: result.finishReason, failure: null, message: "" };
  }
  function shortenAfter(error: unknown): boolean {
    if (!(error instanceof Fail && REFUSED_CONTENT.test(error.code)) || responses.length > 0) return false;
    const shorter = shorterOnes.next().value;
    if (!shorter) return false;
    log.warn(`chat ${cx.runId} asks again with a shorter history after ${error.code}`);
    earlier = shorter;
    return true;
  }

  for (;;) {
    try {
      const answer = await durable(cx, agent, generate);
      keepTurn();
      return answer;
    } catch (error) {
      if (shortenAfter(error)) continue;
      // Other turns are not kept, because a question that the provider refuses would make all later ones fail.
      const tools = calledTools(responses);
      if (tools.length > 0) keepTurn();
      if (error instanceof Fail)
        return { output: null, finishReason: "error", failure: error.code, message: error.message };
      if (tools.length > 0 && error instanceof Cancelled) {
        log.warn(`chat ${cx.runId} forgets a cancelled turn that has called ${tools.join(", ")}`);
      }
      throw error;
    }
  }
}

/** The versions that keep all tool calls come first, so that the model still knows what it has done. */
function* shorterVersions(cx: Cx, history: History): Generator<History, undefined> {
  const older = [...halves(history)];
  if (older.length === 0 || !cx.patched("holdfast.shorter-history")) return;
  const withCalls = withoutContents(history);
  if (withCalls.length > 0 && cx.patched("holdfast.history-without-contents")) yield* withCalls;
  yield* older;
}

/** With version 6 of `ai`, an import of `isStepCount` would fail before {@link durable} can name the cause. */
function hasUsedAllCalls({ steps }: { steps: readonly unknown[] }): boolean {
  return steps.length >= MODEL_CALLS;
}
