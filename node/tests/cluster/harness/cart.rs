//! A worker that serves the workflow `cart` by itself.
//!
//! | Request | What the function does |
//! |---|---|
//! | `add` | emits the input to `added`, publishes the number of items as `count`, and replies with that number |
//! | `checkout` | refuses if the cart is empty, and otherwise replies with the number and returns |
//! | `leave` | returns without a reply |
//! | any other | never receives it |

use std::{collections::BTreeMap, time::Duration};

use holdfast_proto::v1::{
    self, from_worker::Message as From, intent::Kind, outcome, reply_intent,
    to_worker::Message as To,
};
use tokio::task::JoinHandle;

use super::{
    Cluster, Worker,
    function::{Function, emit, hello_for, receive, reply, returns},
};

/// The worker stops when this is dropped.
pub struct Carts(JoinHandle<()>);

impl Carts {
    /// The input of a cart has to be `null`.
    pub async fn serve(cluster: &Cluster) -> Self {
        let mut hello = hello_for("cart");
        hello.steps.clear();
        hello.workflows[0].input_shape = r#"{"type":["null"]}"#.into();
        Self(tokio::spawn(work(cluster.worker_with(hello).await)))
    }
}

impl Drop for Carts {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Starts a cart unless it is open.
pub fn new_cart(run: &str) -> v1::StartRequest {
    v1::StartRequest {
        workflow: "cart".into(),
        run_id: run.into(),
        input: "null".into(),
        if_ended: v1::IfEnded::NewGeneration.into(),
        ..v1::StartRequest::default()
    }
}

pub fn request(run: &str, name: &str, id: &str) -> v1::SendRequest {
    v1::SendRequest {
        run_id: run.into(),
        name: name.into(),
        request_id: id.into(),
        input: format!("{id:?}").into(),
        wait_ms: 30_000,
        start: None,
        entity: String::new(),
        sender: None,
        traceparent: String::new(),
    }
}

pub fn request_with_start(run: &str, name: &str, id: &str) -> v1::SendRequest {
    v1::SendRequest {
        start: Some(new_cart(run)),
        ..request(run, name, id)
    }
}

struct Cart {
    function: Function,
    items: u32,
    /// The receive that has no outcome yet. `None` before the first one.
    receives_at: Option<u32>,
}

async fn work(mut worker: Worker) {
    let mut carts: BTreeMap<String, Cart> = BTreeMap::new();
    let mut beats = tokio::time::interval(Duration::from_millis(worker.welcome.beat_ms));
    loop {
        let message = tokio::select! {
            message = worker.next() => message,
            _ = beats.tick() => {
                worker.beat().await;
                continue;
            }
        };
        let (run, rows) = match message {
            Some(To::Drive(drive)) => {
                let (run, rows) = (drive.run.clone(), drive.rows.clone());
                match carts.get_mut(&run) {
                    Some(cart) if cart.function.drive.generation == drive.generation => {
                        cart.function.drive = drive;
                    }
                    _ => drop(carts.insert(run.clone(), Cart::new(drive))),
                }
                (run, rows)
            }
            Some(To::Advanced(advanced)) if advanced.outcome() == v1::AdvanceOutcome::GoesOn => {
                let drive = &mut carts.get_mut(&advanced.run).unwrap().function.drive;
                drive.delivery = advanced.deliveries.last().unwrap().delivery;
                (advanced.run, advanced.deliveries)
            }
            Some(_) => continue,
            None => return,
        };
        let advance = carts.get_mut(&run).unwrap().go_on(&rows);
        worker.send(From::Advance(advance)).await;
    }
}

impl Cart {
    fn new(drive: v1::Drive) -> Self {
        Self {
            function: Function::new(drive),
            items: 0,
            receives_at: None,
        }
    }

    fn go_on(&mut self, rows: &[v1::JournalRow]) -> v1::Advance {
        let mut outcomes = rows.iter().flat_map(|row| &row.outcomes);
        let outcome = outcomes.find(|outcome| Some(outcome.entry) == self.receives_at);
        let kinds = match outcome.and_then(|outcome| outcome.kind.as_ref()) {
            Some(outcome::Kind::Request(request)) => self.handle(request),
            _ if self.receives_at.is_none() => vec![next_request()],
            _ => vec![],
        };
        let advance = self.function.next_advance(kinds);
        self.receives_at = advance
            .intents
            .last()
            .map(|last| last.entry)
            .or(self.receives_at);
        advance
    }

    fn handle(&mut self, request: &v1::ReceivedRequest) -> Vec<Kind> {
        let id = &request.request_id;
        match request.name.as_str() {
            "add" => {
                self.items += 1;
                let count = Kind::Publish(v1::PublishIntent {
                    view: "count".into(),
                    value: self.items.to_string().into(),
                });
                let pieces = format!("[{}]", String::from_utf8_lossy(&request.input));
                vec![
                    emit("added", pieces),
                    count,
                    reply(id, self.items),
                    next_request(),
                ]
            }
            "checkout" if self.items == 0 => {
                let refusal = Kind::Reply(v1::ReplyIntent {
                    request_id: id.clone(),
                    kind: Some(reply_intent::Kind::Refusal(v1::Failure {
                        code: "EMPTY".into(),
                        message: r#"the cart of "ada" is empty"#.into(),
                    })),
                });
                vec![refusal, next_request()]
            }
            "checkout" => vec![reply(id, self.items), returns()],
            _ => vec![returns()],
        }
    }
}

fn next_request() -> Kind {
    receive(&["add", "checkout", "leave"])
}
