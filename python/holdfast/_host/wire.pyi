# The messages of the host. They are generated from its types in Rust by:
# UPDATE=1 cargo test -p holdfast --features host --lib guest_types

from typing import Any, Literal, NotRequired, TypeAlias, TypedDict

class Action(TypedDict):
    step: NotRequired[StepRequest]
    map: NotRequired[MapRequest]
    child: NotRequired[ChildRequest]
    wait: NotRequired[WaitRequest]
    receive: NotRequired[ReceiveRequest]
    reply: NotRequired[ActionReply]
    refuse: NotRequired[Refusal]
    emit: NotRequired[ActionEmit]
    signal: NotRequired[ActionSignal]
    add_undo: NotRequired[ActionAddUndo]
    sleep: NotRequired[ActionSleep]
    sleep_until: NotRequired[ActionSleepUntil]
    mark: NotRequired[Empty]
    undo_to: NotRequired[ActionUndoTo]
    record: NotRequired[ActionRecord]
    publish: NotRequired[ActionPublish]
    attribute: NotRequired[ActionAttribute]
    leave_out: NotRequired[ActionLeaveOut]
    warn: NotRequired[ActionWarn]
    fail_tests: NotRequired[ActionFailTests]
    withdraw: NotRequired[ActionWithdraw]
    unreadable: NotRequired[ActionUnreadable]
    complete: NotRequired[ActionComplete]
    fail: NotRequired[ActionFail]
    fold: NotRequired[ActionFold]
    unread_fields: NotRequired[ActionUnreadFields]
    unreadable_input: NotRequired[ActionUnreadableInput]
    request: NotRequired[RunRequest]
    send: NotRequired[RunRequest]
    end_entity: NotRequired[Empty]
    start: NotRequired[ActionStart]
    unread_input_fields: NotRequired[ActionUnreadInputFields]
    handled: NotRequired[ActionHandled]
    unreadable_state: NotRequired[ActionUnreadableState]

class ActionAddUndo(TypedDict):
    input: Payload
    undo: str

class ActionAttribute(TypedDict):
    name: str
    value: Attribute

class ActionComplete(TypedDict):
    output: Payload

class ActionEmit(TypedDict):
    pieces: list[Payload]
    stream: str

class ActionFail(TypedDict):
    code: str
    details: NotRequired[str | None]
    message: str

class ActionFailTests(TypedDict):
    why: str

class ActionFold(TypedDict):
    state: Payload
    upgrade: NotRequired[bool | None]

class ActionHandled(TypedDict):
    layout: NotRequired[str]
    reply: Payload
    state: Payload

class ActionLeaveOut(TypedDict):
    label: str
    why: str

class ActionPublish(TypedDict):
    value: Payload
    view: str

class ActionRecord(TypedDict):
    name: str
    value: Payload

class ActionReply(TypedDict):
    id: str
    name: str
    value: Payload

class ActionSignal(TypedDict):
    name: str
    run: str
    value: Payload

class ActionSleep(TypedDict):
    duration_ms: Ms

class ActionSleepUntil(TypedDict):
    time_ms: Ms

class ActionStart(TypedDict):
    id: str
    input: Payload
    workflow: str

class ActionUndoTo(TypedDict):
    mark: Mark

class ActionUnreadFields(TypedDict):
    fields: list[str]

class ActionUnreadInputFields(TypedDict):
    fields: list[str]

class ActionUnreadable(TypedDict):
    why: str

class ActionUnreadableInput(TypedDict):
    why: str

class ActionUnreadableState(TypedDict):
    why: str

class ActionWarn(TypedDict):
    left_out: str
    reason: str

class ActionWithdraw(TypedDict):
    ops: list[int]

class AttemptCall(TypedDict):
    heartbeat: NotRequired[AttemptCallHeartbeat]
    save: NotRequired[AttemptCallSave]
    emit: NotRequired[AttemptCallEmit]
    progress: NotRequired[Empty]
    saved: NotRequired[Empty]
    saved_by_step: NotRequired[Empty]
    output_of_step: NotRequired[Empty]
    traceparent: NotRequired[Empty]

class AttemptCallEmit(TypedDict):
    pieces: list[Payload]
    stream: str

class AttemptCallHeartbeat(TypedDict):
    progress: Payload

