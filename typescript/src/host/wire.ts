// The messages of the host. They are generated from its types in Rust by:
// UPDATE=1 cargo test -p holdfast --features host --lib guest_types

export interface Action {
  step?: StepRequest;
  map?: MapRequest;
  child?: ChildRequest;
  wait?: WaitRequest;
  receive?: ReceiveRequest;
  reply?: ActionReply;
  refuse?: Refusal;
  emit?: ActionEmit;
  signal?: ActionSignal;
  add_undo?: ActionAddUndo;
  sleep?: ActionSleep;
  sleep_until?: ActionSleepUntil;
  mark?: Empty;
  undo_to?: ActionUndoTo;
  record?: ActionRecord;
  publish?: ActionPublish;
  attribute?: ActionAttribute;
  leave_out?: ActionLeaveOut;
  warn?: ActionWarn;
  fail_tests?: ActionFailTests;
  withdraw?: ActionWithdraw;
  unreadable?: ActionUnreadable;
  complete?: ActionComplete;
  fail?: ActionFail;
  fold?: ActionFold;
  unread_fields?: ActionUnreadFields;
  unreadable_input?: ActionUnreadableInput;
  request?: RunRequest;
  send?: RunRequest;
  end_entity?: Empty;
  start?: ActionStart;
  unread_input_fields?: ActionUnreadInputFields;
  handled?: ActionHandled;
  unreadable_state?: ActionUnreadableState;
}

export interface ActionAddUndo {
  input: Payload;
  undo: string;
}

export interface ActionAttribute {
  name: string;
  value: Attribute;
}

export interface ActionComplete {
  output: Payload;
}

export interface ActionEmit {
  pieces: Array<Payload>;
  stream: string;
}

export interface ActionFail {
  code: string;
  details?: string | null;
  message: string;
}

export interface ActionFailTests {
  why: string;
}

export interface ActionFold {
  state: Payload;
  upgrade?: boolean | null;
}

export interface ActionHandled {
  layout?: string;
  reply: Payload;
  state: Payload;
}

export interface ActionLeaveOut {
  label: string;
  why: string;
}

export interface ActionPublish {
  value: Payload;
  view: string;
}

export interface ActionRecord {
  name: string;
  value: Payload;
}

export interface ActionReply {
  id: string;
  name: string;
  value: Payload;
}

export interface ActionSignal {
  name: string;
  run: string;
  value: Payload;
}

export interface ActionSleep {
  duration_ms: Ms;
}

export interface ActionSleepUntil {
  time_ms: Ms;
}

export interface ActionStart {
  id: string;
  input: Payload;
  workflow: string;
}

export interface ActionUndoTo {
  mark: Mark;
}

export interface ActionUnreadFields {
  fields: Array<string>;
}

export interface ActionUnreadInputFields {
  fields: Array<string>;
}

export interface ActionUnreadable {
  why: string;
}

export interface ActionUnreadableInput {
  why: string;
}

export interface ActionUnreadableState {
  why: string;
}

export interface ActionWarn {
  left_out: string;
  reason: string;
}

export interface ActionWithdraw {
  ops: Array<number>;
}

export interface AttemptCall {
  heartbeat?: AttemptCallHeartbeat;
  save?: AttemptCallSave;
  emit?: AttemptCallEmit;
  progress?: Empty;
  saved?: Empty;
  saved_by_step?: Empty;
  output_of_step?: Empty;
  traceparent?: Empty;
}

export interface AttemptCallEmit {
  pieces: Array<Payload>;
  stream: string;
}

export interface AttemptCallHeartbeat {
  progress: Payload;
}

export interface AttemptCallSave {
  value: Payload;
}

export type Attribute = boolean | number | string;

export interface Batch {
  at_ms: number;
  entry: number | null;
  pieces: Array<Payload>;
  position: string;
  retry: boolean;
  step: string | null;
}

export interface Body {
  worker?: number;
  function?: number;
  op?: number;
}

export interface CallError {
  explanation?: string;
  id?: string;
  status?: Status | null;
  after_ms?: number | null;
  code?: string;
  details?: Payload;
  has_had_effect?: boolean;
  is_unanswered?: boolean;
  kind: ErrorKind;
  limit?: string;
  message: string;
  traceback?: string;
}

