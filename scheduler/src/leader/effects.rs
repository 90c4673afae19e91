//! Handles the effects of applied entries: updates the view of the leader, and sends workers what concerns them.

use crate::{
    effect::Effect,
    entry::Work,
    ids::{Fence, SessionId},
    reply::StepGrant,
};

use super::{LeaderCore, Output, messages};

impl LeaderCore {
    pub(super) fn handle_effect(&mut self, effect: Effect, mono: u64) {
        match effect {
            Effect::EpochStarted { .. }
            | Effect::RequestSettled { .. }
            | Effect::Emitted(_)
            | Effect::Outgoing(_)
            | Effect::Published(_)
            | Effect::RunChanged { .. } => {}
            Effect::Granted {
                work,
                session,
                fence,
                grants,
                driver,
            } => {
                if self.can_send(session) {
                    self.send_granted(work, session, fence, grants, driver);
                }
            }
            Effect::JournalGrew {
                run,
                session,
                fence,
                row,
            } => {
                if self.can_send(session) {
                    messages::add_news(&mut self.outputs, session, run, fence, row);
                }
            }
            Effect::Stop {
                work,
                session,
                fence,
                why,
            } => {
                if self.can_send(session) {
                    self.outputs.push(Output::Stop {
                        session,
                        work,
                        fence,
                        why,
                    });
                }
            }
            Effect::ConfirmStop { session, fence } => {
                if self.can_send(session) {
                    self.outputs.push(Output::ConfirmStop { session, fence });
                }
            }
            Effect::SessionAttached { session, .. } => {
                self.renew_session(session, mono);
                self.view.apply_effect(effect, mono);
            }
            Effect::SessionEnded(session) => self.handle_ended_session(session, mono),
            Effect::Ready(..)
            | Effect::CapacityChanged(..)
            | Effect::NotReady(_)
            | Effect::LeaseBegan { .. }
            | Effect::Progressed { .. }
            | Effect::AttemptFailed(_)
            | Effect::LeaseEnded { .. }
            | Effect::DriveAdvanced { .. }
            | Effect::MissedCancel(_)
            | Effect::Due(_)
            | Effect::LimitWaits { .. }
            | Effect::WorkflowPaused { .. }
            | Effect::ScheduleDue { .. } => self.view.apply_effect(effect, mono),
        }
    }

    fn handle_ended_session(&mut self, session: SessionId, mono: u64) {
        let is_leader = self.epoch.is_some();
        self.view.transient.health.forget(session);
        // If this node is not the leader, `begin_epoch` informs the worker later.
        let is_informed_now = is_leader || !self.sessions.is_open(session);
        if is_informed_now && self.sessions.remove(session) {
            self.outputs.push(Output::SessionEnded(session));
        }
        self.view.apply_effect(Effect::SessionEnded(session), mono);
        if is_leader && self.view.has_leases(session) {
            self.expire_session(session); // its worker has left, with leases on many runs
        }
    }

    fn can_send(&self, session: SessionId) -> bool {
        self.epoch.is_some() && self.sessions.is_open(session)
    }

    fn send_granted(
        &mut self,
        work: Work,
        session: SessionId,
        fence: Fence,
        grants: Vec<StepGrant>,
        driver: Option<Fence>,
    ) {
        match (work, driver) {
            (Work::Run(run), _) => self.outputs.push(Output::Drive {
                session,
                run,
                fence,
            }),
            (Work::Step(run, _), Some(driver)) => self.outputs.push(Output::News {
                session,
                run,
                fence: driver,
                rows: Vec::new(),
                grants,
            }),
            (work @ (Work::Step(..) | Work::Undo(..)), _) => self.outputs.push(Output::Execute {
                session,
                work,
                fence,
            }),
        }
    }
}