class AttemptCallSave(TypedDict):
    value: Payload

Attribute: TypeAlias = bool | int | str

class Batch(TypedDict):
    at_ms: int
    entry: int | None
    pieces: list[Payload]
    position: str
    retry: bool
    step: str | None

class Body(TypedDict):
    worker: NotRequired[int]
    function: NotRequired[int]
    op: NotRequired[int]

class CallError(TypedDict):
    explanation: NotRequired[str]
    id: NotRequired[str]
    status: NotRequired[Status | None]
    after_ms: NotRequired[int | None]
    code: NotRequired[str]
    details: NotRequired[Payload]
    has_had_effect: NotRequired[bool]
    is_unanswered: NotRequired[bool]
    kind: ErrorKind
    limit: NotRequired[str]
    message: str
    traceback: NotRequired[str]

class ChildRequest(TypedDict):
    detached: NotRequired[bool]
    id: NotRequired[str | None]
    input: Payload
    retry: NotRequired[RetryRequest | None]
    timeout_ms: NotRequired[Ms | None]
    workflow: str

class ClientCall(TypedDict):
    start: NotRequired[NewRun]
    execute: NotRequired[NewRun]
    request: NotRequired[NewRequest]
    run: NotRequired[ClientCallRun]
    runs: NotRequired[Filter]
    batch: NotRequired[ClientCallBatch]
    waits: NotRequired[ClientCallWaits]
    answer: NotRequired[ClientCallAnswer]
    schedule: NotRequired[ClientCallSchedule]
    schedules: NotRequired[Empty]

class ClientCallAnswer(TypedDict):
    answer: WaitAnswer
    by: NotRequired[str | None]
    token: str

class ClientCallBatch(TypedDict):
    call: RunCall
    filter: Filter
    id: str
    # Only says which runs the call would change.
    is_preview: NotRequired[bool]

class ClientCallRun(TypedDict):
    call: RunCall
    id: str
    # The id of the request, under which it may be repeated.
    request: NotRequired[str | None]

class ClientCallSchedule(TypedDict):
    call: ScheduleCall
    name: str
    request: NotRequired[str | None]

class ClientCallWaits(TypedDict):
    run: NotRequired[str | None]

CodecMethod: TypeAlias = Literal["encode", "decode", "digest_secret"]

class Connect(TypedDict):
    api_key: NotRequired[str | None]
    ca_certificate: NotRequired[str | None]
    client_certificate: NotRequired[str | None]
    endpoints: NotRequired[list[str] | None]
    has_codec: NotRequired[bool]
    partner_store: NotRequired[Store | None]
    store: NotRequired[Store | None]
    # The last answer for each endpoint, among all clients of the guest.
    used_stores: NotRequired[list[Store]]

class Empty(TypedDict): ...

class EntitySpec(TypedDict):
    handlers: list[str]
    idle_timeout_ms: NotRequired[Ms | None]
    remember_ids_ms: NotRequired[Ms | None]

class EntityStart(TypedDict):
    layout: NotRequired[str]
    request: RequestName | None
    state: Payload | None

ErrorKind: TypeAlias = Literal["retry", "not_yet", "throttled", "fail", "crashed", "unreadable", "unrecorded", "unsure", "stopped", "refused", "not_found", "id_conflict", "not_allowed", "unavailable", "timed_out", "run_failed", "held", "request_refused", "pending", "withdrawn", "not_received", "unanswered", "key_reused", "overflow", "position_gone", "misfit", "abandoned", "unknown"]

class Event(TypedDict):
    start: NotRequired[EventStart]
    ended: NotRequired[EventEnded]
    cancel: NotRequired[EventCancel]

class EventCancel(TypedDict):
    reason: str

class EventEnded(TypedDict):
    done: NotRequired[Payload]
    items: NotRequired[list[Outcome]]
    request: NotRequired[OutcomeRequest]
    failed: NotRequired[Failure]
    op: int

class EventStart(TypedDict):
    # Whether the guest has to report the fields of the input that it does not read.
    checks_input: NotRequired[bool]
    # Set for a handler, whose input is that of its request.
    entity: NotRequired[EntityStart]
    folded: Payload | None
    input: Payload
    # A replay without a lease, which only checks the code.
    is_check: bool
    run: str
    # The time zone that the schedule of the run has now.
    schedule_zone: str | None
    version: int
    worker: int
    workflow: str

