//! Feature levels: the rules by which `apply` turns log entries into rows.
//!
//! Each release has one level, whose meaning never changes. Numbers 2 and 3 were never released. An entry carries the level
//! under which it was proposed, and the level of a partition is the highest one that it has applied.
//!
//! **Old levels are replayed, and never served.** Old data consists of rows, and of entries that are not in the rows yet.
//! Those entries mean what their release made of them, so the rules up to `OLDEST_SERVED` are frozen as the format of old
//! logs. Only `apply` checks them. The first batch of a leader raises a partition to `OLDEST_SERVED`, and a node serves no
//! call before that. So code outside of `apply` can rely on all of these rules, although it still finds rows that were
//! written without them.
//!
//! **Replicas of the last two releases apply the same log, and must write the same rows.** So every change to a row, a
//! reply or a stored text is a new rule at the end of this file, whose name says what it changes. It holds only once the
//! partition has reached its level: `context.level >= levels::LATE_REPORTS`. The leader raises the partition to `NEWEST`
//! when every member supports it. From then on the previous release refuses the data; until then members can return to it.
//! A node must not propose a command, or a field, of a new rule before that.
//!
//! Only this file and tests name the levels of releases.
//!
//! These texts are stored, so they cannot be reworded without a new level:
//! - outcomes and cancellations in the journal (`JournalRow`), and the last error of a step (`Attempts`);
//! - the codes and messages of failed attempts (`FailedAttempt`);
//! - how a run ended (`End`), which includes `explain::activity_at_timeout`;
//! - why a child has failed or was not started (`values::child`), which includes `Rejected::UnknownWorkflow`;
//! - why an attribute, a view or a signal was left out (`Warning`);
//! - why a request was refused, if its function has not said so (`RequestOutcome`);
//! - the codes and messages of losses and dead letters (`Loss`, `DeadLetter`);
//! - notices of trouble (`trouble::notice`), which include the words of `Reason`, and step, code and message of `views::errors`;
//! - the actions and details of audit records (`AuditRecord`).
//!
//! All other refusals (`Rejected`) and explanations are not stored, and reasons and notes are stored as facts.

use crate::ids::FeatureLevel;

pub const RELEASE_0_1_0: FeatureLevel = FeatureLevel(1);
pub const RELEASE_0_1_1: FeatureLevel = FeatureLevel(4);
pub const RELEASE_0_2_0: FeatureLevel = FeatureLevel(5);
pub const RELEASE_0_3_0: FeatureLevel = FeatureLevel(6);
pub const RELEASE_0_4_0: FeatureLevel = FeatureLevel(7);
pub const RELEASE_0_5_0: FeatureLevel = FeatureLevel(8);
pub const RELEASE_0_6_0: FeatureLevel = FeatureLevel(9);
pub const RELEASE_0_7_0: FeatureLevel = FeatureLevel(10);

/// The oldest level that this release replays, and that of a partition without entries.
pub const FIRST: FeatureLevel = RELEASE_0_1_0;
/// The oldest level that this release serves: that of the previous release. Nodes refuse peers that do not support it.
pub const OLDEST_SERVED: FeatureLevel = RELEASE_0_6_0;
/// The newest level that this release supports.
pub const NEWEST: FeatureLevel = RELEASE_0_7_0;

// The rules of release 0.1.1.

