// The public names of the client.

export { Batch, type BatchResult, type ChangeName } from "./batch.ts";
export { Changes, type RestartOptions } from "./changes.ts";
export { type AnswerOptions, Client, type RejectOptions, type ResolveOptions } from "./client.ts";
export type { Bytes, Codec } from "./codec.ts";
export type { ClientOptions } from "./connection.ts";
export { EntityRun, type EntityRunOptions } from "./entity.ts";
export {
  ClientError,
  type ErrorKind,
  PositionGone,
  RequestFailed,
  RequestIdReused,
  RequestNotReceived,
  RequestPending,
  RequestRefused,
  RequestUnanswered,
  RequestWithdrawn,
  RunFailed,
  TooManyRequests,
} from "./errors.ts";
export type {
  Attributes,
  CollectOptions,
  DebounceOptions,
  EntityOptions,
  HandleOptions,
  IfEnded,
  RunFilter,
  RunSettings,
  StartOptions,
  StartOverlap,
} from "./options.ts";
export { type ReplyOptions, type RequestOptions, type SendOptions, SentRequest } from "./requests.ts";
export type { Intent, IntentKind, Outcome } from "./results/operations.ts";
export type {
  AuditRecord,
  BackfillPreview,
  DeadLetter,
  DelayedRequest,
  EntityDescription,
  FailedAttempt,
  Failure,
  GivenAnswer,
  ItemCounts,
  ItemOutcomes,
  JournalRow,
  Leftover,
  Loss,
  OpenRequests,
  OpenStep,
  OverlapDescription,
  OwedUndo,
  PastTime,
  Question,
  RepeatedEffect,
  RequestStatus,
  RestartPreview,
  RunDescription,
  RunError,
  RunInfo,
  RunSummary,
  RunWarning,
  ScheduleDescription,
  UnmatchedCall,
} from "./results/resources.ts";
export type { Explanation, Overlap, StoredAttributes } from "./results/values.ts";
export { type DecisionOptions, type GenerationOptions, type ResultOptions, type ResumeOptions, Run } from "./run.ts";
export { Schedule, type ScheduleChanges, type ScheduleOptions } from "./schedule.ts";
export { hasEnded, type Status } from "./status.ts";
export type { ReadOptions, StreamBatch, StreamInfo, StreamToken } from "./streams.ts";
export type { WaitingOptions } from "./waiting.ts";
