// Makes an agent of the AI SDK durable: each call of a model or a tool is a step. Copy this file into your project.
//
// The loop of the agent runs in the workflow function. Its steps have no input and record only the reply, so the journal
// has each message once. Journals keep the names of the steps and the format of `pack`, so do not change these while
// runs are open.

import {
  APICallError,
  InvalidArgumentError,
  InvalidPromptError,
  type LanguageModelV4,
  type LanguageModelV4CallOptions,
  type LanguageModelV4GenerateResult,
  type LanguageModelV4Middleware,
  type LanguageModelV4Reasoning,
  type LanguageModelV4Text,
  LoadAPIKeyError,
  LoadSettingError,
  NoSuchModelError,
  UnsupportedFunctionalityError,
} from "@ai-sdk/provider";
import {
  createDownload,
  DownloadError,
  type Experimental_DownloadFunction,
  type InferToolInput,
  NoObjectGeneratedError,
  NoOutputGeneratedError,
  type ToolApprovalStatus,
  ToolChoiceViolationError,
  type ToolExecutionOptions,
  type ToolSet,
  wrapLanguageModel,
} from "ai";
import {
  type Attempt,
  type Cx,
  type Duration,
  Fail,
  type StepOptions,
  type Stream,
  signal,
  Throttled,
  TryAgain,
  WaitTimedOut,
} from "holdfast";
import { z } from "zod";

/** The options of a step. It has no `queue`, because it runs on the worker of the workflow. */
export type AgentStepOptions = Omit<StepOptions, "queue">;

/** What {@link durable} needs to know about an agent. */
export interface Agent<Tools extends ToolSet> {
  /** Begins the names of its steps: `NAME.model`, `NAME.tool.TOOL` and `NAME.download`. */
  name: string;
  /** A model of any provider. */
  model: LanguageModelV4;
  /** Ordinary tools. They get the idempotency key from `currentAttempt()`. */
  tools?: Tools;
  /** Gets the text while the model writes it. */
  tokens?: Stream<string>;
  /** The HTTP header in which each request to the model has the idempotency key of its step. */
  idempotencyHeader?: string;
  /** The options of the steps that call the model. A 429 closes their first limit, which is `model.ID` by default. */
  modelSteps?: AgentStepOptions;
  /** The options of the steps of tools and downloads. */
  toolSteps?: AgentStepOptions;
  /** Options for single tools, which win over `toolSteps`. */
  byTool?: { [Name in keyof NoInfer<Tools>]?: AgentStepOptions };
  /** For each tool that needs approval, a function that returns the question, or `undefined` if this call needs none. */
  approvals?: { [Name in keyof NoInfer<Tools>]?: (input: InferToolInput<Tools[Name]>) => string | undefined };
  /** After this time without an answer, the call is denied. By default the run waits forever. */
  approvalTimeout?: Duration;
}

/** The settings to spread into the options of `generateText` or of a `ToolLoopAgent`. */
export interface Settings<Tools extends ToolSet> {
  model: LanguageModelV4;
  tools: Tools;
  toolApproval: { [Name in keyof Tools]?: (input: unknown) => Promise<ToolApprovalStatus> };
  experimental_download: Experimental_DownloadFunction;
  maxRetries: 0;
}

/**
 * Runs an agent in a workflow function.
 *
 * @param generate Calls the AI SDK with the settings. It must not add the option `timeout`, which starts a real timer.
 * @throws {StepFailed} The provider has refused a call. The code has the HTTP status, as in `MODEL_REFUSED_401`.
 * @throws {Fail} The reply of the model is not what was asked for. The code is `MODEL_OUTPUT_INVALID`.
 */
export async function durable<Tools extends ToolSet, Result>(
  cx: Cx,
  agent: Agent<Tools>,
  generate: (settings: Settings<Tools>) => PromiseLike<Result>,
): Promise<Result> {
  // streamText hides the errors of a model, so this one is also thrown past it.
  const misuse = Promise.withResolvers<never>();
  const refuseStream = () => {
    misuse.reject(new TypeError("a workflow cannot use streamText; use generateText and the option tokens"));
    return misuse.promise;
  };
  try {
    const generating = generate({
      model: wrapLanguageModel({
        model: agent.model,
        middleware: { ...modelAsStep(cx, agent), wrapStream: refuseStream },
      }),
      tools: toolsAsSteps(cx, agent),
      toolApproval: approvalsAsWaits(cx, agent),
      experimental_download: downloadsAsSteps(cx, agent),
      maxRetries: 0, // Holdfast retries the steps.
    });
    const result = await Promise.race([misuse.promise, generating]);
    // The AI SDK catches all errors of tools, including that of a cancellation.
    cx.abortSignal.throwIfAborted();
    return result;
  } catch (error) {
    // Any other error quarantines the run until the code is fixed, which cannot help if it follows from the journal.
    const ofReplies = [NoObjectGeneratedError, NoOutputGeneratedError, ToolChoiceViolationError];
    if (!ofReplies.some((type) => type.isInstance(error))) throw error;
    throw new Fail("MODEL_OUTPUT_INVALID", (error as Error).message, { cause: error });
  }
}

