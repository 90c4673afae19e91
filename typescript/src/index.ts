/**
 * Durable execution: crashes happen, your workflow keeps going.
 *
 * A *workflow* is an async function that survives crashes. It calls *steps*, which do the work, and waits for timers and
 * signals. Holdfast records the result of each step. If a worker dies, another one continues exactly where it stopped.
 *
 * @module
 */

export * from "./client/index.ts";
export { fromDrizzle, stepsColumns } from "./database/drizzle.ts";
export { type Database, fromKysely } from "./database/libraries.ts";
export { once } from "./database/once.ts";
export { pruneSteps } from "./database/prune.ts";
export { STEPS_TABLE_SQL } from "./database/table.ts";
export {
  type AnyEntity,
  type Entity,
  type EntityDefinition,
  type EntitySettings,
  entity,
  type Handler,
  type HandlerCode,
} from "./definitions/entity.ts";
export {
  type RequestType,
  request,
  type Signal,
  type Stream,
  signal,
  stream,
  type View,
  view,
} from "./definitions/names.ts";
export { type AnyStep, type Schemas, type Step, type StepCode, step } from "./definitions/step.ts";
export { Found, type Probe, probe, type Undo, undo } from "./definitions/undo.ts";
export {
  type AnyWorkflow,
  type Workflow,
  type WorkflowCode,
  type WorkflowOptions,
  workflow,
} from "./definitions/workflow.ts";
export type { Duration, DurationUnit } from "./duration.ts";
export {
  Cancelled,
  ChildFailed,
  Fail,
  HostError,
  NotYet,
  type RetryAfter,
  StepFailed,
  Stopped,
  Throttled,
  TryAgain,
  WaitFailed,
  WaitTimedOut,
  Withdrawn,
} from "./errors.ts";
export { isReplaying, type Log, type Logger, type LogLevel, type LogRecord, log, setLogger } from "./log.ts";
export type {
  AttemptOptions,
  BranchOptions,
  ChildOptions,
  DetachOptions,
  FoldOptions,
  Limit,
  MapOptions,
  ReceiveOptions,
  Retry,
  RetryPolicy,
  StepOptions,
  WaitOptions,
} from "./options.ts";
export { type Attempt, currentAttempt } from "./step/attempt.ts";
export type { AttemptHook } from "./step/execute.ts";
export { type LossNotice, type TroubleNotice, troubleAndLossNotices, troubleNotices } from "./trouble.ts";
export {
  BadValue,
  json,
  type NeedsSchema,
  type Schema,
  type SchemaResult,
  type Sent,
  yesOrNo,
} from "./values/index.ts";
export type { Definitions, WorkerCode, WorkerSettings } from "./worker/registry.ts";
export { serve, startWorker, type Worker, type WorkerOptions } from "./worker/worker.ts";
export type {
  Branch,
  CallOptions,
  Cx,
  CxRequestOptions,
  CxSendOptions,
  DeliveryOptions,
  HandlerCx,
  InputAnd,
  ItemOptions,
  Mark,
  OpenWait,
  Operation,
  OptionalIfVoid,
  ReceivedOf,
  ResultOf,
  RunOptions,
  ScheduledTime,
  Settled,
} from "./workflow/cx.ts";
export type { Received } from "./workflow/received.ts";
