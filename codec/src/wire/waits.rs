//! Interprets the answers of people to waits.
//!
//! A workflow function gets either the payload of an answer, or a verdict in one form, however the
//! yes or no was written.

use std::sync::Arc;

use bytes::Bytes;
use serde_json::value::RawValue;

use holdfast_proto::{
    flag::flag,
    shape::{Kind, Shape},
    v1::{self, resolve_request::Answer as GivenAnswer},
};
use holdfast_scheduler::{
    commands::waits::answer_wait::{NOT_FALLIBLE, digest_of},
    entry::AnswerKind,
    ids::Token,
    repeated_payload,
    rows::{Fault, ReadRows, TypedRows},
    values::{run::Question, step::truncated},
    views,
};

use super::{describe, payloads::UnreadablePayload, spellings::means_the_same};

/// The question that belongs to a token.
pub struct FoundQuestion {
    pub question: Arc<Question>,
    /// `None` if the question has already been answered, or if its run no longer waits.
    open_wait: Option<v1::OpenWait>,
    /// The answer that the question already has.
    first_payload: Option<Bytes>,
}

/// The code of the failure that a plain no becomes if the workflow function cannot read it as a value.
const REJECTED: &str = "REJECTED";
/// What a plain yes becomes if the signal has no value.
const NO_VALUE: Bytes = Bytes::from_static(b"null");

impl FoundQuestion {
    /// The answer as the workflow function gets it: a payload or a failure. A heartbeat stays what it is.
    pub fn interpret(
        &self,
        request: &v1::ResolveRequest,
    ) -> Result<GivenAnswer, UnreadablePayload> {
        let is_fallible = self.open_wait.as_ref().is_none_or(|wait| wait.fallible);
        match &request.answer {
            Some(GivenAnswer::Failure(_)) if !is_fallible => Err(invalid("code", NOT_FALLIBLE)),
            Some(answer @ (GivenAnswer::Failure(_) | GivenAnswer::Heartbeat(_))) => {
                Ok(answer.clone())
            }
            Some(GivenAnswer::Verdict(no)) if self.is_failure(no) => {
                Ok(GivenAnswer::Failure(v1::Failure {
                    code: REJECTED.to_owned(),
                    message: no.reason.clone(),
                }))
            }
            Some(GivenAnswer::Verdict(_) | GivenAnswer::Payload(_)) | None => {
                self.payload_for(request).map(GivenAnswer::Payload)
            }
        }
    }

    /// Whether a verdict is a no that becomes a failure, or that repeats one.
    fn is_failure(&self, verdict: &v1::Verdict) -> bool {
        let (code, message) = (REJECTED.to_owned(), truncated(&verdict.reason));
        let digest = digest_of(Some(&AnswerKind::Failure { code, message }), b"");
        let is_repeat = self
            .question
            .answer
            .as_ref()
            .is_some_and(|first| first.digest == digest);
        let needs_failure = self
            .open_wait
            .as_ref()
            .is_some_and(|wait| wait.fallible && !wait.yes_or_no);
        !verdict.approved && (needs_failure || is_repeat)
    }

    /// The payload that the workflow function gets as the answer. A repeat of the first answer yields
    /// the first payload, even if its JSON is written in another way.
    fn payload_for(&self, request: &v1::ResolveRequest) -> Result<Bytes, UnreadablePayload> {
        if let Some(wait) = &self.open_wait {
            return payload_for(request, wait);
        }
        let repeated = repeated_answer(request, &self.question)?;
        let first = self.first_payload.as_ref();
        let first = first.filter(|first| means_the_same(first, &repeated));
        Ok(first.cloned().unwrap_or(repeated))
    }
}

pub fn find_question<R: ReadRows + ?Sized>(
    rows: &R,
    token: Token,
) -> Result<Option<FoundQuestion>, Fault> {
    let Some(question) = rows.question(token)? else {
        return Ok(None);
    };
    let run = rows.run(&question.run)?;
    let wait = run.and_then(|run| views::question(&run, question.operation));
    let open_wait = wait.filter(|wait| wait.token == Some(token));
    let first_payload = repeated_payload::of_answer(rows, &question)?;
    Ok(Some(FoundQuestion {
        first_payload,
        question,
        open_wait: open_wait.map(describe::question),
    }))
}

