//! Sends the messages of drivers to the nodes.

use std::sync::Arc;

use holdfast_proto::v1::{self, from_worker::Message};

use super::DriverThread;
use crate::worker::{
    driver::DriverState,
    messages::{RunKey, ToNode},
    stream_message::StreamMessage,
};

impl DriverThread {
    pub(super) fn request_journal(&self, key: &RunKey, fence: u64) {
        let run = key.run.clone();
        let request = ToNode::NeedJournal(v1::NeedJournal { run, fence });
        self.shared.nodes.send(key.partition, request);
    }

    /// Returns the lease of a run to the node. Its driver is in this state.
    pub(super) fn return_run(&self, key: &RunKey, fence: u64, state: DriverState) {
        let run = v1::HeldRun {
            run: key.run.clone(),
            fence,
            delivery: 0,
        };
        let returned = v1::Return {
            runs: vec![run],
            unbegun: state == DriverState::Left,
            ..v1::Return::default()
        };
        self.shared.send(key.partition, Message::Return(returned));
    }

    pub(super) fn send_advance(&self, key: &RunKey, advance: Option<Arc<v1::Advance>>) {
        if let Some(advance) = advance {
            self.encode_and_send(key, advance);
        }
    }

    pub(super) fn encode_and_send(&self, key: &RunKey, mut advance: Arc<v1::Advance>) {
        if self.shared.executor.payloads().has_codec() {
            let copy = Arc::make_mut(&mut advance); // the outbox keeps the plain payloads
            self.with_codec(key, |payloads| payloads.encode_advance(copy));
        }
        self.send_encoded(key.partition, advance);
    }

    pub(super) fn send_encoded(&self, partition: u32, advance: Arc<v1::Advance>) {
        let message = ToNode::Message(StreamMessage::Advance(advance));
        self.shared.nodes.send(partition, message);
    }

    pub(super) fn resend(&self, partition: u32) {
        for (key, driver) in &self.driven {
            if key.partition == partition
                && let Some(mut advance) = driver.unanswered()
            {
                advance.free_slots = 0; // other steps may use them by now
                self.encode_and_send(key, Arc::new(advance));
            }
        }
    }
}
