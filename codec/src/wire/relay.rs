//! Decides how a request of a workflow is delivered.
//!
//! Nodes and test clusters make the calls.
//!
//! Each call can be repeated, by any node. The sender learns that its request was not handled only after a withdrawal has made
//! that final, because the call of an earlier leader may still be on its way.

use bytes::Bytes;
use holdfast_proto::{
    codes::{self, Code},
    v1::{self, RequestState},
};
use holdfast_scheduler::{
    bounds::RUN_ID_BYTES_MAX,
    entry::RequestReply,
    time::Timestamp,
    values::outgoing::{FailureOrigin, OutgoingRequest, RUN_ENDED, TIMED_OUT, UNANSWERED},
};

use super::{KeyPurpose, hex_digest, idempotency_key};

/// Why a call has failed. Without a code, its outcome is unknown.
pub struct CallFailed {
    pub code: Option<Code>,
    pub message: String,
}

pub type Answer = Result<v1::RequestStatus, CallFailed>;

#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    /// The sender gets this outcome.
    Settle(RequestReply, FailureOrigin),
    /// The request has to be withdrawn.
    Withdraw(Withdrawal),
    /// The request is stored, and has no outcome yet.
    Wait,
    /// The request has to be sent again after a pause.
    Repeat,
}

impl Next {
    /// Whether the next request of the same sender to the same run may be sent, because it cannot overtake this one.
    pub fn ends_turn(&self) -> bool {
        match self {
            Self::Settle(..) | Self::Wait => true,
            Self::Withdraw(_) | Self::Repeat => false,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct Withdrawal {
    /// What the sender gets if it succeeds.
    refusal: RequestReply,
    /// Whether a call that is still on its way could start the run. Without a run, nothing remembers the withdrawal.
    may_start_run: bool,
}

pub fn message(namespace: &str, request: &OutgoingRequest) -> v1::SendRequest {
    let spec = &request.spec;
    let null = Bytes::from_static(b"null");
    let (input, start_input, if_ended) = if spec.only_starts {
        (null, request.input.clone(), v1::IfEnded::ReturnResult)
    } else {
        // A loop that has ended would begin again without its state.
        (request.input.clone(), null, v1::IfEnded::Reject)
    };
    v1::SendRequest {
        run_id: spec.run.to_string(),
        name: spec.name.to_string(),
        request_id: id_of(namespace, request),
        input,
        wait_ms: 0,
        entity: String::new(),
        traceparent: super::traceparent(request.parent),
        sender: Some(v1::RequestSender {
            run_id: request.sender.to_string(),
            waits: spec.send_after.is_none(),
            only_starts: spec.only_starts,
            try_number: spec.this_try.number,
            in_restart: !spec.this_try.second_try.asks(),
            was_received: spec.this_try.was_received,
        }),
        start: spec.workflow.as_ref().map(|workflow| v1::StartRequest {
            workflow: workflow.to_string(),
            input: start_input,
            if_ended: if_ended.into(),
            tenant: request.tenant.as_ref().map(ToString::to_string),
            ..v1::StartRequest::default()
        }),
    }
}

/// The answer to a message that has only started its run.
pub fn started() -> v1::RequestStatus {
    v1::RequestStatus {
        state: RequestState::Replied.into(),
        reply: Bytes::from_static(b"null"),
        ..v1::RequestStatus::default()
    }
}

pub fn is_dead_letter(answer: &Answer) -> bool {
    answer.as_ref().is_ok_and(|status| status.dead_letter)
}

pub fn withdrawal(sent: &v1::SendRequest) -> v1::WithdrawRequest {
    v1::WithdrawRequest {
        run_id: sent.run_id.clone(),
        request_id: sent.request_id.clone(),
        try_number: sent.sender.as_ref().map_or(0, |sender| sender.try_number),
    }
}

fn id_of(namespace: &str, request: &OutgoingRequest) -> String {
    let key = |purpose| idempotency_key(namespace, &request.sender, &request.source, purpose);
    let id = match request.undo_attempt {
        None => key(KeyPurpose::Step),
        Some(1) => key(KeyPurpose::Undo),
        Some(attempt) => format!("{}{attempt}", key(KeyPurpose::Undo)),
    };
    if id.len() > RUN_ID_BYTES_MAX {
        hex_digest(&[id.as_bytes()])
    } else {
        id
    }
}

pub fn after_send(request: &OutgoingRequest, answer: Answer, now: Timestamp) -> Next {
    let (run, name) = (&request.spec.run, &request.spec.name);
    let is_given_up = request.withdraw_at.is_some_and(|at| at <= now);
    let withdrawn = || {
        refusal(
            TIMED_OUT,
            format!("request {name} was withdrawn before {run} had received it"),
        )
    };
    let withdraw = |refusal| {
        Next::Withdraw(Withdrawal {
            refusal,
            may_start_run: false,
        })
    };
    let failed = match answer {
        Ok(status) => {
            return match status.state() {
                RequestState::Queued if is_given_up => withdraw(withdrawn()),
                RequestState::NotReceived => withdraw(refusal(
                    RUN_ENDED,
                    format!("{run} has ended without receiving request {name}"),
                )),
                _ => after_status(status, withdrawn()),
            };
        }
        Err(failed) => failed,
    };
    match failed.code {
        // A withdrawal would concern the request or the run of another sender.
        Some(codes::KEY_REUSED | codes::ID_CONFLICT | codes::OUTSIDE_LIMITS) => Next::Settle(
            refusal("REFUSED", failed.message),
            FailureOrigin::NotReceived,
        ),
        Some(codes::INVALID_INPUT | codes::TOO_LARGE) => {
            withdraw(refusal("REFUSED", failed.message))
        }
        Some(codes::RUN_ENDED | codes::RUN_FORGOTTEN) => {
            withdraw(refusal(RUN_ENDED, failed.message))
        }
        // With a start, the request waits for a deploy that registers the workflow.
        Some(codes::NOT_FOUND) if request.spec.workflow.is_none() => {
            withdraw(refusal("NOT_FOUND", failed.message))
        }
        code if is_given_up => Next::Withdraw(Withdrawal {
            refusal: withdrawn(),
            may_start_run: request.spec.workflow.is_some() && code != Some(codes::NOT_FOUND),
        }),
        _ => Next::Repeat,
    }
}

/// Never asks for another withdrawal.
pub fn after_withdrawal(answer: Answer, withdrawal: Withdrawal) -> Next {
    match answer.map_err(|failed| failed.code) {
        Ok(status) => after_status(status, withdrawal.refusal),
        Err(Some(codes::NOT_FOUND | codes::RUN_ENDED | codes::RUN_FORGOTTEN))
            if !withdrawal.may_start_run =>
        {
            Next::Settle(withdrawal.refusal, FailureOrigin::NotReceived)
        }
        Err(_) => Next::Repeat,
    }
}

fn after_status(status: v1::RequestStatus, if_withdrawn: RequestReply) -> Next {
    let origin = if status.mistake {
        FailureOrigin::Mistake
    } else {
        FailureOrigin::Decision
    };
    let reply = match status.state() {
        RequestState::Unspecified | RequestState::Queued | RequestState::Received => {
            return Next::Wait;
        }
        RequestState::Withdrawn | RequestState::NotReceived => {
            return Next::Settle(if_withdrawn, FailureOrigin::NotReceived);
        }
        RequestState::Replied => RequestReply::Value(status.reply),
        RequestState::Refused => {
            let v1::Failure { code, message } = status.refusal.unwrap_or_default();
            RequestReply::Refusal { code, message }
        }
        RequestState::Unanswered => {
            let (run, name) = (status.run_id, status.name);
            refusal(
                UNANSWERED,
                format!(
                    "{run} has received request {name}, and has ended or folded without a reply"
                ),
            )
        }
    };
    Next::Settle(reply, origin)
}

fn refusal(code: &str, message: String) -> RequestReply {
    let code = code.to_owned();
    RequestReply::Refusal { code, message }
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::{
        entry::RequestSpec,
        ids::{Generation, Name, OperationNo, RunId},
        values::{outgoing::RequestTry, run::KeySource},
    };

    use super::*;

    #[test]
    fn a_request_does_not_time_out_while_its_unanswered_call_may_still_start_the_entity() {
        let spec = RequestSpec {
            run: RunId::from_stored("bob"),
            workflow: Some(Name::from_stored("account")),
            name: Name::from_stored("deposit"),
            send_after: None,
            permitted: Vec::new(),
            only_starts: false,
            this_try: RequestTry::default(),
        };
        let request = OutgoingRequest {
            sender: RunId::from_stored("ada"),
            spec: spec.into(),
            input: Bytes::new(),
            source: KeySource::numbered(Generation(1), OperationNo(0)),
            undo_attempt: None,
            withdraw_at: Some(Timestamp(1)),
            tenant: None,
            parent: None,
        };
        let failed = |code| {
            Err(CallFailed {
                code,
                message: String::new(),
            })
        };
        let after_call_with = |code| {
            let Next::Withdraw(withdrawal) = after_send(&request, failed(code), Timestamp(2))
            else {
                panic!("the request is given up");
            };
            after_withdrawal(failed(Some(codes::NOT_FOUND)), withdrawal)
        };
        assert_eq!(after_call_with(None), Next::Repeat);
        // No call can start a workflow that is not registered.
        assert!(matches!(
            after_call_with(Some(codes::NOT_FOUND)),
            Next::Settle(..)
        ));
    }
}
