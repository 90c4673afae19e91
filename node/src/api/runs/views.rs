//! Reads the views of a run, and waits for the next value of one.

use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::{codes, v1};
use holdfast_scheduler::views;

use super::RunsApi;
use crate::api::{access::Caller, requested_freshness, run_id, status, waiting::deadline};

/// Views in one reply. Workflows usually publish only a few.
const VIEWS_MAX: usize = 100;

impl RunsApi {
    pub(super) async fn get_view(
        &self,
        request: Request<v1::GetViewRequest>,
    ) -> Result<Response<v1::GetViewReply>, Status> {
        let freshness = requested_freshness(&request);
        let (request, caller) = (request.into_inner(), Caller::current());
        let id = run_id(&request.run_id)?;
        let name = wire::name("name", &request.name).map_err(status::bad_request)?;
        // Otherwise the caller could try out the tags of values that it guesses.
        if !request.after.is_empty() && !caller.sees_payloads() {
            let message =
                "to wait for the next value of a view, use an API key that may see payloads";
            return Err(status::with_code(codes::ROLE_INSUFFICIENT, message));
        }
        let (partition, deadline) = (self.0.partition_of(&id)?, deadline(request.wait_ms));
        let watch = partition.view_watchers.watch(&id);
        let mut next_change = watch.subscribe();
        let (run_id, view_name) = (id.clone(), name.clone());
        let read = self.read_run(&partition, &id, freshness, move |rows, run| {
            wire::views::view(rows, (&run_id, run), &view_name)
        });
        let (mut view, mut position) = read.await?;
        while view.tag == request.after
            && !view.ended
            && self
                .0
                .changes_before(&partition, next_change, deadline)
                .await?
        {
            next_change = watch.subscribe();
            (view, position) = self.look_at_run(&partition, &id, |rows, run| {
                wire::views::view(rows, (&id, run), &name)
            })?;
        }
        view.position = Some(position);
        caller.hide(&mut view.value);
        if !caller.sees_payloads() {
            view.tag.clear();
        }
        Ok(Response::new(view))
    }

    pub(super) async fn list_views(
        &self,
        request: Request<v1::ListViewsRequest>,
    ) -> Result<Response<v1::ListViewsReply>, Status> {
        let freshness = requested_freshness(&request);
        let id = run_id(&request.into_inner().run_id)?;
        let partition = self.0.partition_of(&id)?;
        let run_id = id.clone();
        let read = self.read_run(&partition, &id, freshness, move |rows, _| {
            views::published(rows, &run_id, VIEWS_MAX)
        });
        let (found, position) = read.await?;
        let caller = Caller::current();
        let views = found.into_iter().map(|(name, mut value)| {
            caller.hide(&mut value);
            let name = name.to_string();
            v1::View { name, value }
        });
        Ok(Response::new(v1::ListViewsReply {
            position: Some(position),
            views: views.collect(),
        }))
    }
}