export interface ChildRequest {
  detached?: boolean;
  id?: string | null;
  input: Payload;
  retry?: RetryRequest | null;
  timeout_ms?: Ms | null;
  workflow: string;
}

export interface ClientCall {
  start?: NewRun;
  execute?: NewRun;
  request?: NewRequest;
  run?: ClientCallRun;
  runs?: Filter;
  batch?: ClientCallBatch;
  waits?: ClientCallWaits;
  answer?: ClientCallAnswer;
  schedule?: ClientCallSchedule;
  schedules?: Empty;
}

export interface ClientCallAnswer {
  answer: WaitAnswer;
  by?: string | null;
  token: string;
}

export interface ClientCallBatch {
  call: RunCall;
  filter: Filter;
  id: string;
  /** Only says which runs the call would change. */
  is_preview?: boolean;
}

export interface ClientCallRun {
  call: RunCall;
  id: string;
  /** The id of the request, under which it may be repeated. */
  request?: string | null;
}

export interface ClientCallSchedule {
  call: ScheduleCall;
  name: string;
  request?: string | null;
}

export interface ClientCallWaits {
  run?: string | null;
}

export type CodecMethod = "encode" | "decode" | "digest_secret";

export interface Connect {
  api_key?: string | null;
  ca_certificate?: string | null;
  client_certificate?: string | null;
  endpoints?: Array<string> | null;
  has_codec?: boolean;
  partner_store?: Store | null;
  store?: Store | null;
  /** The last answer for each endpoint, among all clients of the guest. */
  used_stores?: Array<Store>;
}

export type Empty = Record<string, never>;

export interface EntitySpec {
  handlers: Array<string>;
  idle_timeout_ms?: Ms | null;
  remember_ids_ms?: Ms | null;
}

export interface EntityStart {
  layout?: string;
  request: RequestName | null;
  state: Payload | null;
}

export type ErrorKind = "retry" | "not_yet" | "throttled" | "fail" | "crashed" | "unreadable" | "unrecorded" | "unsure" | "stopped" | "refused" | "not_found" | "id_conflict" | "not_allowed" | "unavailable" | "timed_out" | "run_failed" | "held" | "request_refused" | "pending" | "withdrawn" | "not_received" | "unanswered" | "key_reused" | "overflow" | "position_gone" | "misfit" | "abandoned" | "unknown";

export interface Event {
  start?: EventStart;
  ended?: EventEnded;
  cancel?: EventCancel;
}

export interface EventCancel {
  reason: string;
}

export interface EventEnded {
  done?: Payload;
  items?: Array<Outcome>;
  request?: OutcomeRequest;
  failed?: Failure;
  op: number;
}

export interface EventStart {
  /** Whether the guest has to report the fields of the input that it does not read. */
  checks_input?: boolean;
  /** Set for a handler, whose input is that of its request. */
  entity?: EntityStart;
  folded: Payload | null;
  input: Payload;
  /** A replay without a lease, which only checks the code. */
  is_check: boolean;
  run: string;
  /** The time zone that the schedule of the run has now. */
  schedule_zone: string | null;
  version: number;
  worker: number;
  workflow: string;
}

export interface Failure {
  attempts: number;
  code: string;
  details?: string;
  item: number | null;
  message: string;
  /** The id of a child run. */
  run: string | null;
}

export type Feature = "look_ahead" | "reread" | "shutting_down" | "watchdog" | "overdue" | "processes" | "builds";

export interface Filter {
  attributes?: Record<string, Attribute>;
  cause?: string | null;
  code?: string | null;
  ended_after?: Ms | null;
  ended_before?: Ms | null;
  limit: number;
  losses?: boolean;
  parent?: string | null;
  retrying?: boolean;
  started_after?: Ms | null;
  started_before?: Ms | null;
  status?: Array<Status> | null;
  step?: string | null;
  tenant?: string | null;
  text?: string | null;
  version?: number | null;
  workflow?: string | null;
}

export type GiveUp = "pause" | "fail" | "compensate";

export interface GivenFailure {
  code: string;
  message: string;
}

export interface Guess {
  done?: Payload;
  items?: Array<Outcome>;
  request?: OutcomeRequest;
  failed?: Failure;
  /** Its position in the list. */
  id: number;
  name: string;
  occurrence: number;
}

