//! Lists, retries and discards dead letters.

use futures::future::join_all;
use holdfast_codec::wire::dead_letters;
use holdfast_proto::v1;
use holdfast_scheduler::{
    bounds,
    entry::{ClientCommand, LetterAction},
    reply::Reply,
    views,
};
use tonic::{Request, Response, Status};

use super::EntitiesApi;
use crate::api::{
    Call, Hop,
    access::Caller,
    pages::{self, MergedPage},
    requested_freshness, status,
};

type Changed = Result<Response<v1::ChangeDeadLettersReply>, Status>;

impl EntitiesApi {
    pub(super) async fn list_dead_letters(
        &self,
        request: Request<v1::ListDeadLettersRequest>,
    ) -> Result<Response<v1::ListDeadLettersReply>, Status> {
        let (freshness, caller) = (requested_freshness(&request), Caller::current());
        let request = request.into_inner();
        let filter =
            dead_letters::filter(&request, caller.reader()).map_err(status::bad_request)?;
        let (limit, tokens) = (pages::page_size(request.page_size), self.0.page_tokens());
        let after = tokens.letters_start(&request.page_token)?;
        let partitions = match &filter.run {
            Some(run) => vec![self.0.partition_of(run)?],
            None => self.0.partitions_for(Hop::First)?,
        };
        let (mut page, mut positions) = (MergedPage::new(), Vec::new());
        for partition in partitions {
            let (filter, after) = (filter.clone(), after.clone());
            let read = self.0.scan(&partition, freshness, move |rows| {
                views::dead_letters(rows, &filter, after, limit)
            });
            let ((letters, end), position) = read.await?;
            positions.push(position);
            page.add(
                letters
                    .into_iter()
                    .map(|letter| ((letter.run.clone(), letter.place), letter)),
                end,
            );
        }
        let (letters, end) = page.finish(limit);
        let mut letters: Vec<_> = letters
            .iter()
            .map(|letter| dead_letters::describe(letter, &request))
            .collect();
        for letter in &mut letters {
            caller.hide(&mut letter.input);
            for leftover in &mut letter.leftovers {
                caller.hide(&mut leftover.input);
            }
            caller.hide_quotes(letter);
        }
        let next_page_token = end.map_or_default(|end| tokens.of_letters(&end));
        Ok(Response::new(v1::ListDeadLettersReply {
            positions,
            dead_letters: letters,
            next_page_token,
        }))
    }

    pub(super) async fn retry_dead_letters(
        &self,
        request: Request<v1::ChangeDeadLettersRequest>,
    ) -> Changed {
        self.change(Call::new(request), LetterAction::Retry).await
    }

    pub(super) async fn discard_dead_letters(
        &self,
        request: Request<v1::ChangeDeadLettersRequest>,
    ) -> Changed {
        self.change(Call::new(request), LetterAction::Discard).await
    }

    async fn change(
        &self,
        call: Call<v1::ChangeDeadLettersRequest>,
        action: LetterAction,
    ) -> Changed {
        if call.message.request_ids.is_empty() && !call.message.cause.is_empty() {
            return self.change_by_cause(call, action).await;
        }
        self.change_by_ids(call, action).await
    }

    async fn change_by_ids(
        &self,
        call: Call<v1::ChangeDeadLettersRequest>,
        action: LetterAction,
    ) -> Changed {
        let change = dead_letters::change(&call.message, action).map_err(status::bad_request)?;
        let partition = self.0.partition_of(&change.run)?;
        self.0.verify_run(&partition, &change.run).await?;
        let convert = |reply, position| match reply {
            Reply::Processed { count, .. } => Ok(v1::ChangeDeadLettersReply {
                positions: vec![position],
                changed: count,
                ..Default::default()
            }),
            _ => Err(status::unexpected_reply("a change of dead letters")),
        };
        self.0
            .propose(
                &partition,
                ClientCommand::ChangeDeadLetters(change),
                &call,
                convert,
            )
            .await
    }

    /// Changes one page. If an entity refuses, the others of the page are changed all the same.
    async fn change_by_cause(
        &self,
        call: Call<v1::ChangeDeadLettersRequest>,
        action: LetterAction,
    ) -> Changed {
        let list = v1::ListDeadLettersRequest {
            run_id: call.message.run_id.clone(),
            cause: call.message.cause.clone(),
            page_size: u32::try_from(bounds::LETTERS_PER_COMMAND_MAX).unwrap_or(u32::MAX),
            page_token: call.message.page_token.clone(),
            ..Default::default()
        };
        let mut page = self
            .list_dead_letters(Request::new(list))
            .await?
            .into_inner();
        let mut reply = v1::ChangeDeadLettersReply {
            next_page_token: page.next_page_token,
            ..Default::default()
        };
        // A client has read its refusal, and may have sent the same request again under another ID.
        let needs_id = |letter: &mut v1::DeadLetter| {
            action == LetterAction::Retry && letter.sender_run_id.is_empty()
        };
        reply.left_to_ids = page.dead_letters.extract_if(.., needs_id).map(|_| 1).sum();
        let mut changes = Vec::new();
        for letters in page
            .dead_letters
            .chunk_by(|one, next| one.run_id == next.run_id)
        {
            let mut call = call.clone();
            call.message.cause.clear();
            call.message.run_id.clone_from(&letters[0].run_id);
            call.message.request_ids = letters
                .iter()
                .map(|letter| letter.request_id.clone())
                .collect();
            changes.push(self.change_by_ids(call, action));
        }
        for changed in join_all(changes).await {
            reply.changed += changed?.into_inner().changed;
        }
        Ok(Response::new(reply))
    }
}
