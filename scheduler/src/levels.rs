//! Feature levels: the replicated behaviour that all members of a partition support.
//!
//! Replicas of two releases apply the same log and must write the same rows. So every change to a
//! row, a reply or a stored text gets a level here, and happens only once the partition has reached it:
//! `context.level >= levels::RELEASE_0_1_1`. The leader raises the partition's level when every member
//! supports the next one. From then on an older release refuses the partition's data; until then
//! members can return to the older release. The meaning of a released level never changes.
//!
//! Each release has one level, to which everything belongs that it changes. Numbers 2 and 3 were
//! never released.
//!
//! These texts are stored, so they cannot be reworded without a new level:
//! - notes, outcomes and reasons in the journal (`JournalRow`);
//! - why a run is paused or quarantined (`Mode`), and the last error of a step (`Attempts`);
//! - the codes and messages of failed attempts (`FailedAttempt`);
//! - how a run ended (`End`), which includes `explain::activity_at_timeout`;
//! - why a child has failed or was not started (`values::child`), which includes `Rejected::UnknownWorkflow`;
//! - why an attribute, a view or a signal was left out (`Warning`);
//! - why a request was refused, if its function has not said so (`RequestOutcome`);
//! - the codes and messages of losses and dead letters (`Loss`, `DeadLetter`);
//! - notices of trouble (`trouble::notice`), which include step, code and message of `views::errors`;
//! - the actions and details of audit records (`AuditRecord`).
//!
//! All other refusals (`Rejected`) and explanations are not stored.

use crate::ids::FeatureLevel;

