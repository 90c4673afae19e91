// `Run`: the handle with which a client reads and changes one run.

import { refuseInWorkflow } from "../context.ts";
import { checkReceiver, type Handler } from "../definitions/entity.ts";
import { checkKind, named, type RequestType, type Stream, type View } from "../definitions/names.ts";
import type { Step } from "../definitions/step.ts";
import type { AnyWorkflow } from "../definitions/workflow.ts";
import { type Duration, ms } from "../duration.ts";
import type * as wire from "../host/wire.ts";
import { type Id, idOf } from "../ids.ts";
import { count } from "../options.ts";
import { decode, encode } from "../values/index.ts";
import type { InputAnd } from "../workflow/cx.ts";
import { Changes, NO_REASON, type RestartOptions, restartFields } from "./changes.ts";
import type { Connection } from "./connection.ts";
import { ClientError } from "./errors.ts";
import { checkString, only, reasonOf } from "./options.ts";
import { repeatable } from "./repeats.ts";
import { type RequestOptions, randomRequestId, type SendOptions, SentRequest } from "./requests.ts";
import {
  type FailedAttempt,
  type JournalRow,
  type RestartPreview,
  type RunDescription,
  readFailedAttempt,
  readJournalRow,
  readRestartPreview,
  readRunDescription,
} from "./results/resources.ts";
import type { Explanation } from "./results/values.ts";
import type { Status } from "./status.ts";
import {
  batchesOf,
  type ReadOptions,
  type StreamBatch,
  type StreamInfo,
  type StreamToken,
  valuesOf,
} from "./streams.ts";
import { follow, type WaitingOptions } from "./waiting.ts";

const GAVE_UP = /^paused: [^:]+ gave up after /;
const AFTER_GIVING_UP =
  'resume the run to try again, or add onGiveUp: "fail" to the retry policy to get StepFailed in the workflow';
const EXPLAINED_WITHIN_MS = 1000;

/** The options of {@link Run.result}. */
export interface ResultOptions extends WaitingOptions {
  /** Throws instead of waiting if the run is paused or quarantined. Without a timeout, test clusters always do that. */
  unlessHeld?: boolean | undefined;
}

/** Selects a generation of a run. */
export interface GenerationOptions {
  /** The number of the generation before the last restart. The default is the current generation. */
  generation?: number | undefined;
}

/** The options of {@link Run.completeStep} and {@link Run.failStep}. */
export interface DecisionOptions {
  /** The name of the person who has decided. */
  by?: string | undefined;
  /** The reason, which is stored with the run. */
  reason?: string | undefined;
}

/** What a person says about the call for which a second try is paused. {@link Run.resume} takes one of the two. */
export interface ResumeOptions {
  /** The call repeats the leftover with this number, and gets its idempotency key or its result. */
  sameAs?: number | undefined;
  /** The call is another effect, and gets a new key. */
  asNew?: boolean | undefined;
}

const REQUEST_ID = "the ID of a request";

interface RunFields {
  workflow?: AnyWorkflow | undefined;
  /** The idempotency key of changes. */
  request?: string | undefined;
  /** The start that each request to an entity carries. */
  start?: wire.NewRun;
}

/**
 * One run, which {@link Client.start}, {@link Client.run} or {@link Client.entity} returns.
 *
 * A method that changes the run returns its new {@link Status}, or throws a {@link ClientError} if the status does not
 * allow the change.
 */
export class Run<Out = unknown> extends Changes<Status> {
  /** The ID of the run. */
  readonly id: string;
  readonly #connection: Connection;
  readonly #fields: RunFields;

