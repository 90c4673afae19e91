//! Gives the accounts code that makes mistakes, replaces it, and retries or discards what it has refused.

use holdfast_scheduler::{
    entry::{ChangeDeadLetters, ClientCommand, LetterAction, OperationKind},
    ids::{BatchPlace, RunId},
    rows::TypedRows,
    values::{
        outgoing::RequestTry,
        request::{Sender, SenderCall},
        run::Run,
    },
    views,
};

use super::{Generator, Violation, accounts};

impl Generator {
    pub(super) fn add_bad_deploys(&mut self) -> Result<(), Violation> {
        for mistakes_percent in [40, 20, 0] {
            self.entities.mistakes_percent = mistakes_percent;
            self.apply_client_command(ClientCommand::Detach(self.entities.worker))?;
            for _ in 0..40 {
                self.keep_worker()?;
                match self.dice.weighted(&[8, 50, 15, 5, 4, 15, 3]) {
                    0 => self.add_entry()?,
                    1 => self.work()?,
                    2 => self.relay_with_faults()?,
                    3 => self.call()?,
                    4 => self.operate()?,
                    5 => self.send_from_other_partition()?,
                    _ => self.change_dead_letter()?,
                }
            }
        }
        Ok(())
    }

    /// This uses no dice while the code is right, so that seeds keep their earlier parts.
    pub(super) fn makes_mistake(&mut self) -> bool {
        self.entities.mistakes_percent > 0 && self.dice.chance(self.entities.mistakes_percent)
    }

    /// No waiting run gets this code, so no handler can be said to pass it on.
    pub(super) fn mistake_in_progress(&mut self, run: &Run) -> Option<OperationKind> {
        let number = run.request_in_progress()?.number;
        let request = self.group().rows().open_request(&run.id, number).ok()??;
        let is_awaited = request
            .sender
            .is_some_and(|sender| sender.call == SenderCall::Request);
        (!is_awaited && self.makes_mistake()).then(|| OperationKind::Fail {
            code: accounts::LATE_MISTAKE.to_owned(),
            message: "the balance is no number".to_owned(),
        })
    }

    /// One sender with many sends lets them overtake each other.
    pub(super) fn send_from_other_partition(&mut self) -> Result<(), Violation> {
        let (account, handler) = (self.random_account(), self.random_handler());
        let mut request = self.request_to_account(&account, handler);
        request.sender = Some(Sender {
            run: RunId::from_stored("payroll"),
            call: SenderCall::Send,
            this_try: RequestTry::default(),
        });
        self.apply_client_command(ClientCommand::SendRequest(request))
            .map(drop)
    }

    pub(super) fn change_dead_letter(&mut self) -> Result<(), Violation> {
        let run = self.random_account();
        let letters = views::dead_letters_of(self.group().rows(), &run, BatchPlace(0))
            .expect("memory can be read");
        let Some((_, letter)) = self.dice.choose(&letters) else {
            return Ok(());
        };
        let change = ChangeDeadLetters {
            run,
            action: *self
                .dice
                .pick(&[LetterAction::Retry, LetterAction::Discard]),
            ids: vec![letter.id.clone()],
            reason: String::new(),
        };
        // A call whose answer was lost arrives twice.
        for _ in 0..=self.dice.below(2) {
            self.apply_client_command(ClientCommand::ChangeDeadLetters(change.clone()))?;
        }
        Ok(())
    }
}