export interface GuessedTurn {
  actions: Array<Request>;
  id: number;
  op: number;
  recorded: number;
}

export interface GuestCall {
  hello?: GuestCallHello;
  /** The time by the clock of `lease_end_ms`, for a guest that cannot read that clock itself. */
  clock?: Empty;
  /** A function has done something wrong between its turns. */
  broken?: GuestCallBroken;
  /** A turn of a function takes long, and the guest is watching it. */
  working?: GuestCallWorking;
  /** Opens the second channel. */
  watchdog?: Empty;
  /** The function of a run blocks the guest for good, so all its later turns fail with this message. */
  blame?: GuestCallBlame;
  connect?: Connect;
  serve?: WorkerSpec;
  leave?: Empty;
  heap?: GuestCallHeap;
  /** The guest does not wait for the answer to this call any more. */
  abandon?: GuestCallAbandon;
  attempt?: GuestCallAttempt;
  /** An attempt has started a child process. */
  started_process?: GuestCallStartedProcess;
  /** Ends these processes of an attempt, and what they have started. */
  end_processes?: GuestCallEndProcesses;
  /** A call that a step makes has the fence of its attempt, and the ID of its run. */
  client?: GuestCallClient;
  test?: GuestCallTest;
}

export interface GuestCallAbandon {
  id: number;
}

export interface GuestCallAttempt {
  attempt: number;
  call: AttemptCall;
}

export interface GuestCallBlame {
  message: string;
  run: string;
}

export interface GuestCallBroken {
  function: number;
  message: string;
}

export interface GuestCallClient {
  call: ClientCall;
  fence?: string | null;
  run?: string | null;
}

export interface GuestCallEndProcesses {
  attempt: number;
  pids: Array<number>;
}

export interface GuestCallHeap {
  free_bytes: number;
}

export interface GuestCallHello {
  features?: Array<Feature>;
  protocol: number;
}

export interface GuestCallStartedProcess {
  attempt: number;
  pid: number;
}

export interface GuestCallTest {
  call: TestCall;
}

export interface GuestCallWorking {
  function: number;
}

export interface HostCall {
  hello?: HostCallHello;
  log?: HostCallLog;
  registered?: HostCallRegistered;
  ping?: Empty;
  renew?: HostCallRenew;
  shutting_down?: HostCallShuttingDown;
  stop?: HostCallStop;
  codec?: HostCallCodec;
  step?: HostCallStep;
  turn?: HostCallTurn;
  drop?: HostCallDrop;
  /** The answer has the inputs as the type of this operation reads and writes them, or is `null`. */
  reread?: HostCallReread;
}

export interface HostCallCodec {
  /** The payload in base64. */
  bytes: string;
  method: CodecMethod;
}

export interface HostCallDrop {
  function: number;
}

export interface HostCallHello {
  features: Array<Feature>;
  protocols: Array<number>;
  version: string;
}

export interface HostCallLog {
  level: LogLevel;
  text: string;
}

export interface HostCallRegistered {
  worker: number;
}

export interface HostCallRenew {
  attempt: number;
  lease_end_ms: number;
}

export interface HostCallReread {
  function: number;
  inputs: Array<Payload>;
  op: number;
}

export interface HostCallShuttingDown {
  attempt: number;
}

export interface HostCallStep {
  worker?: number;
  function?: number;
  op?: number;
  /** A string with the number, which may have more digits than a language reads. */
  fence: string;
  input: string;
  item: number | null;
  key: string;
  lacks?: Array<string>;
  lease_end_ms: number;
  name: string;
  number: number;
  role?: Role;
  run: string;
  undoes_step?: boolean;
}

export interface HostCallStop {
  attempt: number;
}

export interface HostCallTurn {
  /** The events that probably follow. With them, the answer is a `LookedAhead`. */
  ahead?: Array<Guess>;
  event: Event;
  function: number;
  now_ms: number;
  /** The entries of the journal that the function has not requested yet. */
  recorded: number;
  /** The recorded values and the tokens of waits by name, in the order in which the function needs them. */
  values?: Record<string, Array<string | null>>;
}

export type IfEnded = "return_result" | "reject" | "new_generation" | "retry_failed";

export type IfStuck = "exit" | "go_on";

