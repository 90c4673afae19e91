//! Opens a work stream: introduces this worker to a node, and continues or begins its session.

use std::time::Duration;

use futures::FutureExt;
use holdfast_proto::{
    LARGE_MESSAGE_BYTES_MAX,
    v1::{self, from_worker::Message as FromWorker, to_worker::Message as ToWorker},
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming, client::Grpc, codegen::http::uri::PathAndQuery};
use tonic_types::StatusExt;

use super::{
    GOODBYE_WITHIN, PartitionStream, address_of,
    open_stream::{OpenStream, PATIENCE_MIN},
    route::Route,
};
use crate::{
    call::{self, Caller},
    error::ClientError,
    notice,
    worker::{
        intake::RUNS_MAX,
        messages::ToDriver,
        replay_requests::IncompleteReplays,
        stream_message::{StreamCodec, StreamMessage},
    },
};

/// The path of the call that opens a work stream. The generated client has it too, but cannot send a `StreamMessage`.
const ATTACH: &str = "/holdfast.v1.Work/Attach";
/// The number of messages that wait for the connection.
const OUT_MAX: usize = 4_096;
/// While a node does not answer a `Hello`, the worker asks this often whether another one leads.
const ASK_FOR_LEADER_EVERY: Duration = Duration::from_secs(1);
/// How long the leader may take to answer. A busy one still commits each `Hello` that a worker has given up, so to
/// repeat it adds to the load. Keep-alives notice a dead node much earlier.
const WELCOME_WITHIN: Duration = Duration::from_secs(8);
/// On an indirect route, the leader may take this many times as long as the first sign of life, because it has to commit.
const WELCOME_FACTOR: u32 = 3;

/// How the attempt to open a stream has ended.
pub(super) enum Attached {
    Open(Box<OpenStream>),
    /// Another node leads the partition. Its address may not be known.
    Moved(Option<String>),
    /// No node has answered, for this reason.
    Unreachable(String),
    Refused(v1::Refused),
}

impl Attached {
    fn timed_out() -> Self {
        Self::Unreachable("the node there does not answer".to_owned())
    }
}

enum NoAnswer {
    NoConnection(ClientError),
    Failed(Status),
    TimedOut,
}

/// The first message of a node, and the others.
type Answer = (Option<v1::ToWorker>, Streaming<v1::ToWorker>);

impl PartitionStream {
    /// Connects to a node and introduces this worker.
    pub(super) async fn attach(&mut self, route: &Route) -> Result<Attached, String> {
        let address = route.address();
        let (out, outgoing) = mpsc::channel::<StreamMessage>(OUT_MAX);
        let hello_sent_at = Instant::now();
        let hello = self.hello(route);
        let credit = self.remaining_credit(&hello);
        out.try_send(FromWorker::Hello(hello).into())
            .map_err(|_| "the queue of a new stream is full".to_owned())?;
        let closed = self.closed.cancelled().then(|()| sleep(GOODBYE_WITHIN));
        let answer = tokio::select! {
            biased;
            answer = open(&self.caller, route, outgoing) => answer,
            leader = other_leader(&self.caller, self.partition, address), if route.is_direct() => {
                return Ok(Attached::Moved(Some(leader)));
            }
            leader = Box::pin(self.caller.successor_of_unfit(self.partition, address)), if route.is_direct() && self.session != 0 => {
                return Ok(Attached::Moved(Some(leader)));
            }
            () = closed => return Ok(Attached::timed_out()),
        };
        let (first, replies) = match answer {
            Ok(answer) => answer,
            Err(NoAnswer::Failed(status)) => return failure_of(address, &status),
            Err(NoAnswer::NoConnection(cause)) => {
                return Ok(Attached::Unreachable(cause.to_string()));
            }
            Err(NoAnswer::TimedOut) => return Ok(Attached::timed_out()),
        };
        match first.and_then(|reply| reply.message) {
            Some(ToWorker::Welcome(welcome)) => {
                let streams = (out, replies);
                let mut stream = OpenStream::new(&welcome, streams, hello_sent_at, credit);
                stream.is_direct &= route.is_direct() || self.caller.is_advertised(address);
                self.begin_intake(&mut stream);
                self.start_session(&welcome, &stream);
                Ok(Attached::Open(Box::new(stream)))
            }
            Some(ToWorker::Moved(moved)) => Ok(Attached::Moved(address_of(moved))),
            Some(ToWorker::SessionEnded(ended)) => {
                self.end_session(&ended.why);
                Err("the session has ended".to_owned())
            }
            Some(ToWorker::Refused(refusal)) => Ok(Attached::Refused(refusal)),
            other => Err(format!("the node answered {other:?} instead of Welcome")),
        }
    }

