//! Lets a node make a backup, for `holdfast backup create` and for benchmarks.

use holdfast::{Client, wire};

use crate::{output::Failure, progress::Progress, words::size};

/// Makes a backup, and waits for its end.
pub async fn create(
    client: &Client,
    to: String,
    node: u64,
) -> Result<wire::CreateBackupReply, Failure> {
    let progress = Progress::spinner("making a backup");
    let mut request = wire::CreateBackupRequest {
        to,
        request_id: Client::request_id(),
        node,
    };
    loop {
        let reply = client.create_backup(request.clone()).await?;
        if reply.done {
            return Ok(reply);
        }
        request.node = reply.node;
        progress.set_message(format!(
            "node {} makes a backup: {}",
            reply.node,
            part(reply.done_bytes, reply.total_bytes)
        ));
    }
}

/// How much of a backup is done, such as `1.2 GB of 5.1 GB`.
pub fn part(done: u64, total: u64) -> String {
    match total {
        0 => "preparing".to_owned(),
        total => format!("{} of {}", size(done), size(total)),
    }
}
