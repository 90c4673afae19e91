//! Recognizes repeated calls, so that a retry of a client changes nothing.
//!
//! A call is identified by its key, its kind, and the run or the part of the cluster that it changes. A
//! digest of its arguments finds keys that were used for something else. Calls are remembered for a day,
//! even when the run id starts again. Signals are recognized by their id (`received_signals`), and
//! answers to waits by their token (`answer_wait`).

use twox_hash::XxHash3_64;

use crate::{
    apply_context::ApplyContext,
    bounds,
    command_table::{CallKey, Target},
    entry::{CallKind, ClientCommand, ScheduleChange},
    ids::{Digest, Generation, LimitName, RequestId, RunId, Version},
    levels,
    reply::{Rejected, Reply},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::{Millis, Timestamp},
    values::{
        cluster_call::{CallTarget, ClusterCall, ClusterPart, Day, FirstReply},
        run::{Call, CallNumbers, NumberedCall},
    },
};

const REMEMBERED_FOR: Millis = Millis::from_secs(24 * 3600);
/// How many old calls a new one deletes. More than one, so that their number falls again.
const FORGOTTEN_MAX: usize = 4;

/// Identifies a call that starts or changes a run.
pub struct CallIdentity {
    run: RunId,
    /// Without a key, every call is new.
    key: Option<CallKey>,
}

/// Whether a call was made before.
pub enum CallLookup {
    New,
    Repeat(Call),
    /// The key was used for something else, or the run remembers too many calls.
    Rejected(Rejected),
}

impl CallIdentity {
    /// `command` changes this run.
    pub fn of(command: &ClientCommand, run: &RunId) -> Self {
        Self {
            run: run.clone(),
            key: command.info().key,
        }
    }

    /// `digest` is that of the start.
    pub fn of_start(run: &RunId, request: &RequestId, digest: Digest) -> Self {
        let key = CallKey {
            request: request.clone(),
            kind: CallKind::Start,
            digest,
        };
        Self {
            run: run.clone(),
            key: Some(key),
        }
    }

    pub fn run(&self) -> &RunId {
        &self.run
    }

    pub fn request(&self) -> Option<&RequestId> {
        self.key.as_ref().map(|key| &key.request)
    }

    fn target(&self) -> CallTarget {
        CallTarget::Run(self.run.clone())
    }

    /// Whether an earlier call with this key had the same arguments.
    pub fn is_repeat_of(&self, earlier: &Call) -> bool {
        let key = self.key.as_ref();
        key.is_some_and(|key| key.digest == earlier.digest)
    }

    /// Whether the run remembers this call.
    pub fn is_remembered<R: ReadRows + ?Sized>(&self, rows: &R) -> Result<bool, Fault> {
        let Some(key) = &self.key else {
            return Ok(false);
        };
        let now = rows.partition()?.unwrap_or_default().steady_clock();
        let earlier = rows.call(&self.run, &key.request, key.kind)?;
        let earlier = earlier.filter(|call| is_recent(call.at, now));
        Ok(earlier.is_some_and(|call| self.is_repeat_of(&call)))
    }

    /// Below level `CALLS_IN_OWN_ROWS` every call is new here, because the run itself remembers its calls.
    pub fn look_up<R: Rows>(&self, context: &ApplyContext<'_, R>) -> Result<CallLookup, Fault> {
        let key = self.key.as_ref();
        let Some(key) = key.filter(|_| context.level >= levels::CALLS_IN_OWN_ROWS) else {
            return Ok(CallLookup::New);
        };
        let now = context.steady_now;
        let earlier = context.call(&self.run, &key.request, key.kind)?;
        if let Some(call) = earlier.filter(|call| is_recent(call.at, now)) {
            return Ok(if self.is_repeat_of(&call) {
                CallLookup::Repeat(call)
            } else {
                CallLookup::Rejected(key_reused(self.target(), &key.request))
            });
        }
        let numbers = context.call_numbers(&self.run)?.unwrap_or_default();
        if numbers.count() < bounds::CALLS_PER_RUN_MAX {
            return Ok(CallLookup::New);
        }
        let oldest = context.numbered_call(&self.run, numbers.oldest)?;
        Ok(match oldest.filter(|oldest| is_recent(oldest.at, now)) {
            Some(oldest) => CallLookup::Rejected(Rejected::TooManyCalls {
                target: self.target(),
                retry_after: oldest.at.after(REMEMBERED_FOR).since(now),
            }),
            None => CallLookup::New,
        })
    }

