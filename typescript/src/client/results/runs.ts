// What a client reads about runs: lists, descriptions, failed attempts and questions.

import type { Status } from "../status.ts";
import { type Leftover, readLeftovers, type UnmatchedCall } from "./leftovers.ts";
import type { DelayedRequest, Loss } from "./losses.ts";
import { date, listOf, reader } from "./reader.ts";

/** The attributes of a run or a schedule. A number that `number` cannot hold exactly is a `bigint`. */
export type StoredAttributes = Record<string, string | number | bigint | boolean>;

/** What a run is doing, or why it does not continue. {@link Run.explain} returns it. */
export interface Explanation {
  /** The explanation for people. */
  sentence: string;
  /** The facts from which the sentence follows. */
  evidence: string[];
}

/** Why a run has failed, or why a request was refused. */
export interface Failure {
  /** A short name of the cause for programs. */
  code: string;
  /** A description of the cause for people. */
  message: string;
}

/** The error of a run in a list. */
export interface RunError {
  /** A key that all runs have which fail in the same way. {@link RunFilter} takes it as `cause`. */
  cause: string;
  /** It is `null` until a step has failed for good. */
  code: string | null;
  /** The first 300 bytes of the message. */
  message: string;
  /** The step or undo. It is `null` if the workflow function itself has failed, or if the run is quarantined. */
  step: string | null;
  /** When the first attempt failed. */
  since: Date;
  /** When the next attempt starts, if one is planned. */
  nextTry: Date | null;
}

/** The rule for overlaps with which a run was started. */
export interface OverlapDescription {
  /** The name of the rule. */
  rule: "skip" | "latest" | "cancel" | "debounce" | "collect";
  /** The quiet time of `debounce`, such as `"2s"`. */
  quiet: string | null;
  /** The longest wait of `debounce` and `collect` for further starts. */
  maxWait: string | null;
  /** The length of a full list of `collect`. */
  maxItems: number | null;
}

/** What lists and descriptions of runs have in common. */
export interface RunInfo {
  /** The ID of the run. */
  id: string;
  /** The name of its workflow. */
  workflow: string;
  /** The version of its workflow. */
  version: number;
  /** It starts at 1, and grows with each restart. */
  generation: number;
  /** Its status. */
  status: Status;
  /** Whether a step or an undo has failed and is retried. */
  retrying: boolean;
  /** Whether the run is quarantined because the code does not fit its journal. */
  diverged: boolean;
  /** The ID of the run that has started this one as its child. */
  parent: string | null;
  /** Its attributes. */
  attributes: StoredAttributes;
  /** Its serial key. */
  serialKey: string | null;
  /** The rule with which it was started. It is `null` for `"wait"`. */
  overlap: OverlapDescription | null;
  /** How many starts it stands for, including its own. */
  startCount: number;
  /** Its priority. */
  priority: number;
  /** Its tenant. */
  tenant: string | null;
  /** When the run started. While it is scheduled, this is the time of the request. */
  started: Date;
  /** When a scheduled run will start. It is `null` after that. */
  starts: Date | null;
  /** When it has ended. */
  ended: Date | null;
  /** Whether its queue is full of requests that its function does not receive. */
  queueFull: boolean;
}

/** A run in the list of {@link Client.runs}. */
export interface RunSummary extends RunInfo {
  /** The error that the run has now, or has failed with. */
  error: RunError | null;
  /** Why the run is in this state, if the list has explanations. Otherwise use {@link Run.explain}. */
  sentence: string | null;
}

/** The progress of a map. */
export interface ItemCounts {
  /** The number of its items. */
  all: number;
  /** The number of items that have succeeded. */
  done: number;
  /** The number of items that have failed. */
  failed: number;
  /** The number of items that have started and not ended. */
  inFlight: number;
  /** The number in the journal of the first item that is stuck. */
  stuckEntry: number | null;
}

