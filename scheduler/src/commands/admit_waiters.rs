//! `AdmitWaiters`: admits steps that wait for a limit, in the order of its queue.
//!
//! The leader searches for waiters that can be admitted (`AdmissibleWaiters`) and names them in the
//! command. A command that names none checks the first waiters itself.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
};

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        ending::store_or_finish,
        limit_queue::{QueueOrder, admit_step},
    },
    effect::{Effect, Needs},
    entry::{AdmitWaiters, Work},
    ids::{LimitName, OperationNo, RunId},
    levels,
    reply::Reply,
    rows::{Fault, ReadRows, Rows, TypedRows},
    time::Timestamp,
    values::run::{LimitWaiter, Session},
    views,
};

/// Waiters without a worker keep their place in the queue, and later ones are admitted before them.
pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &AdmitWaiters,
) -> Result<Reply, Fault> {
    let (waiters, mut has_more) = waiters_to_check(context, command);
    let sessions = views::sessions(context)?;
    let mut count = 0;
    for work in &waiters {
        if count as usize >= bounds::RUNS_PER_COMMAND_MAX {
            has_more = true;
            break;
        }
        let limit = context.limit(&command.limit)?;
        if limit.is_some_and(|limit| !limit.admits(context.now)) {
            has_more = false; // no other waiter can be admitted either
            break;
        }
        let Work::Step(run, operation) = work else {
            continue;
        };
        let reply = context
            .with_run_savepoint(run, |context| admit(context, run, *operation, &sessions))?;
        count += u32::from(reply == Reply::Done);
    }
    schedule_next_check(context, &command.limit)?;
    Ok(Reply::Processed { count, has_more })
}

/// Returns the waiters, and whether there are more behind them.
fn waiters_to_check<R: Rows>(
    context: &ApplyContext<'_, R>,
    command: &AdmitWaiters,
) -> (Vec<Work>, bool) {
    if !command.waiters.is_empty() {
        return (command.waiters.clone(), false);
    }
    let Some(queue) = context.indexes().limit_queues.get(&command.limit) else {
        return (Vec::new(), false);
    };
    let count_max = if context.level >= levels::RELEASE_0_1_1 {
        bounds::WAITERS_PER_COMMAND_MAX
    } else {
        usize::MAX
    };
    let first = queue.values().take(count_max);
    let first = first.map(|waiter| waiter.work.clone()).collect();
    (first, queue.len() > count_max)
}

fn admit<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: &RunId,
    operation: OperationNo,
    sessions: &[Arc<Session>],
) -> Result<Reply, Fault> {
    let Some(run) = context.run(id)?.filter(|run| run.is_live()) else {
        return Ok(Reply::NothingToDo);
    };
    let Some(step) = run.step(operation) else {
        return Ok(Reply::NothingToDo);
    };
    if !has_worker(&run.worker_needs(step), sessions) {
        return Ok(Reply::NothingToDo);
    }
    let mut run = Arc::unwrap_or_clone(run);
    if !admit_step(context, &mut run, operation, QueueOrder::ChosenByLeader)? {
        return Ok(Reply::NothingToDo);
    }
    store_or_finish(context, run)?;
    Ok(Reply::Done)
}

fn has_worker(needs: &Needs, sessions: &[Arc<Session>]) -> bool {
    sessions.iter().any(|session| session.can_take(needs))
}

/// Lets the leader check the limit again when time alone admits the next waiter. A step that frees
/// its place has an effect of its own.
fn schedule_next_check<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    name: &LimitName,
) -> Result<(), Fault> {
    if !context.indexes().limit_queues.contains_key(name) {
        return Ok(());
    }
    let Some(limit) = context.limit(name)? else {
        return Ok(());
    };
    let next = limit.next_admission(context.now);
    if let Some(at) = next.filter(|at| *at > context.now) {
        context.with_savepoint(|context| {
            context.emit(Effect::LimitWaits {
                limit: name.clone(),
                at,
            });
            Ok(Reply::Done)
        })?;
    }
    Ok(())
}

/// The result of the leader's search for waiters that can be admitted.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct AdmissibleWaiters {
    /// Waiters that have a worker, and whose limits all admit a step. In the order of the queue, and at
    /// most as many as one command admits.
    pub waiters: Vec<Work>,
    /// Limits that admit nothing now, with the time at which they will.
    pub reopening: BTreeMap<LimitName, Timestamp>,
    /// Whether the searched limit itself admits nothing now.
    pub is_closed: bool,
}

impl AdmissibleWaiters {
    /// Checks further waiters of a limit. Reads none of their runs, and only once whether there is a
    /// worker for waiters with the same needs.
    pub fn check<R: ReadRows + ?Sized>(
        &mut self,
        rows: &R,
        limit: &LimitName,
        waiters: &[LimitWaiter],
        now: Timestamp,
    ) -> Result<(), Fault> {
        self.is_closed = !self.admits(rows, limit, now)?;
        if self.is_closed {
            return Ok(());
        }
        let sessions = views::sessions(rows)?;
        let mut checked: BTreeMap<(&Needs, &[LimitName]), bool> = BTreeMap::new();
        for waiter in waiters {
            if self.is_full() {
                break;
            }
            let Some(needs) = &waiter.needs else { continue };
            let limits = waiter.other_limits.as_slice();
            let may_pass = match checked.entry((needs, limits)) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(unknown) => {
                    let may_pass =
                        has_worker(needs, &sessions) && self.all_admit(rows, limits, now)?;
                    *unknown.insert(may_pass)
                }
            };
            if may_pass {
                self.waiters.push(waiter.work.clone());
            }
        }
        Ok(())
    }

    /// Whether there are enough waiters for one command. More may wait behind them.
    pub fn is_full(&self) -> bool {
        self.waiters.len() >= bounds::RUNS_PER_COMMAND_MAX
    }

    fn all_admit<R: ReadRows + ?Sized>(
        &mut self,
        rows: &R,
        limits: &[LimitName],
        now: Timestamp,
    ) -> Result<bool, Fault> {
        for limit in limits {
            if !self.admits(rows, limit, now)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn admits<R: ReadRows + ?Sized>(
        &mut self,
        rows: &R,
        name: &LimitName,
        now: Timestamp,
    ) -> Result<bool, Fault> {
        let Some(limit) = rows.limit(name)?.filter(|limit| !limit.admits(now)) else {
            return Ok(true);
        };
        if let Some(at) = limit.next_admission(now) {
            self.reopening.insert(name.clone(), at);
        }
        Ok(false)
    }
}
