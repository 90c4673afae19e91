//! `Pipe`: the frames between the host and its guest, with which each of them calls the other.
//!
//! Invariant: reading never waits for writing. Otherwise two programs that write to full pipes would wait for each
//! other forever.

use std::{
    collections::HashMap,
    fs::File,
    io,
    os::fd::AsFd,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::{
    io::{AsyncRead, AsyncReadExt, BufReader},
    net::unix::pipe::Receiver,
};

use super::{
    error::{Answer, CallError},
    output::Output,
};

/// The size of the buffer of a pipe in Linux.
pub(super) const BUFFER_BYTES: usize = 64 * 1024;

type OnAnswer = Box<dyn FnOnce(Answer) + Send>;

#[derive(Clone, Copy)]
pub(super) enum Channel {
    /// Stdin and stdout.
    Main,
    /// The same as `Main`, unless the guest has opened a second channel.
    Watchdog,
}

pub(crate) struct Pipe {
    output: Arc<Output>,
    watchdog_output: OnceLock<Arc<Output>>,
    /// The calls that the guest has not answered, by their ids.
    open_calls: Mutex<HashMap<u64, OnAnswer>>,
    last_id: AtomicU64,
}

/// A call, a call without an id that needs no answer, or an answer.
#[derive(Serialize, Deserialize)]
struct Frame<C> {
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    call: Option<C>,
    #[serde(skip_serializing_if = "Option::is_none")]
    answer: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<CallError>,
    /// In the answer to a step: whether the attempt has read its idempotency key.
    #[serde(default, skip_serializing)]
    read_key: bool,
}

impl Pipe {
    /// Writes to stdout, with a task on the current runtime.
    pub(super) fn open() -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self {
            output: Output::start(io::stdout().as_fd().try_clone_to_owned()?)?,
            watchdog_output: OnceLock::new(),
            open_calls: Mutex::default(),
            last_id: AtomicU64::new(0),
        }))
    }

    pub(super) fn add_watchdog(&self, socket: &impl AsFd) -> io::Result<()> {
        let output = Output::start(socket.as_fd().try_clone_to_owned()?)?;
        let added = self.watchdog_output.set(output);
        added.map_err(|_| io::Error::other("a guest has only one watchdog"))
    }

    /// Writes the frames so far without the loop, as far as the guest has room for them.
    pub(super) fn flush(&self) {
        self.output.flush();
        if let Some(output) = self.watchdog_output.get() {
            output.flush();
        }
    }

    /// A number that no other call or function has.
    pub(crate) fn new_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Calls the guest. `on_answer` runs on the loop, and must not wait.
    pub(crate) fn call(
        &self,
        id: u64,
        call: &impl Serialize,
        on_answer: impl FnOnce(Answer) + Send + 'static,
    ) {
        self.call_on(Channel::Main, id, call, on_answer);
    }

    /// The guest may answer on either channel, and its first answer counts.
    pub(super) fn call_on(
        &self,
        channel: Channel,
        id: u64,
        call: &impl Serialize,
        on_answer: impl FnOnce(Answer) + Send + 'static,
    ) {
        self.open_calls.lock().insert(id, Box::new(on_answer));
        self.send(channel, Some(id), Some(call), None);
    }

    pub(crate) fn notify(&self, call: &impl Serialize) {
        self.send(Channel::Main, None, Some(call), None);
    }

    pub(super) fn notify_watchdog(&self, call: &impl Serialize) {
        self.send(Channel::Watchdog, None, Some(call), None);
    }

    /// The call keeps its place among the other frames, and also reaches a guest that does not read them.
    pub(super) fn notify_both(&self, call: &impl Serialize) {
        self.notify(call);
        if self.watchdog_output.get().is_some() {
            self.notify_watchdog(call);
        }
    }

    pub(super) fn answer(&self, channel: Channel, id: u64, answer: Answer) {
        self.send(channel, Some(id), None::<()>, Some(answer));
    }

    fn output_of(&self, channel: Channel) -> &Output {
        match channel {
            Channel::Main => &self.output,
            Channel::Watchdog => self.watchdog_output.get().unwrap_or(&self.output),
        }
    }

    fn send(
        &self,
        channel: Channel,
        id: Option<u64>,
        call: Option<impl Serialize>,
        answer: Option<Answer>,
    ) {
        let (answer, error) = match answer.transpose() {
            Ok(answer) => (answer, None),
            Err(error) => (None, Some(error)),
        };
        let frame = Frame {
            id,
            call,
            answer,
            error,
            read_key: false,
        };
        let json = serde_json::to_vec(&frame).expect("frames are always JSON");
        self.output_of(channel).send(&json);
    }

    /// Reads a channel to its end, and passes each call of the guest on.
    pub(super) async fn read(
        &self,
        input: impl AsyncRead + Unpin,
        on_read_key: impl Fn(u64),
        on_call: impl Fn(u64, Box<RawValue>),
    ) -> io::Result<()> {
        let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
        while let Some(json) = read_frame(&mut input).await {
            let frame: Frame<Box<RawValue>> = serde_json::from_slice(&json)?;
            let id = frame.id.ok_or_else(|| io::Error::other("it has no id"))?;
            if let Some(call) = frame.call {
                on_call(id, call);
                continue;
            }
            if frame.read_key {
                on_read_key(id);
            }
            let on_answer = self.open_calls.lock().remove(&id);
            let answer = frame.answer.unwrap_or_else(|| RawValue::NULL.to_owned());
            if let Some(on_answer) = on_answer {
                on_answer(frame.error.map_or(Ok(answer), Err));
            }
        }
        Ok(())
    }
}

/// Tokio's own stdin would read on another thread.
pub(super) fn stdin() -> io::Result<Box<dyn AsyncRead + Unpin>> {
    let stdin = io::stdin().as_fd().try_clone_to_owned()?;
    rustix::io::ioctl_fionbio(&stdin, true)?;
    // Node.js passes a socket, which is read like a pipe. The system cannot wait for a file, such as /dev/null.
    Ok(
        match Receiver::from_owned_fd_unchecked(stdin.try_clone()?) {
            Ok(pipe) => Box::new(pipe),
            Err(_) => Box::new(tokio::fs::File::from_std(File::from(stdin))),
        },
    )
}

/// None: the guest has ended, maybe in the middle of a frame.
async fn read_frame(input: &mut (impl AsyncRead + Unpin)) -> Option<Vec<u8>> {
    let length = input.read_u32().await.ok()? as usize;
    let mut json = Vec::with_capacity(length.min(BUFFER_BYTES));
    let read = input.take(length as u64).read_to_end(&mut json).await;
    (read.ok()? == length).then_some(json)
}
