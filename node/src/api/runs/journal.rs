//! Reads the journal of a run for clients, in pages, and its failed attempts.

use tonic::{Request, Response, Status};

use holdfast_codec::wire::{
    self,
    history::{self, JournalPart},
    large,
};
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    ids::RunId,
    rows::{Fault, ReadRows},
    views::AnyRun,
};

use super::RunsApi;
use crate::{
    api::{access::Caller, memory::Memory, requested_freshness, run_id, status},
    settings::{
        cluster,
        logs_link::{self, LoggedAttempt},
    },
};

/// With payloads, the rows of one reply have to fit into a message of 4 MiB. A single row may have large payloads.
const BYTES_MAX: usize = 2 * 1024 * 1024;

impl RunsApi {
    pub(super) async fn journal(
        &self,
        request: Request<v1::JournalRequest>,
    ) -> Result<Response<v1::JournalReply>, Status> {
        let freshness = freshness_of(&request, request.get_ref().stale);
        let request = request.into_inner();
        let id = run_id(&request.run_id)?;
        let partition = self.0.partition_of(&id)?;
        let page = Page {
            group: partition.number,
            part: JournalPart::new(&request).map_err(status::bad_request)?,
            has_payloads: request.payloads && Caller::current().sees_payloads(),
            memory: Memory::current(),
        };
        let run_id = id.clone();
        let read = self.read_generation(
            &partition,
            (&id, request.generation),
            freshness,
            move |rows, run| page.read(rows, &run_id, run),
        );
        let (reply, position) = read.await?;
        let mut reply = v1::JournalReply {
            position: Some(position),
            ..reply?
        };
        Caller::current().hide_quotes(&mut reply.rows);
        Ok(Response::new(reply))
    }

    pub(super) async fn list_attempts(
        &self,
        request: Request<v1::ListAttemptsRequest>,
    ) -> Result<Response<v1::ListAttemptsReply>, Status> {
        let freshness = freshness_of(&request, request.get_ref().stale);
        let request = request.into_inner();
        let (id, entry) = (run_id(&request.run_id)?, request.entry);
        let partition = self.0.partition_of(&id)?;
        let read = self.read_generation(
            &partition,
            (&id, request.generation),
            freshness,
            move |rows, run| attempts_with_links(rows, run, entry),
        );
        let (mut attempts, position) = read.await?;
        Caller::current().hide_quotes(&mut attempts);
        let position = Some(position);
        Ok(Response::new(v1::ListAttemptsReply { position, attempts }))
    }
}

fn attempts_with_links<R: ReadRows + ?Sized>(
    rows: &R,
    run: &AnyRun,
    entry: Option<u32>,
) -> Result<Vec<v1::FailedAttempt>, Fault> {
    let mut attempts = history::attempts(rows, run, entry)?;
    if let Some(template) = cluster::stored_value(rows, logs_link::SETTING)? {
        for attempt in &mut attempts {
            let logged = LoggedAttempt::new(run.id().as_str(), run.workflow().as_str(), attempt);
            // A newer node may have accepted a placeholder that this one does not know.
            attempt.logs_link = logged.link(&template).unwrap_or_default();
        }
    }
    Ok(attempts)
}

fn freshness_of<M>(request: &Request<M>, stale: bool) -> Freshness {
    if stale {
        Freshness::Stale
    } else {
        requested_freshness(request)
    }
}

struct Page {
    group: u32,
    part: JournalPart,
    has_payloads: bool,
    memory: Memory,
}

impl Page {
    fn read<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        id: &RunId,
        run: &AnyRun,
    ) -> Result<Result<v1::JournalReply, Status>, Fault> {
        let mut bytes = 0;
        let mut reply = self.part.read(rows, id, run, |row| {
            let row = wire::journal_row_for_users(self.group, row, self.has_payloads);
            let is_first = bytes == 0;
            bytes += large::restored_size(&row);
            (is_first || bytes <= BYTES_MAX).then_some(row)
        })?;
        for row in &mut reply.rows {
            if let Err(refusal) = self.memory.reserve(large::missing_in_row(row)) {
                return Ok(Err(refusal));
            }
            large::restore_row(rows, id, row)?;
        }
        Ok(Ok(reply))
    }
}
