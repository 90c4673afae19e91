//! Sends a stream as server-sent events, in the form of Durable Streams and with the IDs that an `EventSource` needs.
//!
//! Only a `control` event with `streamClosed` means the end. After any other close, the reader connects again.

use std::{convert::Infallible, fmt::Write, sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::{MatchedPath, Request},
    http::{HeaderMap, header},
    response::{IntoResponse, Response},
};
use futures::{StreamExt, stream};
use serde::Serialize;
use tokio::time::Instant;

use holdfast_proto::{resources::streams::Batch, v1};

use super::{
    reader::Reader,
    routes::{COMMON_HEADERS, READ_ROUTE, next_cursor},
};
use crate::{api::http::Http, stop::stopped};

const CONTENT_TYPE: &str = "text/event-stream";
/// Proxies close silent connections.
const COMMENT_INTERVAL: Duration = Duration::from_secs(15);
/// A browser waits this many milliseconds before it connects again.
const RETRY: &str = "retry: 500\n";
/// The ID of the last event ends with this. So a reader that has all batches still gets that event.
const END_MARK: &str = ".end";

/// The ID of the last event that a browser has got before it connected again.
pub(super) enum LastEvent<'a> {
    Position(&'a str),
    End,
}

impl<'a> LastEvent<'a> {
    pub(super) fn of(headers: &'a HeaderMap) -> Option<Self> {
        match headers.get("last-event-id")?.to_str().ok()? {
            "" => None,
            id if id.ends_with(END_MARK) => Some(Self::End),
            id => Some(Self::Position(id)),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Control<'a> {
    stream_next_offset: &'a str,
    stream_cursor: &'a str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    up_to_date: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    stream_closed: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
}

/// Sends the first page, and then reads the next one whenever the connection has room.
pub(super) fn follow(
    http: Arc<Http>,
    reader: Reader,
    first: v1::ReadStreamReply,
    cursor: Option<&str>,
) -> Response {
    let cursor = next_cursor(cursor, http.api.clock.wall_ms());
    let reader = (!first.ended).then_some(reader);
    let first = format!("{RETRY}{}", events(first, &cursor));
    let rest = stream::unfold(reader, move |reader| {
        let (mut stop, cursor) = (http.stop.clone(), cursor.clone());
        async move {
            let mut reader = reader?;
            let page = tokio::select! {
                biased;
                () = stopped(&mut stop) => return None,
                // The next request of the reader gets an error that lasts.
                page = reader.next(Some(Instant::now() + COMMENT_INTERVAL)) => page.ok()?,
            };
            if page.batches.is_empty() && !page.ended {
                return Some((": still here\n\n".to_owned(), Some(reader)));
            }
            let reader = (!page.ended).then_some(reader);
            Some((events(page, &cursor), reader))
        }
    });
    let texts = stream::iter([first]).chain(rest).map(Ok::<_, Infallible>);
    response(Body::from_stream(texts))
}

/// Both events are one text, because clients of Durable Streams repeat batches whose `control` event they have missed.
fn events(page: v1::ReadStreamReply, cursor: &str) -> String {
    let (mut text, next) = (String::new(), &page.next);
    if !page.batches.is_empty() {
        let batches: Vec<Batch> = page.batches.into_iter().map(Batch::from).collect();
        let batches = serde_json::to_string(&batches).expect("batches have a JSON form");
        // Pieces keep the spelling of their worker. In JSON, a line can end only where a space can stand.
        let batches = batches.replace(['\n', '\r'], " ");
        let _ = write!(text, "event: data\nid: {next}\ndata: {batches}\n\n"); // writing to a String cannot fail
    }
    let control = Control {
        stream_next_offset: next,
        stream_cursor: cursor,
        up_to_date: page.up_to_date,
        stream_closed: page.ended,
        truncated: page.truncated,
    };
    let control = serde_json::to_string(&control).expect("plain values have a JSON form");
    let mark = if page.ended { END_MARK } else { "" };
    let _ = write!(
        text,
        "event: control\nid: {next}{mark}\ndata: {control}\n\n"
    );
    text
}

fn response(body: Body) -> Response {
    // Without the second header, nginx holds events back until its buffer is full.
    let headers = [("content-type", CONTENT_TYPE), ("x-accel-buffering", "no")];
    (COMMON_HEADERS, headers, body).into_response()
}

/// Whether a request reads a stream, and accepts only events.
pub(crate) fn is_from_event_source(request: &Request) -> bool {
    let accepted = request.headers().get(header::ACCEPT);
    let route = || request.extensions().get::<MatchedPath>();
    accepted.is_some_and(|accepted| accepted == CONTENT_TYPE)
        && route().is_some_and(|route| route.as_str() == READ_ROUTE)
}

/// What an `EventSource` gets instead of the status 503, at which it would give up.
pub(crate) fn reconnect() -> Response {
    let text = format!("{RETRY}: this node cannot read the stream now; connect again\n\n");
    response(text.into())
}
