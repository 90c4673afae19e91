//! Messages between the threads of a worker: to the work streams, and to the driver thread.

use std::{collections::HashMap, sync::Arc};

use foldhash::fast::RandomState;
use holdfast_proto::v1;
use tokio::sync::{mpsc, oneshot};

use super::stream_message::StreamMessage;

/// A run, with the number of its partition.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct RunKey {
    pub(crate) partition: u32,
    pub(crate) run: String,
}

impl RunKey {
    pub(crate) fn new(partition: u32, run: String) -> Self {
        Self { partition, run }
    }
}

/// A value for each run.
pub(super) type ByRun<T> = HashMap<RunKey, T, RandomState>;

/// A message to the work stream of a partition. Its payloads are encoded already: a codec may take long, and the thread
/// of the streams has to send heartbeats.
pub(crate) enum ToNode {
    /// Sent only if the stream is open. The sender keeps everything that must not be lost.
    Message(StreamMessage),
    /// The result of an attempt that the node assigned. The stream keeps it until the node has answered.
    Report(v1::Report),
    /// The progress of an attempt. The stream keeps the newest one, and sends it again after a reconnect.
    Progress(v1::Progress),
    /// A value that a step saves. The stream keeps it until the node has answered, and passes the answer on.
    Save(v1::Save, oneshot::Sender<v1::Saved>),
    /// A batch that a step emits. The stream treats it like a saved value.
    Emit(v1::Emit, oneshot::Sender<v1::Saved>),
    /// The driver thread needs the whole journal of a run.
    NeedJournal(v1::NeedJournal),
    /// This worker does not drive a run any more, and has room for another one. The number is the fence of the lease.
    ///
    /// If a message returns the lease, this one comes before it. A `Hello` in between then does not name the run, and
    /// the node sends the run again if the other message is lost.
    DriveEnded(u64),
    /// The worker has dropped a suspended function that it drove last under this fence. The node learns it with the
    /// next credit.
    Forgotten(u64),
}

/// Sends messages to the work streams of all partitions.
#[derive(Clone)]
pub(crate) struct NodeSender(Arc<Vec<mpsc::UnboundedSender<ToNode>>>);

impl NodeSender {
    /// Creates the sender, and one receiver for each partition.
    pub(crate) fn new(partitions: u32) -> (Self, Vec<mpsc::UnboundedReceiver<ToNode>>) {
        let (senders, receivers) = (0..partitions).map(|_| mpsc::unbounded_channel()).unzip();
        (Self(Arc::new(senders)), receivers)
    }

    /// Never blocks. The credit that the worker gives to nodes limits how much can be queued.
    pub(crate) fn send(&self, partition: u32, message: ToNode) {
        if let Some(sender) = self.0.get(partition as usize - 1) {
            drop(sender.send(message)); // fails only after the worker has shut down
        }
    }
}

/// The granted steps that a driver does not start, because its worker shuts down. Other workers execute them.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LeftSteps {
    #[default]
    None,
    /// The items of maps, of which there may be a great many.
    Items,
    /// Also the steps that would begin beside others of their run. With a capacity, many of them may have waited for room.
    Parallel,
    /// Everything, because the worker has stopped its steps, or because a step of the run has handed itself over.
    All,
}

/// A message to the driver thread, which decodes the payloads. A number is that of the partition.
pub(crate) enum ToDriver {
    /// A run to drive. A long journal comes in several messages.
    Drive(u32, v1::Drive),
    /// Events and grants for a run that is driven here.
    News(u32, v1::News),
    /// The answer to an Advance.
    Advanced(u32, v1::Advanced),
    /// The result of a step that ran on this worker.
    StepResult(RunKey, v1::StepResult),
    /// The guest that executes the function of this run has answered.
    Turned(RunKey),
    /// The node has ended the lease on a run, or on one of its steps.
    Stop(u32, v1::Stop),
    /// The node wants to know when the attempt with this fence has stopped. The driver thread passes this on, because it
    /// could start the attempt until it has handled the `Stop` before.
    ConfirmStop(u32, u64),
    /// The work stream is open again. Every Advance without an answer is sent again.
    Resend(u32),
    /// The session has ended, and its runs belong to other workers.
    SessionEnded(u32),
    /// Asks for an answer once all earlier messages have been handled.
    CatchUp(oneshot::Sender<()>),
    /// The worker shuts down, and does not start these steps any more.
    Leave(LeftSteps),
    /// Asks for an answer once nodes have recorded the results of all steps. It is `false` if some results were dropped
    /// together with their runs, so that a node may still have leases on steps that have begun.
    Flush(oneshot::Sender<bool>),
}

/// Sends messages to the driver thread.
#[derive(Clone)]
pub(crate) struct DriverSender(mpsc::UnboundedSender<ToDriver>);

impl DriverSender {
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<ToDriver>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (Self(sender), receiver)
    }

    pub(crate) fn send(&self, message: ToDriver) {
        drop(self.0.send(message)); // the driver thread ends only when all senders are dropped
    }
}