class Failure(TypedDict):
    attempts: int
    code: str
    details: NotRequired[str]
    item: int | None
    message: str
    # The id of a child run.
    run: str | None

Feature: TypeAlias = Literal["look_ahead", "reread", "shutting_down", "watchdog", "overdue", "processes", "builds"]

class Filter(TypedDict):
    attributes: NotRequired[dict[str, Attribute]]
    cause: NotRequired[str | None]
    code: NotRequired[str | None]
    ended_after: NotRequired[Ms | None]
    ended_before: NotRequired[Ms | None]
    limit: int
    losses: NotRequired[bool]
    parent: NotRequired[str | None]
    retrying: NotRequired[bool]
    started_after: NotRequired[Ms | None]
    started_before: NotRequired[Ms | None]
    status: NotRequired[list[Status] | None]
    step: NotRequired[str | None]
    tenant: NotRequired[str | None]
    text: NotRequired[str | None]
    version: NotRequired[int | None]
    workflow: NotRequired[str | None]

GiveUp: TypeAlias = Literal["pause", "fail", "compensate"]

class GivenFailure(TypedDict):
    code: str
    message: str

class Guess(TypedDict):
    done: NotRequired[Payload]
    items: NotRequired[list[Outcome]]
    request: NotRequired[OutcomeRequest]
    failed: NotRequired[Failure]
    # Its position in the list.
    id: int
    name: str
    occurrence: int

class GuessedTurn(TypedDict):
    actions: list[Request]
    id: int
    op: int
    recorded: int

class GuestCall(TypedDict):
    hello: NotRequired[GuestCallHello]
    # The time by the clock of `lease_end_ms`, for a guest that cannot read that clock itself.
    clock: NotRequired[Empty]
    # A function has done something wrong between its turns.
    broken: NotRequired[GuestCallBroken]
    # A turn of a function takes long, and the guest is watching it.
    working: NotRequired[GuestCallWorking]
    # Opens the second channel.
    watchdog: NotRequired[Empty]
    # The function of a run blocks the guest for good, so all its later turns fail with this message.
    blame: NotRequired[GuestCallBlame]
    connect: NotRequired[Connect]
    serve: NotRequired[WorkerSpec]
    leave: NotRequired[Empty]
    heap: NotRequired[GuestCallHeap]
    # The guest does not wait for the answer to this call any more.
    abandon: NotRequired[GuestCallAbandon]
    attempt: NotRequired[GuestCallAttempt]
    # An attempt has started a child process.
    started_process: NotRequired[GuestCallStartedProcess]
    # Ends these processes of an attempt, and what they have started.
    end_processes: NotRequired[GuestCallEndProcesses]
    # A call that a step makes has the fence of its attempt, and the ID of its run.
    client: NotRequired[GuestCallClient]
    test: NotRequired[GuestCallTest]

class GuestCallAbandon(TypedDict):
    id: int

class GuestCallAttempt(TypedDict):
    attempt: int
    call: AttemptCall

class GuestCallBlame(TypedDict):
    message: str
    run: str

class GuestCallBroken(TypedDict):
    function: int
    message: str

class GuestCallClient(TypedDict):
    call: ClientCall
    fence: NotRequired[str | None]
    run: NotRequired[str | None]

class GuestCallEndProcesses(TypedDict):
    attempt: int
    pids: list[int]

class GuestCallHeap(TypedDict):
    free_bytes: int

class GuestCallHello(TypedDict):
    features: NotRequired[list[Feature]]
    protocol: int

class GuestCallStartedProcess(TypedDict):
    attempt: int
    pid: int

class GuestCallTest(TypedDict):
    call: TestCall

class GuestCallWorking(TypedDict):
    function: int

class HostCall(TypedDict):
    hello: NotRequired[HostCallHello]
    log: NotRequired[HostCallLog]
    registered: NotRequired[HostCallRegistered]
    ping: NotRequired[Empty]
    renew: NotRequired[HostCallRenew]
    shutting_down: NotRequired[HostCallShuttingDown]
    stop: NotRequired[HostCallStop]
    codec: NotRequired[HostCallCodec]
    step: NotRequired[HostCallStep]
    turn: NotRequired[HostCallTurn]
    drop: NotRequired[HostCallDrop]
    # The answer has the inputs as the type of this operation reads and writes them, or is `null`.
    reread: NotRequired[HostCallReread]