export interface Limit {
  burst?: number | null;
  concurrency?: number | null;
  per_ms: Ms;
  rate?: number | null;
  whole_cluster?: boolean;
}

export type LogLevel = "debug" | "info" | "warn" | "error";

export interface LookedAhead {
  actions: Array<Request>;
  ahead: Array<GuessedTurn>;
}

export interface MapRequest {
  at_most_once?: boolean;
  enough?: number | null;
  heartbeat_ms?: Ms | null;
  items: Array<Payload>;
  limits?: Array<string>;
  max_in_flight?: number | null;
  movable?: boolean;
  name: string;
  /** What the function can read. Only items for other workers need it. */
  output?: unknown;
  queue?: string | null;
  reconcile?: string | null;
  retry?: RetryRequest | null;
  settle?: boolean;
  timeout_ms?: Ms | null;
  tolerate?: number | null;
  undo?: string | null;
}

export type Mark = number;

export type Moment = "before" | "after";

export type Ms = number;

export interface NewRequest {
  id?: string | null;
  input: Payload;
  name: string;
  timeout_ms?: Ms | null;
  to: Receiver;
  /** Whether the answer is the reply, and not only the ID. */
  wait: boolean;
}

export interface NewRun {
  at_ms?: Ms | null;
  attributes?: Record<string, Attribute>;
  id: string;
  if_ended: IfEnded;
  input: Payload;
  overlap?: StartOverlap | null;
  priority?: number | null;
  request?: string | null;
  serial_key?: string | null;
  signal?: Signal | null;
  signal_id?: string | null;
  tenant?: string | null;
  timeout_ms?: Ms | null;
  traceparent?: string | null;
  workflow: string;
}

export interface Outcome {
  done?: Payload;
  items?: Array<Outcome>;
  request?: OutcomeRequest;
  failed?: Failure;
}

export interface OutcomeRequest {
  id: string;
  input: Payload;
  name: string;
}

export interface Page {
  batches: Array<Batch>;
  ended: boolean;
  next: string;
  truncated: boolean;
  up_to_date: boolean;
}

export type Payload = string;

export interface Pong {
  /** How long the event loop of the steps has stood still. */
  blocked_ms: number;
}

export interface ReceiveRequest {
  names: Array<string>;
  timeout_ms?: Ms | null;
}

export interface Receiver {
  run?: ReceiverRun;
  start?: NewRun;
}

export interface ReceiverRun {
  entity?: string | null;
  id: string;
}

export interface Refusal {
  code: string;
  details?: string | null;
  id: string;
  message: string;
  name: string;
}

export interface Request {
  /** The file and the line of the request. */
  at: string;
  /** An `Action`. It is read later, so that a mistake in it can be named with its line. */
  do: Action;
  /** The number by which the guest knows the operation. */
  op?: number;
}

export interface RequestFields {
  explanation?: string;
  id?: string;
  status?: Status | null;
}

export interface RequestName {
  id: string;
  name: string;
}

export interface Restart {
  from_failure: boolean;
  step?: string | null;
}

export interface ResumeChoice {
  same_as?: ResumeChoiceSameAs;
  new?: Empty;
}

export interface ResumeChoiceSameAs {
  leftover: number;
}

export interface RetryRequest {
  cap_ms?: Ms | null;
  delay_ms?: Ms | null;
  factor?: number | null;
  give_up_after_ms?: Ms | null;
  max_attempts?: number | null;
  never?: boolean;
  then?: GiveUp | null;
  without_jitter?: boolean;
}

export type Role = "undo" | "probe";

export interface RunCall {
  result?: RunCallResult;
  result_unless_held?: Empty;
  signal?: Signal;
  view?: RunCallView;
  watch?: RunCallWatch;
  reply?: RunCallReply;
  request_status?: RunCallRequestStatus;
  withdraw?: RunCallWithdraw;
  read?: RunCallRead;
  state?: RunCallState;
  dead_letters?: Empty;
  retry_dead_letters?: RunCallRetryDeadLetters;
  discard_dead_letters?: RunCallDiscardDeadLetters;
  streams?: Empty;
  stream_token?: RunCallStreamToken;
  describe?: RunCallDescribe;
  journal?: RunCallJournal;
  failed_attempts?: RunCallFailedAttempts;
  explain?: Empty;
  explain_with_evidence?: Empty;
  cancel?: RunCallCancel;
  terminate?: RunCallTerminate;
  pause?: RunCallPause;
  resume?: RunCallResume;
  resume_with?: RunCallResumeWith;
  delete?: RunCallDelete;
  retry?: RunCallRetry;
  restart?: Restart;
  preview_restart?: Restart;
  complete_step?: RunCallCompleteStep;
  fail_step?: RunCallFailStep;
}

