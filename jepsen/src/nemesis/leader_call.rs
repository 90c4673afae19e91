//! Calls to the leader that are repeated until it answers, for faults that change the cluster as an operator does.

use std::time::{Duration, Instant};

use tonic::{Code, Status};

use crate::load::NodeClient;
use crate::run::Testbed;

/// Another fault may prevent answers for some of this time.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(40);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Makes a call to the leader, until it succeeds or its content is refused. The call has to be safe to
/// repeat.
pub(super) async fn call_leader<R: Clone, T, F: Future<Output = Result<T, Status>>>(
    testbed: &Testbed,
    request: R,
    call: impl Fn(NodeClient, R) -> F,
) -> Result<T, String> {
    let deadline = Instant::now() + ANSWER_TIMEOUT;
    loop {
        let error = match testbed.leader(1).await {
            None => "there is no leader".to_owned(),
            Some(leader) => match call(leader.member.client.clone(), request.clone()).await {
                Ok(reply) => return Ok(reply),
                Err(status) if status.code() == Code::InvalidArgument => {
                    return Err(status.message().to_owned());
                }
                Err(status) => status.message().to_owned(),
            },
        };
        if Instant::now() > deadline {
            return Err(error);
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}
