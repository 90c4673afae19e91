//! `DeadLetter`: a request that an entity has refused and keeps, and the calls that retry or discard it.

use std::time::SystemTime;

use holdfast_proto::{
    LARGE_MESSAGE_BYTES_MAX,
    v1::{self, entities_client::EntitiesClient},
};
use serde_json::value::RawValue;

use super::Run;
use crate::{ClientError, time::from_unix_ms};

/// The most that one call changes.
const IDS_PER_CALL: usize = 256;

/// A request that an entity has refused, and keeps until it is retried or discarded. See [`Run::dead_letters`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct DeadLetter {
    /// The ID of the request.
    pub id: String,
    /// The name of its handler.
    pub name: String,
    /// `None` if this client lacks the codec, or may not see payloads.
    pub input: Option<Box<RawValue>>,
    /// The run that has sent it. `None` for a client.
    pub sender: Option<String>,
    /// The version that has refused it.
    pub version: u32,
    /// The code of the refusal.
    pub code: String,
    /// The message of the refusal.
    pub message: String,
    /// When it was refused last.
    pub refused: SystemTime,
    /// Whether it is retried without a person once the code changes.
    pub automatic_retry: bool,
    /// What its handler has done, and no undo has taken back.
    pub lasting_steps: Vec<String>,
    /// Up to 20 operations that a retry inherits. It repeats everything else.
    pub leftovers: Vec<v1::Leftover>,
    /// Set if the entity has not refused the request but sent it to this run, which has not taken it.
    pub target: Option<String>,
}

fn read(letter: v1::DeadLetter) -> DeadLetter {
    let v1::Failure { code, message } = letter.refusal.unwrap_or_default();
    DeadLetter {
        id: letter.request_id,
        name: letter.name,
        input: serde_json::from_slice(&letter.input).ok(),
        sender: Some(letter.sender_run_id).filter(|id| !id.is_empty()),
        version: letter.version,
        code,
        message,
        refused: from_unix_ms(letter.refused_unix_ms),
        automatic_retry: letter.automatic_retry,
        lasting_steps: letter.lasting_steps,
        leftovers: letter.leftovers,
        target: Some(letter.target_run_id).filter(|id| !id.is_empty()),
    }
}

impl<O> Run<O> {
    /// Lists the dead letters of an entity, in the order of their arrival.
    ///
    /// ```no_run
    /// # async fn demo(account: holdfast::Run<()>) -> Result<(), holdfast::ClientError> {
    /// for letter in account.dead_letters().await? {
    ///     if letter.name == "deposit" {
    ///         account.retry_dead_letters(&[letter.id]).await?;
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `Unavailable` if no node answers.
    pub async fn dead_letters(&self) -> Result<Vec<DeadLetter>, ClientError> {
        Ok(self
            .raw_dead_letters()
            .await?
            .into_iter()
            .map(read)
            .collect())
    }

    pub(crate) async fn raw_dead_letters(&self) -> Result<Vec<v1::DeadLetter>, ClientError> {
        let mut request = v1::ListDeadLettersRequest {
            run_id: self.id.clone(),
            payloads: true,
            page_size: 500,
            ..Default::default()
        };
        let send = |channel, request| async move {
            EntitiesClient::new(channel)
                .max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX)
                .list_dead_letters(request)
                .await
        };
        let mut letters = Vec::new();
        loop {
            let page = self
                .caller
                .call(Some(&self.id), request.clone(), send)
                .await?;
            for mut letter in page.dead_letters {
                self.caller.payloads().decode(&mut letter.input);
                self.caller
                    .payloads()
                    .decode_leftovers(&mut letter.leftovers);
                letters.push(letter);
            }
            if page.next_page_token.is_empty() {
                return Ok(letters);
            }
            request.page_token = page.next_page_token;
        }
    }

    /// Queues the dead letters with these IDs again, behind all open requests. Returns how many of them were still dead letters.
    ///
    /// The sender of one may have read its refusal, and repeated it under another ID. Retry only one of those.
    ///
    /// # Errors
    /// Returns `Refused` if the entity does not know an ID, or was terminated.
    pub async fn retry_dead_letters(&self, ids: &[impl AsRef<str>]) -> Result<u32, ClientError> {
        let send = |channel, request| async move {
            EntitiesClient::new(channel)
                .retry_dead_letters(request)
                .await
        };
        let mut changed = 0;
        for request in self.changes_of(ids) {
            changed += self
                .caller
                .call(Some(&self.id), request, send)
                .await?
                .changed;
        }
        Ok(changed)
    }

    /// Makes the refusals of the dead letters with these IDs final. Returns how many of them were still dead letters.
    ///
    /// # Errors
    /// Returns `Refused` if the entity does not know an ID.
    pub async fn discard_dead_letters(&self, ids: &[impl AsRef<str>]) -> Result<u32, ClientError> {
        let send = |channel, request| async move {
            EntitiesClient::new(channel)
                .discard_dead_letters(request)
                .await
        };
        let mut changed = 0;
        for request in self.changes_of(ids) {
            changed += self
                .caller
                .call(Some(&self.id), request, send)
                .await?
                .changed;
        }
        Ok(changed)
    }

    fn changes_of(&self, ids: &[impl AsRef<str>]) -> Vec<v1::ChangeDeadLettersRequest> {
        let requests = ids
            .chunks(IDS_PER_CALL)
            .map(|ids| v1::ChangeDeadLettersRequest {
                run_id: self.id.clone(),
                request_ids: ids.iter().map(|id| id.as_ref().to_owned()).collect(),
                ..Default::default()
            });
        requests.collect()
    }
}
