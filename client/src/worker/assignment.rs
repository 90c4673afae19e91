//! `Assignment`: an attempt that this worker has to execute: of a step, a probe or an undo.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use holdfast_proto::{
    trace::TraceOrigin,
    v1::{self, attempt_outcome::Kind},
};
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::{messages::RunKey, registry::CreateStepBody, undecodable};
#[cfg(feature = "host")]
use crate::host::usage::Usage;
use crate::{
    codec::{Payloads, is_encoded},
    cx::StepBody,
    error::StepError,
    names::Found,
};

pub(super) struct Assignment {
    pub(super) run: RunKey,
    pub(super) trace_origin: TraceOrigin,
    /// The lease: at most one attempt starts under each fence of a partition. Different partitions may use the same
    /// fence.
    pub(super) grant: v1::Grant,
    pub(super) body: StepBody,
    pub(super) assigned_by: AssignedBy,
    /// For an undo: what its step had saved, as in `Execute`.
    pub(super) saved_by_step: Bytes,
    /// For an undo: the recorded output of its step, if there is one.
    pub(super) output_of_step: Option<Bytes>,
    #[cfg(feature = "host")]
    pub(super) usage: Usage,
    /// Converts the output of the body into the outcome of the attempt.
    pub(super) read_output: ReadOutput,
}

/// Where the outcome of an attempt goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AssignedBy {
    /// The driver of the run on this worker.
    Driver,
    /// A node. Until it has answered the report, it may assign the same attempt again.
    Node,
}

pub(super) type ReadOutput = fn(Bytes) -> Kind;

impl Assignment {
    /// A step that the driver of its run starts on the same worker.
    pub(super) fn by_driver(
        run: RunKey,
        trace_origin: TraceOrigin,
        grant: v1::Grant,
        body: StepBody,
    ) -> Self {
        Self {
            run,
            trace_origin,
            grant,
            body,
            assigned_by: AssignedBy::Driver,
            saved_by_step: Bytes::new(),
            output_of_step: None,
            #[cfg(feature = "host")]
            usage: Usage::default(),
            read_output: Kind::Done,
        }
    }

    pub(super) fn by_node(partition: u32, execute: v1::Execute, mut body: StepBody) -> Self {
        body.pauses_if_unanswered = execute.pause_if_unanswered;
        body.limits = Some(execute.limits.clone());
        Self {
            trace_origin: TraceOrigin::of_attempt(&execute),
            read_output: read_output_of(execute.purpose()),
            #[cfg(feature = "host")]
            usage: Usage::of(&execute),
            run: RunKey::new(partition, execute.run),
            grant: v1::Grant {
                entry: execute.entry,
                fence: execute.fence,
                attempt: execute.attempt,
                idempotency_key: execute.idempotency_key,
                timeout_ms: execute.timeout_ms,
                progress: execute.progress,
                saved: execute.saved,
            },
            body,
            assigned_by: AssignedBy::Node,
            saved_by_step: execute.saved_by_step,
            output_of_step: execute.has_output.then_some(execute.output),
        }
    }
}

/// Creates the body of an attempt that a node has assigned. If its payloads are encoded, the body decodes them when it
/// starts, because a codec may take long.
pub(super) fn body_of(
    execute: &v1::Execute,
    create: &CreateStepBody,
    payloads: &Payloads,
) -> StepBody {
    if !is_encoded(&execute.input) && !is_encoded(&execute.output) {
        return create(input_of(execute));
    }
    let (encoded, create, payloads) = (execute.clone(), Arc::clone(create), payloads.clone());
    StepBody::new(execute.step.as_str(), move |cx| {
        let mut execute = encoded.clone();
        let decoded = payloads
            .decode_input(&mut execute.input)
            .and_then(|()| payloads.decode_input(&mut execute.output));
        match decoded {
            Ok(()) => create(input_of(&execute)).start(cx),
            Err(reason) => {
                let error = StepError::retryable(undecodable::explain(&reason));
                std::future::ready(Err(error)).boxed()
            }
        }
    })
}

