//! `RunHistory`: reads what has happened in one generation of a run.

use holdfast_proto::v1;

use super::{Run, runs_service};
use crate::{call::Caller, debug::show_fields, error::ClientError};

/// Reads what has happened in one generation of a run. [`Run::history`] returns one.
#[derive(Clone)]
pub struct RunHistory {
    caller: Caller,
    id: String,
    /// 0 is the current one.
    generation: u32,
}

show_fields!(RunHistory, |history| id: history.id, generation: history.generation);

impl<O> Run<O> {
    /// Returns a reader for one generation of the run, or for the current one with `None`. Besides the current one, the
    /// cluster keeps the generation before the last restart: `earlier_generation` in the description of the run.
    #[must_use]
    pub fn history(&self, generation: Option<u32>) -> RunHistory {
        RunHistory {
            caller: self.caller.clone(),
            id: self.id.clone(),
            generation: generation.unwrap_or_default(),
        }
    }
}

impl RunHistory {
    /// Describes the generation like [`Run::describe`]. The options say which payloads to include; their `run_id` and
    /// `generation` are replaced.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such run or generation, and `Unavailable` if no node answers.
    pub async fn describe(
        &self,
        options: v1::GetRequest,
    ) -> Result<v1::RunDescription, ClientError> {
        let request = v1::GetRequest {
            run_id: self.id.clone(),
            generation: self.generation,
            ..options
        };
        let reply = runs_service::get(&self.caller, request).await?;
        let mut run = reply.run.unwrap_or_default();
        self.caller.payloads().decode_run(&mut run);
        Ok(run)
    }

    /// Returns the journal from this row on, optionally with inputs and outputs.
    ///
    /// # Errors
    /// Returns the errors of [`describe`](RunHistory::describe).
    pub async fn journal_from(
        &self,
        mut from_seq: u32,
        payloads: bool,
    ) -> Result<Vec<v1::JournalRow>, ClientError> {
        if self.generation > 0 {
            let options = v1::GetRequest {
                without_output: true,
                ..Default::default()
            };
            self.describe(options).await?; // the rows do not say which generation they belong to
        }
        let mut rows = Vec::new();
        loop {
            let request = v1::JournalRequest {
                run_id: self.id.clone(),
                generation: self.generation,
                payloads,
                from_seq,
                ..Default::default()
            };
            let mut page = runs_service::journal(&self.caller, request).await?;
            self.caller.payloads().decode_rows(&self.id, &mut page.rows);
            rows.extend(page.rows);
            if page.next_seq == 0 {
                return Ok(rows);
            }
            from_seq = page.next_seq;
        }
    }

    /// Returns the first three and the last ten failed attempts of each step and undo, and at most 1,000. They are sorted by step, and then
    /// the oldest first.
    ///
    /// # Errors
    /// Returns the errors of [`describe`](RunHistory::describe).
    pub async fn failed_attempts(&self) -> Result<Vec<v1::FailedAttempt>, ClientError> {
        let request = v1::ListAttemptsRequest {
            run_id: self.id.clone(),
            generation: self.generation,
            ..Default::default()
        };
        let reply = runs_service::list_attempts(&self.caller, request).await?;
        Ok(reply.attempts)
    }
}