/// Calls are remembered for a day by key, kind and run, and not in the row of the run.
pub const CALLS_IN_OWN_ROWS: FeatureLevel = RELEASE_0_1_1;
/// Calls that change the cluster are remembered for a day. If no command makes the change, nodes send `RememberCall`.
pub const CLUSTER_CALLS_REMEMBERED: FeatureLevel = RELEASE_0_1_1;
/// Each start with a key that has begun a run is remembered for a day.
pub const STARTS_REMEMBERED: FeatureLevel = RELEASE_0_1_1;
/// A run keeps a digest of the value of its input, so that a repeat may have other bytes.
pub const INPUTS_COMPARED_BY_VALUE: FeatureLevel = RELEASE_0_1_1;
/// A start with a signal may have another input than the run that exists.
pub const SIGNAL_WITH_OTHER_INPUT: FeatureLevel = RELEASE_0_1_1;
/// A run that has failed before its first operation leaves its ID to a start with another input.
pub const UNUSED_RUN_REPLACED: FeatureLevel = RELEASE_0_1_1;
/// A run remembers the digest of each signal with its ID.
pub const SIGNAL_DIGESTS: FeatureLevel = RELEASE_0_1_1;
/// Sessions record their worker protocol, and runs the protocol that their journal needs.
pub const PROTOCOLS_RECORDED: FeatureLevel = RELEASE_0_1_1;
/// Runs are restarted, and finished runs keep what a restart from a step needs.
pub const RESTARTS: FeatureLevel = RELEASE_0_1_1;
/// A run that ends deletes the journals and inputs of its two oldest generations before this one, and retention deletes a
/// run with many generations in several commands.
pub const OLD_GENERATIONS_DELETED: FeatureLevel = RELEASE_0_1_1;
/// Runs remember their time limit, and a restarted or resumed run has it again.
pub const TIMEOUT_REMEMBERED: FeatureLevel = RELEASE_0_1_1;
/// A scheduled run that times out says how long it took since its start time, and not since the request.
pub const TIMEOUT_FROM_START_TIME: FeatureLevel = RELEASE_0_1_1;
/// A run that was paused before its start time waits for a worker only from the start time on.
pub const READY_FROM_START_TIME: FeatureLevel = RELEASE_0_1_1;
/// Runs have serial keys and priorities.
pub const SERIAL_KEYS_AND_PRIORITIES: FeatureLevel = RELEASE_0_1_1;
/// Large payloads are stored in parts (`StorePart`).
pub const LARGE_PAYLOADS: FeatureLevel = RELEASE_0_1_1;
/// Journals describe the values that workflows expect from people and from other workers.
pub const SHAPES_IN_JOURNAL: FeatureLevel = RELEASE_0_1_1;
/// A version has the newest description of its input, even if a worker of another queue sends it.
pub const INPUT_SHAPES: FeatureLevel = RELEASE_0_1_1;
/// A wait opens again if the workflow cannot read its answer.
pub const WAITS_REOPEN: FeatureLevel = RELEASE_0_1_1;
/// Runs have warnings about attributes and views that were left out, and about signals that they cannot read.
pub const RUN_WARNINGS: FeatureLevel = RELEASE_0_1_1;
/// A drive goes on as long as its worker has more operations to send.
pub const DRIVE_WHILE_MORE: FeatureLevel = RELEASE_0_1_1;
/// The row of a run says where the journal has the deliveries of its last reply, and does not repeat them.
pub const DELIVERIES_ONLY_IN_JOURNAL: FeatureLevel = RELEASE_0_1_1;
/// A run counts the bytes of its journal, and pauses if they are too many. It also keeps the number of its newest delivery,
/// so that the row of an Advance can name deliveries to earlier drivers.
pub const JOURNAL_COUNTED: FeatureLevel = RELEASE_0_1_1;
/// A run that was paused for the size of its journal may use the same amount again after a resume.
pub const RESUME_EXTENDS_JOURNAL: FeatureLevel = RELEASE_0_1_1;
/// The journal has the reason for which a run was resumed.
pub const RESUME_REASON_IN_JOURNAL: FeatureLevel = RELEASE_0_1_1;
/// An ending run that is paused or quarantined refuses a cancellation, and says why.
pub const HELD_END_REFUSES_CANCEL: FeatureLevel = RELEASE_0_1_1;
/// A driver that has continued with the output of an expired attempt can still report its other steps.
pub const STEPS_OUTLAST_EXPIRED_ATTEMPT: FeatureLevel = RELEASE_0_1_1;
/// Runs remember the newest reports, so that a repeated one is recognized (`Reported::Duplicate`).
pub const REPORTS_REMEMBERED: FeatureLevel = RELEASE_0_1_1;
/// The undos and probes of a run wait on the queue of its last driver, and not on that of its version.
pub const QUEUE_OF_LAST_DRIVER: FeatureLevel = RELEASE_0_1_1;
/// A step or an undo whose outcome is unknown is not repeated before a person has decided.
pub const UNSURE_ATTEMPTS_HELD: FeatureLevel = RELEASE_0_1_1;
/// An output that a person states for a step that has ended does not settle the undo of this step.
pub const OUTPUT_SETTLES_NO_UNDO: FeatureLevel = RELEASE_0_1_1;
/// A step that its worker returns before it has begun goes to another worker, whatever its certainty is.
pub const UNBEGUN_STEPS_RETURNED: FeatureLevel = RELEASE_0_1_1;
/// The reason of a pause says "1 attempt".
pub const ONE_ATTEMPT_IN_SINGULAR: FeatureLevel = RELEASE_0_1_1;
/// Jitter changes a retry delay only by a part of it (`Jitter::Bounded`).
pub const BOUNDED_JITTER: FeatureLevel = RELEASE_0_1_1;
/// Limits with a key follow the declaration of their family (`TidyLimits`).
pub const LIMIT_FAMILIES: FeatureLevel = RELEASE_0_1_1;
/// One command checks a bounded number of a limit's waiters.
pub const BOUNDED_WAITER_CHECKS: FeatureLevel = RELEASE_0_1_1;
/// A paused run frees the places that its steps have at limits, unless a worker executes them. So does a run whose driver
/// gets no further steps.
pub const UNUSED_PLACES_FREED: FeatureLevel = RELEASE_0_1_1;
/// A limit that steps have closed opens if a person sets or removes it.
pub const SETTING_OPENS_LIMIT: FeatureLevel = RELEASE_0_1_1;
/// A slow limit that steps have closed fills its bucket at its full rate again, soon after it reopens.
pub const SLOW_LIMITS_SKIP_STAGES: FeatureLevel = RELEASE_0_1_1;

