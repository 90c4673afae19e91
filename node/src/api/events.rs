//! The route that streams changes as server-sent events.
//!
//! The ID of an event contains the position of its reader in every
//! partition. With it, a reader can continue after that event at any
//! node. A node that has not yet applied the position waits until it has.

pub mod cursor;
mod data;
mod filter;

use std::{
    collections::{BTreeMap, VecDeque},
    convert::Infallible,
    sync::Arc,
    time::Duration,
};

use axum::{
    extract::State,
    http::HeaderMap,
    response::{IntoResponse, Response, sse},
};
use futures::stream::{self, BoxStream, SelectAll, StreamExt};
use serde::Deserialize;
use tokio::{
    sync::OwnedSemaphorePermit,
    time::{Instant, sleep, sleep_until},
};
use tokio_stream::wrappers::WatchStream;
use utoipa::IntoParams;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{codes, resources::runs::Run, v1};
use holdfast_raft::Freshness;
use holdfast_scheduler::ids::{PartitionId, RunId};

use self::{
    cursor::{Cursor, cursor_text, parse_cursor},
    data::EventData,
    filter::{Filter, parse_types, type_of},
};
use super::{
    access::Caller,
    http::{Http, extract::Params, response::Problem},
    status,
};
use crate::{
    events::{Change, Event, EventPosition, Ring},
    partitions::Partition,
    stop::stopped,
};

/// Proxies close silent connections.
/// A comment keeps them open, and its ID updates the position of the reader.
const COMMENT_INTERVAL: Duration = Duration::from_secs(15);
/// The pause after a notification, so that a busy log does not wake a reader for each entry.
const WAKE_PAUSE: Duration = Duration::from_millis(10);
/// No node has all events since this position, so its reader gets the current state.
const BEFORE_ALL: EventPosition = EventPosition {
    index: 0,
    number: 0,
};
/// How long a browser waits before it connects again.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new().routes(routes!(events))
}

/// Which events to send.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct EventsParams {
    /// Only events of this run.
    run: Option<String>,
    /// Only events of runs of this workflow.
    workflow: Option<String>,
    /// Only events of this queue: attempts at its steps, and its workers.
    queue: Option<String>,
    /// Only events of these types, separated by commas.
    types: Option<String>,
    /// Start after this event ID or `x-holdfast-position`, or at the `oldest` event that the node has. Starts with new events by default. The header `Last-Event-ID` takes precedence.
    from: Option<String>,
}

/// Stream changes as server-sent events. The stream does not end by itself.
#[utoipa::path(
    get, path = "/events", tag = "events",
    params(EventsParams, ("Last-Event-ID" = Option<String>, Header, description = "Continue after this event, at any node.")),
    responses((status = 200, body = EventData, content_type = "text/event-stream", description = "Data of each event"))
)]
async fn events(
    State(http): State<Arc<Http>>,
    headers: HeaderMap,
    Params(params): Params<EventsParams>,
) -> Result<Response, Problem> {
    let last_id = headers.get("last-event-id").and_then(|id| id.to_str().ok());
    let last_id = last_id.filter(|id| !id.is_empty());
    let source = last_id.map_or("from", |_| "last-event-id");
    let start = match last_id.or(params.from.as_deref()) {
        None => Start::Now,
        Some("oldest") => Start::Oldest,
        Some(text) => Start::After(parse_cursor(text).ok_or_else(|| {
            Problem::field(source, "must be an event ID, a position, or `oldest`")
        })?),
    };
    let filter = Filter {
        types: parse_types(params.types.as_deref())?,
        run: params
            .run
            .map(|id| holdfast_proto::names::normalize(&id).into_owned()),
        workflow: params.workflow,
        queue: params
            .queue
            .map(|name| holdfast_proto::names::normalize(&name).into_owned()),
        caller: Caller::current(),
    };
    let reader = Reader::open(http, filter, &start)?;
    let events = stream::unfold(reader, |mut reader| async move {
        let event = reader.next().await?;
        Some((Ok::<_, Infallible>(event), reader))
    });
    // Without this header, nginx holds events back until its buffer is full.
    let unbuffered = [("x-accel-buffering", "no")];
    Ok((unbuffered, sse::Sse::new(events)).into_response())
}

