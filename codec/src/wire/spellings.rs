//! Recognizes a repeated signal, answer or output whose JSON is written in another way than the first time.
//!
//! The core compares bytes. So a repeat gets the bytes of the first payload if both have the same
//! meaning.

use bytes::Bytes;

use holdfast_proto::json;
use holdfast_scheduler::{
    entry::{CompleteStep, Signal, Start, StatedOutcome},
    repeated_payload,
    rows::{Fault, ReadRows},
};

/// Gives a repeated signal the bytes that it had first, if its payload has the same meaning.
pub fn use_first_spelling<R: ReadRows + ?Sized>(
    rows: &R,
    signal: &mut Signal,
) -> Result<(), Fault> {
    let first = repeated_payload::of_signal(rows, signal)?;
    if let Some(first) = first.filter(|first| means_the_same(first, &signal.payload)) {
        signal.payload = first;
    }
    Ok(())
}

/// As `use_first_spelling`, for the signal that a start sends.
pub fn use_first_spelling_in<R: ReadRows + ?Sized>(
    rows: &R,
    start: &mut Start,
) -> Result<(), Fault> {
    let Some((name, id, payload)) = &mut start.signal else {
        return Ok(());
    };
    let mut signal = Signal {
        run: start.run.clone(),
        name: name.clone(),
        id: id.clone(),
        payload: payload.clone(),
    };
    use_first_spelling(rows, &mut signal)?;
    *payload = signal.payload;
    Ok(())
}

/// Gives the output of a repeated `CompleteStep` the bytes that it had first, if it has the same meaning.
pub fn use_first_output<R: ReadRows + ?Sized>(
    rows: &R,
    completion: &mut CompleteStep,
) -> Result<(), Fault> {
    let StatedOutcome::Done(output) = &completion.outcome else {
        return Ok(());
    };
    let first = repeated_payload::of_completed_step(rows, completion)?;
    if let Some(first) = first.filter(|first| means_the_same(first, output)) {
        completion.outcome = StatedOutcome::Done(first);
    }
    Ok(())
}

/// Whether both payloads are JSON with the same value, such as `4200` and `4200.0`.
pub(super) fn means_the_same(one: &Bytes, other: &Bytes) -> bool {
    let digest = json::exact_digest(one);
    digest.is_some() && digest == json::exact_digest(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_are_compared_by_their_value() {
        let same = |one: &'static str, other: &'static str| {
            means_the_same(&Bytes::from(one), &Bytes::from(other))
        };
        assert!(same(r#"{"a":1,"b":20}"#, r#"{ "b": 2e1, "a": 1.0 }"#));
        assert!(!same("1", "2"));
        assert!(!same("no JSON", "no JSON either"));
    }
}
