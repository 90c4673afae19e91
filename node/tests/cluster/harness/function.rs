//! A workflow function whose intents the test sends, and the intents about requests and streams.

use holdfast_proto::v1::{self, intent::Kind, reply_intent};

use super::{PROTOCOL, Worker, advance, hello, intent};

/// The greeting of a worker that drives this workflow.
pub fn hello_for(workflow: &str) -> v1::Hello {
    let mut hello = v1::Hello {
        name: format!("{workflow}-worker"),
        ..hello(1)
    };
    hello.workflows[0].name = workflow.into();
    hello
}

/// Numbers the Advances and the intents of one generation of a run.
pub struct Function {
    /// It has the numbers of the last Advance and the last delivery.
    pub drive: v1::Drive,
    entries: u32,
}

impl Function {
    pub fn new(drive: v1::Drive) -> Self {
        Self { drive, entries: 0 }
    }

    pub fn next_advance(&mut self, kinds: Vec<Kind>) -> v1::Advance {
        let numbered = (self.entries..).zip(kinds);
        let intents = numbered.map(|(entry, kind)| intent(entry, &format!("intent-{entry}"), kind));
        let intents: Vec<v1::Intent> = intents.collect();
        self.entries += u32::try_from(intents.len()).unwrap();
        self.drive.advance += 1;
        v1::Advance {
            protocol: PROTOCOL,
            ..advance(&self.drive, self.drive.advance, vec![], intents)
        }
    }

    /// Sends these intents, and expects that they are accepted.
    pub async fn does(&mut self, worker: &mut Worker, kinds: Vec<Kind>) -> v1::Advanced {
        let advanced = worker.advance(self.next_advance(kinds)).await;
        assert_eq!(advanced.detail, "", "{advanced:?}");
        advanced
    }
}

pub fn receive(names: &[&str]) -> Kind {
    Kind::Receive(v1::ReceiveIntent {
        names: names.iter().map(|name| (*name).to_owned()).collect(),
        timeout_ms: 0,
    })
}

pub fn reply(request_id: &str, value: impl ToString) -> Kind {
    Kind::Reply(v1::ReplyIntent {
        request_id: request_id.into(),
        kind: Some(reply_intent::Kind::Value(value.to_string().into())),
    })
}

pub fn emit(stream: &str, pieces: impl ToString) -> Kind {
    Kind::Emit(v1::EmitIntent {
        stream: stream.into(),
        pieces: pieces.to_string().into(),
    })
}

pub fn returns() -> Kind {
    Kind::Complete("null".into())
}