export interface RunCallCancel {
  reason: string;
}

export interface RunCallCompleteStep {
  by: string;
  output: Payload;
  reason: string;
  step: string;
}

export interface RunCallDelete {
  reason: string;
}

export interface RunCallDescribe {
  generation?: number | null;
}

export interface RunCallDiscardDeadLetters {
  ids: Array<string>;
}

export interface RunCallFailStep {
  by: string;
  failure: GivenFailure;
  reason: string;
  step: string;
}

export interface RunCallFailedAttempts {
  generation?: number | null;
}

export interface RunCallJournal {
  generation?: number | null;
}

export interface RunCallPause {
  reason: string;
}

export interface RunCallRead {
  after?: string | null;
  stream: string;
  wait?: boolean | null;
}

export interface RunCallReply {
  id: string;
  timeout_ms?: Ms | null;
}

export interface RunCallRequestStatus {
  id: string;
}

export interface RunCallResult {
  timeout_ms?: Ms | null;
}

export interface RunCallResume {
  reason: string;
}

export interface RunCallResumeWith {
  choice: ResumeChoice;
  reason: string;
}

export interface RunCallRetry {
  step?: string | null;
}

export interface RunCallRetryDeadLetters {
  ids: Array<string>;
}

export interface RunCallState {
  entity?: string | null;
}

export interface RunCallStreamToken {
  stream: string;
  valid_for_ms?: Ms | null;
}

export interface RunCallTerminate {
  reason: string;
}

export interface RunCallView {
  name: string;
}

export interface RunCallWatch {
  after?: string | null;
  name: string;
}

export interface RunCallWithdraw {
  id: string;
}

export interface RunRequest {
  delay_ms?: Ms | null;
  input: Payload;
  key_name?: string | null;
  name: string;
  run: string;
  timeout_ms?: Ms | null;
  undo?: string | null;
  workflow?: string | null;
}

export interface ScheduleCall {
  /** Creates the schedule, or replaces the settings of the one that exists. */
  set?: ScheduleSettings;
  /** Changes only these settings, and gives those in `unset` their defaults. */
  update?: ScheduleCallUpdate;
  describe?: Empty;
  pause?: ScheduleCallPause;
  resume?: Empty;
  trigger?: Empty;
  backfill?: ScheduleCallBackfill;
  preview_backfill?: ScheduleCallPreviewBackfill;
  delete?: Empty;
}

export interface ScheduleCallBackfill {
  from_ms: Ms;
  to_ms: Ms;
}

export interface ScheduleCallPause {
  reason: string;
}

export interface ScheduleCallPreviewBackfill {
  from_ms: Ms;
  to_ms: Ms;
}

export interface ScheduleCallUpdate {
  settings: ScheduleSettings;
  unset: Array<string>;
}

export type ScheduleOverlap = "skip" | "queue" | "allow" | "cancel";

export interface ScheduleSettings {
  attributes?: Record<string, Attribute>;
  catch_up_ms?: Ms | null;
  cron?: string | null;
  every_ms?: Ms | null;
  input?: Payload | null;
  input_is_template?: boolean;
  jitter_ms?: Ms | null;
  overlap?: ScheduleOverlap | null;
  priority?: number | null;
  serial_key?: string | null;
  starting?: string | null;
  tenant?: string | null;
  timeout_ms?: Ms | null;
  workflow?: string | null;
  zone?: string | null;
}

export interface Signal {
  name: string;
  value: Payload;
}

export type StartOverlap = "wait" | "skip" | "latest" | "cancel" | StartOverlapFields;

export interface StartOverlapFields {
  debounce?: StartOverlapFieldsDebounce;
  collect?: StartOverlapFieldsCollect;
}

export interface StartOverlapFieldsCollect {
  max_items: number;
  max_wait_ms: Ms;
}