/** A step, a timer, a wait, a map or a child run that has no outcome yet. */
export interface OpenStep {
  /** Its number in the journal. */
  entry: number;
  /** The name of the step or the signal, or `"sleep"` for a timer. */
  name: string;
  /** Such as `scheduled`, `leased`, `backoff` or `held` for a step, or `timer`, `wait`, `receive` or `map`. */
  state: string;
  /** The number of attempts so far. */
  attempt: number;
  /** When the next attempt starts, the timer fires, or the wait or the running attempt times out. */
  due: Date | null;
  /** The error of the last attempt. */
  lastError: string | null;
  /** The queue of the step. */
  queue: string | null;
  /** The limits that its attempts have to pass. */
  limits: string[];
  /** The progress of a map. */
  itemCounts: ItemCounts | null;
  /** The value that the step has saved with {@link Attempt.save}. */
  saved: unknown;
  /** The size of that value. */
  savedBytes: number;
  /** The JSON Schema of the answer to a wait, if it is known. */
  schema: unknown;
  /** The fence of the lease. */
  fence: string | null;
  /** The session of the worker that holds the lease. */
  session: string | null;
  /** The ID of the run whose reply a request waits for. */
  targetRunId: string | null;
}

/** The part of a {@link RunDescription} that only an entity has. */
export interface EntityDescription {
  /** The names of the requests that its version handles. */
  handlers: string[];
  /** It changes whenever the state does. */
  revision: string;
  /** The ID of the request whose handler has begun an operation. */
  requestInProgress: string | null;
  /** What that request has done that no undo takes back. */
  lastingSteps: string[];
}

/** An undo that runs if its run does not complete. */
export interface OwedUndo {
  /** The number of the step in the journal. */
  entry: number;
  /** The name of the step to undo. */
  step: string;
  /** The name of the undo. */
  undo: string;
  /** It is `"owed"` until the undo starts. */
  state: string;
  /** The number of attempts so far. */
  attempt: number;
  /** The error of the last attempt. */
  lastError: string | null;
  /** The value that the undo has saved, or else the one that its step has saved. */
  saved: unknown;
  /** The size of that value. */
  savedBytes: number;
  /** The ID of the run that gets the undo of a request. */
  targetRunId: string | null;
}

/** Something that a run has left out, such as a view that is too large. */
export interface RunWarning {
  /** What was left out. */
  leftOut: string;
  /** Why it was left out. */
  reason: string;
}

/** An answer to a question of a run. */
export interface GivenAnswer {
  /** The name of the signal. */
  signal: string;
  /** Who has answered. */
  by: string | null;
  /** When the answer was given. */
  at: Date;
}

/** A change that a person or a program has made to a run. */
export interface AuditRecord {
  /** The kind of change, such as `"cancel"`. */
  action: string;
  /** When it was made. */
  at: Date;
  /** The name of the API key, or the subject of the client certificate. */
  by: string;
  /** The network address of the client. */
  address: string | null;
  /** The run that was changed. */
  subject: string | null;
  /** A reason, a new value or other details. */
  detail: string | null;
}

/** The requests with one name that have no outcome yet. */
export interface OpenRequests {
  /** Their name. */
  name: string;
  /** The number of those that wait for the workflow. */
  queued: number;
  /** The number of those that it has received. */
  received: number;
}

/**
 * All that the cluster knows about a run, except for its journal. {@link Run.describe} returns it.
 *
 * Its payloads are plain JSON, in which an integer that `number` cannot hold exactly is a `bigint`.
 */