// The rules of release 0.2.0.

/// The group clock jumps by a command of its own (`JumpClock`), and its jumps make nothing older.
pub const CLOCK_JUMPS: FeatureLevel = RELEASE_0_2_0;
/// Run IDs, serial keys, and the names of limits, queues and attributes can be any printable text.
pub const WIDE_NAMES: FeatureLevel = RELEASE_0_2_0;
/// A child run that has completed undoes its steps if its parent does not complete.
pub const COMPLETED_CHILDREN_UNDONE: FeatureLevel = RELEASE_0_2_0;
/// A restarted run takes over the result of a child that a person has repaired.
pub const REPAIRED_CHILDREN_ADOPTED: FeatureLevel = RELEASE_0_2_0;
/// A child run whose workflow no worker has registered waits for one.
pub const CHILDREN_WAIT_FOR_WORKFLOW: FeatureLevel = RELEASE_0_2_0;
/// A run whose journal does not fit the code of a worker goes to another one, and is quarantined only if there is none.
pub const DIVERGED_RUNS_MOVE: FeatureLevel = RELEASE_0_2_0;
/// The report of a worker that was lost counts as long as no other attempt has begun.
pub const LATE_REPORTS: FeatureLevel = RELEASE_0_2_0;
/// A step that must not be repeated fails after the loss of its worker if its retry policy says so.
pub const LOST_STEPS_MAY_FAIL: FeatureLevel = RELEASE_0_2_0;
/// A run that has lost too many workers has another sentence as its reason.
pub const LOST_WORKERS_REWORDED: FeatureLevel = RELEASE_0_2_0;
/// The outputs of the items of maps can be large.
pub const LARGE_ITEM_OUTPUTS: FeatureLevel = RELEASE_0_2_0;
/// Runs have warnings about what their functions request after a cancellation.
pub const WARNINGS_WHILE_ENDING: FeatureLevel = RELEASE_0_2_0;
/// The journal of a new generation says how its run had failed.
pub const EARLIER_FAILURES_NOTED: FeatureLevel = RELEASE_0_2_0;
/// Runs keep the generation before a restart.
pub const EARLIER_GENERATION_KEPT: FeatureLevel = RELEASE_0_2_0;
/// Workflows can have retention periods of their own.
pub const RETENTION_PER_WORKFLOW: FeatureLevel = RELEASE_0_2_0;
/// People can delete runs.
pub const DELETION_BY_HAND: FeatureLevel = RELEASE_0_2_0;
/// An attempt whose condition is not met yet is no failure.
pub const NOT_YET_IS_NO_FAILURE: FeatureLevel = RELEASE_0_2_0;
/// Workflows count their runs that fail in a row.
pub const WORKFLOW_FAILURES_COUNTED: FeatureLevel = RELEASE_0_2_0;
/// A step whose last attempt has panicked fails with `PANICKED`.
pub const PANICKED_CODE: FeatureLevel = RELEASE_0_2_0;
/// Runs remember since when a step fails, and those that are retrying have an index.
pub const RETRYING_INDEX: FeatureLevel = RELEASE_0_2_0;
/// Runs remember which step has let them fail.
pub const FAILED_STEPS_REMEMBERED: FeatureLevel = RELEASE_0_2_0;
/// Runs keep the failed attempts of their steps.
pub const FAILED_ATTEMPTS_KEPT: FeatureLevel = RELEASE_0_2_0;

