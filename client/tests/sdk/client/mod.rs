//! A client that calls scripted nodes.

mod changes;
mod connections;
mod keys;
mod leaders;
mod requests;
mod results;
mod starts;

use std::{sync::atomic::Ordering, time::Duration};

use holdfast::{Client, ClientError, Ended, RunError, Signal, Status, View, Workflow, wire};
use tonic::Code;

use crate::support::{Node, coded, led_at, led_by, not_leader};

const ORDER: Workflow<String, String> = Workflow::new("order");
const APPROVAL: Signal<bool> = Signal::new("approval");
const STAGE: View<String> = View::new("stage");

fn started() -> wire::StartReply {
    wire::StartReply {
        created: true,
        ..Default::default()
    }
}

/// The description of a run with this status, with an output, a failure and a reason.
fn run_with(status: wire::RunStatus) -> wire::GetReply {
    let summary = wire::RunSummary {
        status: status.into(),
        ..Default::default()
    };
    wire::GetReply {
        run: Some(wire::RunDescription {
            summary: Some(summary),
            output: r#""shipped""#.into(),
            failure: Some(wire::Failure {
                code: "CARD_DECLINED".to_owned(),
                message: "no money".to_owned(),
            }),
            reason: "a drill".to_owned(),
            ..Default::default()
        }),
        ..Default::default()
    }
}

async fn start(client: &Client, id: &str) -> Result<holdfast::Run<String>, ClientError> {
    client.start(ORDER, id, "1".to_owned()).await
}
