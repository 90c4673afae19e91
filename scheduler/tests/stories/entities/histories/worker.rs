//! The worker of a random history.
//!
//! It computes new states from what it has read when it got its lease.

use super::*;

pub struct Lease {
    driver: Driver,
    state: String,
    can_patch: bool,
    offered: Vec<String>,
    /// The request in progress, and the operation with which it began.
    in_progress: Option<(String, u32)>,
}

impl History {
    /// Continues the entity, or does other work that is ready or has begun.
    pub(super) fn work(&mut self) {
        if self.lease.is_some() && !self.one_in(4) {
            return self.advance();
        }
        let runs = self.open_runs();
        let ready = runs.iter().flat_map(|run| run.ready_work());
        let ready = ready.map(|(work, _)| (work, None));
        let leases = runs.iter().flat_map(|run| run.leases());
        let undos = leases.filter(|(work, _)| matches!(work, Work::Undo(..)));
        let undos = undos.map(|(work, lease)| (work, Some(lease.fence)));
        match self.pick(&ready.chain(undos).collect::<Vec<_>>()) {
            Some((Work::Run(id), _)) if id == ada() => self.take_entity(),
            Some((Work::Run(id), _)) => self.complete_child(&id),
            Some((Work::Undo(run, operation), Some(fence))) => {
                let result = self.result(operation, fence);
                self.send(ClientCommand::Report(Report { run, result }));
            }
            Some((work, _)) => {
                self.story.grant(work, self.worker);
            }
            None => {}
        }
    }

    fn take_entity(&mut self) {
        let driver = self.story.drive(&ada(), self.worker);
        let run = self.story.live_run(&ada());
        let id_of = |number| {
            let input = self.story.rows.open_request(&ada(), number).unwrap();
            input.unwrap().id.to_string()
        };
        let in_progress = run.request_in_progress();
        self.lease = Some(Lease {
            driver,
            state: stored_state(&self.story),
            can_patch: run.entity.as_ref().unwrap().state.parts > 0,
            offered: run
                .offered_requests()
                .map(|open| id_of(open.number))
                .collect(),
            in_progress: in_progress.map(|open| (id_of(open.number), open.received_by.unwrap().0)),
        });
    }

    /// The child has a step that its parent may have to undo.
    fn complete_child(&mut self, id: &RunId) {
        let mut driver = self.story.drive(id, self.worker);
        self.story.advance(&mut driver, vec![], vec![charge()]);
        let advance = driver.next_advance(vec![driver.done(0)], vec![complete()]);
        self.send(ClientCommand::Advance(advance));
    }

    fn result(&mut self, operation: OperationNo, fence: Fence) -> StepResult {
        let message = "no".to_owned();
        let outcome = if self.one_in(8) {
            AttemptOutcome::Retryable {
                message,
                after: None,
                not_yet: false,
            }
        } else if self.one_in(12) {
            AttemptOutcome::Terminal {
                code: "NO".into(),
                message,
            }
        } else {
            AttemptOutcome::Done(bytes("1"))
        };
        StepResult {
            operation,
            fence,
            outcome,
            traceback: String::new(),
            has_read_key: false,
        }
    }

    fn advance(&mut self) {
        let mut lease = self.lease.take().unwrap();
        let mut results = Vec::new();
        for (work, held) in self.entity().map_or_default(|run| run.leases()) {
            if let Work::Step(_, operation) = work
                && !self.one_in(4)
            {
                results.push(self.result(operation, held.fence));
            }
        }
        let operations = self.next_operations(&mut lease);
        let advance = ClientCommand::Advance(Advance {
            protocol: Protocol::ENTITIES,
            failure: self
                .one_in(30)
                .then(|| WorkflowFailure::Panicked("oh".into())),
            ..lease.driver.next_advance(results, operations)
        });
        let reply = self.send(advance.clone());
        assert!(
            !matches!(reply, Reply::Rejected(Rejected::Invalid(_))),
            "{reply:?}"
        );
        if self.one_in(10) {
            self.send(advance);
        }
        if let Some(run) = self.entity()
            && let Some(drive) = run
                .driver
                .lease
                .filter(|drive| drive.fence == lease.driver.fence)
        {
            lease.driver.seen = drive.delivery.0;
            lease.driver.next_operation = run.journal.next_operation.0;
            if run.request_in_progress().is_none() {
                (lease.in_progress, lease.offered) = (None, Vec::new());
            }
            self.lease = Some(lease);
        }
    }

    #[expect(
        clippy::same_functions_in_if_condition,
        reason = "each call is a new draw"
    )]
    fn next_operations(&mut self, lease: &mut Lease) -> Vec<OperationKind> {
        if let Some((id, first)) = lease.in_progress.clone() {
            return if self.one_in(3) {
                vec![self.awaited_operation()]
            } else if self.one_in(8) {
                vec![undo_to(first)]
            } else if self.one_in(3) {
                vec![fail("NO")]
            } else {
                vec![self.commit(lease, vec![replied(&id)])]
            };
        }
        let Some(first) = lease.offered.first().cloned() else {
            return Vec::new();
        };
        if self.one_in(2) {
            let operations = vec![
                handle(&first),
                self.awaited_operation(),
                self.awaited_operation(),
            ];
            lease.in_progress = Some((first, lease.driver.next_operation));
            return operations;
        }
        let batch = lease.offered.iter().take(1 + self.below(4));
        let batch = batch.map(|id| self.quick_outcome(id)).collect();
        vec![self.commit(lease, batch)]
    }

    #[expect(
        clippy::same_functions_in_if_condition,
        reason = "each call is a new draw"
    )]
    fn quick_outcome(&mut self, id: &str) -> HandledRequest {
        if self.one_in(8) {
            handled(id, None)
        } else if self.one_in(8) {
            handled(id, Some(refusal("HANDLER_BUG")))
        } else {
            replied(id)
        }
    }

    fn awaited_operation(&mut self) -> OperationKind {
        let spec = match self.below(8) {
            0 => return sleep(1_000),
            1 | 2 => return child(&format!("child-{}", self.below(20))),
            3 | 4 => request_step("bob", None),
            _ => step("charge"),
        };
        OperationKind::Step(StepSpec {
            undo: Some(name("refund")),
            key_name: self.one_in(3).then(|| "bill-1".to_owned()),
            ..spec
        })
    }

    fn commit(&mut self, lease: &Lease, mut requests: Vec<HandledRequest>) -> OperationKind {
        let has_reply =
            |request: &HandledRequest| matches!(request.reply, Some(RequestReply::Value(_)));
        let replies = requests.iter().filter(|request| has_reply(request));
        let added: String = replies.map(|request| request.id.as_str()).collect();
        let last = requests.last_mut().unwrap();
        let change = if has_reply(last) && self.one_in(10) {
            last.reply = Some(RequestReply::Value(bytes(ledger::ENDED)));
            Some(StateChange::Delete)
        } else if added.is_empty() {
            None
        } else if lease.can_patch && self.one_in(2) {
            Some(StateChange::Patch(added.into()))
        } else {
            Some(StateChange::Whole(
                self.maybe_large(&(lease.state.clone() + &added)),
            ))
        };
        commit(requests, change)
    }
}