enum Start {
    /// The reader gets only new events.
    Now,
    /// The reader gets all events that the node still has.
    Oldest,
    /// The reader gets the events after these positions, and only new ones of partitions that the cursor lacks.
    After(Cursor),
}

/// An open event stream of a client.
struct Reader {
    http: Arc<Http>,
    filter: Filter,
    rings: BTreeMap<u32, Arc<Ring>>,
    cursor: Cursor,
    /// Events that have not been sent yet.
    ready: VecDeque<sse::Event>,
    leaders: SelectAll<BoxStream<'static, EventData>>,
    comment_at: Instant,
    _permit: OwnedSemaphorePermit,
}

impl Drop for Reader {
    fn drop(&mut self) {
        metrics::gauge!("holdfast_sse_clients").decrement(1.0);
    }
}

impl Reader {
    fn open(http: Arc<Http>, filter: Filter, start: &Start) -> Result<Self, Problem> {
        let permit = Arc::clone(&http.event_streams).try_acquire_owned();
        let permit = permit.map_err(|_| {
            let message = "too many event streams are open at this node; use another node";
            Problem::new(codes::OVERLOADED, message).with_retry(COMMENT_INTERVAL)
        })?;
        let run = filter.run.as_deref().map(RunId::new).transpose();
        let run = run.map_err(|problem| Problem::field("run", problem.to_string()))?;
        let partitions = match run {
            Some(run) => http.api.partitions.of(&run).into_iter().collect(),
            None => http.api.partitions.all(),
        };
        if partitions.is_empty() {
            return Err(status::not_formed().into());
        }
        let rings = partitions
            .iter()
            .map(|partition| (partition.number, http.api.events.ring(partition.number)));
        let rings: BTreeMap<u32, Arc<Ring>> = rings.collect();
        let start_position = |(group, ring): (&u32, &Arc<Ring>)| {
            let position = match start {
                Start::Now => None,
                Start::Oldest => Some(ring.oldest()),
                Start::After(cursor) => cursor.get(group).copied(),
            };
            (*group, position.unwrap_or_else(|| ring.latest()))
        };
        let mut reader = Self {
            cursor: rings.iter().map(start_position).collect(),
            leaders: partitions.iter().map(known_leaders).collect(),
            http,
            filter,
            rings,
            ready: VecDeque::new(),
            comment_at: Instant::now() + COMMENT_INTERVAL,
            _permit: permit,
        };
        metrics::gauge!("holdfast_sse_clients").increment(1.0);
        let node = reader.http.node.to_string();
        let opened = EventData::Opened { node }.into_event("stream.opened");
        let opened = opened.id(reader.event_id()).retry(RECONNECT_DELAY);
        reader.ready.push_back(opened);
        Ok(reader)
    }

    fn event_id(&self) -> String {
        cursor_text(&self.cursor)
    }

    /// Waits for the next event. `None` if the node shuts down, or if its rows cannot be read.
    async fn next(&mut self) -> Option<sse::Event> {
        let http = Arc::clone(&self.http);
        let mut stop = http.stop.clone();
        loop {
            if let Some(event) = self.ready.pop_front() {
                return Some(event);
            }
            let mut changed = std::pin::pin!(http.api.events.changed());
            changed.as_mut().enable();
            if *stop.borrow() || !self.read_rings().await {
                return None;
            }
            if !self.ready.is_empty() {
                continue;
            }
            tokio::select! {
                () = stopped(&mut stop) => return None,
                Some(leader) = self.leaders.next() => {
                    self.ready.push_back(leader.into_event("cluster.leader"));
                    self.replace_unreached_positions().await;
                }
                () = sleep_until(self.comment_at) => {
                    let partitions = self.http.api.partitions.all();
                    if partitions.iter().any(|partition| partition.replica.is_left_behind()) {
                        return None; // The reader connects again, and a load balancer chooses another node.
                    }
                    self.comment_at = Instant::now() + COMMENT_INTERVAL;
                    let comment = sse::Event::default().comment("still here");
                    self.ready.push_back(comment.id(self.event_id()));
                    self.replace_unreached_positions().await;
                }
                () = changed => sleep(WAKE_PAUSE).await,
            }
        }
    }

