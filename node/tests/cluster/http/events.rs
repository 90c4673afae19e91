//! The stream of events, which continues at any node.

use std::collections::BTreeSet;

use reqwest::{Response, StatusCode};
use serde_json::Value;

use super::{
    TestApi,
    harness::{Cluster, PATIENCE},
};
use crate::http_client;

/// Reads an event stream.
struct Events {
    response: Response,
    /// Text that has been received and not parsed yet.
    text: String,
}

#[derive(Debug, Clone, PartialEq)]
struct Event {
    id: String,
    event_type: String,
    data: Value,
}

impl Events {
    async fn open(api: &TestApi, node: usize, query: &str, last_id: Option<&str>) -> Self {
        let url = api.url(node, &format!("/api/v1/events?{query}"));
        let mut request = api.http.get(url);
        if let Some(id) = last_id {
            request = request.header("last-event-id", id);
        }
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), StatusCode::OK);
        let text = String::new();
        Self { response, text }
    }

    /// The next event. Skips `cluster.leader`, which differs between nodes.
    /// `None` if the stream has ended.
    async fn next(&mut self) -> Option<Event> {
        loop {
            while let Some((event, rest)) = self.text.split_once("\n\n") {
                let field = |name: &str| {
                    let mut lines = event.lines();
                    let value = lines.find_map(|line| line.strip_prefix(name));
                    value.unwrap_or_default().trim().to_owned()
                };
                let data = serde_json::from_str(&field("data:")).unwrap_or_default();
                let event = Event {
                    id: field("id:"),
                    event_type: field("event:"),
                    data,
                };
                self.text = rest.to_owned();
                if !["", "cluster.leader"].contains(&event.event_type.as_str()) {
                    return Some(event);
                }
            }
            let chunk = tokio::time::timeout(PATIENCE, self.response.chunk()).await;
            let chunk = chunk.expect("no event arrived").ok()??;
            self.text += std::str::from_utf8(&chunk).unwrap();
        }
    }

    /// All events up to the end of a run.
    async fn until_completed(&mut self, run: &str) -> Vec<Event> {
        let mut events = Vec::new();
        loop {
            let event = self.next().await.expect("the stream has ended");
            let is_last = event.data["run_id"] == run && event.data["status"] == "completed";
            events.push(event);
            if is_last {
                return events;
            }
        }
    }
}

pub(super) async fn events_are_filtered(api: &TestApi) {
    let position = api.get(0, "/runs").await.position;
    let query = format!("run=filter-1&types=run.status,step.attempt&from={position}");
    let mut events = Events::open(api, 1, &query, None).await;
    api.start(0, "filter-0").await.has_status(201);
    api.start(0, "filter-1").await.has_status(201);
    let events = events.until_completed("filter-1").await;
    assert_eq!(events[0].event_type, "stream.opened");
    let mut others = events[1..].iter();
    assert!(
        others.all(|event| event.data["run_id"] == "filter-1"),
        "{events:#?}"
    );
    let values = |event_type: &str, field: &str| -> Vec<&Value> {
        let matching = events.iter().filter(|event| event.event_type == event_type);
        matching.map(|event| &event.data[field]).collect()
    };
    assert_eq!(values("step.attempt", "state"), ["leased", "over"]);
    let statuses = values("run.status", "status");
    assert_eq!(*statuses.last().unwrap(), "completed", "{statuses:?}");
    for query in ["types=run.statu", "run="] {
        let refused = api.get(0, &format!("/events?{query}")).await;
        refused.has_problem(422, "HF3002");
    }
}

pub(super) async fn a_reader_that_knows_a_deleted_cluster_gets_the_current_state(api: &TestApi) {
    // `holdfast dev` begins a new log at each start, and browsers send the last ID of the old one.
    let mut events = Events::open(api, 0, "types=run.status", Some("1:99999999.3")).await;
    let first = [events.next().await.unwrap(), events.next().await.unwrap()];
    let types = first.map(|event| event.event_type);
    assert_eq!(types, ["stream.opened", "reset"]);
    api.start(1, "after-reset").await.has_status(201);
    events.until_completed("after-reset").await;
}

pub(super) async fn an_event_stream_continues_at_another_node_without_gaps_or_duplicates(
    api: &mut TestApi,
) {
    let leader = api.cluster.leader(1).await;
    let (other, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let position = api.get(third, "/runs").await.position;
    let mut first = Events::open(api, leader, "", Some(&position)).await;
    for number in 0..10 {
        let started = api.start(other, &format!("before-{number}")).await;
        started.has_status(201);
    }
    // The node dies before the reader has received all events.
    let mut events = Vec::new();
    for _ in 0..25 {
        events.push(first.next().await.unwrap());
    }
    api.cluster.nodes[leader].kill();
    api.get(other, "/runs").await.has_status(200); // a read waits for the next leader
    let last_id = events.last().unwrap().id.clone();
    let mut second = Events::open(api, other, "", Some(&last_id)).await;
    for number in 0..10 {
        start_until_accepted(api, other, &format!("after-{number}")).await;
    }
    let mut rest = second.until_completed("after-9").await;
    assert_eq!(rest.remove(0).event_type, "stream.opened");
    events.extend(rest);
    // A third node sends the same events from the beginning.
    let mut whole = Events::open(api, third, "", Some(&position)).await;
    let whole = whole.until_completed("after-9").await;
    assert_eq!(events[1..], whole[1..]);
    let ids: BTreeSet<&String> = events.iter().map(|event| &event.id).collect();
    assert_eq!(ids.len(), events.len());

    // After a restart the node has no older events, so it sends the current state instead.
    api.cluster.nodes[third].stop().await;
    api.cluster.start_again(third).await;
    let mut late = Events::open(api, third, "", Some(&position)).await;
    assert_eq!(late.next().await.unwrap().event_type, "stream.opened");
    let reset = late.next().await.unwrap();
    assert_eq!(reset.event_type, "reset");
    assert!(reset.data["overview"]["open_runs"].is_object());
    start_until_accepted(api, other, "again").await;
    while late.next().await.unwrap().data["run_id"] != "again" {}
}

/// Starts a run.
/// Repeats the request while the leader changes, because its outcome may then be unknown.
async fn start_until_accepted(api: &TestApi, node: usize, id: &str) {
    while api.start(node, id).await.status.is_server_error() {}
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stream_tells_proxies_not_to_hold_events_back() {
    let (cluster, http) = (Cluster::formed(1).await, http_client());
    let api = TestApi { cluster, http };
    let events = Events::open(&api, 0, "", None).await;
    let headers = events.response.headers();
    assert_eq!(headers["content-type"], "text/event-stream");
    assert_eq!(headers["x-accel-buffering"], "no");
}
