// The rows of a journal as a client reads them.

import { date, listOf, reader } from "./reader.ts";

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

/** The outcomes of some items of a map. */
export interface ItemOutcomes {
  /** The number of the map in the journal. Its first item has the next number. */
  entry: number;
  /** The number of completed items that `outcomes` leaves out. */
  done: number;
  /** The outcomes of the other items. */
  outcomes: Outcome[];
}

/**
 * What a run has recorded at one time. {@link Run.journal} returns the rows.
 *
 * Its payloads are plain JSON, in which an integer that `number` cannot hold exactly is a `bigint`.
 */
export interface JournalRow {
  /** The number of the row. */
  seq: number;
  /** When it was recorded. */
  at: Date;
  /** The operations that the workflow has requested. */
  intents: Intent[];
  /** The operations that have ended. */
  outcomes: Outcome[];
  /** The items of a map that have ended. */
  itemOutcomes: ItemOutcomes | null;
  /** The reason of a cancellation. */
  cancel: string | null;
  /** What else has happened, such as a pause, a retry or a lost lease. */
  note: string | null;
  /** The number under which its outcomes are delivered to the workflow. */
  delivery: number | null;
  /** The last delivery that the workflow had seen when it requested these operations. */
  seen: number | null;
  /** The position in the log of the cluster. */
  position: string | null;
}

const outcomes = listOf(reader<Outcome>({}));

/** @internal */
export const readJournalRow = reader<JournalRow>(
  {
    at: date,
    intents: listOf(reader<Intent>({ until: date })),
    outcomes,
    itemOutcomes: reader<ItemOutcomes>({ outcomes }),
  },
  { items: "itemOutcomes" },
);
