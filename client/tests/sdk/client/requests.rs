//! Requests, readers of streams and watches, while nodes fail.

use holdfast::{Reader, Request, RequestError, Stream, wire::RequestState};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::*;
use crate::support::{Inverted, PATIENCE, inverted};

const ADD: Request<String, u32> = Request::new("add");
const WORDS: Stream<String> = Stream::new("words");

fn with_state(state: RequestState, reply: impl Into<bytes::Bytes>) -> wire::RequestStatus {
    wire::RequestStatus {
        state: state.into(),
        reply: reply.into(),
        ..Default::default()
    }
}

fn page(positions: &[&str], next: &str) -> wire::ReadStreamReply {
    let batch = |position: &&str| wire::Batch {
        position: (*position).to_owned(),
        pieces: format!(r#"["{position}"]"#).into(),
        ..Default::default()
    };
    wire::ReadStreamReply {
        batches: positions.iter().map(batch).collect(),
        next: next.to_owned(),
        ..Default::default()
    }
}

/// Two nodes, of which the first one leads, and a client that knows both.
async fn two_nodes() -> (Node, Node, Client) {
    let (first, second) = (Node::start().await, Node::start().await);
    let addresses = [first.address.as_str(), second.address.as_str()];
    for node in [&first, &second] {
        *node.script.topology.lock() = led_by(1, &addresses);
    }
    let client = Client::connect(&addresses).await.unwrap();
    (first, second, client)
}

#[tokio::test]
async fn a_request_goes_to_the_leader_and_keeps_its_id_over_a_failover() {
    let (old, new, client) = two_nodes().await;
    old.script.sends.then(Err(led_at(&new.address)));
    old.script.replies.then(Err(led_at(&new.address)));
    let received = with_state(RequestState::Received, "");
    new.script.sends.then(Ok(received));
    let replied = with_state(RequestState::Replied, "7");
    new.script.replies.then(Ok(replied));
    let run = client.run(ORDER, "order-1");
    assert_eq!(run.request(ADD, "tea".to_owned()).await.unwrap(), 7);
    let id = &old.script.sends.requests()[0].request_id;
    assert!(!id.is_empty());
    assert_eq!(&new.script.sends.requests()[0].request_id, id);
    assert_eq!(&new.script.replies.requests()[0].request_id, id);
}

#[tokio::test]
async fn a_request_that_no_node_answers_in_time_is_pending_with_its_id() {
    let node = Node::start().await;
    let client = node.client().await;
    node.die();
    let request = client.run(ORDER, "order-1").request(ADD, "tea".to_owned());
    let outcome = request.timeout(Duration::from_millis(1)).await;
    let Err(RequestError::Pending { id, explanation }) = outcome else {
        panic!("{outcome:?}");
    };
    assert!(!id.is_empty() && explanation.contains("no node has answered"));
}

#[tokio::test]
async fn a_call_that_the_node_does_not_know_is_refused_with_the_likely_causes() {
    let node = Node::start().await;
    let run = node.client().await.run(ORDER, "order-1");
    let unknown = || tonic::Status::unimplemented("");
    node.script.sends.then(Err(unknown()));
    node.script.reads.then(Err(unknown()));
    let request = run.request(ADD, "tea".to_owned()).await.unwrap_err();
    assert!(request.to_string().contains("older release"), "{request}");
    let read = run.read(WORDS).next().await.unwrap_err();
    assert!(read.to_string().contains("older release"), "{read}");
}

#[tokio::test]
async fn a_watch_is_refused_if_the_key_may_not_see_payloads() {
    let node = Node::start().await;
    let run = node.client().await.run(ORDER, "order-1");
    node.script.views.then(Ok(wire::GetViewReply::default()));
    let watch = run.watch(STAGE).next().await.unwrap_err();
    assert!(watch.to_string().contains("may not see"), "{watch}");
}

#[tokio::test]
async fn readers_spread_over_the_nodes() {
    let (first, second, client) = two_nodes().await;
    for number in 0..16 {
        for node in [&first, &second] {
            node.script.reads.then(Ok(page(&["a"], "a")));
        }
        let run = client.run(ORDER, &format!("order-{number}"));
        run.read(WORDS).next().await.unwrap();
    }
    assert!(!first.script.reads.requests().is_empty());
    assert!(!second.script.reads.requests().is_empty());
}

#[tokio::test]
async fn a_reader_continues_at_another_node_without_a_gap_a_repeat_or_an_early_end() {
    // One of the two nodes is the one at which the run is read first.
    let (first, second, client) = two_nodes().await;
    for node in [&first, &second] {
        node.script.reads.then(Ok(page(&["a", "b"], "b")));
    }
    let mut reader = client.run(ORDER, "order-1").read(WORDS);
    let mut words = reader.next().await.unwrap().unwrap().pieces;
    assert_eq!(reader.position(), "a");
    let is_first = !first.script.reads.requests().is_empty();
    let (dying, other) = if is_first {
        (first, second)
    } else {
        (second, first)
    };
    dying.die();
    let last = wire::ReadStreamReply {
        ended: true,
        ..page(&["b", "c"], "c")
    };
    other.script.reads.then(Ok(page(&[], "a"))).then(Ok(last));
    while let Some(batch) = reader.next().await.unwrap() {
        words.extend(batch.pieces);
    }
    assert_eq!(words, ["a", "b", "c"]);
    let reads = other.script.reads.requests();
    assert!(reads.iter().all(|read| read.after == "b"), "{reads:?}");
}

type Feed = UnboundedSender<Result<wire::ReadStreamReply, tonic::Status>>;

async fn next_word(reader: &mut Reader<String>) -> String {
    let batch = tokio::time::timeout(PATIENCE, reader.next()).await.unwrap();
    batch.unwrap().unwrap().pieces.concat()
}

/// Returns a reader that has got "a" with a call, and "b" from a feed that is still open.
async fn reader_with_feed(node: &Node) -> (Reader<String>, Feed) {
    node.script.reads.then(Ok(wire::ReadStreamReply {
        up_to_date: true,
        can_follow: true,
        ..page(&["a"], "a")
    }));
    let (feed, pages) = unbounded_channel();
    let pages = UnboundedReceiverStream::new(pages);
    node.script.follows.then(Ok(Box::pin(pages)));
    feed.send(Ok(page(&[], "a"))).unwrap();
    feed.send(Ok(page(&["b"], "b"))).unwrap();
    let mut reader = node.client().await.run(ORDER, "order-1").read(WORDS);
    assert_eq!(next_word(&mut reader).await, "a");
    assert_eq!(next_word(&mut reader).await, "b");
    assert_eq!(node.script.follows.requests()[0].after, "a");
    (reader, feed)
}

#[tokio::test]
async fn a_reader_continues_with_calls_after_its_feed_has_ended_or_failed() {
    for last in [Ok(page(&[], "b")), Err(crate::support::not_leader())] {
        let node = Node::start().await;
        let (mut reader, feed) = reader_with_feed(&node).await;
        feed.send(last).unwrap();
        drop(feed);
        for word in ["c", "d"] {
            node.script.reads.then(Ok(wire::ReadStreamReply {
                up_to_date: true,
                ..page(&[word], word)
            }));
            assert_eq!(next_word(&mut reader).await, word);
        }
        assert_eq!(node.script.reads.requests()[1].after, "b");
        let follows = node.script.follows.requests();
        assert_eq!(follows.len(), 1, "no further feed was offered");
    }
}

#[tokio::test]
async fn a_reader_that_falls_behind_closes_its_feed_and_misses_nothing() {
    let node = Node::start().await;
    let (mut reader, feed) = reader_with_feed(&node).await;
    let words = ["c", "d", "e", "f", "g", "h", "i", "j", "k"];
    for word in words {
        feed.send(Ok(page(&[word], word))).unwrap();
    }
    tokio::time::timeout(PATIENCE, feed.closed()).await.unwrap();
    node.script.reads.then(Ok(page(&["k"], "k")));
    for word in words {
        assert_eq!(next_word(&mut reader).await, word);
    }
    assert_eq!(node.script.reads.requests()[1].after, "j");
}

#[tokio::test]
async fn a_reader_that_goes_back_closes_its_feed() {
    let node = Node::start().await;
    let (reader, feed) = reader_with_feed(&node).await;
    let mut reader = reader.after("a");
    tokio::time::timeout(PATIENCE, feed.closed()).await.unwrap();
    node.script.reads.then(Ok(page(&["b"], "b")));
    assert_eq!(next_word(&mut reader).await, "b");
}

#[tokio::test]
async fn a_codec_encodes_inputs_and_decodes_replies_and_batches() {
    let node = Node::start().await;
    let client = Client::builder().endpoints(&[&node.address]);
    let client = client.codec(Inverted).connect().await.unwrap();
    let replied = with_state(RequestState::Replied, inverted("7"));
    node.script.sends.then(Ok(replied));
    let start = client.start(ORDER, "order-1", "ada".to_owned());
    assert_eq!(start.request(ADD, "tea".to_owned()).await.unwrap(), 7);
    let sent = node.script.sends.requests().remove(0);
    assert_eq!(sent.input, inverted(r#""tea""#));
    assert_eq!(sent.start.unwrap().input, inverted(r#""ada""#));
    let mut encoded = page(&["a"], "a");
    encoded.batches[0].pieces = inverted(r#"["green","tea"]"#);
    node.script.reads.then(Ok(encoded));
    let batch = client.run(ORDER, "order-1").read(WORDS).next().await;
    assert_eq!(batch.unwrap().unwrap().pieces, ["green", "tea"]);
}
