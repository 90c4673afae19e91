//! Lets the worker of a check read the stored requests, signals and inputs that its code will get.

use std::collections::BTreeMap;

use holdfast_codec::wire::stored_values::{self, StoredValue};
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{rows::TypedRows, values::run::VersionRow};
use tonic::Status;

use super::{Candidate, NextBatch, Page};

const NOT_CHECKED: &str = "NOT_CHECKED";

impl Page {
    /// Checks one batch after the other until the page ends.
    pub(super) async fn check_values(&self) -> Result<(), Status> {
        let mut next = self.next.lock().await;
        while let NextBatch::Values(after) = &*next
            && !self.is_over()
        {
            let (target, after) = (self.target.clone(), after.clone());
            let read = self
                .api
                .read(&self.partition, Freshness::Stale, move |rows| {
                    let name = &target.workflow;
                    let current = rows
                        .workflow(name)?
                        .map_or(target.version, |workflow| workflow.current);
                    let versions = rows
                        .version(name, target.version)?
                        .zip(rows.version(name, current)?);
                    Ok((
                        stored_values::read_next(rows, name, after.as_ref())?,
                        versions,
                    ))
                });
            let (((values, last), versions), _) = read.await?;
            match versions {
                Some((new, current)) => self.check_batch(&values, &new, &current).await?,
                None => self.reply.lock().unchecked_values += values.len() as u64, // the version was retired
            }
            *next = last.map_or(NextBatch::End, |last| NextBatch::Values(Some(last)));
        }
        Ok(())
    }

    async fn check_batch(
        &self,
        values: &[StoredValue],
        new: &VersionRow,
        current: &VersionRow,
    ) -> Result<(), Status> {
        let mut problems = find_problems(&self.candidate, new, values).await?;
        let unchecked = problems
            .extract_if(.., |_, problem| problem.code == NOT_CHECKED)
            .count();
        let mut problems_now = BTreeMap::new();
        if !problems.is_empty()
            && let Some(worker) = self
                .candidate
                .with_current_code(&self.api, new.version, current)
                .await?
        {
            problems_now = find_problems(&worker, current, values).await?;
        }
        let mut reply = self.reply.lock();
        reply.checked_values += (values.len() - unchecked) as u64;
        reply.unchecked_values += unchecked as u64;
        for (number, value) in (0..).zip(values) {
            if let Some(problem) = problems.remove(&number) {
                let also_now = problems_now
                    .get(&number)
                    .is_some_and(|now| is_no_worse(&problem, now));
                reply.unreadable_values.push(v1::UnreadableValue {
                    also_now,
                    ..value.unreadable(problem)
                });
            }
        }
        Ok(())
    }
}

/// A value with one field that nothing needs can still lose another one.
fn is_no_worse(problem: &v1::Failure, now: &v1::Failure) -> bool {
    problem == now || !matches!(now.code.as_str(), NOT_CHECKED | "UNREAD_FIELDS")
}

/// The problems that a worker has with these values, by their positions.
async fn find_problems(
    worker: &Candidate,
    version: &VersionRow,
    values: &[StoredValue],
) -> Result<BTreeMap<u32, v1::Failure>, Status> {
    let (mut problems, mut drives) = (BTreeMap::new(), Vec::new());
    for (number, value) in (0..).zip(values) {
        match value.drive(version, number) {
            Some(drive) => drives.push(drive),
            None => {
                let (code, message) = (NOT_CHECKED.to_owned(), String::new());
                problems.insert(number, v1::Failure { code, message });
            }
        }
    }
    let misfits = worker.replay(drives).await?.misfits.into_iter();
    problems.extend(misfits.filter_map(|misfit| Some((misfit.value, misfit.failure?))));
    Ok(problems)
}