export interface StartOverlapFieldsDebounce {
  max_wait_ms: Ms;
  quiet_ms: Ms;
}

export type Status = "scheduled" | "ready" | "running" | "waiting" | "paused" | "quarantined" | "undoing" | "completed" | "failed" | "cancelled" | "terminated" | "timed_out";

export interface StepRequest {
  at_most_once?: boolean;
  /** Stands for the prompt of a step that calls a model. */
  fingerprint?: string | null;
  heartbeat_ms?: Ms | null;
  /** The guest has a closure for this operation, and has not registered the step. */
  inline?: boolean;
  input: Payload;
  key_name?: string | null;
  limits?: Array<string>;
  movable?: boolean;
  name: string;
  /** What the function can read. Only a step for another worker needs it. */
  output?: unknown;
  queue?: string | null;
  reconcile?: string | null;
  retry?: RetryRequest | null;
  timeout_ms?: Ms | null;
  undo?: string | null;
}

export interface Store {
  /** As the program has written it. */
  endpoint: string;
  id: string;
  /** It is absolute. */
  path: string;
}

export interface StoredRequest {
  id: string;
  stream_position: string;
}

export interface StoredState {
  revision: string;
  state: Payload | null;
}

export interface StreamToken {
  expires_ms: number;
  token: string;
}

export interface TestCall {
  /** Takes the place of `connect`. */
  create?: Empty;
  spawn?: WorkerSpec;
  advance?: TestCallAdvance;
  deploy?: TestCallDeploy;
  on_trouble?: TestCallOnTrouble;
  report_losses?: TestCallReportLosses;
  now?: Empty;
  journal?: TestCallJournal;
  fail_after?: TestCallFailAfter;
  crash_after?: TestCallCrashAfter;
  crash_at?: TestCallCrashAt;
  crashed_at?: Empty;
  take_traffic?: Empty;
  check_keys?: TestCallCheckKeys;
  replay?: TestCallReplay;
}

export interface TestCallAdvance {
  duration_ms: Ms;
}

export interface TestCallCheckKeys {
  ignore?: Array<string>;
}

export interface TestCallCrashAfter {
  step: string;
}

export interface TestCallCrashAt {
  commit: number;
  moment: Moment;
}

export interface TestCallDeploy {
  name: string;
  version: number;
}

export interface TestCallFailAfter {
  step: string;
}

export interface TestCallJournal {
  run: string;
}

export interface TestCallOnTrouble {
  handler: string;
  watched?: string | null;
}

export interface TestCallReplay {
  exported: string;
  worker: WorkerSpec;
}

export interface TestCallReportLosses {
  handler: string;
}

export interface ViewChange {
  ended: boolean;
  tag: string;
  value: Payload | null;
}

export interface WaitAnswer {
  value?: WaitAnswerValue;
  approve?: Empty;
  reject?: WaitAnswerReject;
  fail?: GivenFailure;
  heartbeat?: Empty;
}

export interface WaitAnswerReject {
  reason: string;
}

export interface WaitAnswerValue {
  value: Payload;
}

export interface WaitRequest {
  ask?: string | null;
  fallible?: boolean;
  heartbeat_ms?: Ms | null;
  /** What the function can read. */
  payload?: unknown;
  signal: string;
  timeout_ms?: Ms | null;
  /** The token that the function has got. */
  token?: string | null;
}

export interface WatchdogChannel {
  /** The path of a Unix socket. An abstract one begins with a zero. */
  address: string;
  /** What the watchdog writes before its first frame. */
  secret: string;
}

export interface WorkerSpec {
  build?: string | null;
  capacity?: number | null;
  frozen_after_ms?: Ms | null;
  grace_ms?: Ms | null;
  if_stuck?: IfStuck | null;
  limits?: Record<string, Limit>;
  name?: string | null;
  queue: string;
  sdk: string;
  slots?: number | null;
  /** The shapes of the outputs, by the names of the steps. */
  steps: Record<string, unknown>;
  /** The number by which the guest knows this worker. */
  worker: number;
  workflows: Array<WorkflowSpec>;
}

export interface WorkflowSpec {
  entity?: EntitySpec | null;
  input: unknown;
  name: string;
  version: number;
}
