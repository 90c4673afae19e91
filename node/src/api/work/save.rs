//! Stores what steps save and emit before they end, and answers when it is committed.

use std::sync::Arc;

use holdfast_codec::wire::{self, BadRequest};
use holdfast_proto::v1::{self, to_worker::Message as ToWorker};
use holdfast_raft::{Position, ProposeError};
use holdfast_scheduler::{
    entry::ClientCommand,
    reply::{Rejected, Reply},
};

use super::StreamReader;
use crate::{api::position, workers::streams::Outgoing};

impl StreamReader {
    pub(super) async fn save(&self, message: v1::Save) {
        let unanswered = v1::Saved {
            run: message.run.clone(),
            entry: message.entry,
            fence: message.fence,
            number: message.number,
            ..v1::Saved::default()
        };
        let command = wire::save(message).map(ClientCommand::SaveValue);
        self.store(command, unanswered, ToWorker::Saved).await;
    }

    pub(super) async fn emit(&self, message: v1::Emit) {
        let unanswered = v1::Saved {
            run: message.run.clone(),
            entry: message.entry,
            fence: message.fence,
            number: message.number,
            ..v1::Saved::default()
        };
        let (partition, bytes) = (Arc::clone(&self.partition), message.pieces.len());
        let emit = wire::streams::emit(message);
        let to_message = move |answer: v1::Saved| {
            if answer.outcome() == v1::SaveOutcome::Saved {
                partition.run_metrics.count_batch(bytes);
            }
            ToWorker::Emitted(answer)
        };
        let command = emit.map(ClientCommand::Emit);
        self.store(command, unanswered, to_message).await;
    }

    /// A refusal is an answer too, because the step waits for it. The stream continues.
    async fn store(
        &self,
        command: Result<ClientCommand, BadRequest>,
        unanswered: v1::Saved,
        to_message: impl FnOnce(v1::Saved) -> ToWorker + Send + 'static,
    ) {
        let command = match command {
            Ok(command) => command,
            Err(error) => {
                let refusal = v1::Saved {
                    outcome: v1::SaveOutcome::Refused.into(),
                    detail: error.to_string(),
                    code: error.code().id.to_owned(),
                    ..unanswered
                };
                return self.stream.send(Outgoing::Message(to_message(refusal)));
            }
        };
        let stream = self.stream.clone();
        let partition = Arc::clone(&self.partition);
        self.propose(command, move |result| match result {
            // The worker sends its message to the new leader.
            Err(ProposeError::NotLeader { .. } | ProposeError::Stopped) => {
                stream.end(partition.moved_message());
            }
            result => {
                let answer = answer_with(result, unanswered);
                stream.send(Outgoing::Message(to_message(answer)));
            }
        })
        .await;
    }
}

fn answer_with(
    result: Result<(Reply, Position), ProposeError>,
    unanswered: v1::Saved,
) -> v1::Saved {
    let Ok((reply, at)) = result else {
        return v1::Saved {
            outcome: v1::SaveOutcome::Unknown.into(),
            ..unanswered
        };
    };
    if let Reply::Rejected(Rejected::StaleFence(_)) = reply {
        metrics::counter!("holdfast_stale_fence_total").increment(1);
    }
    v1::Saved {
        run: unanswered.run,
        entry: unanswered.entry,
        fence: unanswered.fence,
        number: unanswered.number,
        position: Some(position(at)),
        ..wire::answer_to_save(&reply)
    }
}