// Models

type Reply = LanguageModelV4GenerateResult;
type Block = LanguageModelV4Text | LanguageModelV4Reasoning;

function modelAsStep<Tools extends ToolSet>(cx: Cx, agent: Agent<Tools>): LanguageModelV4Middleware {
  const { name, model, tokens, idempotencyHeader, modelSteps } = agent;
  const limits = [modelSteps?.limit ?? validName(`model.${model.modelId}`)].flat();

  async function call(params: LanguageModelV4CallOptions, attempt: Attempt): Promise<Reply> {
    const key = idempotencyHeader ? { [idempotencyHeader]: attempt.idempotencyKey } : {};
    const options = { ...params, headers: { ...params.headers, ...key }, abortSignal: attempt.signal };
    try {
      const {
        request: _request,
        response,
        ...reply
      } = tokens
        ? await collect(model, options, (token) => attempt.emit(tokens, token))
        : await model.doGenerate(options);
      // The request has the whole conversation, the body repeats the reply, and the headers may have cookies.
      return { ...reply, response: { id: response?.id, modelId: response?.modelId, timestamp: response?.timestamp } };
    } catch (error) {
      throw outcomeOf(error, limits[0]);
    }
  }

  return {
    specificationVersion: "v4",
    wrapGenerate: ({ params }) =>
      record(cx, `${name}.model`, { ...modelSteps, limit: limits }, (attempt) => call(params, attempt)),
  };
}

/** Streams a reply, passes its text on, and returns the sum of its parts. */
async function collect(
  model: LanguageModelV4,
  options: LanguageModelV4CallOptions,
  emit: (token: string) => Promise<void>,
): Promise<Reply> {
  const { stream } = await model.doStream(options);
  const reply: Omit<Reply, "finishReason" | "usage"> = { content: [], warnings: [] };
  const blocks = new Map<string, Block>();
  let whole: Reply | undefined;
  for await (const part of stream) {
    switch (part.type) {
      case "text-start":
      case "text-delta":
      case "text-end":
      case "reasoning-start":
      case "reasoning-delta":
      case "reasoning-end": {
        const type = part.type.startsWith("text") ? "text" : "reasoning";
        if (part.type.endsWith("start")) blocks.delete(type + part.id);
        const block: Block = blocks.get(type + part.id) ?? { type, text: "" };
        if (!blocks.has(type + part.id)) reply.content.push(block);
        blocks.set(type + part.id, block);
        if ("delta" in part) block.text += part.delta;
        if (part.providerMetadata) block.providerMetadata = part.providerMetadata;
        if (part.type === "text-end" && part.citations) Object.assign(block, { citations: part.citations });
        // Holdfast refuses half of a surrogate pair. The reply has the whole character.
        if (part.type === "text-delta" && part.delta) await emit(part.delta.toWellFormed());
        break;
      }
      case "stream-start":
        reply.warnings.push(...part.warnings);
        break;
      case "response-metadata":
        reply.response = { ...reply.response, ...part };
        break;
      case "finish":
        whole = {
          ...reply,
          finishReason: part.finishReason,
          usage: part.usage,
          providerMetadata: part.providerMetadata,
        };
        break;
      case "error":
        throw part.error;
      case "tool-input-start":
      case "tool-input-delta":
      case "tool-input-end":
      case "ping":
      case "raw":
        break;
      default:
        if (!(part.type === "tool-result" && part.preliminary)) reply.content.push(part);
    }
  }
  if (!whole) throw new TryAgain("the stream of the model has ended before its reply");
  return whole;
}

/** Errors of the API, of a gateway and inside of a stream have different classes, but these fields in common. */
const ProviderError = z.object({
  message: z.string(),
  statusCode: z.number().optional(),
  isRetryable: z.boolean().optional(),
  code: z.unknown().optional(),
  cause: z.unknown().optional(),
});

const ERRORS_OF_SETUP = [
  InvalidArgumentError,
  InvalidPromptError,
  LoadAPIKeyError,
  LoadSettingError,
  NoSuchModelError,
  UnsupportedFunctionalityError,
];

/** Returns the error that says what follows from an error of the provider. An unknown one is retried. */
function outcomeOf(error: unknown, limit: string | undefined): unknown {
  const fields = ProviderError.safeParse(error).data;
  if (!fields || error instanceof Fail || error instanceof TryAgain) return error;
  const { message, statusCode, isRetryable, code, cause } = fields;
  const response = [error, cause].find(APICallError.isInstance);

  // OpenAI also answers 429 when the credit is used up, and waiting does not help then.
  const isOverQuota = code === "insufficient_quota" || response?.responseBody?.includes('"insufficient_quota"');
  if (isRetryable === false || isOverQuota || ERRORS_OF_SETUP.some((type) => type.isInstance(error))) {
    return new Fail(statusCode ? `MODEL_REFUSED_${statusCode}` : "MODEL_REFUSED", message, { cause: error });
  }
  const after = response?.responseHeaders?.["retry-after"];
  if (statusCode === 429 && limit) return new Throttled(limit, after, message);
  return isRetryable || !(error instanceof Error) ? new TryAgain(message, { after, cause: error }) : error;
}