export interface RunDescription extends RunInfo {
  /** The input. */
  input: unknown;
  /** The size of the input. */
  inputBytes: number;
  /** The output. It is `null` until the run has completed. */
  output: unknown;
  /** The size of the output. */
  outputBytes: number;
  /** Why the run has failed, or why it is undoing its steps. */
  failure: Failure | null;
  /** Why the run is paused, quarantined, cancelled, terminated or timed out. */
  reason: string | null;
  /** The timeout of the whole run, such as `"3d"`. */
  timeout: string | null;
  /** The operations that have no outcome yet. */
  open: OpenStep[];
  /** The undos that run if the run does not complete. */
  undos: OwedUndo[];
  /** The completed steps that were not undone because the run was terminated. */
  notUndone: string[];
  /** The first eight attributes, views and signals that were left out. */
  warnings: RunWarning[];
  /** The answers to its waits, the newest last. */
  answers: GivenAnswer[];
  /** The first 20 changes that were made with API keys or client certificates. */
  changes: AuditRecord[];
  /** The number of signals that the run has not read yet. */
  signalsBuffered: number;
  /** Up to eight names of these signals. */
  unreadSignals: string[];
  /** The requests that have no outcome yet, for at most 16 names. */
  openRequests: OpenRequests[];
  /** What it has dropped or keeps as dead letters, the newest first. */
  losses: Loss[];
  /** The next 20 requests for later that it has sent, or will get. */
  delayedRequests: DelayedRequest[];
  /**
   * Up to 20 operations of earlier tries that this one has not repeated yet. With `unmatched`, they are those that this
   * call may repeat.
   */
  leftovers: Leftover[];
  /** The call for which a second try is paused. {@link Run.resume} then needs `sameAs` or `asNew`. */
  unmatched: UnmatchedCall | null;
  /** Whether {@link Run.failedAttempts} has something to show. */
  hasFailedAttempts: boolean;
  /** The generation before the last restart, if it can still be read. */
  earlierGeneration: number | null;
  /** The number of rows in its journal. */
  journalRows: number;
  /** The number of workers that have crashed while they executed the run, since its last progress. */
  crashes: number;
  /** The name of the worker that executes the workflow function. */
  worker: string | null;
  /** The fence of the lease of that worker. */
  driverFence: string | null;
  /** It is `null` unless the run is an entity with handlers. */
  entity: EntityDescription | null;
}

/** An attempt that has thrown an error, has timed out or was lost. {@link Run.failedAttempts} returns them. */
export interface FailedAttempt {
  /** The number of the step in the journal. */
  entry: number;
  /** What was attempted. */
  kind: "step" | "probe" | "undo";
  /** The name of the step, the probe or the undo. */
  name: string;
  /** The number of the attempt, from 1. */
  attempt: number;
  /** When it started. */
  started: Date;
  /** When it ended. */
  ended: Date;
  /** How long it took. */
  durationMs: number;
  /** The planned delay until the next attempt, if there is one. */
  waitMs: number | null;
  /** The name of its worker. */
  worker: string | null;
  /** The code of a {@link Fail}, or `RETRYABLE`, `THROTTLED`, `PANICKED`, `UNSURE`, `TIMED_OUT` or `LOST`. */
  code: string;
  /** The message of its error. */
  message: string;
  /** The stack trace of its error. Only the newest 100 attempts have one. */
  traceback: string | null;
}

/** An open wait that asks a person. {@link Client.waits} returns them. */
export interface Question {
  /** The ID of the run. */
  runId: string;
  /** The name of its workflow. */
  workflow: string;
  /** The name of the signal that it waits for. */
  signal: string;
  /** The question. */
  ask: string;
  /** What {@link Client.resolve} and the other answers take. It is `null` if only a signal can answer the wait. */
  token: string | null;
  /** When the wait began. */
  since: Date;
  /** When the wait times out. */
  due: Date | null;
  /** Whether a plain yes or no is a valid answer. */
  yesOrNo: boolean;
  /** Whether a failure with a code is a valid answer. */
  fallible: boolean;
  /** The JSON Schema of the answer, if it is known. */
  schema: unknown;
}

const runInfo = { started: date, starts: date, ended: date, overlap: reader<OverlapDescription>({}) };

/** @internal */
export const readRunSummary = reader<RunSummary>({
  ...runInfo,
  error: reader<RunError>({ since: date, nextTry: date }),
});

/** @internal */
export const readRunDescription = reader<RunDescription>({
  ...runInfo,
  open: listOf(reader<OpenStep>({ due: date, itemCounts: reader<ItemCounts>({}) }, { items: "itemCounts" })),
  entity: reader<EntityDescription>({}),
  losses: listOf(reader<Loss>({ since: date })),
  delayedRequests: listOf(reader<DelayedRequest>({ due: date })),
  leftovers: readLeftovers,
  undos: listOf(reader<OwedUndo>({})),
  warnings: listOf(reader<RunWarning>({})),
  answers: listOf(reader<GivenAnswer>({ at: date })),
  changes: listOf(reader<AuditRecord>({ at: date }, { from: "address" })),
});

/** @internal */
export const readFailedAttempt = reader<FailedAttempt>({ started: date, ended: date });

/** @internal */
export const readQuestion = reader<Question>({ since: date, due: date });