/// The payload that the workflow function gets as the answer to an open wait.
fn payload_for(
    request: &v1::ResolveRequest,
    wait: &v1::OpenWait,
) -> Result<Bytes, UnreadablePayload> {
    let shape = Shape::parse(&wait.shape);
    let payload = match &request.answer {
        Some(GivenAnswer::Payload(payload)) => payload,
        Some(GivenAnswer::Verdict(verdict)) if wait.yes_or_no => {
            return Ok(verdict_payload(verdict, &request.by));
        }
        Some(GivenAnswer::Verdict(verdict)) if verdict.approved && shape.kinds == [Kind::Null] => {
            return Ok(NO_VALUE);
        }
        Some(GivenAnswer::Verdict(_)) if shape.kinds == [Kind::Null] => {
            let why = "this wait accepts only a yes; to refuse, cancel its run";
            return Err(invalid("verdict", why));
        }
        Some(GivenAnswer::Verdict(_)) => {
            return Err(invalid(
                "verdict",
                "this wait takes no plain yes or no; answer with JSON of the signal's type",
            ));
        }
        Some(GivenAnswer::Failure(_) | GivenAnswer::Heartbeat(_)) | None => {
            return Err(invalid("answer", "required"));
        }
    };
    let checked = shape.check(payload);
    if wait.yes_or_no
        && let Some(scalar) = json_scalar(payload)
    {
        if let Some(verdict) = parse_verdict(scalar) {
            return Ok(verdict_payload(&verdict, &request.by));
        }
        // The function may accept other scalars beside a verdict. Then its type describes them.
        if scalar == "null" || shape == Shape::default() || checked.is_err() {
            let problem = format!(
                "this wait needs yes or no, not {scalar}; answer with true, false, or JSON of the signal's type"
            );
            return Err(invalid("payload", problem));
        }
    }
    checked.map_err(|mismatch| UnreadablePayload::new("payload", mismatch))?;
    Ok(payload.clone())
}

/// The payload of an answer to a question that has already been answered.
///
/// A repeat of the first answer has to yield the first payload. The
/// type of the wait is no longer known, so the digest of the first
/// payload decides whether the answer was interpreted as a verdict.
fn repeated_answer(
    request: &v1::ResolveRequest,
    question: &Question,
) -> Result<Bytes, UnreadablePayload> {
    let first_digest = question.answer.as_ref().map(|answer| answer.digest);
    let is_first = |payload: &Bytes| first_digest == Some(digest_of(None, payload));
    let payload = match &request.answer {
        Some(GivenAnswer::Payload(payload)) => payload,
        Some(GivenAnswer::Verdict(yes)) if yes.approved && is_first(&NO_VALUE) => {
            return Ok(NO_VALUE);
        }
        Some(GivenAnswer::Verdict(verdict)) => return Ok(verdict_payload(verdict, &request.by)),
        Some(GivenAnswer::Failure(_) | GivenAnswer::Heartbeat(_)) | None => {
            return Err(invalid("answer", "required"));
        }
    };
    let verdict = json_scalar(payload).and_then(parse_verdict);
    let as_verdict = verdict.map(|verdict| verdict_payload(&verdict, &request.by));
    Ok(as_verdict
        .filter(is_first)
        .unwrap_or_else(|| payload.clone()))
}

fn invalid(field: &str, why: impl Into<String>) -> UnreadablePayload {
    UnreadablePayload {
        field: field.to_owned(),
        why: why.into(),
    }
}

/// A verdict in the form that workflow functions deserialize.
fn verdict_payload(verdict: &v1::Verdict, by: &str) -> Bytes {
    let (approved, reason) = (verdict.approved, &verdict.reason);
    let json = serde_json::json!({ "approved": approved, "by": by, "reason": reason });
    json.to_string().into()
}

/// The JSON text of a payload that is neither an object nor an array. `None` for those, and for
/// payloads that are not JSON.
fn json_scalar(payload: &[u8]) -> Option<&str> {
    if payload.is_empty() {
        return Some("null");
    }
    let json = serde_json::from_slice::<&RawValue>(payload).ok()?.get();
    (!json.starts_with(['{', '['])).then_some(json)
}

