//! Begins a new incarnation of a partition whose newest log entries are lost, so that no earlier lease counts any more.
//!
//! The lost entries may have granted leases, recorded results and started runs. It is unknown which.
//! So all workers have to attach again, and every new fence is larger than all earlier ones.
//!
//! This is not a command, because no cluster exists that could agree on it. After the loss of a majority, it changes
//! the rows of the only replica that is left, and nodes that join later copy them. After a restore, each node changes
//! its rows in the same way, and the nodes compare the results.
//!
//! Tokens, signals, timers and remembered calls stay as they are.

pub mod keys_at_risk;

use crate::{
    apply_context::ApplyContext,
    commands::leases::expire_leases::end_session_at_once,
    ids::{LogIndex, Name, SessionId},
    memory_indexes::MemoryIndexes,
    rows::{Fault, Key, Row, Rows, TypedRows},
    steps::{self, StepFilter, StepView},
    values::{
        api_keys::ApiKeys,
        run::{LostEntries, PartitionRow},
    },
    views,
};

/// A fence has 7 bits for the incarnation.
const INCARNATION_MAX: u8 = 127;
const STEPS_PER_PAGE: usize = 1_000;

/// Why log entries are missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// One node continues without the others.
    Majority,
    /// The rows come from a backup.
    Restore,
}

impl Loss {
    /// Stored as the last error of the steps that were running.
    fn reason(self) -> &'static str {
        match self {
            Self::Majority => "the cluster was recovered after the loss of a majority",
            Self::Restore => "the cluster was restored from a backup",
        }
    }
}

/// Ends all sessions and leases, and raises the incarnation, as if an entry at `log_index` had done so.
///
/// Returns the steps and undos that were running. Depending on their certainty, they run again.
pub fn begin_incarnation<R: Rows>(
    rows: &mut R,
    indexes: &mut MemoryIndexes,
    log_index: LogIndex,
    loss: Loss,
) -> Result<Vec<StepView>, Fault> {
    let partition = rows.partition()?.unwrap_or_default();
    if partition.incarnation >= INCARNATION_MAX {
        return Err(Fault(format!(
            "the cluster was recovered or restored {INCARNATION_MAX} times; start a new one"
        )));
    }
    let partition = PartitionRow {
        incarnation: partition.incarnation + 1,
        boot: None,
        ..partition
    };
    let interrupted = running_steps(rows)?;
    let sessions = views::sessions(rows)?;
    let mut sessions: Vec<SessionId> = sessions.iter().map(|session| session.id).collect();
    sessions.extend(indexes.leases.keys());
    sessions.sort_unstable();
    sessions.dedup();
    rows.put(Key::Partition, Row::Partition(partition.clone()));
    let mut context = ApplyContext::begin_entry(rows, indexes, log_index, &partition);
    for session in sessions {
        end_session_at_once(&mut context, session, loss.reason())?;
    }
    context.finish_entry(); // A leader that starts reads the rows, so nothing needs the effects.
    sign_people_out(rows)?;
    Ok(interrupted)
}

/// The lost entries may have ended some of their sessions.
fn sign_people_out<R: Rows>(rows: &mut R) -> Result<(), Fault> {
    if let Some(keys) = rows.api_keys()?
        && !keys.people.sign_ins.is_empty()
    {
        let mut keys = ApiKeys::clone(&keys);
        keys.people.sign_ins.clear();
        rows.put(Key::ApiKeys, Row::ApiKeys(keys.into()));
    }
    Ok(())
}

/// Remembers that the entries after `last_kept` are lost, so that readers learn it if they come with such a position.
pub fn record_loss<R: Rows>(rows: &mut R, last_kept: LogIndex) -> Result<(), Fault> {
    let mut partition = rows.partition()?.unwrap_or_default();
    partition.lost.push(LostEntries {
        after: last_kept.0,
        next_epoch: None,
    });
    rows.put(Key::Partition, Row::Partition(partition));
    Ok(())
}

/// Removes settings that a restored cluster does not take over from the old one.
pub fn remove_settings<R: Rows>(rows: &mut R, names: &[&str]) {
    for name in names {
        rows.delete(Key::Setting(Name::from_stored(name)));
    }
}

/// The steps and undos that workers execute, of all runs.
fn running_steps<R: Rows>(rows: &R) -> Result<Vec<StepView>, Fault> {
    let now = rows.partition()?.unwrap_or_default().clock;
    let (mut running, mut after) = (Vec::new(), None);
    loop {
        let (page, next) = steps::list(rows, StepFilter::Running, now, &after, STEPS_PER_PAGE)?;
        running.extend(page);
        if next.is_none() {
            return Ok(running);
        }
        after = next;
    }
}
