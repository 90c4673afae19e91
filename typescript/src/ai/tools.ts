// Makes each call of a tool a step.

import { isDeepStrictEqual } from "node:util";
import type { Tool, ToolExecutionOptions, ToolResultPart, ToolSet } from "ai";
import type { Attempt, Cx } from "../index.ts";
import { isPlainObject } from "../values/kinds.ts";
import { type Agent, stepOptions, validName } from "./options.ts";
import { mapValues, pack, unpack } from "./pack.ts";
import { warnOnce, watchForChanges } from "./warnings.ts";

type CallOptions = ToolExecutionOptions<unknown>;
type ModelOutput = ToolResultPart["output"];

interface FinishedCall {
  toolCallId: string;
  input: unknown;
  output: unknown;
}

export function toolsAsSteps(cx: Cx, agent: Agent): ToolSet {
  // The provider or the caller of the agent executes a tool that has no function.
  return mapValues(agent.tools ?? {}, (tool, name) =>
    tool.execute && !agent.workflowTools?.includes(name) ? toolAsStep(cx, agent, name, tool as Tool) : tool,
  );
}

function toolAsStep(cx: Cx, agent: Agent, name: string, tool: Tool): ToolSet[string] {
  const options = stepOptions(agent.byTool?.[name], agent.toolSteps);
  // The keys are the inputs, because some providers give several calls the same ID.
  const converted = new Map<unknown, ModelOutput>();

  async function execute(input: unknown, call: CallOptions): Promise<unknown> {
    const code = async (attempt: Attempt) => {
      const hasChanged = watchForChanges([input, call.context]);
      const output = await callTool(tool, input, call, attempt);
      if (hasChanged()) {
        warnOnce(
          agent.name,
          `tool ${name} changes its input or its context, which a replay does not; return the value`,
        );
      }
      return await packOutput(tool, { toolCallId: call.toolCallId, input, output });
    };
    const recorded = await cx.run(validName(`${agent.name}.tool.${name}`), code, options);
    if (!isPlainObject(recorded) || recorded.$ !== "converted") return unpack(recorded);
    converted.set(input, unpack(recorded.forModel) as ModelOutput);
    return unpack(recorded.value);
  }

  const toModelOutput = (call: FinishedCall) => converted.get(call.input) ?? convert(tool, call);
  return { ...tool, execute, toModelOutput } as ToolSet[string];
}

/** The output of a tool that is a generator is its last value. */
async function callTool(tool: Tool, input: unknown, call: CallOptions, attempt: Attempt): Promise<unknown> {
  const returned = tool.execute?.(input, { ...call, abortSignal: attempt.signal });
  if (!returned?.[Symbol.asyncIterator]) return await returned;
  let last: unknown;
  for await (last of returned) attempt.check();
  return last;
}

async function packOutput(tool: Tool, call: FinishedCall): Promise<unknown> {
  try {
    const value = pack(call.output);
    // Only this step has an instance itself. `toModelOutput` may need its methods, and its JSON may look like a text.
    const mayDiffer = tool.toModelOutput || typeof value === "string";
    if (!mayDiffer || isDeepStrictEqual(unpack(value ?? null), call.output)) return value;
    return { $: "converted", value, forModel: pack(await convert(tool, call)) };
  } catch {
    // The tool has had its effect, so no error may repeat it. The run pauses for an output that cannot be recorded.
    return call.output;
  }
}

/** Returns what the AI SDK would show the model. */
function convert(tool: Tool, call: FinishedCall): ModelOutput | PromiseLike<ModelOutput> {
  if (tool.toModelOutput) return tool.toModelOutput(call);
  if (typeof call.output === "string") return { type: "text", value: call.output };
  return { type: "json", value: JSON.parse(JSON.stringify(call.output) ?? "null") };
}
