// The operations in a journal and their outcomes, whose fields depend on their kinds.

import { date, reader } from "./reader.ts";

/** The kind of an {@link Intent}. */
export type IntentKind =
  | "step"
  | "child"
  | "map"
  | "timer"
  | "wait"
  | "receive"
  | "reply"
  | "handle"
  | "commit"
  | "emit"
  | "record"
  | "publish"
  | "set_attribute"
  | "withdraw"
  | "undo_to"
  | "fold"
  | "complete"
  | "fail";

/** An operation that a workflow has requested. */
export interface Intent {
  /** Its number in the journal. */
  entry: number;
  /** What it does. */
  kind: IntentKind;
  /** The name by which a replay finds it. */
  name: string;
  /** Counts the operations with this name in its scope. */
  occurrence: number;
  /** The branch in which it was requested. */
  scope: string;
  /** The digest of its input. */
  digest: string | null;
  /** The other fields depend on `kind`. They are those of the HTTP API, in camelCase. */
  [field: string]: unknown;
}

/** How an operation has ended. */
export interface Outcome {
  /** The number of the operation in the journal. */
  entry: number;
  /** Which of the other fields it has. */
  kind: "done" | "failed" | "fired" | "timed_out" | "cancelled" | "request";
  /** The result, for `done`. */
  value?: unknown;
  /** The code, for `failed` and `cancelled`. */
  code?: string;
  /** The message, for `failed` and `cancelled`. */
  message?: string;
  /** The number of attempts, for `failed`. */
  attempts?: number;
  /** The name of the request, for `request`. */
  request?: string;
  /** The ID of the request, for `request`. */
  requestId?: string;
  /** The input of the request, for `request`. */
  input?: unknown;
}

/** @internal */
export const readIntent = reader<Intent>({ until: date });

/** @internal */
export const readOutcome = reader<Outcome>({});