/// The level of release 0.1.0.
pub const RELEASE_0_1_0: FeatureLevel = FeatureLevel(1);
/// The level of release 0.1.1. From this level on:
/// - calls are remembered for a day by key, kind and run;
/// - sessions record their worker protocol, and runs the protocol that their journal needs;
/// - a wait opens again if the workflow cannot read its answer;
/// - people can settle steps;
/// - the cluster has settings;
/// - one command checks a bounded number of a limit's waiters;
/// - the cluster has API keys, and records the changes that are made with them or with certificates;
/// - attempts save values for later attempts (`SaveValue`);
/// - schedules start runs (`ChangeSchedule`, `RunSchedule`);
/// - a share of the new runs takes another version, and versions are retired;
/// - runs move to another version, and finished runs keep what a restart from a step needs;
/// - runs remember their time limit, and a restarted or resumed run has it again;
/// - runs start child runs, get their results, and end them together with themselves;
/// - runs have serial keys and priorities;
/// - workflows withdraw what lost a race (`Withdraw`), and undo steps while they go on (`UndoTo`);
/// - maps execute a step for many items;
/// - runs fold their journals;
/// - large payloads are stored in parts (`StorePart`);
/// - limits with a key follow the declaration of their family (`TidyLimits`);
/// - a drive goes on as long as its worker has more operations to send;
/// - the row of a run says where the journal has the deliveries of its last reply, and does not repeat
///   them;
/// - journals describe the outputs that workflows expect from other workers;
/// - runs remember the newest reports, so that a repeated one is recognized (`Reported::Duplicate`);
/// - an undo whose outcome is unknown is not repeated before a person has decided;
/// - the row of an Advance names deliveries to earlier drivers, if its own driver got none;
/// - a driver that has continued with the output of an expired attempt can still report its other steps;
/// - the payloads of a journal are counted, and a run pauses if they are too many;
/// - a run that was paused for the size of its journal may use the same amount again after a resume;
/// - a run is quarantined if its workflow folds again and again, and awaits nothing in between;
/// - a version has the newest description of its input, even if a worker of another queue sends it;
/// - the undos and probes of a run wait on the queue of its last driver, and not on that of its version;
/// - the journal has the reason for which a run was resumed;
/// - a paused run frees the places that its steps have at limits, unless a worker executes them, and so does one whose
///   driver gets no further steps;
/// - runs have warnings about attributes and views that were left out, such as a ninth attribute, and about signals
///   that their functions cannot read;
/// - a run that ends deletes the journals and inputs of its two oldest generations before this one, and retention
///   deletes a run with many generations in several commands;
/// - a limit that steps have closed opens if a person sets or removes it;
/// - a slow limit that steps have closed fills its bucket at its full rate again, soon after it reopens;
/// - a run that was paused before its start time waits for a worker only from the start time on;
/// - a step that its worker returns before it has begun goes to another worker, whatever its certainty is;
/// - an output that a person states for the number of a step that has ended does not settle the undo of this step;
/// - a scheduled run that times out says how long it took since its start time, and not since the request;
/// - calls that change the cluster are remembered for a day, and so are all starts with a key that have begun a
///   run (`change_cluster_once`). For changes that no command makes, nodes request it (`RememberCall`).
pub const RELEASE_0_1_1: FeatureLevel = FeatureLevel(4);
/// The level of release 0.2.0. From this level on:
/// - the group clock jumps by a command of its own (`JumpClock`), and its jumps make nothing older;
/// - a child run that has completed undoes its steps if its parent does not complete;
/// - a restarted run takes over the result of a child that a person has repaired;
/// - a run whose journal does not fit the code of a worker goes to another one, and is quarantined only if there is none;
/// - a child run whose workflow no worker has registered waits for one;
/// - new runs withdraw what their functions drop after a race;
/// - the report of a worker that was lost counts as long as no other attempt has begun;
/// - a step that must not be repeated fails after the loss of its worker if its retry policy says so;
/// - the outputs of the items of maps can be large;
/// - runs have warnings about what their functions request after a cancellation;
/// - a run restarts from what has failed, and keeps its other results;
/// - workflows can have retention periods of their own, and people can delete runs;
/// - an attempt whose condition is not met yet is no failure, and retry delays can be without jitter;
/// - maps end with enough outputs or too many failures, and child runs have time limits;
/// - waits accept failures as answers, and fail without heartbeats;
/// - API keys can have the role `starter`, and the cluster can have a log filter for all nodes;
/// - run ids, serial keys, and the names of limits, queues and attributes can be any printable text;
/// - schedules are updated, have intervals with a first time, and fill the time of a run into its input;
/// - after an outage, one command has all times of a schedule that are due;
/// - workflows count their runs that fail in a row;
/// - a step whose last attempt has panicked fails with `PANICKED`;
/// - the journal of a new generation says how its run had failed;
/// - runs remember since when a step fails and which step has let them fail, and those that are retrying have an index;
/// - runs keep the failed attempts of their steps, and the generation before a restart.
pub const RELEASE_0_2_0: FeatureLevel = FeatureLevel(5);
/// The level of release 0.3.0. From this level on:
/// - a run is quarantined as soon as only workers are left whose code does not fit its journal, and a run that moves to
///   another version forgets these workers;
/// - a run that ends has warnings about the signals that it has not read;
/// - an attempt that has to stop keeps its places at limits until it has stopped (`StoppingAttempt`);
/// - a run with many signals forgets the older ones, and retention deletes them in several commands;
/// - the function of a run that times out learns it as it learns of a cancellation;
/// - failed attempts keep their tracebacks, and the first three of a step stay;
/// - runs are counted by the minute in which they end (`EndedRuns`);
/// - limits can apply to the whole cluster (`LimitShare`), and clusters with several partitions have schedules;
/// - a run whose ID only looks like that of a child is not deleted with the supposed parent;
/// - workflows receive requests and reply to them (`SendRequest`), and runs have streams (`Emit`).
pub const RELEASE_0_3_0: FeatureLevel = FeatureLevel(6);
/// The level of release 0.4.0. From this level on:
/// - a run can take another version at a fold, and a move can accept what the new code changes (`MoveOption`);
/// - an open receive has the names that the code of its driver gives it;
/// - a run that has folded restarts from its last fold, also after a new generation has left its state behind;
/// - a restart keeps the failures in earlier rounds of a loop, and leaves out the requests that it could not read;
/// - a restart continues a run that was stopped although none of its steps has failed;
/// - a full queue admits a request that its run waits for;
/// - API keys can have the role `client`, and partitions remember which log entries they have lost (`LostEntries`);
/// - runs can be entities, which have a stored state and handle requests (`commands::entities`);
/// - groups of an identity provider have roles, and people have sessions (`values::people`);
/// - runs have tenants, which their children and the entities that they create inherit;
/// - sessions can have a capacity, and steps that find no room can move to other workers (`commands::room`);
/// - tenants take turns at limits (`commands::limit_turns`), and steps wait for room without a place (`commands::limit_calls`);
/// - workflows send requests, which nodes deliver (`OutgoingRequest`);
/// - waits that begin together get their signals and requests in the order of their arrival;
/// - an ending run is paused while a step takes too long to stop;
/// - the idempotency key of a step can follow from a name (`KeyName`);
/// - starts with a serial key can have a rule for overlaps (`commands::start_overlap`);
/// - a workflow starts when runs are in trouble (`trouble`).
pub const RELEASE_0_4_0: FeatureLevel = FeatureLevel(7);
/// The level of release 0.5.0. From this level on:
/// - an attempt that has lost its lease can emit its last batches, as long as its late report would count;
/// - entities keep refused requests as dead letters, and retry sends with other code (`commands::dead_letters`);
/// - an entity is quarantined if its handler makes a mistake after an effect that no undo takes back;
/// - what runs drop is recorded and reported (`losses`);
/// - handlers start workflows with their commits, and requests for later have an index;
/// - a new idle timeout and a resume let the idle time of an entity begin again;
/// - an entity that has ended is kept as long as it remembers IDs or has dead letters;
/// - an entity refuses requests that are meant for another kind of entity;
/// - a workflow remembers the version from which it was rolled back;
/// - requests to entities keep the span of their caller;
/// - a function that has had an effect outside of a step is quarantined at once;
/// - notices leave out the details of a failure.
pub const RELEASE_0_5_0: FeatureLevel = FeatureLevel(8);
/// The newest level that this release supports.
pub const NEWEST: FeatureLevel = RELEASE_0_5_0;
