//! The routes for the streams of runs, which include the read side of the protocol Durable Streams.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{HeaderMap, HeaderValue, StatusCode},
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    resources::streams::{Batch, StreamInfo, StreamToken},
    v1,
};
use holdfast_scheduler::ids::StreamPosition;

use super::{
    event_source::{self, LastEvent},
    reader::{Offset, Reader},
};
use crate::{
    api::{
        access::stream_token::StreamName,
        http::{
            DEFAULT_WAIT, Http,
            extract::{Body, Id, IdAndName, Params, ReadParams, parse_wait},
            format::{self, TextOrLiteral},
            response::{ApiResult, JsonResponse, Problem},
        },
        waiting::deadline,
    },
    time::clock::millis,
};

/// The only route that accepts a token instead of an API key.
pub(in crate::api) const READ_ROUTE: &str = "/api/v1/runs/{id}/streams/{name}";
/// A run can be deleted, and its next generation has the same URL. So nothing may be cached.
pub(super) const COMMON_HEADERS: [(&str, &str); 2] = [
    ("cache-control", "no-store"),
    ("x-content-type-options", "nosniff"),
];
/// The protocol counts cursors in these intervals since 9 October 2024.
const CURSOR_INTERVAL_MS: u64 = 20_000;
const CURSOR_EPOCH_UNIX_MS: u64 = 1_728_432_000_000;

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(list_streams))
        .routes(routes!(read_stream, stream_tail))
        .routes(routes!(create_stream_token))
}

/// The streams to which the current generation of a run has emitted.
#[derive(Debug, Serialize, ToSchema)]
pub struct Streams {
    /// Sorted by name.
    streams: Vec<StreamInfo>,
}

/// List the streams of a run.
#[utoipa::path(get, path = "/runs/{id}/streams", tag = "streams", params(("id" = String, Path), ReadParams), responses((status = 200, body = Streams)))]
async fn list_streams(
    State(http): State<Arc<Http>>,
    Id(run_id): Id,
    Params(params): Params<ReadParams>,
) -> ApiResult<Streams> {
    let message = v1::ListStreamsRequest { run_id };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.streams.list(request.await?).await?.into_inner();
    let streams = reply.streams.into_iter().map(StreamInfo::from).collect();
    Ok(JsonResponse::new(reply.position, Streams { streams }))
}

/// How to wait for batches.
#[derive(Debug, Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Live {
    // The values of parameters are read with `_` in place of `-`.
    #[serde(alias = "long_poll")]
    LongPoll,
    Sse,
}

/// Where to read, and how.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct StreamParams {
    /// Read after this position. `-1`, the default, is before the oldest batch that is kept, and `now` after the newest.
    offset: Option<String>,
    /// `long-poll` waits for the next batch, and `sse` sends server-sent events until the stream ends. Does not wait by default.
    #[param(inline)]
    live: Option<Live>,
    /// How long a long poll waits, such as `10s`: 20 seconds by default, at most 30. A plain number is in seconds.
    wait: Option<String>,
    /// The `Stream-Cursor` of the last response. It gives each long poll another URL.
    cursor: Option<String>,
    /// A token for this stream, instead of an API key.
    #[expect(
        dead_code,
        reason = "it is checked before the request reaches its route"
    )]
    token: Option<String>,
}

