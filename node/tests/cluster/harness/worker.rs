//! A worker whose messages the test sends, and the messages that tests need.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant, SystemTime},
};

use holdfast_proto::v1::{
    self, from_worker::Message as From, to_worker::Message as To, work_client::WorkClient,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Streaming, transport::Channel};

use super::PATIENCE;

/// The protocol of work streams.
pub const PROTOCOL: u32 = 9;

/// The greeting of a new worker process, which drives the workflow `order` and executes the step `charge`.
pub fn hello(partition: u32) -> v1::Hello {
    v1::Hello {
        partition,
        queue: "default".into(),
        name: "worker-a".into(),
        process: format!("process-{partition}-{:?}", SystemTime::now())
            .replace(|c: char| !c.is_ascii_alphanumeric(), "-"),
        sdk: "test/1".into(),
        protocol_min: PROTOCOL,
        protocol_max: PROTOCOL,
        workflows: vec![v1::WorkflowRegistration {
            name: "order".into(),
            version: 1,
            ..v1::WorkflowRegistration::default()
        }],
        steps: vec!["charge".into()],
        slots: 8,
        ..v1::Hello::default()
    }
}

/// A worker whose messages the test sends. It sends no beats by itself.
pub struct Worker {
    to: mpsc::Sender<v1::FromWorker>,
    from: Streaming<v1::ToWorker>,
    pub welcome: v1::Welcome,
    beats: u64,
    /// The numbers of the beats that the node has echoed.
    echoes: BTreeSet<u64>,
}

impl Worker {
    /// Attaches a worker, with credit for any amount of work. If it is refused, returns the message of the node.
    #[expect(clippy::result_large_err, reason = "tests match the message")]
    pub async fn attach(channel: Channel, hello: v1::Hello) -> Result<Self, Option<To>> {
        Self::attach_with(channel, hello, Request::new).await
    }

    /// Like `attach`, with a request that may have an API key.
    #[expect(clippy::result_large_err, reason = "tests match the message")]
    pub async fn attach_with(
        channel: Channel,
        hello: v1::Hello,
        request: impl FnOnce(ReceiverStream<v1::FromWorker>) -> Request<ReceiverStream<v1::FromWorker>>,
    ) -> Result<Self, Option<To>> {
        let (to, messages) = mpsc::channel(64);
        let hello = v1::FromWorker {
            message: Some(From::Hello(hello)),
        };
        to.send(hello).await.unwrap();
        let mut client = WorkClient::new(channel);
        let request = request(ReceiverStream::new(messages));
        let mut from = match client.attach(request).await {
            Ok(stream) => stream.into_inner(),
            Err(_) => return Err(None),
        };
        let first = tokio::time::timeout(PATIENCE, from.message()).await;
        let welcome = match first.unwrap() {
            Ok(Some(v1::ToWorker {
                message: Some(To::Welcome(welcome)),
            })) => welcome,
            Ok(other) => return Err(other.and_then(|refusal| refusal.message)),
            Err(_) => return Err(None),
        };
        let mut worker = Self {
            to,
            from,
            welcome,
            beats: 0,
            echoes: BTreeSet::new(),
        };
        let credit = v1::Credit {
            drives: 1000,
            steps: 1000,
            ..v1::Credit::default()
        };
        worker.send(From::Credit(credit)).await;
        Ok(worker)
    }

    pub async fn send(&mut self, message: From) {
        let message = v1::FromWorker {
            message: Some(message),
        };
        drop(self.to.send(message).await); // The node may have closed the stream.
    }

    /// Sends a beat, and returns its number.
    pub async fn beat(&mut self) -> u64 {
        self.beats += 1;
        let number = self.beats;
        self.send(From::Beat(v1::Beat {
            number,
            ..v1::Beat::default()
        }))
        .await;
        number
    }

    /// Returns the next message that is not the echo of a beat, or nothing at the end of the stream.
    pub async fn next(&mut self) -> Option<To> {
        loop {
            let next = tokio::time::timeout(PATIENCE, self.from.message());
            match next.await.expect("no message arrived") {
                Ok(Some(v1::ToWorker {
                    message: Some(To::Beat(beat)),
                })) => {
                    self.echoes.insert(beat.number);
                }
                Ok(Some(next)) => return next.message,
                Ok(None) | Err(_) => return None,
            }
        }
    }

