//! `Watch`: waits for the next values of a view.

use std::marker::PhantomData;

use futures::future::BoxFuture;
use holdfast_proto::v1;
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::{
    long_poll::{POLL_WAIT, pause_after},
    payload::refused,
    run::{Run, read_view},
    runs_service,
};
use crate::{
    call::Caller,
    debug::show_fields,
    error::ClientError,
    names::{Data, View},
    time::millis,
};

impl<R> Run<R> {
    /// Follows a view until the run has ended. This makes no call yet.
    ///
    /// A view has only its newest value, so a watch can miss values that are replaced at once. Use a
    /// [`Stream`](crate::Stream) if each of them matters.
    ///
    /// ```no_run
    /// # use holdfast::{ClientError, Run, View};
    /// # const STAGE: View<String> = View::new("stage");
    /// # async fn demo(run: Run<String>) -> Result<(), ClientError> {
    /// let mut stages = run.watch(STAGE);
    /// while let Some(stage) = stages.next().await? {
    ///     println!("{stage}");
    /// }
    /// # Ok(()) }
    /// ```
    pub fn watch<T: Data>(&self, view: View<T>) -> Watch<T> {
        Watch::new(self, view.name())
    }

    /// Follows a view by its name, with JSON text as values. Use this in tools that do not know the type.
    pub fn watch_text(&self, view: &str) -> Watch<Box<RawValue>> {
        Watch::new(self, view)
    }
}

/// Follows a view of a run. See [`Run::watch`].
#[must_use = "nothing is read until `next` is awaited"]
pub struct Watch<T> {
    caller: Caller,
    /// Has the tag of the last value.
    request: v1::GetViewRequest,
    has_ended: bool,
    value: PhantomData<fn() -> T>,
}

show_fields!(Watch<T>, |watch| run: watch.request.run_id, view: watch.request.name);

impl<T> Watch<T> {
    fn new<R>(run: &Run<R>, view: &str) -> Self {
        Self {
            caller: run.caller.clone(),
            request: v1::GetViewRequest {
                run_id: run.id.clone(),
                name: view.to_owned(),
                after: String::new(),
                wait_ms: millis(POLL_WAIT),
            },
            has_ended: false,
            value: PhantomData,
        }
    }

    /// Waits for a value with another tag than this one, or for the end of the run. `found` says whether there is one.
    #[cfg(feature = "host")]
    pub(crate) async fn change_after(
        mut self,
        tag: String,
    ) -> Result<v1::GetViewReply, ClientError> {
        self.request.after = tag;
        next_change(&self.caller, self.request).await
    }
}

impl<T: Data> Watch<T> {
    /// Returns the value that the view has now, and after that waits for one that differs from the last. Returns `None`
    /// once the run has ended and its last value was returned.
    ///
    /// # Errors
    /// Returns the errors of [`Run::view`], and `Refused` if the API key may not see payloads.
    pub async fn next(&mut self) -> Result<Option<T>, ClientError> {
        if self.has_ended {
            return Ok(None);
        }
        let reply = next_change(&self.caller, self.request.clone()).await?;
        (self.request.after, self.has_ended) = (reply.tag, reply.ended);
        let read = || read_view(&self.request.name, &reply.value);
        reply.found.then(read).transpose()
    }
}

/// Waits for a new value or the end of the run. `found` is false in the reply unless the value is new.
fn next_change(
    caller: &Caller,
    mut request: v1::GetViewRequest,
) -> BoxFuture<'_, Result<v1::GetViewReply, ClientError>> {
    Box::pin(async move {
        loop {
            let began = Instant::now();
            let mut reply = runs_service::get_view(caller, request.clone()).await?;
            if reply.tag.is_empty() {
                let message = format!(
                    "view {} cannot be watched, because this API key may not see payloads",
                    request.name
                );
                return Err(refused("HF3002", message));
            }
            let has_changed = reply.tag != request.after;
            reply.found &= has_changed;
            if reply.found || reply.ended {
                caller.payloads().decode(&mut reply.value);
                return Ok(reply);
            }
            if !has_changed {
                pause_after(began).await;
            }
            request.after = reply.tag;
        }
    })
}
