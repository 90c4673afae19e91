//! Answers the calls that read the streams and the views of a test cluster, and wait for their changes.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use holdfast_codec::wire::{self, streams};
use holdfast_proto::{codes, v1};
use holdfast_scheduler::{ids::Fence, time::Millis, views};
use tonic::Status;

use super::{
    calls::{bad_request, refused, run_id_of},
    node::{Node, Ready},
    state::{READABLE, State},
};

/// How long a token is valid by default, as on real nodes.
const TOKEN_FOR: Millis = Millis(3_600_000);

impl Node {
    pub(super) async fn read_stream(
        self: &Arc<Self>,
        mut request: v1::ReadStreamRequest,
        attempt: Option<Fence>,
    ) -> Result<v1::ReadStreamReply, Status> {
        let first = self.with(|state| state.read_stream(&request))?;
        if has_news(&first) {
            return Ok(first);
        }
        request.after = first.next; // the reader stays with this generation
        let repeated = request.clone();
        let is_ready: Ready = Arc::new(move |state| {
            let page = state.read_stream(&repeated).ok();
            page.as_ref().is_none_or(has_news)
        });
        self.wait_for_news(request.wait_ms, attempt, is_ready)
            .await?;
        self.with(|state| state.read_stream(&request))
    }

    pub(super) async fn get_view(
        self: &Arc<Self>,
        request: v1::GetViewRequest,
        attempt: Option<Fence>,
    ) -> Result<v1::GetViewReply, Status> {
        let repeated = request.clone();
        let is_ready: Ready = Arc::new(move |state| {
            let view = state.view(&repeated).ok();
            view.is_none_or(|view| view.ended || view.tag != repeated.after)
        });
        self.wait_for_news(request.wait_ms, attempt, is_ready)
            .await?;
        self.with(|state| state.view(&request))
    }

    /// Moves the clock only to events that come within the wait, such as a retry. A reader in the background would
    /// otherwise fire the timeout of an idle run between two requests of the test.
    async fn wait_for_news(
        self: &Arc<Self>,
        wait_ms: u64,
        attempt: Option<Fence>,
        is_ready: Ready,
    ) -> Result<(), Status> {
        let end = Instant::now() + Duration::from_millis(wait_ms);
        let latest = |state: &State| state.now.after(Millis(wait_ms));
        let waited = self.long_poll(attempt, end, latest, is_ready).await;
        // A precondition that is not met: the client does not repeat the call.
        waited.map_err(|why| {
            let advice = "a reader does not move the clock to distant timers, but `advance` does";
            Status::failed_precondition(format!("{why}; {advice}"))
        })
    }
}

fn has_news(page: &v1::ReadStreamReply) -> bool {
    page.ended || page.truncated || !page.batches.is_empty()
}

impl State {
    fn read_stream(&self, request: &v1::ReadStreamRequest) -> Result<v1::ReadStreamReply, Status> {
        let id = run_id_of(&request.run_id)?;
        let name = wire::name("stream", &request.stream).map_err(bad_request)?;
        let after = streams::position("after", &request.after).map_err(bad_request)?;
        let page = views::read_stream(&self.rows, (&id, &self.run(&id)?), &name, after);
        let gone = |_| refused(codes::POSITION_GONE, streams::gone(&id, &name));
        Ok(v1::ReadStreamReply {
            position: Some(self.position()),
            ..streams::page(page.expect(READABLE).map_err(gone)?)
        })
    }

    pub(super) fn list_streams(
        &self,
        request: &v1::ListStreamsRequest,
    ) -> Result<v1::ListStreamsReply, Status> {
        let id = run_id_of(&request.run_id)?;
        let generation = self.run(&id)?.generation();
        Ok(v1::ListStreamsReply {
            position: Some(self.position()),
            streams: streams::list(&self.rows, &id, generation).expect(READABLE),
        })
    }

    /// A test cluster has no HTTP API, so the token permits nothing. It lets the code that passes it on run in a test.
    pub(super) fn create_token(
        &self,
        request: &v1::CreateStreamTokenRequest,
    ) -> Result<v1::StreamToken, Status> {
        self.run(&run_id_of(&request.run_id)?)?;
        wire::name("stream", &request.stream).map_err(bad_request)?;
        let valid_for = match request.valid_for_ms {
            0 => TOKEN_FOR,
            ms => Millis(ms),
        };
        Ok(v1::StreamToken {
            token: "token-of-a-test-cluster".to_owned(),
            expires_unix_ms: self.now.after(valid_for).0,
        })
    }

    fn view(&self, request: &v1::GetViewRequest) -> Result<v1::GetViewReply, Status> {
        let id = run_id_of(&request.run_id)?;
        let run = self.run(&id)?;
        let name = wire::name("name", &request.name).map_err(bad_request)?;
        Ok(v1::GetViewReply {
            position: Some(self.position()),
            ..wire::views::view(&self.rows, (&id, &run), &name).expect(READABLE)
        })
    }
}
