//! The replies and refusals with which a workflow function answers requests.

use bytes::Bytes;
use holdfast_proto::v1::{self, reply_intent::Kind};
use serde::Serialize;
use twox_hash::XxHash3_64;

use super::WorkflowState;
use crate::{
    digest::{self, Text, VALUE_BYTES_MAX},
    error,
    journal::{REPLY_TOO_LARGE, REPLY_TYPE},
    notice,
};

impl WorkflowState {
    /// A value that cannot be recorded becomes a refusal, so that it stops neither the run nor the caller. The run gets
    /// a warning: see `journal::warning_of`.
    pub(crate) fn reply<T: Serialize>(&self, name: &str, id: &str, value: &T) {
        let reply = match self.convert(|| self.encode_reply(name, value)) {
            Ok(json) => Kind::Value(json),
            Err(refusal) => Kind::Refusal(refusal),
        };
        self.add_reply(name, id, reply);
    }

    pub(crate) fn refuse(&self, name: &str, id: &str, mut code: String, mut message: String) {
        error::cut(&mut code);
        error::cut(&mut message);
        self.add_reply(name, id, Kind::Refusal(v1::Failure { code, message }));
    }

    pub(crate) fn encode_reply<T: Serialize>(
        &self,
        name: &str,
        value: &T,
    ) -> Result<Bytes, v1::Failure> {
        let cause = match digest::text(value) {
            Ok(Text { json, loss: None }) => {
                let checked = digest::check_size_below("the reply", &json, VALUE_BYTES_MAX);
                return checked.map(|()| json).map_err(|message| v1::Failure {
                    code: REPLY_TOO_LARGE.to_owned(),
                    message,
                });
            }
            Ok(Text {
                loss: Some(loss), ..
            }) => loss,
            Err(cause) => cause.to_string(),
        };
        let mut cause = self.payloads.hide_cause(cause, |cause| {
            // A replay finds again what the original execution has announced.
            if !self.inner.borrow().journal.is_replaying() {
                let run = &self.run;
                notice::warning(&format!(
                    "run {run} cannot record its reply to request {name}: {cause}"
                ));
            }
        });
        error::cut(&mut cause);
        Err(v1::Failure {
            code: REPLY_TYPE.to_owned(),
            message: format!("the reply cannot be recorded: {cause}"),
        })
    }

    /// The value may change in a replay, but the request must not: its caller would never get the reply.
    /// `Inner::compare_shown` notices the other changes.
    fn add_reply(&self, name: &str, id: &str, reply: Kind) {
        let key = self.next_key(&format!("reply.{name}"));
        let reply = v1::ReplyIntent {
            request_id: id.to_owned(),
            kind: Some(reply),
        };
        let digest = XxHash3_64::oneshot(id.as_bytes());
        self.entry_of(&key, digest, v1::intent::Kind::Reply(reply));
    }
}