class HostCallCodec(TypedDict):
    # The payload in base64.
    bytes: str
    method: CodecMethod

class HostCallDrop(TypedDict):
    function: int

class HostCallHello(TypedDict):
    features: list[Feature]
    protocols: list[int]
    version: str

class HostCallLog(TypedDict):
    level: LogLevel
    text: str

class HostCallRegistered(TypedDict):
    worker: int

class HostCallRenew(TypedDict):
    attempt: int
    lease_end_ms: int

class HostCallReread(TypedDict):
    function: int
    inputs: list[Payload]
    op: int

class HostCallShuttingDown(TypedDict):
    attempt: int

class HostCallStep(TypedDict):
    worker: NotRequired[int]
    function: NotRequired[int]
    op: NotRequired[int]
    # A string with the number, which may have more digits than a language reads.
    fence: str
    input: str
    item: int | None
    key: str
    lacks: NotRequired[list[str]]
    lease_end_ms: int
    name: str
    number: int
    role: NotRequired[Role]
    run: str
    undoes_step: NotRequired[bool]

class HostCallStop(TypedDict):
    attempt: int

class HostCallTurn(TypedDict):
    # The events that probably follow. With them, the answer is a `LookedAhead`.
    ahead: NotRequired[list[Guess]]
    event: Event
    function: int
    now_ms: int
    # The entries of the journal that the function has not requested yet.
    recorded: int
    # The recorded values and the tokens of waits by name, in the order in which the function needs them.
    values: NotRequired[dict[str, list[str | None]]]

IfEnded: TypeAlias = Literal["return_result", "reject", "new_generation", "retry_failed"]

IfStuck: TypeAlias = Literal["exit", "go_on"]

class Limit(TypedDict):
    burst: NotRequired[int | None]
    concurrency: NotRequired[int | None]
    per_ms: Ms
    rate: NotRequired[int | None]
    whole_cluster: NotRequired[bool]

LogLevel: TypeAlias = Literal["debug", "info", "warn", "error"]

class LookedAhead(TypedDict):
    actions: list[Request]
    ahead: list[GuessedTurn]

class MapRequest(TypedDict):
    at_most_once: NotRequired[bool]
    enough: NotRequired[int | None]
    heartbeat_ms: NotRequired[Ms | None]
    items: list[Payload]
    limits: NotRequired[list[str]]
    max_in_flight: NotRequired[int | None]
    movable: NotRequired[bool]
    name: str
    # What the function can read. Only items for other workers need it.
    output: NotRequired[Any]
    queue: NotRequired[str | None]
    reconcile: NotRequired[str | None]
    retry: NotRequired[RetryRequest | None]
    settle: NotRequired[bool]
    timeout_ms: NotRequired[Ms | None]
    tolerate: NotRequired[int | None]
    undo: NotRequired[str | None]

Mark: TypeAlias = int

Moment: TypeAlias = Literal["before", "after"]

Ms: TypeAlias = int

class NewRequest(TypedDict):
    id: NotRequired[str | None]
    input: Payload
    name: str
    timeout_ms: NotRequired[Ms | None]
    to: Receiver
    # Whether the answer is the reply, and not only the ID.
    wait: bool

class NewRun(TypedDict):
    at_ms: NotRequired[Ms | None]
    attributes: NotRequired[dict[str, Attribute]]
    id: str
    if_ended: IfEnded
    input: Payload
    overlap: NotRequired[StartOverlap | None]
    priority: NotRequired[int | None]
    request: NotRequired[str | None]
    serial_key: NotRequired[str | None]
    signal: NotRequired[Signal | None]
    signal_id: NotRequired[str | None]
    tenant: NotRequired[str | None]
    timeout_ms: NotRequired[Ms | None]
    traceparent: NotRequired[str | None]
    workflow: str

class Outcome(TypedDict):
    done: NotRequired[Payload]
    items: NotRequired[list[Outcome]]
    request: NotRequired[OutcomeRequest]
    failed: NotRequired[Failure]