  /** @internal */
  constructor(connection: Connection, id: string, fields: RunFields) {
    super((call) => this.#ask(call));
    this.id = id;
    this.#connection = connection;
    this.#fields = fields;
  }

  /**
   * Waits for the end of the run, and returns its output. The timeout counts real time, also in a test cluster.
   *
   * @throws {RunFailed} The run has failed, was cancelled or terminated, or has timed out.
   * @throws {ClientError} The kind is `timed_out` after the timeout. With `unlessHeld`, it is `held` if the run is paused
   * or quarantined.
   * @throws {BadValue} The output does not match the schema of the workflow.
   */
  async result(options: ResultOptions = {}): Promise<Out> {
    const { timeout, signal, unlessHeld } = only("result", options, "timeout", "signal", "unlessHeld");
    const timeoutMs = ms(timeout);
    const { isTest } = this.#connection;
    const stopsIfHeld = unlessHeld || (isTest && timeoutMs === undefined);
    const call = stopsIfHeld ? { result_unless_held: {} } : { result: { timeout_ms: timeoutMs } };
    // A node keeps the time itself, and answers for a run that has ended however short the timeout is.
    const needsTimer = stopsIfHeld || (isTest && timeoutMs !== 0);
    const waiting = { timeoutMs: needsTimer ? timeoutMs : undefined, signal };
    try {
      const output = await this.#connection.wait<string>(this.#call(call), waiting);
      return decode(output, this.#fields.workflow?.output) as Out;
    } catch (error) {
      if (error instanceof ClientError && error.kind === "held" && GAVE_UP.test(error.message)) {
        throw new ClientError("held", error.code, `${error.message}; ${AFTER_GIVING_UP}`);
      }
      // With a timeout of 0, the caller only polls.
      if (!(timeoutMs && error instanceof ClientError && error.kind === "timed_out")) throw error;
      throw new ClientError("timed_out", "", `gave up waiting for run ${this.id}: ${await this.#explainDelay(signal)}`);
    }
  }

  async #explainDelay(signal: AbortSignal | undefined): Promise<string> {
    const call = this.#call({ explain_with_evidence: {} });
    try {
      return (await this.#connection.wait<Explanation>(call, { timeoutMs: EXPLAINED_WITHIN_MS, signal })).sentence;
    } catch {
      // Not every API key may ask.
      return "`holdfast run explain` says what it is doing";
    }
  }

  /** Returns the status of the run. */
  async status(): Promise<Status> {
    return (await this.#ask<{ status: Status }>({ describe: {} })).status;
  }

  /** Returns a sentence that says what the run is doing or why it does not continue, with its evidence. */
  async explain(): Promise<Explanation> {
    return await this.#ask({ explain_with_evidence: {} });
  }

  /** Returns the state of the run, with its input, its output and its open steps. */
  async describe(options: GenerationOptions = {}): Promise<RunDescription> {
    return readRunDescription(await this.#ask({ describe: generationFields("describe", options) }));
  }

  /** Returns all that the run has recorded since its last fold. */
  async journal(options: GenerationOptions = {}): Promise<JournalRow[]> {
    return (await this.#ask<object[]>({ journal: generationFields("journal", options) })).map(readJournalRow);
  }

  /** Returns the first three and the last ten failed attempts of each step, with their errors and stack traces. */
  async failedAttempts(options: GenerationOptions = {}): Promise<FailedAttempt[]> {
    const attempts = await this.#ask<object[]>({ failed_attempts: generationFields("failedAttempts", options) });
    return attempts.map(readFailedAttempt);
  }

  /** Returns the last value that the run has published for a view or its name, or `undefined` if there is none. */
  async view<T>(view: View<T> | string): Promise<T | undefined> {
    const { name, schema } = named(view, "view", "run.view");
    const value = await this.#ask<string | null>({ view: { name } });
    return value === null ? undefined : (decode(value, schema) as T);
  }

  /**
   * Yields the value of a view as soon as it has one, and then each new value, until the run has ended.
   *
   * A value that is replaced before the loop asks for the next one is skipped. You may leave the loop at any time. The
   * timeout is for the whole loop.
   *
   * @throws {ClientError} The kind is `not_found` if there is no such run.
   * @throws {BadValue} A value does not match the schema.
   * @example
   * ```ts
   * for await (const stage of new Client().run("order-7").watch(view<string>("stage"))) {
   *   if (stage === "awaiting approval") break;
   * }
   * ```
   */
  watch<T>(view: View<T> | string, options: WaitingOptions = {}): AsyncIterableIterator<T> {
    const defined = named(view, "view", "run.watch");
    const { timeout, signal } = only("watch", options, "timeout", "signal");
    return follow({ timeoutMs: ms(timeout), signal }, (signal) =>
      valuesOf((call) => this.#connection.wait(this.#call(call), { signal }), defined),
    );
  }

  /**
   * Yields the batches of a stream in their order, each once, also over a failover.
   *
   * The loop ends after the last batch of a run that has ended, however it has ended. You may leave it at any time. The
   * timeout is for the whole loop.
   *
   * @throws {PositionGone} The next batches are deleted, because the run has emitted too much since.
   * @throws {ClientError} The kind is `not_found` if there is no such run. After `unavailable`, read again from the
   * position of the last batch.
   * @throws {BadValue} A piece does not match the schema.
   * @example
   * ```ts
   * for await (const batch of new Client().run("chat-7").read(stream<string>("tokens"))) {
   *   process.stdout.write(batch.pieces.join(""));
   * }
   * ```
   */
  read<T>(stream: Stream<T> | string, options: ReadOptions = {}): AsyncIterableIterator<StreamBatch<T>> {
    const defined = named(stream, "stream", "run.read");
    const { timeout, signal } = only("read", options, "after", "follow", "timeout", "signal");
    return follow({ timeoutMs: ms(timeout), signal }, (signal) => {
      const ask = <Page>(call: wire.RunCall): Promise<Page> =>
        options.follow === false ? this.#ask(call, signal) : this.#connection.wait(this.#call(call), { signal });
      return batchesOf(ask, defined, options);
    });
  }

  /** Lists the streams to which the current generation of the run has emitted. */
  async streams(): Promise<StreamInfo[]> {
    return await this.#ask({ streams: {} });
  }

  /**
   * Returns a token with which a web page reads this one stream from a node, without an API key.
   *
   * @param stream The stream, or its name.
   * @param options `validFor` is how long the token lasts, at most 24 hours. The default is an hour. The token also ends
   * with the API key of this client.
   * @throws {ClientError} The cluster has no API keys, or there is no such run.
   */
  async streamToken(stream: Stream | string, options: { validFor?: Duration | undefined } = {}): Promise<StreamToken> {
    const { name } = named(stream, "stream", "run.streamToken");
    const { validFor } = only("streamToken", options, "validFor");
    const call: wire.RunCall = { stream_token: { stream: name, valid_for_ms: ms(validFor) } };
    const { token, expires_ms } = await this.#ask<wire.StreamToken>(call);
    return { token, expires: new Date(expires_ms) };
  }

  /**
   * Sends a request to the entity or the workflow, waits for its reply, and returns it. The input has up to 256 KiB.
   *
   * @throws {RequestRefused} The handler or the workflow has refused the request.
   * @throws {RequestPending} The timeout has passed. The request may still be handled.
   * @throws {RequestWithdrawn} The request with this ID was withdrawn.
   * @throws {RequestNotReceived} The run has ended before its function received the request.
   * @throws {RequestUnanswered} The function has received the request, and has ended or folded without a reply.
   * @throws {RequestIdReused} The ID belongs to a request with another name or input.
   * @throws {TooManyRequests} The run has no room for another request.
   * @throws {ClientError} The kind is `not_found` if there is no such run, and `refused` if a step sends the request to
   * its own run.
   * @throws {BadValue} The input or the reply does not match its schema.
   * @example
   * ```ts
   * const add = request<string, number>("add");
   * const count = await new Client().run("cart-7").request(add, "tea", { id: "click-1", timeout: "10s" });
   * ```
   */
  async request<In, Reply, Given = never>(
    request: RequestType<In, Reply, Given>,
    ...[input, options = {}]: InputAnd<In | Given, RequestOptions>
  ): Promise<Reply> {
    const { id, ...waiting } = only("a request", options, "id", "timeout", "signal");
    return await this.#prepare(request, input, id).result(waiting);
  }

  /**
   * Sends a request, and returns a handle for it once the cluster has stored it. It does not wait for the reply.
   *
   * @throws {RequestPending} No node has answered in time. Send the request again with the same ID, or withdraw it.
   * @throws {RequestIdReused} The ID belongs to a request with another name or input.
   * @throws {TooManyRequests} The run has no room for another request.
   * @throws {ClientError} The kind is `not_found` if there is no such run.
   * @throws {BadValue} The input does not match its schema.
   */
  async sendRequest<In, Reply, Given = never>(
    request: RequestType<In, Reply, Given>,
    ...[input, options = {}]: InputAnd<In | Given, SendOptions>
  ): Promise<SentRequest<Reply>> {
    return await this.#prepare(request, input, only("sendRequest", options, "id").id).store();
  }

  /**
   * Returns a handle for a request that was sent before, also by another program. This calls no node.
   *
   * @param id The ID of the request. Its reply is plain JSON.
   */
  sentRequest(id: string | number | bigint): SentRequest;
  /**
   * Returns a handle for a request that was sent before, and gives its reply a type. This calls no node.
   *
   * @param request The name and the types of the request.
   * @param id The ID of the request.
   */
  sentRequest<Reply>(request: RequestType<unknown, Reply>, id: string | number | bigint): SentRequest<Reply>;
  sentRequest(first: RequestType | Id, second?: Id): SentRequest {
    if (second === undefined) return new SentRequest(this.#connection, this.id, idOf(REQUEST_ID, first as Id));
    checkKind(first, "request", "run.sentRequest(request, id)");
    return new SentRequest(this.#connection, this.id, idOf(REQUEST_ID, second), first as RequestType);
  }

  /** Returns the effects that `restart` would repeat, and changes nothing. */
  async previewRestart(options: RestartOptions = {}): Promise<RestartPreview> {
    return readRestartPreview(await this.#ask({ preview_restart: restartFields(options) }));
  }

  /**
   * Resumes the run if it is paused or quarantined.
   *
   * The retry of a dead letter pauses if a call has the name of a {@link Leftover}, but another input. `describe` then has
   * both inputs, in `unmatched` and `leftovers`, and the run needs a choice such as `{ sameAs: 1 }` or `{ asNew: true }`.
   *
   * @param reason The reason, which is stored with the run.
   * @param options The choice for such a call.
   * @throws {ClientError} The run is not paused for such a call, or the call cannot repeat this leftover.
   */
  override async resume(reason = "", options: ResumeOptions = {}): Promise<Status> {
    const choice = choiceFields(options);
    if (!choice) return await super.resume(reason);
    return await this.#ask({ resume_with: { choice, reason: reasonOf(reason) } });
  }

  /**
   * Ends the run at once, without its undos.
   *
   * @param reason The reason, which is stored with the run.
   */
  async terminate(reason = ""): Promise<Status> {
    return await this.#ask({ terminate: { reason: reasonOf(reason) || NO_REASON } });
  }

  /**
   * Records the output of a step that waits for a person's decision, so that the run continues.
   *
   * @param step The step, its name, or its entry in the journal, such as `"#3"`.
   * @param output Its output. It is checked if the step has a schema.
   * @param options Who has decided, and why.
   */
  async completeStep<T = unknown>(
    step: Step<never, T> | string,
    output: NoInfer<T>,
    options: DecisionOptions = {},
  ): Promise<Status> {
    const fields = decisionFields("completeStep", step, options);
    const text = encode(
      `the output of step ${fields.step}`,
      output,
      typeof step === "string" ? undefined : step.output,
    );
    return await this.#ask({ complete_step: { ...fields, output: text } });
  }

  /**
   * Marks a step that waits for a person's decision as failed, so that the workflow gets {@link StepFailed}.
   *
   * @param step The step, its name, or its entry in the journal, such as `"#3"`.
   * @param code The code of the failure.
   * @param message Its message.
   * @param options Who has decided, and why.
   */
  async failStep(
    step: Step<never, unknown> | string,
    code: string,
    message = "",
    options: DecisionOptions = {},
  ): Promise<Status> {
    const failure = { code: checkString("the code of a failure", code), message: reasonOf(message) };
    return await this.#ask({ fail_step: { ...decisionFields("failStep", step, options), failure } });
  }

  #prepare<Reply>(request: RequestType<unknown, Reply>, input: unknown, id: Id | undefined): SentRequest<Reply> {
    // The guard of workflows would otherwise blame the random ID.
    refuseInWorkflow("a client");
    checkKind(request, "request", "sending a request");
    const { start, request: key } = this.#fields;
    checkReceiver(request, start?.workflow);
    const requestId = idOf(REQUEST_ID, id ?? key ?? randomRequestId(request.name));
    return new SentRequest(this.#connection, this.id, requestId, request, {
      name: request.name,
      input: repeatable((form) => encode(`the input of request ${request.name}`, input, request.input, form)),
      to: start ? { start } : { run: { id: this.id, entity: (request as Partial<Handler>).entity } },
    });
  }

  #ask<T>(call: wire.RunCall, signal?: AbortSignal): Promise<T> {
    return this.#connection.ask(this.#call(call), signal);
  }

  #call(call: wire.RunCall): wire.ClientCall {
    return { run: { id: this.id, request: this.#fields.request, call } };
  }
}

function generationFields(what: string, options: GenerationOptions): wire.RunCallDescribe {
  return { generation: count("generation", only(what, options, "generation").generation) };
}

function choiceFields(options: ResumeOptions): wire.ResumeChoice | undefined {
  const { sameAs, asNew } = only("resume", options, "sameAs", "asNew");
  if (sameAs === undefined) return asNew ? { new: {} } : undefined;
  if (asNew) throw new TypeError("resume takes either sameAs or asNew");
  if (Number.isInteger(sameAs) && sameAs >= 1) return { same_as: { leftover: sameAs } };
  throw new TypeError(`sameAs is ${String(sameAs)}, and has to be the number of a leftover, which is at least 1`);
}

function decisionFields(what: string, step: Step<never, unknown> | string, options: DecisionOptions) {
  if (typeof step !== "string") checkKind(step, "step", what);
  const { by = "", reason = "" } = only(what, options, "by", "reason");
  return { step: typeof step === "string" ? step : step.name, by, reason: reasonOf(reason) };
}
