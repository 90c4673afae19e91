//! The calls of a guest's client that send requests, read streams and watch views.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    client::NewRun,
    error::{Answer, CallError, answer},
    values::{Ms, Payload, Raw, With},
};
use crate::{Client, OutgoingRequest, Run, StreamBatch, client::read_batch, codec, time::unix_ms};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct NewRequest {
    name: String,
    input: Payload,
    to: Receiver,
    #[serde(default, deserialize_with = "holdfast_proto::json::optional_id")]
    id: Option<String>,
    timeout_ms: Option<Ms>,
    /// Whether the answer is the reply, and not only the ID.
    wait: bool,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum Receiver {
    Run { id: String, entity: Option<String> },
    Start(Box<NewRun>),
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct StoredRequest {
    id: String,
    stream_position: String,
}

impl NewRequest {
    pub(super) async fn send(self, client: &Client) -> Answer {
        let (name, input) = (&self.name, self.input.text());
        let request = match self.to {
            Receiver::Run { id, entity } => client
                .run_json(&id)
                .request_text(name, input)
                .with(entity, OutgoingRequest::for_entity),
            Receiver::Start(run) => run.start(client).request_text(name, input),
        };
        let request = request
            .with(self.id, OutgoingRequest::id)
            .with_ms(self.timeout_ms, OutgoingRequest::timeout);
        if self.wait {
            return answer(Payload(request.await?));
        }
        let sent = request.send().await?;
        let position = sent.stream_position().await?;
        answer(StoredRequest {
            id: sent.id().to_owned(),
            stream_position: position,
        })
    }
}

pub(super) async fn reply(run: &Run<Value>, id: &str, timeout: Option<Ms>) -> Answer {
    let sent = run.sent_request_text(id);
    answer(Payload(match timeout {
        Some(timeout) => sent.reply_within(timeout.into()).await?,
        None => sent.reply().await?,
    }))
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Page {
    batches: Vec<Batch>,
    next: String,
    up_to_date: bool,
    ended: bool,
    truncated: bool,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Batch {
    position: String,
    at_ms: u64,
    #[cfg_attr(test, schema(required))]
    entry: Option<u32>,
    #[cfg_attr(test, schema(required))]
    step: Option<String>,
    retry: bool,
    pieces: Vec<Payload>,
}

impl From<StreamBatch<Raw>> for Batch {
    fn from(batch: StreamBatch<Raw>) -> Self {
        Self {
            position: batch.position,
            at_ms: unix_ms(batch.at),
            entry: batch.entry,
            step: batch.step,
            retry: batch.is_retry,
            pieces: batch.pieces.into_iter().map(Payload).collect(),
        }
    }
}

pub(super) async fn read(
    run: &Run<Value>,
    stream: &str,
    after: Option<String>,
    wait: Option<bool>,
) -> Answer {
    let mut reader = run.read_text(stream).after(after.unwrap_or_default());
    let page = if wait.unwrap_or(true) {
        reader.next_page().await?
    } else {
        reader.raw_page(Duration::ZERO).await?
    };
    let batches = page.batches.into_iter();
    let batches = batches.map(|batch| read_batch::<Raw>(stream, batch).map(Batch::from));
    answer(Page {
        batches: batches.collect::<Result<_, _>>()?,
        next: page.next,
        up_to_date: page.up_to_date,
        ended: page.ended,
        truncated: reader.is_truncated(),
    })
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct StreamToken {
    expires_ms: u64,
    token: String,
}

pub(super) async fn token(run: &Run<Value>, stream: &str, valid_for: Option<Ms>) -> Answer {
    let valid_for = valid_for.map_or(Duration::ZERO, Duration::from);
    let token = run.stream_token_by_name(stream, valid_for).await?;
    answer(StreamToken {
        expires_ms: token.expires_unix_ms,
        token: token.token,
    })
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct ViewChange {
    ended: bool,
    tag: String,
    #[cfg_attr(test, schema(required))]
    value: Option<Payload>,
}

pub(super) async fn watch(run: &Run<Value>, view: &str, after: Option<String>) -> Answer {
    let change = run.watch_text(view).change_after(after.unwrap_or_default());
    let change = change.await?;
    let read = || {
        let value = serde_json::from_slice(&change.value).map(Payload);
        value.map_err(|cause| CallError::malformed(codec::explain(&change.value, &cause)))
    };
    let value = change.found.then(read).transpose()?;
    answer(ViewChange {
        ended: change.ended,
        tag: change.tag,
        value,
    })
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct StoredState {
    revision: String,
    #[cfg_attr(test, schema(required))]
    state: Option<Payload>,
}

pub(super) async fn state<O>(run: &Run<O>, entity: Option<&str>) -> Answer {
    let stored = run.state_of_kind(entity).await?;
    answer(StoredState {
        revision: stored.revision.to_string(),
        state: stored.json.map(Payload),
    })
}
