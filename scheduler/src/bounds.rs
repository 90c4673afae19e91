//! Every fixed maximum of the core, with its reason.

use crate::time::Millis;

/// Run ids become part of keys, URLs and idempotency keys. Common payment APIs accept 255 bytes.
pub const RUN_ID_BYTES_MAX: usize = 200;
/// This applies to the names of workflows, steps, signals, views, queues and limits.
pub const NAME_BYTES_MAX: usize = 120;
/// Payloads travel inside log entries. Most may be larger, such as inputs and outputs of runs and steps. They
/// are then stored in parts.
pub const INLINE_PAYLOAD_BYTES_MAX: usize = 256 * 1024;
/// A node and a worker hold a whole payload in memory.
pub const LARGE_PAYLOAD_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The size of each part but the last. A command has one part.
pub const PART_BYTES: usize = 512 * 1024;
/// The size of the progress that one attempt records.
pub const PROGRESS_BYTES_MAX: usize = 16 * 1024;
/// The size of the value that a step saves. It is stored in the row of its run, which every command on
/// the run writes again, and one message to a worker can have the values of 128 steps.
pub const SAVED_BYTES_MAX: usize = 16 * 1024;
/// Together with `GRANTS_PER_COMMAND_MAX` this fills the 16 bits that a fence has for its number
/// within the entry.
pub const COMMANDS_PER_ENTRY_MAX: usize = 512;
/// Further steps stay scheduled until the leader grants them.
pub const GRANTS_PER_COMMAND_MAX: usize = 128;
/// A worker stops an attempt at its timeout. The leader ends the lease at least this much later.
pub const LEASE_AFTER_TIMEOUT: Millis = Millis(5_000);
/// A driver splits a longer list of operations into several Advances.
pub const OPERATIONS_PER_ADVANCE_MAX: usize = 128;
/// The open steps of one run, and likewise its timers and its waits. They are stored in its row. Drivers hold further steps
/// and timers back.
pub const OPEN_OPERATIONS_MAX: usize = 1_000;
/// All of these, together with withdrawn steps that have not stopped yet.
pub const OPERATIONS_IN_ROW_MAX: usize = 4 * OPEN_OPERATIONS_MAX;
/// The attached children of one run that have not ended. The run has to end all of them before it
/// ends itself.
pub const CHILDREN_OPEN_MAX: u32 = 10_000;
/// The levels of attached children below a run. Each makes the ids longer, and a cancellation reaches
/// one level after the other.
pub const CHILD_DEPTH_MAX: u32 = 10;
/// The items of one map. A worker that replays the run gets all of their outcomes.
pub const MAP_ITEMS_MAX: u32 = 100_000;
/// The items in progress of all maps of one run. They are stored in its row, like other open steps.
pub const ITEMS_IN_FLIGHT_MAX: u32 = 1_000;
/// The outcomes of items that fill a row of the journal. Until then they are stored in the row of
/// the run, which every command on the run writes again.
pub const ITEMS_PER_ROW: usize = 256;
/// The size of outcomes that fill a row of the journal, even if they are fewer.
pub const ITEM_BYTES_PER_ROW: usize = 64 * 1024;
/// The size of the outcomes that all maps of a run have in its row.
pub const ITEM_BYTES_PER_RUN: usize = 512 * 1024;
/// The items of maps that a restart repeats while it keeps the outputs of the others.
pub const ITEMS_REPEATED_MAX: usize = 10_000;
/// The signals that arrive before a run waits for them.
pub const SIGNALS_PER_RUN_MAX: usize = 1_000;
pub const SIGNAL_BYTES_PER_RUN_MAX: usize = 4 * 1024 * 1024;
/// The size of those payloads of these signals that are stored in parts.
pub const LARGE_SIGNAL_BYTES_PER_RUN_MAX: u64 = 64 * 1024 * 1024;
/// The signals whose ids a generation of a run remembers as long as it exists. A new generation deletes them in one
/// command. The ids of further signals expire.
pub const LASTING_SIGNALS_MAX: u32 = 10_000;
/// The requests of a run that have no outcome yet. The row of the run lists them.
pub const OPEN_REQUESTS_MAX: usize = 1_000;
/// The size of the inputs of these requests.
pub const OPEN_REQUEST_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// The names of requests that one `Receive` accepts.
pub const NAMES_PER_RECEIVE_MAX: usize = 16;
/// The streams of one generation of a run. One row lists them, which each batch writes again.
pub const STREAMS_PER_RUN_MAX: usize = 64;
/// The batches that a run keeps of all of its streams. A new one deletes the oldest.
pub const BATCHES_PER_RUN_MAX: u32 = 4_096;
/// The size of these batches.
pub const BATCH_BYTES_PER_RUN_MAX: u64 = 16 * 1024 * 1024;
/// The highest priority of a run. The lowest one is its negative. Each priority in use adds to the work
/// when the queue of a limit changes.
pub const PRIORITY_MAX: i32 = 100;
/// Each attribute costs one index row.
pub const ATTRIBUTES_PER_RUN_MAX: usize = 8;
/// Text attributes become part of keys.
pub const ATTRIBUTE_TEXT_BYTES_MAX: usize = 200;
/// They are stored in the row of the run.
pub const WARNINGS_PER_RUN_MAX: usize = 8;
/// The size to which each text of a warning is cut.
pub const WARNING_TEXT_BYTES_MAX: usize = 200;
/// The size of the name that a caller gives with an answer.
pub const ANSWERED_BY_BYTES_MAX: usize = 200;
/// The text of a question. It is stored in the row of the run, and one message has a list of up to 500.
pub const QUESTION_BYTES_MAX: usize = 2 * 1024;
/// The newest answers that a run's row keeps. The journal has all of them.
pub const ANSWERS_SHOWN_MAX: usize = 16;
/// A run with this many journal rows since its last fold is paused, because replaying it takes too
/// long. If a person resumes it, it may write as many again. The same applies to the next maximum.
pub const JOURNAL_ROWS_MAX: u32 = 50_000;
/// A run whose journal has this size since its last fold is paused. A worker that replays it has all of
/// it in memory.
pub const JOURNAL_BYTES_MAX: u64 = 1024 * 1024 * 1024;
/// A run is quarantined if its workflow function folds this often in a row and awaits nothing in between.
/// It would never end, and each fold costs several commands.
pub const IDLE_FOLDS_MAX: u32 = 1_000;
/// The steps of a run that an undo may still concern when the run folds its journal. All of them are
/// stored in its row.
pub const UNDOS_AFTER_FOLD_MAX: usize = 1_000;
/// The size of the payloads that a restart keeps of the journal. One command copies them.
pub const KEPT_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Runs that one leader command changes, for example when it fires timers or expires a session.
pub const RUNS_PER_COMMAND_MAX: usize = 128;
/// Waiters of a limit that one command checks. Many of them may have no worker, and nothing else is
/// applied during the check.
pub const WAITERS_PER_COMMAND_MAX: usize = 512;
/// The steps that a limit calls for a pool of workers without room. Each search for further waiters goes through them.
pub const CALLED_STEPS_MAX: u32 = 256;
/// Calls that a run remembers for a day, so that repeats have no effect. The start that has created the run
/// does not count.
pub const CALLS_PER_RUN_MAX: u32 = 10_000;
/// Calls that change the same limit, setting, workflow, schedule or API key on one day. They are remembered
/// for a day, and a program may change a limit every second.
pub const CALLS_PER_DAY_MAX: u32 = 100_000;
/// The size of the value of a cluster setting.
pub const SETTING_BYTES_MAX: usize = 1024;
pub const LIMITS_PER_STEP_MAX: usize = 8;
/// The limits with a key that one command changes, and that a leader checks in one read. Nothing else is
/// applied meanwhile.
pub const LIMITS_PER_COMMAND_MAX: usize = 4_096;
/// The workflows and steps that one session registers.
pub const REGISTRATIONS_PER_SESSION_MAX: usize = 1_000;
/// The reports of workers that a run remembers. They are stored in its row, and a worker repeats a
/// report only until it is answered.
pub const REPORTS_REMEMBERED_MAX: usize = 128;
/// Longer error texts are cut before they are stored.
pub const ERROR_TEXT_BYTES_MAX: usize = 2 * 1024;
/// A longer traceback of a failed attempt is cut. Workers shorten it themselves, and keep its innermost calls.
pub const TRACEBACK_BYTES_MAX: usize = 4 * 1024;
/// In a list of failed attempts, only the newest ones have their tracebacks, so that it fits into one message.
pub const TRACEBACKS_LISTED_MAX: usize = 100;
/// The newest failed attempts that a run keeps of one step, and of one undo.
pub const LAST_FAILED_ATTEMPTS_MAX: usize = 10;
/// The first ones are kept as well, because they often have the cause of the later ones.
pub const FIRST_FAILED_ATTEMPTS_MAX: usize = 3;
pub const FAILED_ATTEMPTS_PER_STEP_MAX: usize =
    FIRST_FAILED_ATTEMPTS_MAX + LAST_FAILED_ATTEMPTS_MAX;
