// `SentRequest`: one request to a run.

import { randomUUID } from "node:crypto";
import { context } from "../context.ts";
import type { RequestType } from "../definitions/names.ts";
import { type Duration, ms } from "../duration.ts";
import type * as wire from "../host/wire.ts";
import { warnOnce } from "../log.ts";
import { currentSourceLine } from "../source-lines.ts";
import { decode } from "../values/index.ts";
import type { Connection } from "./connection.ts";
import { RequestFailed, RequestPending } from "./errors.ts";
import { only } from "./options.ts";
import { type RequestStatus, readRequestStatus } from "./results/resources.ts";

/** The options of {@link Run.sendRequest}. */
export interface SendOptions {
  /**
   * The ID of the request. A repeat with the same ID is not handled again, and gets the first outcome. A workflow
   * remembers IDs for 24 hours, and an entity for 30 days by default. An integer stands for its digits. The default is
   * the idempotency key that was passed to {@link Client.run}, or else a random ID.
   */
  id?: string | number | bigint | undefined;
}

/** The options of {@link SentRequest.result}. */
export interface ReplyOptions {
  /** How long to wait for the reply, 30 seconds by default. `Infinity` means no limit. The request is not affected. */
  timeout?: Duration | undefined;
  /** Ends the waiting, and rejects the call with the reason of the signal. It does not withdraw the request. */
  signal?: AbortSignal | undefined;
}

/** The options of {@link Run.request}. */
export interface RequestOptions extends SendOptions, ReplyOptions {}

/** @internal */
export type NewRequest = Pick<wire.NewRequest, "name" | "input" | "to">;

/** @internal */
export function randomRequestId(request: string): string {
  const attempt = context.attempts.getStore();
  if (attempt && !attempt.hasEnded) {
    warnOnce(
      `step ${attempt.step} sends request ${request} without an ID at ${currentSourceLine()}, so a retry of the step sends ` +
        "it again; use cx.request in the workflow, or an ID made from attempt.idempotencyKey",
    );
  }
  return randomUUID();
}

/** One request to a run, which {@link Run.sendRequest} or {@link Run.sentRequest} returns. */
export class SentRequest<Reply = unknown> {
  /** The ID of the request. */
  readonly id: string;
  /** The ID of its run. */
  readonly runId: string;
  readonly #connection: Connection;
  readonly #type: RequestType | undefined;
  /** A handle that was made from an ID has none. */
  readonly #fields: NewRequest | undefined;
  #position: string | undefined;

  /** @internal */
  constructor(connection: Connection, runId: string, id: string, type?: RequestType, fields?: NewRequest) {
    this.id = id;
    this.runId = runId;
    this.#connection = connection;
    this.#type = type;
    this.#fields = fields;
  }

  /**
   * Waits for the reply, and returns it.
   *
   * @throws {RequestPending} The timeout has passed. The request may still be handled.
   * @throws {RequestFailed} The request has ended without a reply. The subclass says why.
   * @throws {ClientError} The kind is `not_found` if the run does not know the ID, or does not know it any more.
   */
  async result(options: ReplyOptions = {}): Promise<Reply> {
    const { timeout, signal } = only("a request", options, "timeout", "signal");
    let call = this.#call({ reply: { id: this.id, timeout_ms: ms(timeout) } });
    if (this.#fields && (this.#position === undefined || "start" in this.#fields.to)) {
      // Only with its start can the request reach the next generation, in which it has another position.
      this.#position = undefined;
      call = { request: { ...this.#fields, id: this.id, wait: true, timeout_ms: ms(timeout) } };
    }
    return decode(await this.#askForOutcome<string>(call, signal), this.#type?.reply) as Reply;
  }

  /**
   * Takes the request back, unless the workflow has received it. This also works before the request has arrived.
   *
   * @returns `true` if the request is not handled and never will be, and `false` if the workflow has received it.
   */
  async withdraw(): Promise<boolean> {
    return await this.#connection.ask(this.#call({ withdraw: { id: this.id } }));
  }

  /** Returns the position after which {@link Run.read} finds all that the run has emitted since the request arrived. */
  async streamPosition(): Promise<string> {
    return this.#position ?? (await this.describe()).streamPosition;
  }

  /** Returns the state of the request, without waiting for an outcome. */
  async describe(): Promise<RequestStatus> {
    return readRequestStatus(await this.#connection.ask(this.#call({ request_status: { id: this.id } })));
  }

  /** @internal */
  async store(): Promise<this> {
    if (!this.#fields) throw new Error("a handle that was made from an ID has no request to store");
    const request: wire.NewRequest = {
      ...this.#fields,
      id: this.id,
      wait: false,
      timeout_ms: this.#connection.timeoutMs,
    };
    this.#position = (await this.#askForOutcome<wire.StoredRequest>({ request })).stream_position;
    return this;
  }

  async #askForOutcome<T>(call: wire.ClientCall, signal?: AbortSignal): Promise<T> {
    try {
      return await this.#connection.wait(call, { signal });
    } catch (error) {
      if (error instanceof RequestFailed || error instanceof RequestPending) {
        error.id = this.id;
        error.runId = this.runId;
      }
      throw error;
    }
  }

  #call(call: wire.RunCall): wire.ClientCall {
    return { run: { id: this.runId, call } };
  }
}