    /// Remembers the call with the generation that it started or changed, and forgets some old ones.
    pub fn remember<R: Rows>(
        self,
        context: &mut ApplyContext<'_, R>,
        changed: (Generation, Version),
    ) -> Result<(), Fault> {
        let Some(key) = &self.key else {
            return Ok(());
        };
        let mut numbers = context.call_numbers(&self.run)?.unwrap_or_default();
        forget_old_calls_of_run(context, &self.run, &mut numbers)?;
        let numbered = NumberedCall {
            at: context.steady_now,
            request: key.request.clone(),
            kind: key.kind,
        };
        let key = Key::NumberedCall(self.run.clone(), numbers.next);
        context.put(key, Row::NumberedCall(numbered));
        numbers.next += 1;
        let key = Key::CallNumbers(self.run.clone());
        context.put(key, Row::CallNumbers(numbers));
        self.remember_without_number(context, changed);
        Ok(())
    }

    /// Remembers the start that has created the run. Most runs have no other call, so this writes a single
    /// row, which is deleted together with the id of the run.
    pub fn remember_without_number<R: Rows>(
        self,
        context: &mut ApplyContext<'_, R>,
        (generation, version): (Generation, Version),
    ) {
        let Some(key) = self.key else { return };
        let call = Call {
            at: context.steady_now,
            digest: key.digest,
            generation,
            version,
        };
        let key = Key::Call(self.run, key.request, key.kind);
        context.put(key, Row::Call(call));
    }
}

/// Whether a call that was made at this time is still remembered.
fn is_recent(at: Timestamp, now: Timestamp) -> bool {
    now < at.after(REMEMBERED_FOR)
}

/// Deletes some calls of a run that are no longer remembered, the oldest first.
fn forget_old_calls_of_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
    numbers: &mut CallNumbers,
) -> Result<(), Fault> {
    for number in (numbers.oldest..numbers.next).take(FORGOTTEN_MAX) {
        let old = context.numbered_call(run, number)?;
        let Some(old) = old.filter(|old| !is_recent(old.at, context.steady_now)) else {
            break;
        };
        // A newer call may have the same key.
        let call = context.call(run, &old.request, old.kind)?;
        if call.is_some_and(|call| call.at == old.at) {
            context.delete(Key::Call(run.clone(), old.request, old.kind));
        }
        context.delete(Key::NumberedCall(run.clone(), number));
        numbers.oldest = number + 1;
    }
    Ok(())
}

/// Deletes all calls of a run whose id is forgotten.
pub fn forget_calls_of_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
) -> Result<(), Fault> {
    if let Some(numbers) = context.call_numbers(run)? {
        for number in numbers.oldest..numbers.next {
            context.delete(Key::NumberedCall(run.clone(), number));
        }
        context.delete(Key::CallNumbers(run.clone()));
    }
    let first = Key::Call(run.clone(), RequestId::from_stored(""), CallKind::Start);
    context.delete_range(&KeyRange::starting_at(first, PrefixDepth::One))
}

/// Identifies a call that changes a part of the cluster.
struct ClusterCallIdentity {
    part: ClusterPart,
    key: CallKey,
}

impl ClusterCallIdentity {
    /// `None` if the command changes something else, or if the caller has sent no key.
    fn of(command: &ClientCommand) -> Option<Self> {
        let info = command.info();
        match (info.target, info.key) {
            (Target::Part(part), Some(key)) => Some(Self { part, key }),
            _ => None,
        }
    }

    fn target(&self) -> CallTarget {
        CallTarget::Part(self.part.clone())
    }

    /// The first call with this key, if it is still remembered.
    fn find_first<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        now: Timestamp,
    ) -> Result<Option<ClusterCall>, Fault> {
        let today = Day::of(now);
        for day in [today, today.previous()] {
            let (request, kind) = (&self.key.request, self.key.kind);
            let call = rows.cluster_call(day, &self.part, request, kind)?;
            if let Some(call) = call.filter(|call| is_recent(call.at, now)) {
                return Ok(Some(call));
            }
        }
        Ok(None)
    }
}

