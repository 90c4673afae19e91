//! `holdfast run requests` and `run withdraw --name`: show and clear the queue of a run.

use holdfast::{Client, wire};
use holdfast_proto::resources::requests::{PendingRequest, WithdrawnRequests};

use crate::{
    output::{self, Failure, Format},
    words,
};

const HEADER: [&str; 3] = ["REQUEST", "NAME", "STATE"];

pub(super) async fn list(client: &Client, run: &str, format: Format) -> Result<(), Failure> {
    let request = wire::ListRequestsRequest {
        run_id: run.to_owned(),
    };
    let requests = client.list_requests(request).await?.requests;
    output::print_resources::<PendingRequest, _>(format, &HEADER, &requests, cells);
    Ok(())
}

fn cells(request: &wire::PendingRequest) -> Vec<String> {
    let state = if request.ignored {
        "queued, but the run waits for other names"
    } else if request.state() == wire::RequestState::Queued {
        "queued"
    } else {
        "received"
    };
    vec![
        request.request_id.clone(),
        request.name.clone(),
        state.to_owned(),
    ]
}

pub(super) async fn withdraw(
    client: &Client,
    run: &str,
    name: &str,
    format: Format,
) -> Result<(), Failure> {
    let request = wire::WithdrawQueuedRequest {
        run_id: run.to_owned(),
        name: name.to_owned(),
    };
    let withdrawn = client.withdraw_queued(request).await?.withdrawn;
    if format != Format::Table {
        output::print_item(format, run, &WithdrawnRequests { withdrawn });
    }
    let requests = words::count(withdrawn as usize, "request");
    output::eprint(format!(
        "Withdrew {requests} with the name {name} from run {run}"
    ));
    Ok(())
}