// The rules of release 0.3.0.

/// Workflows receive requests and reply to them (`SendRequest`), and runs have streams (`Emit`).
pub const REQUESTS_AND_STREAMS: FeatureLevel = RELEASE_0_3_0;
/// A run is quarantined as soon as only workers are left whose code does not fit its journal.
pub const REFUSED_RUNS_QUARANTINED: FeatureLevel = RELEASE_0_3_0;
/// A run that moves to another version forgets the workers that have refused it.
pub const MOVE_FORGETS_REFUSALS: FeatureLevel = RELEASE_0_3_0;
/// A run that a worker with other code resumes still counts the workers that it has lost.
pub const SUSPECTS_OUTLAST_NEW_CODE: FeatureLevel = RELEASE_0_3_0;
/// A run that ends has warnings about the signals that it has not read.
pub const UNREAD_SIGNAL_WARNINGS: FeatureLevel = RELEASE_0_3_0;
/// A run with many signals forgets the older ones.
pub const OLD_SIGNALS_FORGOTTEN: FeatureLevel = RELEASE_0_3_0;
/// Retention deletes the signals and requests of a run in several commands.
pub const RETENTION_IN_BATCHES: FeatureLevel = RELEASE_0_3_0;
/// An attempt that has to stop keeps its places at limits until it has stopped (`StoppingAttempt`).
pub const STOPPING_ATTEMPTS_KEEP_PLACES: FeatureLevel = RELEASE_0_3_0;
/// The function of a run that times out learns it as it learns of a cancellation.
pub const TIMEOUT_CANCELS_FUNCTION: FeatureLevel = RELEASE_0_3_0;
/// Failed attempts keep their tracebacks.
pub const TRACEBACKS_KEPT: FeatureLevel = RELEASE_0_3_0;
/// The first three failed attempts of a step stay.
pub const FIRST_FAILED_ATTEMPTS_KEPT: FeatureLevel = RELEASE_0_3_0;
/// Runs are counted by the minute in which they end (`EndedRuns`).
pub const ENDED_RUNS_COUNTED: FeatureLevel = RELEASE_0_3_0;
/// A run whose ID only looks like that of a child is not deleted with the supposed parent.
pub const IDS_LIKE_CHILDREN: FeatureLevel = RELEASE_0_3_0;