    /// Whether the node echoes a beat within this time. Other messages are dropped.
    pub async fn is_echoed(&mut self, number: u64, within: Duration) -> bool {
        let deadline = Instant::now() + within;
        while !self.echoes.contains(&number) {
            let left = deadline.saturating_duration_since(Instant::now());
            match tokio::time::timeout(left, self.from.message()).await {
                Ok(Ok(Some(v1::ToWorker {
                    message: Some(To::Beat(beat)),
                }))) => {
                    self.echoes.insert(beat.number);
                }
                Ok(Ok(Some(_))) => {}
                Ok(Ok(None) | Err(_)) | Err(_) => return false,
            }
        }
        true
    }

    /// Expects a run to drive.
    pub async fn drive(&mut self) -> v1::Drive {
        match self.next().await {
            Some(To::Drive(drive)) => drive,
            other => panic!("expected Drive, got {other:?}"),
        }
    }

    /// Expects a step, a probe or an undo to execute.
    pub async fn execute(&mut self) -> v1::Execute {
        match self.next().await {
            Some(To::Execute(execute)) => execute,
            other => panic!("expected Execute, got {other:?}"),
        }
    }

    /// Sends an Advance, and expects its answer. Events of the run may overtake the answer.
    pub async fn advance(&mut self, advance: v1::Advance) -> v1::Advanced {
        self.send(From::Advance(advance)).await;
        loop {
            match self.next().await {
                Some(To::Advanced(advanced)) => return advanced,
                Some(To::News(_)) => {}
                other => panic!("expected Advanced, got {other:?}"),
            }
        }
    }

    /// Drives a run to its end, with one step.
    pub async fn finish(&mut self, drive: &v1::Drive) {
        let first = advance(drive, 1, vec![], vec![charge(0)]);
        let first = self.advance(first).await;
        assert_eq!(first.outcome(), v1::AdvanceOutcome::GoesOn, "{first:?}");
        let paid = done(&first.grants[0]);
        let last = advance(drive, 2, vec![paid], vec![complete(1)]);
        let last = self.advance(last).await;
        assert_eq!(last.outcome(), v1::AdvanceOutcome::Finished, "{last:?}");
    }
}

pub fn advance(
    drive: &v1::Drive,
    number: u32,
    results: Vec<v1::StepResult>,
    intents: Vec<v1::Intent>,
) -> v1::Advance {
    v1::Advance {
        run: drive.run.clone(),
        fence: drive.fence,
        number,
        delivery: drive.delivery,
        results,
        intents,
        free_slots: 8,
        ..v1::Advance::default()
    }
}

pub fn intent(entry: u32, name: &str, kind: v1::intent::Kind) -> v1::Intent {
    let key = v1::StepKey {
        scope: "0".into(),
        name: name.into(),
        occurrence: 0,
    };
    v1::Intent {
        entry,
        key: Some(key),
        digest: 7,
        kind: Some(kind),
    }
}

pub fn charge(entry: u32) -> v1::Intent {
    let step = v1::StepIntent {
        step: "charge".into(),
        input: b"1001".as_slice().into(),
        ..v1::StepIntent::default()
    };
    intent(entry, "charge", v1::intent::Kind::Step(step))
}

/// A wait for the signal `approval`.
pub fn wait_for_approval(entry: u32) -> v1::Intent {
    let wait = v1::WaitIntent {
        signal: "approval".into(),
        ..v1::WaitIntent::default()
    };
    intent(entry, "approval", v1::intent::Kind::Wait(wait))
}

pub fn complete(entry: u32) -> v1::Intent {
    intent(
        entry,
        "end",
        v1::intent::Kind::Complete(b"\"ok\"".as_slice().into()),
    )
}

/// The successful result of a step.
pub fn done(grant: &v1::Grant) -> v1::StepResult {
    v1::StepResult {
        entry: grant.entry,
        fence: grant.fence,
        outcome: Some(paid()),
    }
}

pub fn attempt_outcome(kind: v1::attempt_outcome::Kind) -> v1::AttemptOutcome {
    v1::AttemptOutcome {
        kind: Some(kind),
        ..v1::AttemptOutcome::default()
    }
}

/// The outcome of a successful charge.
pub fn paid() -> v1::AttemptOutcome {
    let kind = v1::attempt_outcome::Kind::Done(b"\"paid\"".as_slice().into());
    attempt_outcome(kind)
}