/// Read a stream of a run.
#[utoipa::path(
    get, path = "/runs/{id}/streams/{name}", tag = "streams",
    params(
        ("id" = String, Path), ("name" = String, Path), StreamParams,
        ("Last-Event-ID" = Option<String>, Header, description = "Continue after this event, at any node. Takes precedence over `offset`."),
    ),
    responses(
        (
            status = 200, description = "The next batches. With `live=sse`, each event `data` has such a list, and an event `control` follows it.",
            content((Vec<Batch> = "application/json"), ("text/event-stream")),
            headers(
                ("Stream-Next-Offset" = Option<String>, description = "The `offset` of the next read"),
                ("Stream-Up-To-Date" = Option<String>, description = "`true` if the stream has no further batch at the moment"),
                ("Stream-Closed" = Option<String>, description = "`true` if it will never have one"),
                ("Stream-Cursor" = Option<String>, description = "The `cursor` of the next long poll"),
                ("X-Holdfast-Truncated" = Option<String>, description = "`true` if the read had no position, and the first batches are deleted"),
            ),
        ),
        (status = 204, description = "A long poll has got no batch, and has the same headers as with one. Or `Last-Event-ID` is that of the last event."),
        (status = 404, description = "There is no such run"),
        (status = 410, description = "Batches after this position are deleted (HF2012), or the data of the run is (HF2005)"),
        (status = 429, description = "This node has too many readers"),
    )
)]
async fn read_stream(
    State(http): State<Arc<Http>>,
    IdAndName(run_id, name): IdAndName,
    headers: HeaderMap,
    Params(params): Params<StreamParams>,
) -> Result<Response, Problem> {
    let offset = match LastEvent::of(&headers) {
        // This status makes an `EventSource` stop.
        Some(LastEvent::End) => return Ok((StatusCode::NO_CONTENT, COMMON_HEADERS).into_response()),
        Some(LastEvent::Position(id)) => parse_offset("last-event-id", id)?,
        None => parse_offset("offset", params.offset.as_deref().unwrap_or("-1"))?,
    };
    let wait = params.wait.as_deref().map(parse_wait).transpose()?;
    if wait.is_some() && !matches!(params.live, Some(Live::LongPoll)) {
        return Err(Problem::field("wait", "needs live=long-poll"));
    }
    let mut reader = open(&http, &run_id, &name, offset).await?;
    let cursor = params.cursor.as_deref();
    Ok(match params.live {
        None => page_response(reader.next(None).await?),
        Some(Live::Sse) => {
            let first = reader.next(None).await?;
            event_source::follow(http, reader, first, cursor)
        }
        Some(Live::LongPoll) => {
            let page = reader
                .next(deadline(millis(wait.unwrap_or(DEFAULT_WAIT))))
                .await?;
            let cursor = [(
                "stream-cursor",
                next_cursor(cursor, http.api.clock.wall_ms()),
            )];
            if page.batches.is_empty() {
                (
                    StatusCode::NO_CONTENT,
                    COMMON_HEADERS,
                    cursor,
                    page_headers(&page),
                )
                    .into_response()
            } else {
                (cursor, page_response(page)).into_response()
            }
        }
    })
}

/// What lets a page read the stream.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct TailParams {
    /// A token for this stream, instead of an API key.
    #[expect(
        dead_code,
        reason = "it is checked before the request reaches its route"
    )]
    token: Option<String>,
}

/// Find the newest position of a stream, and whether it has ended.
#[utoipa::path(
    head, path = "/runs/{id}/streams/{name}", tag = "streams",
    params(("id" = String, Path), ("name" = String, Path), TailParams),
    responses((
        status = 200, description = "The run exists, and so does the stream",
        headers(
            ("Stream-Next-Offset" = String, description = "The position after the newest batch"),
            ("Stream-Closed" = Option<String>, description = "`true` if the stream has ended"),
        ),
    ))
)]
async fn stream_tail(
    State(http): State<Arc<Http>>,
    IdAndName(run_id, name): IdAndName,
    Params(_): Params<TailParams>,
) -> Result<Response, Problem> {
    let mut reader = open(&http, &run_id, &name, Offset::Tail).await?;
    Ok(page_response(reader.next(None).await?))
}

async fn open(http: &Http, run_id: &str, name: &str, offset: Offset) -> Result<Reader, Problem> {
    let stream = StreamName::parse(run_id, name).map_err(about_name)?;
    Ok(Reader::open(&http.api, stream, offset).await?)
}

fn about_name(refusal: tonic::Status) -> Problem {
    Problem::from(refusal).with_field_name("stream", "name")
}