class OutcomeRequest(TypedDict):
    id: str
    input: Payload
    name: str

class Page(TypedDict):
    batches: list[Batch]
    ended: bool
    next: str
    truncated: bool
    up_to_date: bool

Payload: TypeAlias = str

class Pong(TypedDict):
    # How long the event loop of the steps has stood still.
    blocked_ms: int

class ReceiveRequest(TypedDict):
    names: list[str]
    timeout_ms: NotRequired[Ms | None]

class Receiver(TypedDict):
    run: NotRequired[ReceiverRun]
    start: NotRequired[NewRun]

class ReceiverRun(TypedDict):
    entity: NotRequired[str | None]
    id: str

class Refusal(TypedDict):
    code: str
    details: NotRequired[str | None]
    id: str
    message: str
    name: str

class Request(TypedDict):
    # The file and the line of the request.
    at: str
    # An `Action`. It is read later, so that a mistake in it can be named with its line.
    do: Action
    # The number by which the guest knows the operation.
    op: NotRequired[int]

class RequestFields(TypedDict):
    explanation: NotRequired[str]
    id: NotRequired[str]
    status: NotRequired[Status | None]

class RequestName(TypedDict):
    id: str
    name: str

class Restart(TypedDict):
    from_failure: bool
    step: NotRequired[str | None]

class ResumeChoice(TypedDict):
    same_as: NotRequired[ResumeChoiceSameAs]
    new: NotRequired[Empty]

class ResumeChoiceSameAs(TypedDict):
    leftover: int

class RetryRequest(TypedDict):
    cap_ms: NotRequired[Ms | None]
    delay_ms: NotRequired[Ms | None]
    factor: NotRequired[float | None]
    give_up_after_ms: NotRequired[Ms | None]
    max_attempts: NotRequired[int | None]
    never: NotRequired[bool]
    then: NotRequired[GiveUp | None]
    without_jitter: NotRequired[bool]

Role: TypeAlias = Literal["undo", "probe"]

class RunCall(TypedDict):
    result: NotRequired[RunCallResult]
    result_unless_held: NotRequired[Empty]
    signal: NotRequired[Signal]
    view: NotRequired[RunCallView]
    watch: NotRequired[RunCallWatch]
    reply: NotRequired[RunCallReply]
    request_status: NotRequired[RunCallRequestStatus]
    withdraw: NotRequired[RunCallWithdraw]
    read: NotRequired[RunCallRead]
    state: NotRequired[RunCallState]
    dead_letters: NotRequired[Empty]
    retry_dead_letters: NotRequired[RunCallRetryDeadLetters]
    discard_dead_letters: NotRequired[RunCallDiscardDeadLetters]
    streams: NotRequired[Empty]
    stream_token: NotRequired[RunCallStreamToken]
    describe: NotRequired[RunCallDescribe]
    journal: NotRequired[RunCallJournal]
    failed_attempts: NotRequired[RunCallFailedAttempts]
    explain: NotRequired[Empty]
    explain_with_evidence: NotRequired[Empty]
    cancel: NotRequired[RunCallCancel]
    terminate: NotRequired[RunCallTerminate]
    pause: NotRequired[RunCallPause]
    resume: NotRequired[RunCallResume]
    resume_with: NotRequired[RunCallResumeWith]
    delete: NotRequired[RunCallDelete]
    retry: NotRequired[RunCallRetry]
    restart: NotRequired[Restart]
    preview_restart: NotRequired[Restart]
    complete_step: NotRequired[RunCallCompleteStep]
    fail_step: NotRequired[RunCallFailStep]

class RunCallCancel(TypedDict):
    reason: str

class RunCallCompleteStep(TypedDict):
    by: str
    output: Payload
    reason: str
    step: str

class RunCallDelete(TypedDict):
    reason: str

class RunCallDescribe(TypedDict):
    generation: NotRequired[int | None]

class RunCallDiscardDeadLetters(TypedDict):
    ids: list[str]

class RunCallFailStep(TypedDict):
    by: str
    failure: GivenFailure
    reason: str
    step: str

class RunCallFailedAttempts(TypedDict):
    generation: NotRequired[int | None]

class RunCallJournal(TypedDict):
    generation: NotRequired[int | None]

class RunCallPause(TypedDict):
    reason: str

