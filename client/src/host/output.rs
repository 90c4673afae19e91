//! `Output`: writes frames to a guest, and never blocks a thread if the guest does not read.

use std::{
    collections::VecDeque,
    fs::File,
    io::{self, ErrorKind, Write},
    os::fd::OwnedFd,
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::{net::unix::pipe::Sender, sync::Notify};

use super::pipe::BUFFER_BYTES;
use crate::worker::stuck::end_process;

pub(super) struct Output {
    file: File,
    unsent: Mutex<VecDeque<u8>>,
    has_unsent: Notify,
}

impl Output {
    /// Starts the task that writes.
    pub(super) fn start(pipe: OwnedFd) -> io::Result<Arc<Self>> {
        rustix::io::ioctl_fionbio(&pipe, true)?;
        let output = Arc::new(Self {
            file: File::from(pipe),
            unsent: Mutex::default(),
            has_unsent: Notify::new(),
        });
        tokio::spawn(Arc::clone(&output).keep_writing());
        Ok(output)
    }

    /// Queues a frame. The frames of all tasks that are ready at the same time share one write.
    pub(super) fn send(&self, json: &[u8]) {
        let length = u32::try_from(json.len()).expect("a message to the guest has at most 4 GiB");
        let mut unsent = self.unsent.lock();
        let was_empty = unsent.is_empty();
        unsent.extend(length.to_be_bytes());
        unsent.extend(json);
        drop(unsent);
        if was_empty {
            self.has_unsent.notify_one();
        }
    }

    /// Writes as much as fits into the pipe now, and leaves the rest to the task.
    pub(super) fn flush(&self) {
        drop(self.write_unsent());
    }

    async fn keep_writing(self: Arc<Self>) {
        loop {
            match self.write_unsent() {
                Ok(()) => self.has_unsent.notified().await,
                Err(cause) if cause.kind() == ErrorKind::WouldBlock => {
                    if let Err(cause) = self.has_room().await {
                        end_process(&format!("the host cannot write to its guest: {cause}"));
                    }
                }
                Err(_) => return, // the guest has ended, and the reader notices that
            }
        }
    }

    /// The pipe is watched only while it is full, or each read of the guest could wake the loop.
    async fn has_room(&self) -> io::Result<()> {
        let watched = Sender::from_file_unchecked(self.file.try_clone()?)?;
        watched.writable().await
    }

    fn write_unsent(&self) -> io::Result<()> {
        let mut unsent = self.unsent.lock();
        while !unsent.is_empty() {
            let written = (&self.file).write(unsent.as_slices().0)?;
            unsent.drain(..written);
        }
        unsent.shrink_to(BUFFER_BYTES);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use tokio::{io::AsyncReadExt, net::unix::pipe::Receiver};

    use super::*;

    #[tokio::test]
    async fn a_guest_that_does_not_read_blocks_no_task_and_later_gets_all_frames_in_order() {
        let (reader, writer) = io::pipe().unwrap();
        let output = Output::start(writer.into()).unwrap();
        let frames = (0..40).map(|number| vec![number; 5_000 * usize::from(number)]);
        for frame in frames.clone() {
            output.send(&frame);
            tokio::task::yield_now().await;
        }
        let mut guest = Receiver::from_owned_fd(reader.into()).unwrap();
        for frame in frames {
            let mut read = vec![0; guest.read_u32().await.unwrap() as usize];
            guest.read_exact(&mut read).await.unwrap();
            assert_eq!(read, frame);
        }
    }

    #[tokio::test]
    async fn a_flush_reaches_the_guest_while_the_loop_is_busy() {
        let (mut guest, writer) = io::pipe().unwrap();
        rustix::io::ioctl_fionbio(&guest, true).unwrap();
        let output = Output::start(writer.into()).unwrap();
        output.send(b"{}");
        output.flush();
        let mut read = [0; 6];
        guest.read_exact(&mut read).unwrap();
        assert_eq!(&read, b"\0\0\0\x02{}");
    }
}
