// What a client reads. Generated from `client/src/host/guest_types/results.toml` by:
// UPDATE=1 cargo test -p holdfast --features host --lib guest_types

import type { Status } from "../status.ts";
import { type Intent, type Outcome, readIntent, readOutcome } from "./operations.ts";
import { date, listOf, reader } from "./reader.ts";
import type { Overlap, StoredAttributes } from "./values.ts";

/** Why a run has failed, or why a request was refused. */
export interface Failure {
  /** A short name of the cause for programs. */
  code: string;
  /** A description of the cause for people. */
  message: string;
  /** The message without its details, if it has any. */
  text?: string | null;
  /** The details of a {@link Fail}, as JSON. */
  details?: unknown;
}

/** @internal */
export const readFailure = reader<Failure>({}, {});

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

/** @internal */
export const readRunError = reader<RunError>({
  since: date,
  nextTry: date,
}, {});

/** The rule for overlaps with which a run was started. Durations are strings such as `"30s"`. */
export interface OverlapDescription {
  /** The name of the rule. */
  rule: "skip" | "latest" | "cancel" | "debounce" | "collect";
  /** With `"debounce"`, the run begins once no start has come for this time. */
  quiet: string | null;
  /** With `"debounce"` and `"collect"`, the longest wait for further starts. */
  maxWait: string | null;
  /** With `"collect"`, the length of a full list. */
  maxItems: number | null;
}

/** @internal */
export const readOverlapDescription = reader<OverlapDescription>({}, {});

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
  /** Whether its queue is full of requests that its function does not receive. */
  queueFull: boolean;
  /** The ID of the run that has started this one as its child. */
  parent: string | null;
  /** Its attributes. */
  attributes: StoredAttributes;
  /** Its serial key. */
  serialKey: string | null;
  /** Its priority. */
  priority: number;
  /** Its tenant. */
  tenant: string | null;
  /** The rule for starts that overlap. It is `null` if the run was started without one, or with `"wait"`. */
  overlap: OverlapDescription | null;
  /** How many starts or items the run stands for, including its own. */
  startCount: number;
  /** When the run started. While it is scheduled, this is the time of the request. */
  started: Date;
  /** When a scheduled run will start. It is `null` after that. */
  starts: Date | null;
  /** When it has ended. */
  ended: Date | null;
}

/** A run in the list of {@link Client.runs}. */
export interface RunSummary extends RunInfo {
  /** The error that the run has now, or has failed with. */
  error: RunError | null;
  /** Why the run is in this state, if the list has explanations. Otherwise use {@link Run.explain}. */
  sentence: string | null;
}

/** @internal */
export const readRunSummary = reader<RunSummary>({
  overlap: readOverlapDescription,
  started: date,
  starts: date,
  ended: date,
  error: readRunError,
}, {});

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

/** @internal */
export const readItemCounts = reader<ItemCounts>({}, {});

