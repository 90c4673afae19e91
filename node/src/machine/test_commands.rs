//! Commands of a worker and a client for unit tests.

use bytes::Bytes;

use holdfast_scheduler::{
    entry::{Attach, ClientCommand, IfEnded, RunOrder, Start},
    ids::{Digest, Name, ProcessId, Protocol, RunId, Version},
    time::Timestamp,
};

pub fn name(text: &str) -> Name {
    Name::from_stored(text)
}

pub fn attach() -> ClientCommand {
    ClientCommand::Attach(Attach {
        session: None,
        process: ProcessId::from_stored("p"),
        worker: name("w"),
        queue: name("orders"),
        workflows: vec![(name("order"), Version(1))],
        shapes: Vec::new(),
        steps: Vec::new(),
        limits: Vec::new(),
        slots: 1,
        protocol: Protocol::FIRST,
        entities: Vec::new(),
        capacity: None,
        build: None,
    })
}

pub fn start(id: &str, at: Option<Timestamp>) -> ClientCommand {
    ClientCommand::Start(Start {
        run: RunId::from_stored(id),
        workflow: name("order"),
        input: Bytes::new(),
        digest: Digest(0),
        value_digest: None,
        at,
        timeout: None,
        if_ended: IfEnded::ReturnResult,
        signal: None,
        attributes: Vec::new(),
        warnings: Vec::new(),
        parent: None,
        request: None,
        order: RunOrder::default(),
    })
}