class RunCallRead(TypedDict):
    after: NotRequired[str | None]
    stream: str
    wait: NotRequired[bool | None]

class RunCallReply(TypedDict):
    id: str
    timeout_ms: NotRequired[Ms | None]

class RunCallRequestStatus(TypedDict):
    id: str

class RunCallResult(TypedDict):
    timeout_ms: NotRequired[Ms | None]

class RunCallResume(TypedDict):
    reason: str

class RunCallResumeWith(TypedDict):
    choice: ResumeChoice
    reason: str

class RunCallRetry(TypedDict):
    step: NotRequired[str | None]

class RunCallRetryDeadLetters(TypedDict):
    ids: list[str]

class RunCallState(TypedDict):
    entity: NotRequired[str | None]

class RunCallStreamToken(TypedDict):
    stream: str
    valid_for_ms: NotRequired[Ms | None]

class RunCallTerminate(TypedDict):
    reason: str

class RunCallView(TypedDict):
    name: str

class RunCallWatch(TypedDict):
    after: NotRequired[str | None]
    name: str

class RunCallWithdraw(TypedDict):
    id: str

class RunRequest(TypedDict):
    delay_ms: NotRequired[Ms | None]
    input: Payload
    key_name: NotRequired[str | None]
    name: str
    run: str
    timeout_ms: NotRequired[Ms | None]
    undo: NotRequired[str | None]
    workflow: NotRequired[str | None]

class ScheduleCall(TypedDict):
    # Creates the schedule, or replaces the settings of the one that exists.
    set: NotRequired[ScheduleSettings]
    # Changes only these settings, and gives those in `unset` their defaults.
    update: NotRequired[ScheduleCallUpdate]
    describe: NotRequired[Empty]
    pause: NotRequired[ScheduleCallPause]
    resume: NotRequired[Empty]
    trigger: NotRequired[Empty]
    backfill: NotRequired[ScheduleCallBackfill]
    preview_backfill: NotRequired[ScheduleCallPreviewBackfill]
    delete: NotRequired[Empty]

class ScheduleCallBackfill(TypedDict):
    from_ms: Ms
    to_ms: Ms

class ScheduleCallPause(TypedDict):
    reason: str

class ScheduleCallPreviewBackfill(TypedDict):
    from_ms: Ms
    to_ms: Ms

class ScheduleCallUpdate(TypedDict):
    settings: ScheduleSettings
    unset: list[str]

ScheduleOverlap: TypeAlias = Literal["skip", "queue", "allow", "cancel"]

class ScheduleSettings(TypedDict):
    attributes: NotRequired[dict[str, Attribute]]
    catch_up_ms: NotRequired[Ms | None]
    cron: NotRequired[str | None]
    every_ms: NotRequired[Ms | None]
    input: NotRequired[Payload | None]
    input_is_template: NotRequired[bool]
    jitter_ms: NotRequired[Ms | None]
    overlap: NotRequired[ScheduleOverlap | None]
    priority: NotRequired[int | None]
    serial_key: NotRequired[str | None]
    starting: NotRequired[str | None]
    tenant: NotRequired[str | None]
    timeout_ms: NotRequired[Ms | None]
    workflow: NotRequired[str | None]
    zone: NotRequired[str | None]

class Signal(TypedDict):
    name: str
    value: Payload

StartOverlap: TypeAlias = Literal["wait"] | Literal["skip"] | Literal["latest"] | Literal["cancel"] | StartOverlapFields

class StartOverlapFields(TypedDict):
    debounce: NotRequired[StartOverlapFieldsDebounce]
    collect: NotRequired[StartOverlapFieldsCollect]

class StartOverlapFieldsCollect(TypedDict):
    max_items: int
    max_wait_ms: Ms

class StartOverlapFieldsDebounce(TypedDict):
    max_wait_ms: Ms
    quiet_ms: Ms

Status: TypeAlias = Literal["scheduled", "ready", "running", "waiting", "paused", "quarantined", "undoing", "completed", "failed", "cancelled", "terminated", "timed_out"]