// Tools

function toolsAsSteps<Tools extends ToolSet>(cx: Cx, { name, tools, toolSteps, byTool }: Agent<Tools>): Tools {
  return mapValues(tools ?? ({} as ToolSet), (tool, toolName) => {
    if (!tool.execute) return tool; // The provider executes it, or the caller of the agent does.
    const execute = (input: never, options: ToolExecutionOptions<never>) =>
      record(cx, `${name}.tool.${toolName}`, { ...toolSteps, ...byTool?.[toolName] }, async (attempt) => {
        let output = tool.execute?.(input, { ...options, abortSignal: attempt.signal });
        // The output of a tool that is a generator is its last value.
        if (output?.[Symbol.asyncIterator]) for await (const value of output) output = value;
        return await output;
      });
    return { ...tool, execute };
  }) as Tools;
}

function approvalsAsWaits<Tools extends ToolSet>(cx: Cx, agent: Agent<Tools>): Settings<Tools>["toolApproval"] {
  const questions = (agent.approvals ?? {}) as Record<string, (input: unknown) => string | undefined>;
  return mapValues(questions, (questionOf, toolName) => async (input: unknown): Promise<ToolApprovalStatus> => {
    const ask = questionOf(input);
    if (ask === undefined) return "not-applicable";
    const approval = signal(validName(`approve.${toolName}`), z.boolean());
    try {
      // Agents that run in parallel may ask about the same tool.
      const isApproved = await cx.wait(approval, { ask, timeout: agent.approvalTimeout, alongside: true });
      return isApproved ? "approved" : { type: "denied", reason: "A person has denied the call." };
    } catch (error) {
      if (error instanceof WaitTimedOut) return { type: "denied", reason: "The call was not approved in time." };
      throw error;
    }
  }) as Settings<Tools>["toolApproval"];
}

/** The AI SDK fetches files that a reply names by URL, and those of the prompt if the model cannot do so itself. */
function downloadsAsSteps<Tools extends ToolSet>(cx: Cx, agent: Agent<Tools>): Experimental_DownloadFunction {
  const download = createDownload();
  const fetchFile = (url: URL) =>
    record(cx, `${agent.name}.download`, agent.toolSteps ?? {}, async (attempt) => {
      try {
        return await download({ url, abortSignal: attempt.signal });
      } catch (error) {
        if (!DownloadError.isInstance(error) || error.cause) throw error; // The connection has failed.
        const { statusCode = 0, message } = error;
        throw statusCode === 429 || statusCode >= 500 ? new TryAgain(message) : new Fail("DOWNLOAD_REFUSED", message);
      }
    });
  // It asks for the files of the prompt again before each call of the model.
  const files = new Map<string, ReturnType<typeof fetchFile>>();
  return (requests) =>
    Promise.all(
      requests.map(({ url, isUrlSupportedByModel }) => {
        if (isUrlSupportedByModel) return null;
        const file = files.get(url.href) ?? fetchFile(url);
        files.set(url.href, file);
        return file;
      }),
    );
}

// Steps and their values

async function record<T>(
  cx: Cx,
  name: string,
  options: AgentStepOptions,
  code: (attempt: Attempt) => Promise<T>,
): Promise<T> {
  return unpack(await cx.run(validName(name), async (attempt) => pack(await code(attempt)), options)) as T;
}

/** Replies have dates, bytes and URLs, and no schema says where. So each becomes an object with its type under `$`. */
function pack(value: unknown): unknown {
  if (value instanceof Date) return { $: "date", value: value.toJSON() };
  if (value instanceof URL) return { $: "url", value: value.href };
  if (value instanceof Uint8Array) return { $: "bytes", value: Buffer.from(value).toString("base64") };
  if (Array.isArray(value)) return value.map(pack);
  if (!isPlainObject(value)) return value;
  const packed = mapValues(value, pack);
  return "$" in value ? { $: "object", value: packed } : packed;
}

function unpack(packed: unknown): unknown {
  if (Array.isArray(packed)) return packed.map(unpack);
  if (!isPlainObject(packed)) return packed;
  if (packed.$ === "date") return new Date(String(packed.value));
  if (packed.$ === "url") return new URL(String(packed.value));
  if (packed.$ === "bytes") return new Uint8Array(Buffer.from(String(packed.value), "base64"));
  return mapValues(packed.$ === "object" ? (packed.value as typeof packed) : packed, unpack);
}

function isPlainObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value));
}

function mapValues<In, Out>(object: Record<string, In>, map: (value: In, key: string) => Out): Record<string, Out> {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key, map(value, key)]));
}

function validName(name: string): string {
  return name.replace(/[^A-Za-z0-9._:@-]/g, "_").slice(0, 120);
}
