//! What starts next: the next times of schedules, and the runs that were started for later.

use std::sync::Arc;

use super::{Reader, run, workflows};
use crate::{
    ids::{Name, RunId},
    reply::Status,
    rows::{Fault, ReadRows},
    schedules,
    time::Timestamp,
    values::schedule::{Schedule, ScheduleState},
};

/// The start time and the ID of a run, by which the list is sorted.
pub type UpcomingStart = (Timestamp, RunId);

#[derive(Debug, Clone)]
pub enum Upcoming {
    Schedule(Arc<Schedule>),
    Run { workflow: Name },
}

#[derive(Debug, Clone, Default)]
pub struct UpcomingPage {
    pub items: Vec<(UpcomingStart, Upcoming)>,
    /// Set if more may start after this.
    pub end: Option<UpcomingStart>,
}

/// The first `limit` schedules by their next times.
pub fn upcoming_schedules<R: ReadRows + ?Sized>(
    rows: &R,
    reader: &Reader,
    after: Option<&UpcomingStart>,
    limit: usize,
) -> Result<UpcomingPage, Fault> {
    let mut page = UpcomingPage::default();
    schedules::visit(rows, "", |schedule| {
        if let ScheduleState::Active(next) = schedule.state
            && reader.sees(&schedule.spec.start.workflow)
        {
            let start = (schedule.start_time(next), schedule.run_id(next));
            if after < Some(&start) {
                page.items.push((start, Upcoming::Schedule(schedule)));
            }
        }
        if page.items.len() > 2 * limit {
            page.keep_first(limit);
        }
        Ok(true)
    })?;
    page.keep_first(limit);
    Ok(page)
}

/// The first `limit` scheduled runs among these deadlines, most of which belong to timers. `has_more` says whether other
/// deadlines follow.
pub fn upcoming_runs<R: ReadRows + ?Sized>(
    rows: &R,
    reader: &Reader,
    deadlines: Vec<UpcomingStart>,
    has_more: bool,
    limit: usize,
) -> Result<UpcomingPage, Fault> {
    let scheduled = count_scheduled(rows, reader)?;
    let end = deadlines.last().cloned().filter(|_| has_more);
    let mut items = Vec::new();
    for (due, id) in deadlines {
        if items.len() == scheduled {
            break;
        }
        if items.len() == limit {
            let end = items
                .last()
                .map(|(start, _): &(UpcomingStart, _)| start.clone());
            return Ok(UpcomingPage { items, end });
        }
        let run = run(rows, &id)?.map(|run| run.summary());
        if let Some(run) =
            run.filter(|run| run.status == Status::Scheduled && reader.sees(&run.workflow))
        {
            items.push((
                (due, id),
                Upcoming::Run {
                    workflow: run.workflow,
                },
            ));
        }
    }
    let end = end.filter(|_| items.len() < scheduled);
    Ok(UpcomingPage { items, end })
}

fn count_scheduled<R: ReadRows + ?Sized>(rows: &R, reader: &Reader) -> Result<usize, Fault> {
    let all = workflows(rows)?;
    let seen = all.iter().filter(|workflow| reader.sees(&workflow.name));
    let versions = seen.flat_map(|workflow| &workflow.versions);
    let counts = versions.filter_map(|(version, _)| version.open.get(&Status::Scheduled));
    Ok(usize::try_from(counts.sum::<u64>()).unwrap_or(usize::MAX))
}

impl UpcomingPage {
    fn keep_first(&mut self, limit: usize) {
        self.items.sort_by(|(one, _), (other, _)| one.cmp(other));
        if self.items.len() > limit {
            self.items.truncate(limit);
            self.end = self.items.last().map(|(start, _)| start.clone());
        }
    }
}