// The rules of release 0.4.0.

/// Runs can be entities, which have a stored state and handle requests. Workflows send requests, which nodes deliver.
pub const ENTITIES: FeatureLevel = RELEASE_0_4_0;
/// A run can take another version at a fold.
pub const UPGRADE_AT_FOLD: FeatureLevel = RELEASE_0_4_0;
/// A move can wait for a fold, or accept what the new code changes (`MoveOption`).
pub const MOVE_OPTIONS: FeatureLevel = RELEASE_0_4_0;
/// An open receive has the names that the code of its driver gives it.
pub const RECEIVES_FOLLOW_CODE: FeatureLevel = RELEASE_0_4_0;
/// A run that has folded restarts from its last fold, also after a new generation has left its state behind.
pub const RESTARTS_FROM_FOLD: FeatureLevel = RELEASE_0_4_0;
/// A restart keeps the failures in earlier rounds of a loop.
pub const RESTART_KEEPS_HANDLED_FAILURES: FeatureLevel = RELEASE_0_4_0;
/// A restart leaves out the requests that the function could not read.
pub const RESTART_SKIPS_UNREADABLE: FeatureLevel = RELEASE_0_4_0;
/// A restart continues a run that was stopped although none of its steps has failed.
pub const RESTART_CONTINUES_STOPPED: FeatureLevel = RELEASE_0_4_0;
/// A full queue admits a request that its run waits for.
pub const FULL_QUEUE_ADMITS_AWAITED: FeatureLevel = RELEASE_0_4_0;
/// Waits that begin together get their signals and requests in the order of their arrival.
pub const ORDER_OF_ARRIVAL: FeatureLevel = RELEASE_0_4_0;
/// Runs have tenants, which take turns at limits. Children and the entities that a run creates inherit its tenant.
pub const TENANTS: FeatureLevel = RELEASE_0_4_0;
/// An ending run is paused while a step takes too long to stop.
pub const SLOW_STOPS_PAUSE: FeatureLevel = RELEASE_0_4_0;
/// Starts with a serial key can have a rule for overlaps.
pub const START_OVERLAPS: FeatureLevel = RELEASE_0_4_0;
/// A workflow starts when runs are in trouble.
pub const TROUBLE_WORKFLOWS: FeatureLevel = RELEASE_0_4_0;

// The rules of release 0.5.0.

/// An attempt that has lost its lease can emit its last batches, as long as its late report would count.
pub const LATE_BATCHES: FeatureLevel = RELEASE_0_5_0;
/// Entities keep refused requests as dead letters, and retry sends with other code.
pub const DEAD_LETTERS: FeatureLevel = RELEASE_0_5_0;
/// An entity is quarantined if its handler makes a mistake after an effect that no undo takes back.
pub const MISTAKE_AFTER_EFFECT_HELD: FeatureLevel = RELEASE_0_5_0;
/// What runs drop is recorded and reported.
pub const LOSSES: FeatureLevel = RELEASE_0_5_0;
/// An entity has a warning if it starts a detached child that has run before.
pub const REPEATED_CHILD_WARNING: FeatureLevel = RELEASE_0_5_0;
/// A run has a warning if a request has taken effect whose reply it has not seen.
pub const UNSEEN_REPLY_WARNING: FeatureLevel = RELEASE_0_5_0;
/// Requests for later have an index.
pub const DELAYED_REQUEST_INDEX: FeatureLevel = RELEASE_0_5_0;
/// A new idle timeout and a resume let the idle time of an entity begin again.
pub const IDLE_TIME_RESTARTS: FeatureLevel = RELEASE_0_5_0;
/// An entity that has ended is kept as long as it remembers IDs or has dead letters.
pub const ENDED_ENTITIES_KEPT: FeatureLevel = RELEASE_0_5_0;
/// An entity records the layout with which its state was written.
pub const STATE_LAYOUTS: FeatureLevel = RELEASE_0_5_0;
/// An entity refuses requests that are meant for another kind of entity.
pub const ENTITY_KIND_CHECKED: FeatureLevel = RELEASE_0_5_0;
/// A workflow remembers the version from which it was rolled back.
pub const ROLLBACK_REMEMBERED: FeatureLevel = RELEASE_0_5_0;
/// Requests to entities keep the span of their caller.
pub const REQUEST_SPANS: FeatureLevel = RELEASE_0_5_0;
/// A function that has had an effect outside of a step is quarantined at once.
pub const EFFECT_QUARANTINES_AT_ONCE: FeatureLevel = RELEASE_0_5_0;
/// Notices leave out the details of a failure.
pub const NOTICES_WITHOUT_DETAILS: FeatureLevel = RELEASE_0_5_0;
/// A run that gets another version in the command that ends it is listed under that version.
pub const LAST_VERSION_INDEXED: FeatureLevel = RELEASE_0_5_0;
/// The output of a late report is stored before its run resumes.
pub const LATE_OUTPUT_BEFORE_RESUME: FeatureLevel = RELEASE_0_5_0;