/// The failed attempts that one generation of a run keeps of all steps. One command deletes them, and one message has
/// all of them: 3 MB with the longest errors.
pub const FAILED_ATTEMPTS_PER_RUN_MAX: u32 = 1_000;
/// Expired and revoked keys make room for new ones. All keys are stored in one row.
pub const API_KEYS_MAX: usize = 500;
/// The workflows and queues that one API key is limited to.
pub const LIMITS_PER_KEY_MAX: usize = 32;
/// The groups of an identity provider that have a role. They are stored in the row of the API keys.
pub const GROUP_ROLES_MAX: usize = 500;
/// The sessions of people, which are in the same row. The oldest one makes room for a new one.
pub const SIGN_INS_MAX: usize = 2_000;
pub const SIGN_INS_PER_PERSON_MAX: usize = 10;
/// A node reads all of them when it starts, and keeps their names and next times in memory.
pub const SCHEDULES_MAX: usize = 100_000;
/// The same below level `MANY_SCHEDULES`.
pub const FEW_SCHEDULES_MAX: usize = 1_000;
/// The size of the input of the runs that a schedule starts. Each of its times writes its row again.
pub const SCHEDULE_INPUT_BYTES_MAX: usize = 16 * 1024;
/// The requested runs of a schedule that have not started yet. Their times are stored in its row.
pub const REQUESTED_TIMES_MAX: usize = 1_000;
/// The times that a schedule catches up after an outage. They are stored in its row until their runs start.
pub const CAUGHT_UP_TIMES_MAX: usize = 1_000;
/// The times whose outcome a schedule keeps.
pub const SCHEDULE_HISTORY_MAX: usize = 10;
/// Longer texts are cut before an audit record stores them.
pub const AUDIT_TEXT_BYTES_MAX: usize = 500;
/// The queued requests that the driver of an entity gets, and ends with one commit.
pub const REQUESTS_PER_COMMIT_MAX: usize = 256;
/// The state of an entity after a codec has encoded it. Each driver gets all of it. Workers allow half as much before.
pub const ENCODED_STATE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The whole state and its patches. Each is a row that is read for each driver.
pub const STATE_PARTS_MAX: u32 = 256;
/// How long a request waits for a deploy that may bring its handler.
pub const POSTPONED_MAX: Millis = Millis::from_secs(600);
/// The last requests that the journal of an entity keeps, unless they have more than the following bytes or rows.
pub const HISTORY_REQUESTS_MIN: u32 = 50;
pub const HISTORY_BYTES: u64 = 8 * 1024 * 1024;
pub const HISTORY_ROWS: u32 = 5_000;
/// The name of an idempotency key is stored in the journal.
pub const KEY_NAME_BYTES_MAX: usize = 1024;
/// The items that one run collects. One command joins them when the run begins.
pub const COLLECTED_ITEMS_MAX: u32 = 10_000;
/// The size of these items. The description of a run that still collects has all of them in one message.
pub const COLLECTED_BYTES_MAX: u64 = 2 * 1024 * 1024;
/// The newest merged starts whose IDs a run remembers. A run that never ends can take any number of skipped ones.
pub const MERGED_STARTS_REMEMBERED_MAX: u64 = 1_000_000;
/// The dead letters from clients that one workflow has in one partition. Further requests are only refused and counted.
pub const CLIENT_LETTERS_MAX: u64 = 10_000;
pub const CLIENT_LETTER_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The same for each of the two classes of sends. Their senders cannot repeat them, so these have room for a long outage.
pub const SENT_LETTERS_MAX: u64 = 1_000_000;
pub const SENT_LETTER_BYTES_MAX: u64 = 1024 * 1024 * 1024;
/// How long a dead letter is kept, unless it is a send with a mistake.
pub const LETTER_KEPT_FOR: Millis = Millis::from_secs(30 * 86_400);
/// The dead letters that one command reads or changes.
pub const LETTERS_PER_COMMAND_MAX: usize = 256;
/// The causes of losses that one run keeps. Callers choose the names of requests, and handlers the codes.
pub const LOSSES_PER_RUN_MAX: usize = 32;
/// How long a run is listed after it has last dropped something.
pub const LOSS_REPORTED_FOR: Millis = Millis::from_secs(7 * 86_400);
/// The layout of a state is in the row of its entity.
pub const LAYOUT_BYTES_MAX: usize = 4 * 1024;

/// What one try leaves to the next. One command writes all of it.
pub const LEFTOVERS_MAX: usize = 10_000;
/// Their inputs and outputs. Beyond this, only their keys are kept.
pub const LEFTOVER_BYTES_MAX: usize = 16 * 1024 * 1024;
/// A leftover keeps its input only to show it to people.
pub const LEFTOVER_INPUT_BYTES_MAX: usize = 4 * 1024;

/// The builds that a partition remembers, of all queues together.
pub const BUILDS_MAX: usize = 1_000;
/// The rollouts that a workflow remembers.
pub const ROLLOUTS_MAX: usize = 50;
/// The causes of errors of one workflow that have a mark.
pub const CAUSE_MARKS_MAX: usize = 200;
/// The steps of one workflow that have durations of their own in an interval.
pub const STEPS_WITH_DURATIONS_MAX: usize = 100;
/// The queues of these steps that are remembered.
pub const QUEUES_WITH_DURATIONS_MAX: usize = 20;