    /// Replaces positions that the cluster has never reached, so that the reader gets the current state. They belong to another
    /// cluster, for example to one that `holdfast dev` has deleted. Otherwise the reader would get nothing until the new log is as
    /// long as the old one was.
    async fn replace_unreached_positions(&mut self) {
        let api = Arc::clone(&self.http.api);
        for (group, position) in &mut self.cursor {
            let Some(partition) = api.partitions.get(PartitionId(*group)) else {
                continue;
            };
            let applied = *partition.replica.applied().borrow();
            if position.index <= applied {
                continue;
            }
            // This node may lag behind. After the read, it has applied all that any node had applied before.
            let read = api.read(&partition, Freshness::Linear, |_| Ok(()));
            if let Ok(((), newest)) = read.await
                && newest.index < position.index
            {
                *position = BEFORE_ALL;
            }
        }
    }

    /// Reads new events from each ring. Returns `false` if the rows cannot be read.
    async fn read_rings(&mut self) -> bool {
        let groups: Vec<u32> = self.rings.keys().copied().collect();
        for group in groups {
            loop {
                let position = self.cursor[&group];
                let is_wanted = |change: &Change| self.filter.matches(change);
                let Ok((found, end)) = self.rings[&group].after(position, is_wanted) else {
                    return self.reset().await;
                };
                for event in found {
                    self.push(group, event);
                }
                self.cursor.insert(group, end);
                if end == position || !self.ready.is_empty() {
                    break;
                }
            }
        }
        true
    }

    fn push(&mut self, group: u32, event: Event) {
        let Event {
            position,
            at,
            change,
        } = event;
        self.cursor.insert(group, position);
        let event_type = type_of(&change);
        let event = EventData::new(group, change, at).into_event(event_type);
        self.ready.push_back(event.id(self.event_id()));
    }

    /// Sends the current state, because some events since the reader's position are missing.
    /// Continues with new events.
    ///
    /// Returns `false` if the rows cannot be read.
    async fn reset(&mut self) -> bool {
        let Ok((overview, positions)) = self.http.overview(Freshness::Stale).await else {
            return false;
        };
        let run = match self.filter.run.clone() {
            Some(run_id) => {
                let request = tonic::Request::new(v1::GetRequest {
                    run_id,
                    stale: true,
                    without_large: true,
                    ..v1::GetRequest::default()
                });
                let reply = self.http.runs.get(request).await.ok();
                reply.and_then(|reply| reply.into_inner().run)
            }
            None => None,
        };
        for position in positions {
            if let Some(cursor) = self.cursor.get_mut(&position.group) {
                *cursor = EventPosition::after_entry(position.index);
            }
        }
        let reset = EventData::Reset {
            node: self.http.node.to_string(),
            reason: "this node does not have all events since the requested position".to_owned(),
            overview: Box::new(overview),
            run: run.map(|run| Box::new(Run::from(run))),
        };
        let reset = reset.into_event("reset").id(self.event_id());
        self.ready.push_back(reset);
        true
    }
}

/// The leader of a partition as far as this node knows: first the current one, then each new one.
fn known_leaders(partition: &Arc<Partition>) -> BoxStream<'static, EventData> {
    let group = partition.number;
    let hints = WatchStream::new(partition.replica.watch_leader());
    let leaders = hints.map(move |hint| EventData::KnownLeader {
        partition: group,
        leader: hint.leader.map(|node| node.0.to_string()),
        term: hint.term.to_string(),
    });
    leaders.boxed()
}