// The rules of release 0.6.0.

/// Retries of dead letters, restarts and retries of children inherit the leftovers of earlier tries.
pub const SECOND_TRIES: FeatureLevel = RELEASE_0_6_0;
/// A mistake stays one if it passes through a request or a child (`FailureOrigin`).
pub const MISTAKES_PASS: FeatureLevel = RELEASE_0_6_0;
/// A step with an undo that may have happened is reported if the function goes on after its failure.
pub const CAUGHT_FAILURES_REPORTED: FeatureLevel = RELEASE_0_6_0;
/// An entity keeps what it has sent as a dead letter if no other run takes it.
pub const REFUSED_SENDS_KEPT: FeatureLevel = RELEASE_0_6_0;
/// The dead letter of a client stays one if its retry is refused by a decision.
pub const REFUSED_RETRIES_KEPT: FeatureLevel = RELEASE_0_6_0;
/// A request that loses a race is reported also if its reply has arrived before it is withdrawn.
pub const REPLIES_OF_LOSERS_REPORTED: FeatureLevel = RELEASE_0_6_0;
/// A probe also runs after a failed attempt, and passes the limits of its step.
pub const PROBES_AFTER_FAILURES: FeatureLevel = RELEASE_0_6_0;
/// An attempt keeps its lease and its places after its timeout, if its worker has `Protocol::KEEPS_OVERDUE_LEASES`.
pub const OVERDUE_LEASES_KEPT: FeatureLevel = RELEASE_0_6_0;
/// Steps, timers and waits each have their own bound of open operations.
pub const OPEN_OPERATIONS_BY_KIND: FeatureLevel = RELEASE_0_6_0;
/// The undo of a completed step learns that the step has used `once`.
pub const MARK_OF_ONCE_KEPT: FeatureLevel = RELEASE_0_6_0;
/// An undo passes the limits of its step, and can throttle them.
pub const UNDOS_PASS_LIMITS: FeatureLevel = RELEASE_0_6_0;
/// A limit that no person has set has the strictest numbers that connected workers declare.
pub const LIMITS_FOLLOW_WORKERS: FeatureLevel = RELEASE_0_6_0;
/// A worker that lacks the version which new runs take is told that they wait.
pub const MISSING_ROLLOUT_WARNING: FeatureLevel = RELEASE_0_6_0;
/// A partition can have `bounds::SCHEDULES_MAX` schedules.
pub const MANY_SCHEDULES: FeatureLevel = RELEASE_0_6_0;
/// Sessions and failures have the builds of their workers. Partitions remember builds and rollouts.
pub const BUILDS: FeatureLevel = RELEASE_0_6_0;
/// Reasons and notes are stored as facts, and not as sentences (`Reason`, `Note`).
pub const FACTS_IN_ROWS: FeatureLevel = RELEASE_0_6_0;