/** A step, a timer, a wait, a map or a child run that has no outcome yet. */
export interface OpenStep {
  /** Its number in the journal. */
  entry: number;
  /** The name of the step or the signal, or `"sleep"` for a timer. */
  name: string;
  /**
   * Such as `"scheduled"`, `"leased"`, `"backoff"` or `"held"` for a step, or `"timer"`, `"wait"`, `"receive"` or
   * `"map"`. A request to another run is `"sent"`.
   */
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

/** @internal */
export const readOpenStep = reader<OpenStep>({
  due: date,
  itemCounts: readItemCounts,
}, {
  items: "itemCounts",
});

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

/** @internal */
export const readOwedUndo = reader<OwedUndo>({}, {});

/** Something that a run has left out, such as a view that is too large. */
export interface RunWarning {
  /** What was left out. */
  leftOut: string;
  /** Why it was left out. */
  reason: string;
}

/** @internal */
export const readRunWarning = reader<RunWarning>({}, {});

/** Who has answered a question of a run, and when. */
export interface GivenAnswer {
  /** The name of the signal. */
  signal: string;
  /** Who has answered. */
  by: string | null;
  /** When the answer was given. */
  at: Date;
}

/** @internal */
export const readGivenAnswer = reader<GivenAnswer>({
  at: date,
}, {});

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

/** @internal */
export const readAuditRecord = reader<AuditRecord>({
  at: date,
}, {
  from: "address",
});

/** The requests with one name that have no outcome yet. */
export interface OpenRequests {
  /** Their name. */
  name: string;
  /** The number of those that wait for the workflow. */
  queued: number;
  /** The number of those that it has received. */
  received: number;
}

/** @internal */
export const readOpenRequests = reader<OpenRequests>({}, {});

/** An operation of an earlier try. A second try recognizes it by its key name, or by its name and its input. */
export interface Leftover {
  /** The number that {@link Run.resume} takes as `sameAs`. */
  number: number;
  /** What it is, such as `"step wire"` or `"request pay to account-ada"`. */
  operation: string;
  /** What is known about its effect. */
  state: "done" | "unclear" | "failed" | "undone";
  /**
   * What the same call gets in the second try: the earlier `"result"`, the `"same_key"`, a `"second_try"` of the
   * request or the child run, or a `"pause"` until a person decides.
   */
  inheritance: "result" | "same_key" | "second_try" | "pause";
  /** Its input, as plain JSON. It is `null` if it has more than 4 KiB, and in the preview of a restart. */
  input: unknown;
}

/** @internal */
export const readLeftover = reader<Leftover>({}, {});

/** A call of a second try that has the name of a {@link Leftover}, but another input. */
export interface UnmatchedCall {
  /** What it is, such as `"step wire"`. */
  operation: string;
  /** Its input, as plain JSON. It is `null` if it has more than 4 KiB. */
  input: unknown;
}

/** @internal */
export const readUnmatchedCall = reader<UnmatchedCall>({}, {});

/** A request that an entity has refused or could not deliver, and keeps until it is retried or discarded. */
export interface DeadLetter {
  /** The ID of the entity. */
  runId: string;
  /** The ID of the request. */
  id: string;
  /** The name of its handler. */
  name: string;
  /** Its input, as plain JSON. */
  input: unknown;
  /** The run that has sent it. It is `null` for a client. */
  sender: string | null;
  /** The name of the entity. */
  workflow: string;
  /** The version that has refused it. */
  version: number;
  /** The code of the refusal. */
  code: string;
  /** The message of the refusal. */
  message: string;
  /** Where the handler has thrown, if it has a bug. */
  traceback: string | null;
  /** The key of all dead letters with this workflow, name and code. */
  cause: string;
  /** When it arrived first. */
  arrived: Date;
  /** When it was refused last. */
  refused: Date;
  /** Whether a program is wrong. Otherwise a handler or a person has refused it. */
  mistake: boolean;
  /** Whether it is retried without a person once the code changes. */
  automaticRetry: boolean;
  /** What its handler has done, and no undo has taken back. */
  lastingSteps: string[];
  /** Up to 20 operations that a retry inherits. It repeats everything else. */
  leftovers: Leftover[];
  /**
   * The run that has not taken what a handler has sent or started. A retry sends it again. It is `null` if the entity
   * has refused the request.
   */
  targetRunId: string | null;
}

/** @internal */
export const readDeadLetter = reader<DeadLetter>({
  arrived: date,
  refused: date,
  leftovers: listOf(readLeftover),
}, {});

/** What a run has dropped for one cause, or keeps as dead letters. */
export interface Loss {
  /** The name of the request, if one was refused. */
  request: string | null;
  /** The code of the refusal, or one such as `UNREAD_SIGNAL`. */
  code: string;
  /** The newest message. */
  message: string;
  /** The key with which {@link Client.runs} lists all runs with this loss. */
  cause: string;
  /** When it happened first. */
  since: Date;
  /** How many requests are kept. */
  deadLetters: number;
  /** How often something was not kept. */
  dropped: number;
}

/** @internal */
export const readLoss = reader<Loss>({
  since: date,
}, {});

/** A request that the run `sender` has sent to the run `target` for later. */
export interface DelayedRequest {
  /** Its name. */
  name: string;
  /** The ID of the run that has sent it. */
  sender: string;
  /** The ID of the run that gets it. */
  target: string;
  /** When it is delivered. */
  due: Date;
}

/** @internal */
export const readDelayedRequest = reader<DelayedRequest>({
  due: date,
}, {});

/** What the description of a run has besides if it is an entity. */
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

/** @internal */
export const readEntityDescription = reader<EntityDescription>({}, {});

/**
 * All that the cluster knows about a run, except for its journal. {@link Run.describe} returns it.
 *
 * Its payloads are plain JSON, in which an integer that `number` cannot hold exactly is a `bigint`.
 */
export interface RunDescription extends RunInfo {
  /** The input, as plain JSON. */
  input: unknown;
  /** The size of the input. */
  inputBytes: number;
  /** The output, as plain JSON. It is `null` until the run has completed. */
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

/** @internal */
export const readRunDescription = reader<RunDescription>({
  overlap: readOverlapDescription,
  started: date,
  starts: date,
  ended: date,
  failure: readFailure,
  open: listOf(readOpenStep),
  undos: listOf(readOwedUndo),
  warnings: listOf(readRunWarning),
  answers: listOf(readGivenAnswer),
  changes: listOf(readAuditRecord),
  openRequests: listOf(readOpenRequests),
  losses: listOf(readLoss),
  delayedRequests: listOf(readDelayedRequest),
  leftovers: listOf(readLeftover),
  unmatched: readUnmatchedCall,
  entity: readEntityDescription,
}, {});

/** An attempt that has ended with an error, has timed out or was lost. {@link Run.failedAttempts} returns them. */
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
  /** The message without its details, if it has any. */
  text?: string | null;
  /** The details of a {@link Fail}, as JSON. */
  details?: unknown;
  /** Where the attempt has failed. Only the newest 100 attempts have one. */
  traceback: string | null;
  /** The build of its worker, if that has one. */
  build: string | null;
  /** The setting `logs.link` with the values of this attempt. `null` without that setting. */
  logsLink: string | null;
}

/** @internal */
export const readFailedAttempt = reader<FailedAttempt>({
  started: date,
  ended: date,
}, {});

/** The outcomes of some items of a map. */
export interface ItemOutcomes {
  /** The number of the map in the journal. Its first item has the next number. */
  entry: number;
  /** The number of completed items that `outcomes` leaves out. */
  done: number;
  /** The outcomes of the other items. */
  outcomes: Outcome[];
}

/** @internal */
export const readItemOutcomes = reader<ItemOutcomes>({
  outcomes: listOf(readOutcome),
}, {});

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

/** @internal */
export const readJournalRow = reader<JournalRow>({
  at: date,
  intents: listOf(readIntent),
  outcomes: listOf(readOutcome),
  itemOutcomes: readItemOutcomes,
}, {
  items: "itemOutcomes",
});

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
  /**
   * What {@link Client.resolve}, {@link Client.approve} and {@link Client.reject} take. It is `null` if only a signal
   * can answer the wait.
   */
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

/** @internal */
export const readQuestion = reader<Question>({
  since: date,
  due: date,
}, {});

/**
 * What has become of a request. {@link SentRequest.describe} returns it.
 *
 * Its payloads are plain JSON, in which an integer that `number` cannot hold exactly is a `bigint`.
 */
export interface RequestStatus {
  /** The ID of its run. */
  runId: string;
  /** The ID of the request. */
  id: string;
  /** Its name. It is `null` if the request was withdrawn before it had arrived. */
  name: string | null;
  /** Only `"queued"` and `"received"` can still change, and the refusal of a dead letter. */
  state: "queued" | "received" | "replied" | "refused" | "withdrawn" | "not_received" | "unanswered";
  /** The reply, as plain JSON. */
  reply: unknown;
  /** Why the workflow has refused it. */
  refusal: Failure | null;
  /** Whether the refused request is kept for a retry. */
  deadLetter: boolean;
  /** Whether it was refused because a program is wrong, and not by a handler or a person. */
  mistake: boolean;
  /** How the run has ended, if that has left the request without a reply. */
  runStatus: Status | null;
  /** What the run waits for, while the request has no outcome. */
  explanation: string | null;
  /** The generation of the run that has got the request. */
  generation: number;
  /** All that the run has emitted since the request arrived comes after this position. */
  streamPosition: string;
}

/** @internal */
export const readRequestStatus = reader<RequestStatus>({}, {});

/** What has happened at one time of a schedule. */
export interface PastTime {
  /** The time. */
  time: Date;
  /** The ID of the run that belongs to this time. */
  run: string;
  /** Whether the run was started, or why it was not. */
  outcome: "started" | "overlapped" | "missed" | "paused" | "refused";
  /** The last of the times that were missed together with this one. */
  lastMissed: Date | null;
  /** Whether the time was within `catchUp`, but a newer one has counted instead. */
  superseded: boolean;
  /** Status of the run that this time has started, unless that is deleted. `null` in lists. */
  runStatus: Status | null;
}

/** @internal */
export const readPastTime = reader<PastTime>({
  time: date,
  lastMissed: date,
}, {});

/** The settings and the state of a schedule. Durations are strings such as `"30s"`. */
export interface ScheduleDescription {
  /** The name of the schedule. */
  name: string;
  /** The name of the workflow of its runs. */
  workflow: string;
  /** The input of the runs, as plain JSON. It is `null` in the list of {@link Client.schedules}. */
  input: unknown;
  /** Whether placeholders in the input are replaced by the time of each run. */
  inputIsTemplate: boolean;
  /** The times as a cron expression. */
  cron: string | null;
  /** The times as an interval. */
  every: string | null;
  /** The first time of an interval. */
  starting: string | null;
  /** The time zone of `cron` or `starting`. */
  zone: string | null;
  /** What happens to a time that comes while an earlier run is open. */
  overlap: Overlap;
  /** How late a run may start. */
  catchUp: string;
  /** Each run starts up to this much later than its time. */
  jitter: string | null;
  /** How long each run may take. */
  timeout: string | null;
  /** The attributes of each run. */
  attributes: StoredAttributes;
  /** The serial key of each run. */
  serialKey: string | null;
  /** The priority of each run. */
  priority: number;
  /** The tenant of each run. */
  tenant: string | null;
  /** When the schedule was created. */
  created: Date;
  /** Whether it is paused. */
  paused: boolean;
  /** Why it is paused. */
  pauseReason: string | null;
  /** The next ten times, or only the next one in a list. A paused schedule has none. */
  next: Date[];
  /** The last ten times, the newest first. */
  recent: PastTime[];
  /** The number of runs that have not started, because an earlier one is open. */
  waiting: number;
  /** The ID of the open run because of which the next one is overdue. */
  blockingRun: string | null;
  /** Since when a run should have started. */
  overdueSince: Date | null;
  /** The run that it has started last, without its error. `null` if there is none, or if it is deleted. */
  lastRun: RunSummary | null;
}

/** @internal */
export const readScheduleDescription = reader<ScheduleDescription>({
  created: date,
  next: listOf(date),
  recent: listOf(readPastTime),
  overdueSince: date,
  lastRun: readRunSummary,
}, {
  from: "starting",
});

/** Calls of one step or workflow that a restart repeats. */
export interface RepeatedEffect {
  /** The name of the step, or of the workflow of a child run. */
  name: string;
  /** What is known about their first effect. */
  state: "done" | "unclear" | "failed" | "undone";
  /** The number of the first call in the journal. */
  entry: number;
  /** The number of calls. */
  count: number;
  /** The ID of the first child run. It is `null` for steps. */
  childRun: string | null;
  /** For a map, the positions of up to ten items that have failed. */
  failedItems: number[];
}

/** @internal */
export const readRepeatedEffect = reader<RepeatedEffect>({}, {});

/** What happens again if a run is restarted. {@link Run.previewRestart} returns it. */
export interface RestartPreview {
  /** The steps and child runs that are executed again. */
  repeated: RepeatedEffect[];
  /** Up to ten child runs that do not run again, because they were repaired, or are detached and still open. */
  keptChildRuns: string[];
  /** Up to ten child runs that cannot start again, because they are still open. */
  openChildRuns: string[];
  /**
   * Up to 20 operations that inherit from the earlier generation if they have the same input or key name. With another
   * input they get a new idempotency key, although the old effect may stand.
   */
  leftovers: Leftover[];
  /** Whether parts of the journal are deleted, so that other effects may happen again as well. */
  incomplete: boolean;
  /** The version of the workflow that the run had. */
  earlierVersion: number;
  /** The version that it gets. */
  version: number;
}

/** @internal */
export const readRestartPreview = reader<RestartPreview>({
  repeated: listOf(readRepeatedEffect),
  leftovers: listOf(readLeftover),
}, {});

/** What {@link Schedule.backfill} would start. */
export interface BackfillPreview {
  /** The IDs of all runs, in the order of their times. */
  runs: string[];
  /** Those of the runs that exist already, and are not started again. */
  existing: { id: string; status: Status }[];
}

/** @internal */
export const readBackfillPreview = reader<BackfillPreview>({}, {});