fn parse_offset(field: &str, text: &str) -> Result<Offset, Problem> {
    match text {
        "-1" => Ok(Offset::Oldest),
        "now" => Ok(Offset::Tail),
        _ => StreamPosition::parse(text)
            .map(Offset::After)
            .ok_or_else(|| {
                Problem::field(
                    field,
                    "must be -1, now, or the position of a batch or of a request",
                )
            }),
    }
}

fn page_response(page: v1::ReadStreamReply) -> Response {
    let headers = page_headers(&page);
    let batches: Vec<Batch> = page.batches.into_iter().map(Batch::from).collect();
    (
        COMMON_HEADERS,
        headers,
        JsonResponse::new(page.position, batches),
    )
        .into_response()
}

fn page_headers(page: &v1::ReadStreamReply) -> HeaderMap {
    let mut headers = HeaderMap::new();
    let next = HeaderValue::from_str(&page.next).expect("a position has only digits and letters");
    headers.insert("stream-next-offset", next);
    for (name, is_set) in [
        ("stream-up-to-date", page.up_to_date),
        ("stream-closed", page.ended),
        ("x-holdfast-truncated", page.truncated),
    ] {
        if is_set {
            headers.insert(name, HeaderValue::from_static("true"));
        }
    }
    headers
}

/// It is greater than the cursor that the client has sent, so that no cache answers its next poll with this response.
pub(super) fn next_cursor(sent: Option<&str>, now_unix_ms: u64) -> String {
    let interval = now_unix_ms.saturating_sub(CURSOR_EPOCH_UNIX_MS) / CURSOR_INTERVAL_MS;
    let sent = sent.and_then(|sent| sent.parse::<u64>().ok());
    let after_sent = sent.map_or(0, |sent| sent.saturating_add(1));
    interval.max(after_sent).to_string()
}

/// The token to create.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StreamTokenRequest {
    /// How long it is valid, such as `10m`: one hour by default, at most 24 hours.
    #[schema(value_type = Option<String>)]
    valid_for: Option<TextOrLiteral>,
}

/// Create a token with which a web page can read one stream. It ends with the API key that asks for it.
#[utoipa::path(
    post, path = "/runs/{id}/streams/{name}/token", tag = "streams",
    params(("id" = String, Path), ("name" = String, Path)),
    request_body = StreamTokenRequest,
    responses(
        (status = 200, body = StreamToken),
        (status = 403, description = "The cluster has no API keys, or this one is not meant for the workflow"),
    )
)]
async fn create_stream_token(
    State(http): State<Arc<Http>>,
    IdAndName(run_id, stream): IdAndName,
    Body(request): Body<StreamTokenRequest>,
) -> Result<Response, Problem> {
    let valid_for_ms = request.valid_for.as_deref().map(format::parse_duration);
    let valid_for_ms = match valid_for_ms.transpose() {
        Ok(Some(0)) => return Err(Problem::field("valid_for", "must be more than 0")),
        Ok(valid_for_ms) => valid_for_ms.unwrap_or_default(),
        Err(problem) => return Err(Problem::field("valid_for", problem)),
    };
    let message = v1::CreateStreamTokenRequest {
        run_id,
        stream,
        valid_for_ms,
    };
    let token = http
        .streams
        .create_token(tonic::Request::new(message))
        .await;
    let token =
        token.map_err(|error| about_name(error).with_field_name("valid_for_ms", "valid_for"))?;
    let token = JsonResponse::new(None, StreamToken::from(token.into_inner()));
    Ok((COMMON_HEADERS, token).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_follows_the_clock_and_never_repeats_that_of_the_client() {
        let now_unix_ms = CURSOR_EPOCH_UNIX_MS + 7 * CURSOR_INTERVAL_MS;
        for (sent, next) in [
            (None, "7"),
            (Some("3"), "7"),
            (Some("7"), "8"),
            (Some("x"), "7"),
        ] {
            assert_eq!(next_cursor(sent, now_unix_ms), next, "{sent:?}");
        }
    }
}
