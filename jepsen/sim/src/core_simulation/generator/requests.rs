//! Random requests of callers, and what workflow functions do with them.

use bytes::Bytes;
use holdfast_scheduler::{
    bounds,
    entry::{
        ClientCommand, OperationKind, RequestReply, SendRequest, Start, WithdrawRequest, Withdrawal,
    },
    ids::{Digest, Name, OperationNo, RequestId, RunId},
    rows::TypedRows,
    time::Millis,
    values::run::Run,
};

use super::{COMMANDS_MAX, Generator, LARGE_PAYLOAD, name, payload, remember};

const NAMES: [&str; 3] = ["add", "add", "get"];

impl Generator {
    pub(super) fn command_of_caller(&mut self) -> ClientCommand {
        let earlier = self.dice.choose(&self.sent_requests).cloned();
        let request = match (self.dice.below(20), earlier) {
            (0..3, Some(earlier)) => earlier,
            (3..5, Some(earlier)) => SendRequest {
                start: Some(self.start_of_request(&earlier.run)),
                ..earlier
            },
            (5, Some(earlier)) if self.dice.chance(50) => SendRequest {
                name: name("other"),
                ..earlier
            },
            (5, Some(earlier)) => SendRequest {
                digest: Digest(earlier.digest.0 + 1),
                ..earlier
            },
            (6..8, Some(SendRequest { run, id, .. })) => {
                return ClientCommand::WithdrawRequest(WithdrawRequest {
                    run,
                    id,
                    try_number: 0,
                });
            }
            (8, _) if self.dice.chance(50) => SendRequest {
                input: Bytes::from_static(&LARGE_PAYLOAD),
                ..self.new_request()
            },
            // The withdrawal overtakes its request, which may come later as a repeat.
            (8, _) => {
                let SendRequest { run, id, .. } = self.remembered_request();
                return ClientCommand::WithdrawRequest(WithdrawRequest {
                    run,
                    id,
                    try_number: 0,
                });
            }
            _ => self.remembered_request(),
        };
        ClientCommand::SendRequest(request)
    }

    fn remembered_request(&mut self) -> SendRequest {
        let request = self.new_request();
        remember(&mut self.sent_requests, request.clone());
        request
    }

    fn new_request(&mut self) -> SendRequest {
        let open = self.open_runs();
        let run = match self.dice.choose(&open) {
            Some(run) if self.dice.chance(60) => run.id.clone(),
            _ => self.random_run(),
        };
        let start = self.dice.chance(30).then(|| self.start_of_request(&run));
        let name = self.request_name();
        SendRequest {
            start,
            ..self.request_to(&run, name)
        }
    }

    pub(super) fn request_with_start(&mut self, run: &RunId) -> ClientCommand {
        let name = self.request_name();
        let request = SendRequest {
            start: Some(self.start_of_request(run)),
            ..self.request_to(run, name)
        };
        remember(&mut self.sent_requests, request.clone());
        ClientCommand::SendRequest(request)
    }

    /// A new request without a start. Its input is its ID.
    pub(in crate::core_simulation) fn request_to(
        &mut self,
        run: &RunId,
        name: Name,
    ) -> SendRequest {
        self.requests += 1;
        let id = format!("m{}", self.requests);
        SendRequest {
            run: run.clone(),
            name,
            id: RequestId::from_stored(&id),
            input: payload(&id),
            digest: Digest(0),
            start: None,
            entity: None,
            sender: None,
            parent: None,
        }
    }

    fn start_of_request(&mut self, run: &RunId) -> Box<Start> {
        Box::new(Start {
            run: run.clone(),
            signal: None,
            request: None,
            ..self.start()
        })
    }

    fn request_name(&mut self) -> Name {
        name(self.dice.pick_text(&NAMES))
    }

    /// The commands of entries with more requests than a run may have open, by their size or by their number.
    pub(super) fn flood_of_requests(&mut self) -> Option<Vec<Vec<ClientCommand>>> {
        let run = self.open_runs().first()?.id.clone();
        let (entries, count, bytes) = if self.dice.chance(75) {
            (1, 20, bounds::INLINE_PAYLOAD_BYTES_MAX)
        } else {
            (2, COMMANDS_MAX, 1)
        };
        let mut request = || {
            let name = self.request_name();
            ClientCommand::SendRequest(SendRequest {
                input: Bytes::from_static(&LARGE_PAYLOAD[..bytes]),
                ..self.request_to(&run, name)
            })
        };
        let entry = |_| (0..count).map(|_| request()).collect();
        Some((0..entries).map(entry).collect())
    }

    /// Replies, receives, and races that receives lose. They have to be the first operations of their Advance.
    pub(super) fn operations_on_requests(&mut self, run: &Run) -> Vec<OperationKind> {
        let mut operations = Vec::new();
        let mut lost: Vec<OperationNo> = Vec::new();
        for (receive, id) in self.received_requests(run) {
            match self.dice.below(10) {
                0..4 => operations.push(self.reply(id)),
                4..6 => lost.push(receive),
                _ => {}
            }
        }
        // A second reply, or one after a restart.
        let earlier = self.dice.choose(&self.sent_requests).cloned();
        if let Some(earlier) = earlier.filter(|_| self.dice.chance(10)) {
            operations.push(self.reply(earlier.id));
        }
        let open = run.receives().map(|(receive, _)| receive);
        lost.extend(open.filter(|_| self.dice.chance(20)));
        for _ in 0..self.dice.below(3) {
            let before = u32::try_from(operations.len()).expect("an Advance has few operations");
            if self.dice.chance(15) {
                lost.push(OperationNo(run.journal.next_operation.0 + before));
            }
            operations.push(self.receive());
        }
        if !lost.is_empty() {
            operations.push(OperationKind::Withdraw(Withdrawal {
                operations: Vec::new(),
                waits: lost,
                children: Vec::new(),
            }));
        }
        operations
    }

    /// Sometimes one receive whose input the function cannot read.
    pub(super) fn unreadable_requests(&mut self, run: &Run) -> Vec<(OperationNo, String)> {
        let received = self.received_requests(run);
        let unreadable = self.dice.choose(&received).filter(|_| self.dice.chance(25));
        let unreadable = unreadable.map(|(receive, _)| (*receive, "no number".to_owned()));
        unreadable.into_iter().collect()
    }

    /// The first few requests that wait for a reply, each with its receive.
    fn received_requests(&self, run: &Run) -> Vec<(OperationNo, RequestId)> {
        let rows = self.group().rows();
        let received = run.open_requests.list.iter().filter_map(|open| {
            let receive = open.received_by?;
            Some((receive, rows.open_request(&run.id, open.number).ok()??.id))
        });
        received.take(8).collect()
    }

    fn receive(&mut self) -> OperationKind {
        let count = 1 + self.dice.below(2);
        OperationKind::Receive {
            names: (0..count).map(|_| self.request_name()).collect(),
            timeout: self.dice.chance(40).then_some(Millis(1_000)),
        }
    }

    fn reply(&mut self, id: RequestId) -> OperationKind {
        let text = format!("reply {}", self.group().next_index());
        let reply = if self.dice.chance(75) {
            RequestReply::Value(payload(&text))
        } else {
            RequestReply::Refusal {
                code: "NO".to_owned(),
                message: text,
            }
        };
        OperationKind::Reply { id, reply }
    }
}
