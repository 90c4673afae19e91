//! Finds a worker with the code of a version, and lets it replay runs.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;
use tonic::Status;

use holdfast_codec::wire::{large, offers::ROWS_BYTES_MAX};
use holdfast_proto::{
    codes,
    v1::{self, to_worker::Message as ToWorker},
};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    ids::Version,
    values::run::{Session, VersionRow},
    views,
};

use super::Target;
use crate::{
    api::{Api, status},
    partitions::Partition,
    workers::streams::{Outgoing, Stream},
};

/// How long a worker may replay one batch. Usually this takes milliseconds.
const ANSWER_MAX: Duration = Duration::from_secs(15);
/// The length of each text about a run that does not fit.
const TEXT_CHARS_MAX: usize = 1_000;

/// The worker that has registered a version last.
pub(super) struct Candidate {
    partition: Arc<Partition>,
    session: Arc<Session>,
    stream: Stream,
}

impl Candidate {
    /// This node has to lead the partition, because workers are connected to its leader.
    pub(super) async fn find(
        api: &Api,
        partition: &Arc<Partition>,
        target: &Target,
    ) -> Result<Self, Status> {
        let read = api.read(partition, Freshness::Linear, |rows| views::sessions(rows));
        let (sessions, _) = read.await?;
        let registered = sessions
            .into_iter()
            .filter(|session| !session.leaving && has_registered(session, target));
        let connected = registered.filter_map(|session| {
            let stream = partition.streams.of(session.id)?;
            Some((session, stream))
        });
        let newest = connected.max_by_key(|(session, _)| session.since);
        let Some((session, stream)) = newest else {
            let message = format!(
                "no connected worker has registered {target}; start a worker with the code of this version, and repeat the command"
            );
            return Err(status::with_code(codes::NOT_FOUND, message));
        };
        Ok(Self {
            partition: Arc::clone(partition),
            session,
            stream,
        })
    }

    /// The oldest worker of the current version. If that is also the checked one, only another worker can have older code.
    pub(super) async fn with_current_code(
        &self,
        api: &Api,
        checked: Version,
        current: &VersionRow,
    ) -> Result<Option<Self>, Status> {
        let read = api.read(&self.partition, Freshness::Stale, |rows| {
            views::sessions(rows)
        });
        let (mut sessions, _) = read.await?;
        let wanted = (current.name.clone(), current.version);
        sessions.retain(|session| {
            session.workflows.contains(&wanted)
                && (checked != current.version || session.id != self.session.id)
        });
        sessions.sort_by_key(|session| session.since);
        Ok(sessions.into_iter().find_map(|session| {
            let stream = self.partition.streams.of(session.id)?;
            Some(Self {
                partition: Arc::clone(&self.partition),
                session,
                stream,
            })
        }))
    }

    pub(super) fn name(&self) -> String {
        self.session.worker.to_string()
    }

    /// Lets the worker replay these runs, and returns what it has found.
    pub(super) async fn replay(&self, runs: Vec<v1::Drive>) -> Result<v1::Replayed, Status> {
        let Some(first) = runs.first().map(|run| run.run.clone()) else {
            return Ok(v1::Replayed::default());
        };
        let mut pending = self.partition.replays.begin();
        for replay in split_replay(pending.number, runs) {
            self.stream
                .send(Outgoing::Message(ToWorker::Replay(replay)));
        }
        let worker = &self.session.worker;
        tokio::select! {
            mut replayed = pending.answer() => {
                replayed.misfits.iter_mut().for_each(shorten);
                Ok(replayed)
            }
            () = self.stream.broken() => {
                let message = format!("the worker {worker} disconnected while it replayed runs; repeat the command");
                Err(status::retry_soon(message))
            }
            () = sleep(ANSWER_MAX) => {
                let seconds = ANSWER_MAX.as_secs();
                let message = format!(
                    "the worker {worker} has not replayed {first} and the runs after it within {seconds} s; does the workflow function block its thread?"
                );
                Err(status::with_code(codes::WOULD_DIVERGE, message))
            }
        }
    }
}

fn has_registered(session: &Session, target: &Target) -> bool {
    let mut registered = session.workflows.iter();
    registered.any(|(name, version)| *name == target.workflow && *version == target.version)
}

/// Splits runs into messages that a worker accepts.
fn split_replay(number: u64, runs: Vec<v1::Drive>) -> Vec<v1::Replay> {
    let (mut messages, mut bytes) = (Vec::new(), 0);
    let mut message = v1::Replay {
        number,
        ..v1::Replay::default()
    };
    for run in runs {
        let size = large::restored_size_of_drive(&run);
        if bytes + size > ROWS_BYTES_MAX && bytes > 0 {
            message.more = true;
            let next = v1::Replay {
                number,
                ..v1::Replay::default()
            };
            messages.push(std::mem::replace(&mut message, next));
            bytes = 0;
        }
        bytes += size;
        message.runs.push(run);
    }
    messages.push(message);
    messages
}

/// A panic can have a long text.
fn shorten(misfit: &mut v1::Misfit) {
    let cut = |text: &mut String| *text = text.chars().take(TEXT_CHARS_MAX).collect();
    if let Some(diverged) = &mut misfit.diverged {
        cut(&mut diverged.expected);
        cut(&mut diverged.got);
    }
    if let Some(failure) = &mut misfit.failure {
        cut(&mut failure.message);
    }
}

/// Why the code does not fit a run, as one sentence.
pub(super) fn describe(misfit: &v1::Misfit) -> String {
    match (&misfit.diverged, &misfit.failure) {
        (Some(diverged), _) => {
            let key = diverged.key.clone().unwrap_or_default();
            let (name, occurrence) = (key.name, key.occurrence);
            let (expected, got) = (&diverged.expected, &diverged.got);
            format!(
                "replay diverged at {name}#{occurrence}: the journal has {expected}, the code asked for {got}"
            )
        }
        (None, Some(failure)) => failure.message.clone(),
        (None, None) => "the worker could not replay it".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn runs_are_split_into_messages_that_a_worker_accepts() {
        let run = |run: &str, megabytes: usize| v1::Drive {
            run: run.to_owned(),
            input: Bytes::from(vec![b'1'; megabytes * 1024 * 1024]),
            ..v1::Drive::default()
        };
        let runs = vec![
            run("a", 1),
            run("b", 0),
            run("c", 1),
            run("d", 3),
            run("e", 0),
        ];
        let messages = split_replay(7, runs);
        let split: Vec<(Vec<&str>, bool)> = messages
            .iter()
            .map(|message| {
                let runs = message.runs.iter().map(|run| run.run.as_str());
                (runs.collect(), message.more)
            })
            .collect();
        let expected = [
            (vec!["a", "b"], true),
            (vec!["c"], true),
            (vec!["d"], true),
            (vec!["e"], false),
        ];
        assert_eq!(split, expected);
        assert!(messages.iter().all(|message| message.number == 7));
    }
}
