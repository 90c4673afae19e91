// `durable`, which runs the loop of an agent in a workflow function.

import {
  type Experimental_DownloadFunction,
  NoObjectGeneratedError,
  NoOutputGeneratedError,
  type ToolApprovalStatus,
  ToolChoiceViolationError,
  type ToolSet,
  wrapLanguageModel,
} from "ai";
import { type Cx, Fail } from "../index.ts";
import { approvalsAsWaits } from "./approvals.ts";
import { downloadsAsSteps } from "./downloads.ts";
import { askInStep } from "./model.ts";
import { type Agent, checkAgent } from "./options.ts";
import { countTokensOnce } from "./telemetry.ts";
import { toolsAsSteps } from "./tools.ts";
import { watchForUse } from "./warnings.ts";

/** The settings to spread into the options of `generateText` or of a `ToolLoopAgent`. */
export interface Settings<Tools extends ToolSet = ToolSet> {
  /** The model, whose calls are steps. */
  model: ReturnType<typeof wrapLanguageModel>;
  /** The tools, whose calls are steps. */
  tools: Tools;
  /** Waits for the answers to the questions of {@link Agent.approvals}. */
  toolApproval: { [Name in keyof Tools]?: (input: unknown) => Promise<ToolApprovalStatus> };
  /** Fetches files in steps. */
  experimental_download: Experimental_DownloadFunction;
  /** Holdfast retries the steps, so the AI SDK does not. */
  maxRetries: 0;
}

/** Other errors quarantine the run until the code is fixed, which cannot help with these: they follow from the journal. */
const ERRORS_OF_REPLIES = [NoObjectGeneratedError, NoOutputGeneratedError, ToolChoiceViolationError];

/**
 * Runs an agent of the AI SDK in a workflow function. Each call of the model or of a tool is a step.
 *
 * @param generate Calls the AI SDK with the settings. It must not add the option `timeout`, which starts a real timer.
 * @throws {StepFailed} The provider has refused a call, with a code such as `MODEL_REFUSED_401`, or has kept sending
 *   incomplete answers, with the code `MODEL_INCOMPLETE`.
 * @throws {Fail} The reply of the model is not what was asked for. The code is `MODEL_OUTPUT_INVALID`. For a broken
 *   file in the prompt, it is `PROMPT_INVALID`.
 * @throws {TypeError} An option is wrong, or names a tool that the agent does not have.
 * @example
 * ```ts
 * import { openai } from "@ai-sdk/openai";
 * import { generateText } from "ai";
 *
 * const poet = { name: "poet", model: openai("gpt-5") };
 * const poem = workflow("poem", async (cx, prompt: string) => {
 *   const { text } = await durable(cx, poet, (settings) => generateText({ ...settings, prompt }));
 *   return text;
 * });
 * ```
 */
export async function durable<Tools extends ToolSet, Result>(
  cx: Cx,
  agent: Agent<Tools>,
  generate: (settings: Settings<Tools>) => PromiseLike<Result>,
): Promise<Result> {
  // streamText hides the errors of a model, so this one is also thrown past it.
  const misuse = Promise.withResolvers<never>();
  const settings = settingsOf(cx, agent as Agent, () => {
    misuse.reject(new TypeError("a workflow cannot use streamText; use generateText and the option tokens"));
    return misuse.promise;
  });
  try {
    const result = await Promise.race([misuse.promise, generate(settings as Settings<Tools>)]);
    // The AI SDK catches all errors of tools, including that of a cancellation.
    cx.abortSignal.throwIfAborted();
    return result;
  } catch (error) {
    if (isOfPrompt(error)) throw new Fail("PROMPT_INVALID", error.message, { cause: error });
    if (!ERRORS_OF_REPLIES.some((type) => type.isInstance(error))) throw error;
    throw new Fail("MODEL_OUTPUT_INVALID", (error as Error).message, { cause: error });
  }
}

/** A broken file is a mistake of the user who has sent it. `atob` throws the last of these errors. */
function isOfPrompt(error: unknown): error is Error {
  const names = ["AI_InvalidDataContentError", "AI_InvalidPromptError", "InvalidCharacterError"];
  return names.includes((error as Error | undefined)?.name ?? "");
}

function settingsOf(cx: Cx, agent: Agent, refuseStream: () => Promise<never>): Settings {
  checkAgent(agent);
  countTokensOnce();
  const usedTools = new Set<string>();
  const model = wrapLanguageModel({
    model: agent.model,
    middleware: {
      wrapGenerate: ({ model, params }) => askInStep(cx, { agent, model, request: params, usedTools }),
      wrapStream: refuseStream,
    },
  });
  // Version 6 ignores `toolApproval`, so its tools would run without a question.
  if (model.specificationVersion !== "v4") throw new TypeError("holdfast/ai needs version 7 of the package ai");
  return {
    model,
    tools: watchForUse(toolsAsSteps(cx, agent), usedTools),
    toolApproval: approvalsAsWaits(cx, agent),
    experimental_download: downloadsAsSteps(cx, agent),
    maxRetries: 0,
  };
}