/// The call with which this command has changed the cluster before. `None` if the command is new.
pub fn find_cluster_call<R: ReadRows + ?Sized>(
    rows: &R,
    command: &ClientCommand,
) -> Result<Option<ClusterCall>, Fault> {
    match ClusterCallIdentity::of(command) {
        Some(identity) => {
            identity.find_first(rows, rows.partition()?.unwrap_or_default().steady_clock())
        }
        None => Ok(None),
    }
}

/// Lets a command change the cluster, unless the same call has done so before.
pub fn change_cluster_once<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &ClientCommand,
    change: impl FnOnce(&mut ApplyContext<'_, R>) -> Result<Reply, Fault>,
) -> Result<Reply, Fault> {
    let identity = ClusterCallIdentity::of(command);
    let Some(identity) = identity.filter(|_| context.level >= levels::CLUSTER_CALLS_REMEMBERED)
    else {
        return change(context);
    };
    if let Some(first) = identity.find_first(context, context.steady_now)? {
        return Ok(if first.digest == identity.key.digest {
            first.reply.into()
        } else {
            key_reused(identity.target(), &identity.key.request).into()
        });
    }
    let today = Day::of(context.steady_now);
    let count = context.cluster_call_count(today, &identity.part)?;
    let count = count.unwrap_or_default();
    if count >= bounds::CALLS_PER_DAY_MAX {
        let refused = Rejected::TooManyCalls {
            target: identity.target(),
            retry_after: today.end().since(context.steady_now),
        };
        return Ok(refused.into());
    }
    let reply = change(context)?;
    if !matches!(reply, Reply::Rejected(_)) {
        forget_old_calls(context, today)?;
        let counter = Key::ClusterCallCount(today, identity.part.clone());
        context.put(counter, Row::Count(count + 1));
        let ClusterCallIdentity { part, key } = identity;
        let call = ClusterCall {
            at: context.steady_now,
            digest: key.digest,
            reply: first_reply(context, command, &reply)?,
        };
        let key = Key::ClusterCall(today, part, key.request, key.kind);
        context.put(key, Row::ClusterCall(call));
    }
    Ok(reply)
}

/// What is remembered of the reply to a command that has just changed the cluster.
fn first_reply<R: Rows>(
    context: &ApplyContext<'_, R>,
    command: &ClientCommand,
    reply: &Reply,
) -> Result<FirstReply, Fault> {
    if let ClientCommand::RememberCall(call) = command {
        return Ok(FirstReply::OfNode(call.reply.clone()));
    }
    if let ClientCommand::ChangeSchedule(command) = command
        && let ScheduleChange::Request { schedule, .. } = &command.change
        && let Some(schedule) = context.schedule(schedule)?
    {
        let timing = schedule.spec.timing.clone();
        return Ok(FirstReply::RunsRequested(timing));
    }
    Ok(reply.into())
}

/// Deletes some calls about the cluster that are no longer remembered.
fn forget_old_calls<R: Rows>(context: &mut ApplyContext<'_, R>, today: Day) -> Result<(), Fault> {
    let smallest = ClusterPart::Limit(LimitName::from_stored(""));
    let request = RequestId::from_stored("");
    for first in [
        Key::ClusterCall(Day(0), smallest.clone(), request, CallKind::Start),
        Key::ClusterCallCount(Day(0), smallest),
    ] {
        let mut old = Vec::new();
        let range = KeyRange::starting_at(first, PrefixDepth::Kind);
        context.scan(&range, &mut |key, _| {
            let (Key::ClusterCall(day, ..) | Key::ClusterCallCount(day, _)) = key else {
                return false;
            };
            let is_old = day < today.previous();
            if is_old {
                old.push(key);
            }
            is_old && old.len() < FORGOTTEN_MAX
        })?;
        for key in old {
            context.delete(key);
        }
    }
    Ok(())
}

pub fn key_reused(target: CallTarget, request: &RequestId) -> Rejected {
    let request = request.clone();
    Rejected::KeyReused { target, request }
}

/// For a single part, this is the plain digest of its bytes.
pub fn digest(parts: &[&[u8]]) -> Digest {
    let digest = parts
        .iter()
        .fold(0, |seed, part| XxHash3_64::oneshot_with_seed(seed, part));
    Digest(digest)
}
