//! Passes the heartbeats of workers to `LeaderCore`, which renews their leases.
//!
//! They have a queue of their own, which the task empties before each decision. So they do not wait behind starts and
//! effects, and no lease expires while its heartbeat is in the queue.

use holdfast_raft::Effects;
use holdfast_scheduler::{
    ids::SessionId,
    leader::{Input, Output},
};

use super::{Heartbeat, LeaderTask};
use crate::{machine::Engine, time::clock::millis};

impl LeaderTask {
    /// Answers the heartbeats that have arrived, as far as `core` knows their sessions.
    pub(super) fn answer_heartbeats(&mut self) {
        for _ in 0..self.inbox.heartbeats.len() {
            let Ok(heartbeat) = self.inbox.heartbeats.try_recv() else {
                break;
            };
            self.receive_heartbeat(heartbeat);
        }
    }

    pub(super) fn receive_heartbeat(&mut self, heartbeat: Heartbeat) {
        if self.knows_session_of(&heartbeat) {
            self.answer(heartbeat);
        } else {
            self.early_heartbeats.push(heartbeat);
        }
    }

    /// Answers the heartbeats that have overtaken the effects of their `Attach`. Drops those of sessions that have ended.
    pub(super) async fn answer_early_heartbeats(&mut self, effects: &mut Effects<Engine>) {
        let early = std::mem::take(&mut self.early_heartbeats);
        if early.is_empty() {
            return;
        }
        self.take_waiting_effects(effects).await;
        for heartbeat in early {
            if self.knows_session_of(&heartbeat) {
                self.answer(heartbeat);
            }
        }
    }

    fn knows_session_of(&self, heartbeat: &Heartbeat) -> bool {
        match heartbeat {
            Heartbeat::Stream { session, .. } | Heartbeat::Call(session, _) => {
                self.core.view().has_session(*session)
            }
            Heartbeat::Attempt(_) | Heartbeat::GivenUp(..) | Heartbeat::Probe(_) => true,
        }
    }

    fn answer(&mut self, heartbeat: Heartbeat) {
        match heartbeat {
            Heartbeat::Stream {
                session,
                number,
                is_delayed,
                is_stalled,
            } => {
                self.note_sign_of_life(Input::Stalled {
                    session,
                    is_stalled,
                });
                if is_delayed {
                    self.note_sign_of_life(Input::Delayed(session));
                }
                if self.renew(session, number) {
                    self.echo(session, number);
                }
            }
            Heartbeat::Call(session, reply) => {
                if !self.core.sessions().is_open(session) {
                    // After an election, a busy worker may send heartbeats for long before it asks for more steps.
                    self.note_sign_of_life(Input::Polled {
                        session,
                        held: Vec::new(),
                        steps: 0,
                    });
                }
                let _ = reply.send(self.renew(session, 0)); // The caller may have gone.
            }
            Heartbeat::Attempt(fence) => self.note_sign_of_life(Input::AttemptAlive(fence)),
            Heartbeat::GivenUp(session, fence) => {
                self.note_sign_of_life(Input::AttemptGivenUp(session, fence));
            }
            Heartbeat::Probe(sender) => drop(sender),
        }
    }

    fn note_sign_of_life(&mut self, input: Input) {
        let awake_ms = self.awake_ms();
        let outputs = self.core.handle_sign_of_life(input, awake_ms);
        debug_assert!(outputs.is_empty(), "nothing performs {outputs:?}");
    }

    /// Returns whether the worker may keep its leases. A quorum must have acknowledged this leader recently.
    fn renew(&mut self, session: SessionId, number: u64) -> bool {
        let age = self.partition.replica.quorum_ack_age();
        // A quorum in a newer term does not count, because another leader may have ended the session in between.
        let age = age.filter(|_| *self.hints.borrow() == self.hint);
        let heartbeat = Input::Heartbeat {
            session,
            number,
            ack_age_ms: age.map_or(u64::MAX, millis),
        };
        let awake_ms = self.awake_ms();
        let outputs = self.core.handle_sign_of_life(heartbeat, awake_ms);
        outputs.contains(&Output::Echo { session, number })
    }
}