/// The input of the body as JSON: the input of a step, or a `Probe` or an `Undo` that describes the step in question.
fn input_of(execute: &v1::Execute) -> Bytes {
    match execute.purpose() {
        v1::Purpose::Unspecified | v1::Purpose::Step => execute.input.clone(),
        v1::Purpose::Probe | v1::Purpose::Undo => {
            let input = json_or_null(&execute.input);
            let output = if execute.has_output {
                json_or_null(&execute.output)
            } else {
                "null"
            };
            let key = serde_json::Value::from(execute.key_asked.as_str());
            format!(r#"{{"input":{input},"output":{output},"key":{key}}}"#).into()
        }
    }
}

/// This does not use `RawValue`, which refuses some valid JSON from `serde_json` 1.0.157 on. A program chooses that version
/// itself.
fn json_or_null(payload: &[u8]) -> &str {
    str::from_utf8(payload)
        .ok()
        .filter(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
        .unwrap_or("null")
}

fn read_output_of(purpose: v1::Purpose) -> ReadOutput {
    match purpose {
        v1::Purpose::Unspecified | v1::Purpose::Step | v1::Purpose::Undo => Kind::Done,
        v1::Purpose::Probe => read_finding,
    }
}

fn read_finding(output: Bytes) -> Kind {
    match serde_json::from_slice::<Found<Box<RawValue>>>(&output) {
        Ok(Found::Done(value)) => Kind::Done(Bytes::from(value.get().to_owned().into_bytes())),
        Ok(Found::Absent) => Kind::Absent(v1::Empty {}),
        Ok(Found::Unsure) => Kind::Unsure(v1::Failure {
            code: "UNSURE".to_owned(),
            message: "the probe cannot tell whether the step took effect".to_owned(),
        }),
        Err(cause) => Kind::Terminal(v1::Failure {
            code: "OUTPUT_TYPE".to_owned(),
            message: cause.to_string(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::names::{Probe, Undo};

    fn execute(purpose: v1::Purpose) -> v1::Execute {
        v1::Execute {
            purpose: purpose.into(),
            input: r#"{"cents":420}"#.into(),
            output: r#""r-1""#.into(),
            has_output: true,
            key_asked: "hf-7-1".to_owned(),
            ..Default::default()
        }
    }

    #[test]
    fn an_undo_gets_input_and_key_of_its_step_and_the_output_if_there_is_one() {
        type UndoOfCharge = Undo<serde_json::Value, String>;
        let input = input_of(&execute(v1::Purpose::Undo));
        let undo: UndoOfCharge = serde_json::from_slice(&input).unwrap();
        assert_eq!(
            (undo.input["cents"].as_u64(), undo.key.as_str()),
            (Some(420), "hf-7-1")
        );
        assert_eq!(undo.output.as_deref(), Some("r-1"));
        let without_output = v1::Execute {
            has_output: false,
            ..execute(v1::Purpose::Undo)
        };
        let undo: UndoOfCharge = serde_json::from_slice(&input_of(&without_output)).unwrap();
        assert_eq!(undo.output, None);
    }

    #[test]
    fn a_probe_gets_input_and_key_of_its_step_and_a_step_gets_its_plain_input() {
        let input = input_of(&execute(v1::Purpose::Probe));
        let probe: Probe<serde_json::Value> = serde_json::from_slice(&input).unwrap();
        assert_eq!(
            (probe.input["cents"].as_u64(), probe.key.as_str()),
            (Some(420), "hf-7-1")
        );
        assert_eq!(input_of(&execute(v1::Purpose::Step)), r#"{"cents":420}"#);
    }

    #[test]
    fn a_probe_gets_an_input_with_the_key_that_serde_json_reserves() {
        let input = r#"{"$serde_json::private::RawValue":"7"}"#;
        let execute = v1::Execute {
            input: input.into(),
            ..execute(v1::Purpose::Probe)
        };
        let probe: Probe<BTreeMap<String, String>> =
            serde_json::from_slice(&input_of(&execute)).unwrap();
        assert_eq!(serde_json::to_string(&probe.input).unwrap(), input);
    }

    #[test]
    fn the_finding_of_a_probe_becomes_the_outcome_of_its_step() {
        let read = |found: &Found<u32>| {
            read_output_of(v1::Purpose::Probe)(serde_json::to_vec(found).unwrap().into())
        };
        assert_eq!(read(&Found::Done(7)), Kind::Done("7".into()));
        assert_eq!(read(&Found::Absent), Kind::Absent(v1::Empty {}));
        assert!(matches!(read(&Found::Unsure), Kind::Unsure(_)));
        assert!(matches!(
            read_output_of(v1::Purpose::Probe)("7".into()),
            Kind::Terminal(_)
        ));
        assert_eq!(
            read_output_of(v1::Purpose::Undo)("7".into()),
            Kind::Done("7".into())
        );
    }
}