    fn hello(&self, route: &Route) -> v1::Hello {
        // The address of the leader may lead to another node from here, which then has to forward as well.
        let except_to = self.caller.reached_besides(route.address());
        v1::Hello {
            forwarding: Some(v1::Forwarding { except_to }),
            partition: self.partition,
            session: self.session,
            runs: self.held_runs.list(),
            held_steps: self.executor.held_steps(self.partition),
            accepts_parts: true,
            share: self
                .shares
                .as_ref()
                .map(|shares| shares.lock().of(self.partition)),
            ..self.registry.hello()
        }
    }

    /// The number of runs and steps that the node may assign in addition to those that the worker holds already.
    fn remaining_credit(&self, hello: &v1::Hello) -> v1::Credit {
        let (runs, steps) = (hello.runs.len() as u64, hello.held_steps.len() as u64);
        v1::Credit {
            drives: self
                .registry
                .fixed_credit
                .unwrap_or(RUNS_MAX)
                .saturating_sub(runs),
            steps: self.registry.step_credit().saturating_sub(steps),
            forgotten_fence: self.forgotten,
            ..v1::Credit::default()
        }
    }

    fn start_session(&mut self, welcome: &v1::Welcome, stream: &OpenStream) {
        for warning in &welcome.warnings {
            notice::warning(warning);
        }
        self.registry.note_attached(self.partition);
        self.session = welcome.session;
        self.replays = IncompleteReplays::default(); // another node may use the same numbers
        self.drivers.send(ToDriver::Resend(self.partition));
        self.renew_leases(stream);
    }
}

/// Opens a stream with these messages, and waits for the first answer.
async fn open(
    caller: &Caller,
    route: &Route,
    outgoing: mpsc::Receiver<StreamMessage>,
) -> Result<Answer, NoAnswer> {
    let (channel, patience) = match route {
        Route::Direct(address) => (caller.channel(address).await, WELCOME_WITHIN),
        Route::Indirect {
            address, patience, ..
        } => {
            let patience = WELCOME_WITHIN.min(*patience);
            let connected = timeout(patience, caller.new_channel(address)).await;
            (connected.map_err(|_| NoAnswer::TimedOut)?, patience)
        }
    };
    let channel = channel.map_err(NoAnswer::NoConnection)?;
    let mut grpc = Grpc::new(channel).max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX);
    let request = caller.request(ReceiverStream::new(outgoing));
    let headers = async {
        let ready = grpc.ready().await;
        ready.map_err(|cause| Status::unknown(format!("no connection: {cause}")))?;
        let path = PathAndQuery::from_static(ATTACH);
        grpc.streaming(request, path, StreamCodec).await
    };
    let mut replies = within(patience, headers).await?.into_inner();
    let first = within(
        WELCOME_WITHIN.min(patience.max(PATIENCE_MIN) * WELCOME_FACTOR),
        replies.message(),
    )
    .await?;
    Ok((first, replies))
}

async fn within<T>(
    patience: Duration,
    answer: impl Future<Output = Result<T, Status>>,
) -> Result<T, NoAnswer> {
    let answer = timeout(patience, answer).await;
    answer
        .map_err(|_| NoAnswer::TimedOut)?
        .map_err(NoAnswer::Failed)
}

/// Waits until the nodes name another leader than the one at this address.
async fn other_leader(caller: &Caller, partition: u32, address: &str) -> String {
    loop {
        sleep(ASK_FOR_LEADER_EVERY).await;
        let leader = caller.newest_leader(partition).await;
        if let Some(other) = leader.filter(|leader| leader != address) {
            return other;
        }
    }
}

/// Why a stream could not be opened: the node has refused the API key, no node has answered at this address, or
/// something else is wrong.
fn failure_of(address: &str, status: &Status) -> Result<Attached, String> {
    let info = status.get_details_error_info();
    if matches!(
        status.code(),
        Code::Unauthenticated | Code::PermissionDenied
    ) {
        return Ok(Attached::Refused(v1::Refused {
            code: info.map_or_default(|info| info.reason),
            message: status.message().to_owned(),
        }));
    }
    match call::error_of(address, status) {
        ClientError::Unavailable(reason) if info.is_none() => Ok(Attached::Unreachable(reason)),
        error => Err(error.to_string()),
    }
}