class StepRequest(TypedDict):
    at_most_once: NotRequired[bool]
    # Stands for the prompt of a step that calls a model.
    fingerprint: NotRequired[str | None]
    heartbeat_ms: NotRequired[Ms | None]
    # The guest has a closure for this operation, and has not registered the step.
    inline: NotRequired[bool]
    input: Payload
    key_name: NotRequired[str | None]
    limits: NotRequired[list[str]]
    movable: NotRequired[bool]
    name: str
    # What the function can read. Only a step for another worker needs it.
    output: NotRequired[Any]
    queue: NotRequired[str | None]
    reconcile: NotRequired[str | None]
    retry: NotRequired[RetryRequest | None]
    timeout_ms: NotRequired[Ms | None]
    undo: NotRequired[str | None]

class Store(TypedDict):
    # As the program has written it.
    endpoint: str
    id: str
    # It is absolute.
    path: str

class StoredRequest(TypedDict):
    id: str
    stream_position: str

class StoredState(TypedDict):
    revision: str
    state: Payload | None

class StreamToken(TypedDict):
    expires_ms: int
    token: str

class TestCall(TypedDict):
    # Takes the place of `connect`.
    create: NotRequired[Empty]
    spawn: NotRequired[WorkerSpec]
    advance: NotRequired[TestCallAdvance]
    deploy: NotRequired[TestCallDeploy]
    on_trouble: NotRequired[TestCallOnTrouble]
    report_losses: NotRequired[TestCallReportLosses]
    now: NotRequired[Empty]
    journal: NotRequired[TestCallJournal]
    fail_after: NotRequired[TestCallFailAfter]
    crash_after: NotRequired[TestCallCrashAfter]
    crash_at: NotRequired[TestCallCrashAt]
    crashed_at: NotRequired[Empty]
    take_traffic: NotRequired[Empty]
    check_keys: NotRequired[TestCallCheckKeys]
    replay: NotRequired[TestCallReplay]

class TestCallAdvance(TypedDict):
    duration_ms: Ms

class TestCallCheckKeys(TypedDict):
    ignore: NotRequired[list[str]]

class TestCallCrashAfter(TypedDict):
    step: str

class TestCallCrashAt(TypedDict):
    commit: int
    moment: Moment

class TestCallDeploy(TypedDict):
    name: str
    version: int

class TestCallFailAfter(TypedDict):
    step: str

class TestCallJournal(TypedDict):
    run: str

class TestCallOnTrouble(TypedDict):
    handler: str
    watched: NotRequired[str | None]

class TestCallReplay(TypedDict):
    exported: str
    worker: WorkerSpec

class TestCallReportLosses(TypedDict):
    handler: str

class ViewChange(TypedDict):
    ended: bool
    tag: str
    value: Payload | None

class WaitAnswer(TypedDict):
    value: NotRequired[WaitAnswerValue]
    approve: NotRequired[Empty]
    reject: NotRequired[WaitAnswerReject]
    fail: NotRequired[GivenFailure]
    heartbeat: NotRequired[Empty]

class WaitAnswerReject(TypedDict):
    reason: str

class WaitAnswerValue(TypedDict):
    value: Payload

class WaitRequest(TypedDict):
    ask: NotRequired[str | None]
    fallible: NotRequired[bool]
    heartbeat_ms: NotRequired[Ms | None]
    # What the function can read.
    payload: NotRequired[Any]
    signal: str
    timeout_ms: NotRequired[Ms | None]
    # The token that the function has got.
    token: NotRequired[str | None]

class WatchdogChannel(TypedDict):
    # The path of a Unix socket. An abstract one begins with a zero.
    address: str
    # What the watchdog writes before its first frame.
    secret: str

class WorkerSpec(TypedDict):
    build: NotRequired[str | None]
    capacity: NotRequired[int | None]
    frozen_after_ms: NotRequired[Ms | None]
    grace_ms: NotRequired[Ms | None]
    if_stuck: NotRequired[IfStuck | None]
    limits: NotRequired[dict[str, Limit]]
    name: NotRequired[str | None]
    queue: str
    sdk: str
    slots: NotRequired[int | None]
    # The shapes of the outputs, by the names of the steps.
    steps: dict[str, Any]
    # The number by which the guest knows this worker.
    worker: int
    workflows: list[WorkflowSpec]

class WorkflowSpec(TypedDict):
    entity: NotRequired[EntitySpec | None]
    input: Any
    name: str
    version: int
