// The options of an agent, their checks, and the options of its steps that follow from them.

import type { InferToolInput, LanguageModel, ToolSet } from "ai";
import { refuseUnlessReplayed } from "../context.ts";
import type { Duration, Retry, StepOptions, Stream } from "../index.ts";
import { warnOnce } from "./warnings.ts";

/** The options of the steps of an agent, which run on the worker of its workflow. */
export type AgentStepOptions = Omit<StepOptions, "queue" | "movable">;

/** The model and the tools of an agent, and the options of their steps. */
export interface Agent<Tools extends ToolSet = ToolSet> {
  /** Begins the names of its steps: `NAME.model`, `NAME.tool.TOOL` and `NAME.download`. */
  name: string;
  /** A model object of any provider. */
  model: Exclude<LanguageModel, string>;
  /** Ordinary tools. They get the idempotency key from {@link currentAttempt}. */
  tools?: Tools | undefined;
  /** Gets the text while the model writes it. */
  tokens?: Stream<string> | undefined;
  /** The HTTP header in which each request to the model has the idempotency key of its step. */
  idempotencyHeader?: string | undefined;
  /**
   * The options of the steps that call the model. A 429 closes their first limit, which is `model.ID` by default.
   * `heartbeat` limits the time for which the model may be silent.
   */
  modelSteps?: AgentStepOptions | undefined;
  /** The options of the steps of tools and downloads. */
  toolSteps?: AgentStepOptions | undefined;
  /**
   * Options for single tools, which win over `toolSteps`. A tool with `atMostOnce` is repeated after an error only if
   * its `retry` here says so.
   */
  byTool?: { [Name in keyof NoInfer<Tools>]?: AgentStepOptions } | undefined;
  /** Tools that are workflow code instead of steps. They do no I/O, and may use `cx`, for example to call an entity. */
  workflowTools?: readonly string[] | undefined;
  /** For each tool that needs approval, a function that returns the question, or `undefined` if this call needs none. */
  approvals?: { [Name in keyof NoInfer<Tools>]?: (input: InferToolInput<Tools[Name]>) => string | undefined };
  /** After this time without an answer, the call is denied. By default the run waits forever. It needs `approvals`. */
  approvalTimeout?: Duration | undefined;
}

/** Throws or warns for an option that would have no effect. `cx` checks the options of steps and waits. */
export function checkAgent(agent: Agent): void {
  const { name, model, tools = {}, tokens, toolSteps, byTool = {}, approvals = {}, approvalTimeout, ...others } = agent;
  const { idempotencyHeader: _header, modelSteps: _steps, workflowTools = [], ...unknown } = others;
  if (typeof name !== "string" || !name) throw new TypeError("an agent needs a name, which begins those of its steps");
  for (const option in unknown) {
    throw new TypeError(`agent ${name} has no option ${option}; if generateText has it, pass it there`);
  }
  if (typeof model?.doGenerate !== "function") {
    throw new TypeError(`agent ${name} needs a model object, such as openai("…") or gateway("…")`);
  }
  if (tokens !== undefined && tokens?.kind !== "stream") {
    throw new TypeError(`the option tokens of agent ${name} needs a stream, such as stream("tokens")`);
  }
  const executable = Object.keys(tools).filter((tool) => tools[tool]?.execute);
  checkToolNames(`the option byTool of agent ${name}`, Object.keys(byTool), executable);
  checkToolNames(`the option workflowTools of agent ${name}`, workflowTools, executable);
  checkToolNames(`the option approvals of agent ${name}`, Object.keys(approvals), Object.keys(tools));

  for (const tool of Object.keys(tools).filter((tool) => tools[tool]?.needsApproval && !approvals[tool])) {
    warnOnce(
      name,
      `tool ${tool} has needsApproval, so generateText returns instead of waiting; use the option approvals`,
    );
  }
  if (approvalTimeout !== undefined && !agent.approvals)
    refuseUnlessReplayed(`the option approvalTimeout of agent ${name} needs the option approvals`);
  if (toolSteps?.atMostOnce && asksForRepeats(toolSteps.retry)) {
    warnOnce(
      name,
      "the retry of toolSteps repeats no tool that has atMostOnce; set it in byTool for those that may repeat",
    );
  }
}

function checkToolNames(option: string, names: readonly string[], known: string[]): void {
  const unknown = names.find((name) => !known.includes(name));
  if (unknown === undefined) return;
  throw new TypeError(`${option} names ${unknown}, but can only apply to these tools: ${known.join(", ") || "none"}`);
}

/** Returns the options of one step. An error of an `atMostOnce` step may only mean that its response was lost. */
export function stepOptions(own: AgentStepOptions = {}, general: AgentStepOptions = {}): AgentStepOptions {
  const given = Object.entries(own).filter(([, value]) => value !== undefined);
  const options: AgentStepOptions = { ...general, ...Object.fromEntries(given) };
  if (!options.atMostOnce || options.retry === "never" || asksForRepeats(own.retry)) return options;
  // If the general policy let the step fail, the model would get the error, and might call the tool again.
  if (asksForRepeats(options.retry)) return { ...options, retry: { maxAttempts: 1 } };
  return { ...options, retry: { ...options.retry, maxAttempts: 1 } };
}

function asksForRepeats(retry: Retry | undefined): boolean {
  if (!retry || retry === "never" || retry.maxAttempts === 1) return false;
  return (retry.maxAttempts ?? retry.giveUpAfter ?? retry.delay ?? retry.factor ?? retry.cap) !== undefined;
}

/** Journals keep these names, so this must not change. */
export function validName(name: string): string {
  return name.replace(/[^A-Za-z0-9._:@-]/g, "_").slice(0, 120);
}