/// Interprets `true`, `false`, `"yes"`, `"no"` and the like as a verdict. Numbers are not accepted.
fn parse_verdict(scalar: &str) -> Option<v1::Verdict> {
    let word = scalar.trim_matches('"');
    let is_word = word.starts_with(|c: char| c.is_ascii_alphabetic());
    let approved = flag(word).ok().filter(|_| is_word)?;
    Some(v1::Verdict {
        approved,
        reason: String::new(),
    })
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::{
        ids::{Generation, Name, OperationNo, RunId},
        time::Timestamp,
        values::run::Answer,
    };

    use super::*;

    fn request(answer: GivenAnswer) -> v1::ResolveRequest {
        v1::ResolveRequest {
            by: "ada".into(),
            answer: Some(answer),
            ..v1::ResolveRequest::default()
        }
    }

    fn payload(json: &'static str) -> v1::ResolveRequest {
        request(GivenAnswer::Payload(json.into()))
    }

    /// A wait for a verdict whose type is known.
    fn approval() -> v1::OpenWait {
        let shape = r#"{"type":["object"],"required":["approved","by"],"properties":{"approved":{"type":["boolean"]}}}"#;
        v1::OpenWait {
            yes_or_no: true,
            shape: shape.into(),
            ..v1::OpenWait::default()
        }
    }

    #[test]
    fn a_verdict_is_refused_if_the_wait_needs_more_than_yes_or_no() {
        let no = request(GivenAnswer::Verdict(v1::Verdict {
            approved: false,
            reason: "\"no\"".into(),
        }));
        let expected = r#"{"approved":false,"by":"ada","reason":"\"no\""}"#;
        assert_eq!(payload_for(&no, &approval()).unwrap(), expected);
        assert!(payload_for(&no, &v1::OpenWait::default()).is_err());
        assert!(payload_for(&v1::ResolveRequest::default(), &approval()).is_err());
    }

    #[test]
    fn yes_and_no_become_verdicts_and_other_scalars_are_refused() {
        let of_unknown_type = v1::OpenWait {
            yes_or_no: true,
            ..v1::OpenWait::default()
        };
        for wait in [approval(), of_unknown_type] {
            for (json, approved) in [("true", true), ("\"Yes\"", true), ("\"no\"", false)] {
                let expected = format!(r#"{{"approved":{approved},"by":"ada","reason":""}}"#);
                assert_eq!(payload_for(&payload(json), &wait).unwrap(), expected);
            }
            for json in ["null", "\"\"", "0", "1", "\"perhaps\"", ""] {
                let refused = payload_for(&payload(json), &wait).unwrap_err();
                assert_eq!(refused.field, "payload", "{refused}");
            }
        }
    }

    #[test]
    fn a_question_of_any_type_takes_numbers_and_texts_but_no_null() {
        let wait = v1::OpenWait {
            yes_or_no: true,
            shape: Shape::of(Kind::ALL).text(),
            ..v1::OpenWait::default()
        };
        for json in ["42", "\"blue\"", "[1]"] {
            assert_eq!(payload_for(&payload(json), &wait).unwrap(), json);
        }
        let verdict = payload_for(&payload("true"), &wait).unwrap();
        assert!(verdict.starts_with(br#"{"approved":true"#));
        assert!(payload_for(&payload("null"), &wait).is_err());
    }

    #[test]
    fn an_answer_of_the_wrong_type_is_refused_with_the_name_of_its_field() {
        let refused = |json| payload_for(&payload(json), &approval()).unwrap_err();
        let missing = refused(r#"{"approved":true}"#);
        assert_eq!(missing.field, "payload.by");
        let wrong = refused(r#"{"approved":"yes","by":"ada"}"#);
        assert_eq!(wrong.field, "payload.approved");
        let right = r#"{"approved": true, "by": "ada"}"#;
        assert_eq!(payload_for(&payload(right), &approval()).unwrap(), right);
    }

    fn answered_with(payload: &[u8]) -> Question {
        Question {
            run: RunId::new("order-1").unwrap(),
            generation: Generation(1),
            operation: OperationNo(1),
            answer: Some(Answer {
                signal: Name::new("approval").unwrap(),
                by: "ada".to_owned(),
                at: Timestamp(1),
                digest: digest_of(None, payload),
                folded_token: None,
            }),
        }
    }

    #[test]
    fn a_repeated_answer_yields_the_payload_of_the_first_one() {
        let yes = payload("true");
        let verdict = payload_for(&yes, &approval()).unwrap();
        assert_eq!(
            repeated_answer(&yes, &answered_with(&verdict)).unwrap(),
            verdict
        );
        // The answer to a wait for a boolean was not interpreted as a verdict.
        assert_eq!(
            repeated_answer(&yes, &answered_with(b"true")).unwrap(),
            "true"
        );
    }

    #[test]
    fn an_answer_that_is_repeated_in_other_words_yields_the_first_payload() {
        let first = r#"{"a":1,"b":20}"#;
        let found = FoundQuestion {
            question: Arc::new(answered_with(first.as_bytes())),
            open_wait: None,
            first_payload: Some(first.into()),
        };
        let payload_of = |json| found.payload_for(&payload(json)).unwrap();
        assert_eq!(payload_of(r#"{ "b": 2e1, "a": 1.0 }"#), first);
        let other = r#"{"a":1,"b":21}"#;
        assert_eq!(payload_of(other), other);
    }
}
