//! `Pipe`: the frames between the host and its guest, with which each of them calls the other.
//!
//! Invariant: the thread that reads never waits for the one that writes. Otherwise two programs that write to full pipes
//! would wait for each other forever.

use std::{
    collections::HashMap,
    fs::File,
    io::{self, BufReader, BufWriter, Read, Write},
    os::fd::AsFd,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc::{Receiver, Sender, channel},
    },
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::error::{Answer, CallError};

/// The size of the buffer of a pipe in Linux.
const BUFFER_BYTES: usize = 64 * 1024;

type OnAnswer = Box<dyn FnOnce(Answer) + Send>;

pub(crate) struct Pipe {
    unsent: Sender<Vec<u8>>,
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
    /// Starts the thread that writes to stdout.
    pub(super) fn open() -> Arc<Self> {
        let (unsent, frames) = channel();
        // If it fails, the guest has ended, and `read` notices that.
        std::thread::spawn(move || write_frames(&frames));
        Arc::new(Self {
            unsent,
            open_calls: Mutex::default(),
            last_id: AtomicU64::new(0),
        })
    }

    /// A number that no other call or function has.
    pub(crate) fn new_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Calls the guest. `on_answer` runs on the thread that reads, and must not wait.
    pub(crate) fn call(
        &self,
        id: u64,
        call: &impl Serialize,
        on_answer: impl FnOnce(Answer) + Send + 'static,
    ) {
        self.open_calls.lock().insert(id, Box::new(on_answer));
        self.send(Some(id), Some(call), None);
    }

    pub(crate) fn notify(&self, call: &impl Serialize) {
        self.send(None, Some(call), None);
    }

    pub(super) fn answer(&self, id: u64, answer: Answer) {
        self.send(Some(id), None::<()>, Some(answer));
    }

    fn send(&self, id: Option<u64>, call: Option<impl Serialize>, answer: Option<Answer>) {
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
        assert!(
            u32::try_from(json.len()).is_ok(),
            "a message to the guest has more than 4 GiB"
        );
        drop(self.unsent.send(json)); // the guest may have ended
    }

    /// Reads stdin to its end, and passes each call of the guest on.
    pub(super) fn read(
        &self,
        on_read_key: impl Fn(u64),
        on_call: impl Fn(u64, Box<RawValue>),
    ) -> io::Result<()> {
        let mut input = BufReader::with_capacity(BUFFER_BYTES, io::stdin().lock());
        while let Some(json) = read_frame(&mut input) {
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

/// None: the guest has ended, maybe in the middle of a frame.
fn read_frame(input: &mut impl Read) -> Option<Vec<u8>> {
    let mut length = [0; 4];
    input.read_exact(&mut length).ok()?;
    let length = u32::from_be_bytes(length) as usize;
    let mut json = Vec::with_capacity(length.min(BUFFER_BYTES));
    let read = input.take(length as u64).read_to_end(&mut json).ok()?;
    (read == length).then_some(json)
}

/// Writes frames that are waiting together.
fn write_frames(frames: &Receiver<Vec<u8>>) -> io::Result<()> {
    // `Stdout` would look for the ends of lines.
    let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    let mut output = BufWriter::with_capacity(BUFFER_BYTES, stdout);
    while let Ok(first) = frames.recv() {
        for json in std::iter::once(first).chain(frames.try_iter()) {
            let length = u32::try_from(json.len()).map_err(io::Error::other)?;
            output.write_all(&length.to_be_bytes())?;
            output.write_all(&json)?;
        }
        output.flush()?;
    }
    Ok(())
}
