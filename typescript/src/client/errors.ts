// The errors of the calls of a client, and the error for each one that the host sends.

import { AssertionError } from "node:assert";
import { brand, Fail, Stopped, TryAgain } from "../errors.ts";
import type * as wire from "../host/wire.ts";
import type { Status } from "./status.ts";

/**
 * Why a call of a client has failed.
 *
 * - `not_found`: There is no such run, workflow, wait or schedule.
 * - `id_conflict`: A run with this ID exists, and has another workflow or input.
 * - `refused`: The call is malformed, or the state of the run does not allow it.
 * - `not_allowed`: The API key is missing, or does not permit the call.
 * - `unavailable`: No node has answered in time. The call may or may not have taken effect. A start is safe to repeat.
 *   A signal, or a start with `"new_generation"`, is safe to repeat only with the option `request`.
 * - `timed_out`: The `timeout` of a call that waits has passed. The run is not affected.
 * - `held`: The run is paused or quarantined, so it needs a person.
 * - `pending`: The error is a {@link RequestPending}.
 * - `key_reused`: The error is a {@link RequestIdReused}.
 * - `overflow`: The error is a {@link TooManyRequests}.
 * - `position_gone`: The error is a {@link PositionGone}.
 * - `crashed`: The codec or the test cluster has thrown an error.
 */
export type ErrorKind =
  | "not_found"
  | "id_conflict"
  | "refused"
  | "not_allowed"
  | "unavailable"
  | "timed_out"
  | "held"
  | "pending"
  | "key_reused"
  | "overflow"
  | "position_gone"
  | "crashed";

/**
 * A call of a client has failed.
 *
 * @example
 * ```ts
 * try {
 *   console.log(await new Client().run("order-7").status());
 * } catch (error) {
 *   if (!(error instanceof ClientError && error.kind === "not_found")) throw error;
 * }
 * ```
 */
export class ClientError extends Error {
  static {
    brand(ClientError, "ClientError");
  }

  /** The kind of the error. Use it to decide what to do next. */
  readonly kind: ErrorKind;
  /** The code of the error, such as `HF3003`. It is empty if no node has sent one. */
  readonly code: string;

  /** Holdfast creates this error. A test may do so as well. */
  constructor(kind: ErrorKind, code: string, message: string) {
    super(message);
    this.kind = kind;
    this.code = code;
  }
}

/** The run has got a request with this ID before, which had another name or input. The new one was not stored. */
export class RequestIdReused extends ClientError {
  static {
    brand(RequestIdReused, "RequestIdReused");
  }
}

/** The run has 1,000 requests without an outcome, or their inputs have 4 MiB. The new one was not stored. */
export class TooManyRequests extends ClientError {
  static {
    brand(TooManyRequests, "TooManyRequests");
  }
}

/** Batches after this position of a stream are deleted. A reader without a position gets those that are kept. */
export class PositionGone extends ClientError {
  static {
    brand(PositionGone, "PositionGone");
  }
}

/**
 * A request has no outcome within the timeout of its caller. It may still be handled.
 *
 * To go on waiting, send it again with the same ID. That is also right if no node has answered, so that the request may
 * not be stored. To withdraw it, pass its ID to {@link Run.sentRequest}.
 */
export class RequestPending extends ClientError {
  static {
    brand(RequestPending, "RequestPending");
  }

  /** The ID of the request. */
  id = "";
  /** The ID of its run. */
  runId = "";
  /** What the run waits for, such as a worker, or that no node has answered. */
  explanation = "";
}

/**
 * A client has waited for a run that did not complete.
 *
 * The code is that of its failure, or `CANCELLED`, `TERMINATED` or `RUN_TIMED_OUT`.
 */
export class RunFailed extends Fail {
  static {
    brand(RunFailed, "RunFailed");
  }
}

/**
 * A request has ended without a reply. A repeat with the same ID gets the same outcome.
 *
 * It is a {@link Fail}, so a step that does not catch it is not retried.
 */
export class RequestFailed extends Fail {
  static {
    brand(RequestFailed, "RequestFailed");
  }

  /** The ID of the request. */
  id = "";
  /** The ID of its run. */
  runId = "";
}

/**
 * The handler or the workflow has refused the request.
 *
 * The code and the message are those of the handler's {@link Fail}, or those passed to {@link Received.refuse}. The code
 * is `INPUT_TYPE` if the input cannot be read, and `REPLY_TYPE` or `REPLY_TOO_LARGE` if the reply cannot be recorded. An
 * entity also refuses with `NO_HANDLER`, `HANDLER_BUG`, `CANCELLED`, `STATE_TYPE`, `STATE_TOO_LARGE` and `SENDS_TOO_LARGE`.
 */
export class RequestRefused extends RequestFailed {
  static {
    brand(RequestRefused, "RequestRefused");
  }
}

/** The request was withdrawn before the workflow received it. The code is `REQUEST_WITHDRAWN`. */
export class RequestWithdrawn extends RequestFailed {
  static {
    brand(RequestWithdrawn, "RequestWithdrawn");
  }
}

/** The run has ended before its function received the request. The code is `REQUEST_NOT_RECEIVED`. */
export class RequestNotReceived extends RequestFailed {
  static {
    brand(RequestNotReceived, "RequestNotReceived");
  }

  /** How the run has ended. */
  runStatus: Status = "completed";
}

/**
 * The workflow has received the request, and has ended or folded without a reply. It may have handled a part of it.
 *
 * The code is `REQUEST_UNANSWERED`.
 */
export class RequestUnanswered extends RequestFailed {
  static {
    brand(RequestUnanswered, "RequestUnanswered");
  }

  /** How the run has ended. It is `null` if the function has folded instead. */
  runStatus: Status | null = null;
}

/** @internal */
export function errorOf({ kind, code = "", message, explanation = "", status = null }: wire.CallError): Error {
  switch (kind) {
    case "fail":
      return new Fail(code, message);
    case "stopped":
      return new Stopped();
    case "retry":
      return new TryAgain(message);
    case "misfit":
      return new AssertionError({ message });
    case "run_failed":
      return new RunFailed(code, message);
    case "request_refused":
      return new RequestRefused(code, message);
    case "withdrawn":
      return new RequestWithdrawn("REQUEST_WITHDRAWN", message);
    case "not_received":
      return Object.assign(new RequestNotReceived("REQUEST_NOT_RECEIVED", message), { runStatus: status });
    case "unanswered":
      return Object.assign(new RequestUnanswered("REQUEST_UNANSWERED", message), { runStatus: status });
    case "pending":
      return Object.assign(new RequestPending(kind, code, message), { explanation });
    case "key_reused":
      return new RequestIdReused(kind, code, message);
    case "overflow":
      return new TooManyRequests(kind, code, message);
    case "position_gone":
      return new PositionGone(kind, code, message);
    default:
      return new ClientError(kind as ErrorKind, code, message);
  }
}
