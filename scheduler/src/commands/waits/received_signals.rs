//! Recognizes repeated signals by their ids, and forgets old ids of runs that get very many.
//!
//! The first `LASTING_SIGNALS_MAX` signals of a generation are remembered as long as this generation
//! (`Key::ReceivedSignal`). Later ones are remembered for a week (`Key::RecentSignal`). These are numbered, so that the
//! oldest are found without a scan, which would pass all rows that were deleted before.

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        calls::idempotency::{digest, key_reused},
        runs::collect_expired_runs::ROWS_MAX,
    },
    entry::Signal,
    ids::{Digest, RequestId, RunId},
    levels,
    reply::Rejected,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::Millis,
    values::{
        cluster_call::CallTarget,
        run::{NumberedSignal, Run, SignalNumbers},
    },
    views::{self, AnyRun},
};

/// Longer than the three days for which payment providers repeat their webhooks.
const RECENT_FOR: Millis = Millis::from_secs(7 * 24 * 3600);
/// How many old signals a new one deletes. More than one, so that their number falls again.
const FORGOTTEN_MAX: u64 = 4;
/// Up to this number, the signals of a run are deleted in the same command as the rest of it and as other runs.
const FEW_SIGNALS: usize = 256;

/// Whether a signal was received before.
pub enum SignalLookup {
    New,
    Repeat,
    /// The id was used for another signal of this name.
    Rejected(Rejected),
}

pub fn look_up<R: Rows>(
    context: &ApplyContext<'_, R>,
    signal: &Signal,
) -> Result<SignalLookup, Fault> {
    let key_of_first_release = Key::ReceivedSignal(signal.run.clone(), signal.id.clone());
    if context.get(&key_of_first_release)?.is_some() {
        return Ok(SignalLookup::Repeat);
    }
    Ok(match first_digest(context, signal)? {
        None => SignalLookup::New,
        Some(first) if first == digest(&[&signal.payload]) => SignalLookup::Repeat,
        Some(_) => {
            SignalLookup::Rejected(key_reused(CallTarget::Run(signal.run.clone()), &signal.id))
        }
    })
}

/// The digest of the payload that the run has received with the name and the id of this signal.
pub fn first_digest<R: ReadRows + ?Sized>(
    rows: &R,
    signal: &Signal,
) -> Result<Option<Digest>, Fault> {
    let (id, identity) = (&signal.run, identity_of(signal));
    if let Some(first) = rows.received_signal(id, &identity)? {
        return Ok(Some(first));
    }
    match views::run(rows, id)? {
        Some(AnyRun::Live(run)) if run.signals.lasting < bounds::LASTING_SIGNALS_MAX => Ok(None),
        Some(run) => rows.recent_signal(id, run.generation(), &identity),
        None => Ok(None),
    }
}

/// The parts cannot be confused, because neither names nor ids contain spaces.
fn identity_of(signal: &Signal) -> RequestId {
    let Signal { run, name, id, .. } = signal;
    let identity = if *id.as_str() == *format!("start-{run}") {
        // Clients of the first release send the signals of all starts under this one id.
        format!("{name} {id} {}", digest(&[&signal.payload]))
    } else {
        format!("{name} {id}")
    };
    RequestId::from_stored(&identity)
}

/// Remembers a new signal of this run.
pub fn remember<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    signal: &Signal,
) -> Result<(), Fault> {
    let id = run.id.clone();
    if context.level < levels::SIGNAL_DIGESTS {
        context.put(Key::ReceivedSignal(id, signal.id.clone()), Row::Mark);
        return Ok(());
    }
    let identity = identity_of(signal);
    let row = Row::SignalDigest(digest(&[&signal.payload]));
    if run.signals.lasting < bounds::LASTING_SIGNALS_MAX {
        if context.level >= levels::OLD_SIGNALS_FORGOTTEN {
            run.signals.add_lasting();
        }
        context.put(Key::ReceivedSignal(id, identity), row);
        return Ok(());
    }
    let mut numbers = context.signal_numbers(&id)?.unwrap_or_default();
    let now = context.steady_now;
    let has_expired = |old: &NumberedSignal| old.at.after(RECENT_FOR) <= now;
    forget_oldest(context, &id, &mut numbers, FORGOTTEN_MAX, has_expired)?;
    let numbered = NumberedSignal {
        at: now,
        generation: run.generation,
        identity: identity.clone(),
    };
    let key = Key::NumberedSignal(id.clone(), numbers.next);
    context.put(key, Row::NumberedSignal(numbered));
    context.put(Key::RecentSignal(id.clone(), run.generation, identity), row);
    numbers.next += 1;
    context.put(Key::SignalNumbers(id), Row::SignalNumbers(numbers));
    Ok(())
}

/// Forgets at most `count_max` of the recent signals, in the order of their arrival and as long as `has_expired` says so.
fn forget_oldest<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: &RunId,
    numbers: &mut SignalNumbers,
    count_max: u64,
    has_expired: impl Fn(&NumberedSignal) -> bool,
) -> Result<(), Fault> {
    for number in numbers.oldest..numbers.next.min(numbers.oldest + count_max) {
        let Some(old) = context.numbered_signal(id, number)? else {
            return Err(Fault(format!("run {id} lacks its signal number {number}")));
        };
        if !has_expired(&old) {
            break;
        }
        context.delete(Key::RecentSignal(id.clone(), old.generation, old.identity));
        context.delete(Key::NumberedSignal(id.clone(), number));
        numbers.oldest = number + 1;
    }
    Ok(())
}

/// Deletes a batch of the signals of a run whose data is deleted, if it has many. Returns whether it did. The next
/// command then has to continue.
pub fn delete_batch<R: Rows>(context: &mut ApplyContext<'_, R>, id: &RunId) -> Result<bool, Fault> {
    if let Some(mut numbers) = context.signal_numbers(id)? {
        forget_oldest(context, id, &mut numbers, ROWS_MAX / 2, |_| true)?;
        let key = Key::SignalNumbers(id.clone());
        if numbers.oldest == numbers.next {
            context.delete(key);
        } else {
            context.put(key, Row::SignalNumbers(numbers));
        }
        return Ok(true);
    }
    let mut keys = Vec::new();
    context.scan(&lasting_signals_of(id), &mut |key, _| {
        keys.push(key);
        (keys.len() as u64) < ROWS_MAX
    })?;
    if keys.len() <= FEW_SIGNALS {
        return Ok(false);
    }
    for key in keys {
        context.delete(key);
    }
    Ok(true)
}

fn lasting_signals_of(id: &RunId) -> KeyRange {
    let first = Key::ReceivedSignal(id.clone(), RequestId::from_stored(""));
    KeyRange::starting_at(first, PrefixDepth::One)
}
