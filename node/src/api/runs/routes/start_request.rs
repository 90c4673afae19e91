//! The JSON form of a request that starts a run, and of its response.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use holdfast_proto::{
    forms, names,
    resources::{
        attributes::Attributes,
        runs::{Run, Status, Warning},
    },
    v1,
};

use super::{
    attributes::GivenAttributes,
    start_overlap::{NewOverlap, RuleOrObject},
};
use crate::api::http::{
    extract::{IdempotencyKey, Object},
    format::{self, TextOrLiteral},
    payload::{self, Payload},
    response::Problem,
};

/// The run to start.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StartRequest {
    /// Workflow name. The run uses its current version.
    workflow: String,
    /// Run ID. A repeated start with the same ID and input returns the existing run. Defaults to the `Idempotency-Key`, or else a new UUID.
    id: Option<String>,
    /// Input of the workflow function. Passed on exactly as written.
    #[serde(default)]
    #[schema(value_type = Value)]
    input: Payload,
    /// When to start. Defaults to now. A time without an offset is in UTC.
    #[schema(value_type = Option<String>, format = DateTime)]
    at: Option<TextOrLiteral>,
    /// Time limit of the whole run, such as `3d`. `0` for no limit.
    #[schema(value_type = Option<String>)]
    timeout: Option<TextOrLiteral>,
    /// What to do if a run with this ID has ended.
    #[serde(default, deserialize_with = "format::deserialize_optional_choice")]
    if_ended: Option<IfEnded>,
    /// Digest of the input, for clients that compute their own.
    digest: Option<String>,
    /// A signal that the run receives as it starts.
    #[schema(value_type = Option<StartSignal>)]
    signal: Option<Object<StartSignal>>,
    /// Values to search by, at most eight. A number such as `12.5` is stored as a text.
    #[serde(default)]
    #[schema(value_type = Attributes)]
    attributes: GivenAttributes,
    /// Runs with the same serial key run one after the other, in the order of their starts.
    serial_key: Option<String>,
    /// From -100 to 100. Work of a higher priority gets workers, and places at limits, before all other work.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    priority: i32,
    /// The customer or team that the run works for. Within a priority, tenants take turns at workers and at limits.
    #[serde(default, deserialize_with = "holdfast_proto::json::optional_id")]
    tenant: Option<String>,
    /// What to do if the workflow has an open run with this serial key. `id` then names the event, and the response names the run that has taken it.
    #[schema(value_type = Option<NewOverlap>)]
    overlap: Option<RuleOrObject>,
}

impl StartRequest {
    /// Whether the response can wait for the end of the run. The service refuses that for other starts.
    pub(super) fn may_wait(&self) -> bool {
        matches!(self.if_ended, None | Some(IfEnded::ReturnResult))
    }

    /// Whether a repeat of the request has the same start time.
    pub(super) fn has_exact_time(&self) -> bool {
        let at = self.at.as_deref();
        at.is_some_and(|at| !forms::is_relative_time(at))
    }

    /// Gives a run with a serial key and without an ID one in the partition of that key.
    pub(super) fn choose_id(
        &mut self,
        key: &IdempotencyKey,
        partitions: usize,
    ) -> Result<(), Problem> {
        if let (None, Some(serial_key)) = (&self.id, &self.serial_key) {
            self.id = Some(names::id_for_serial_key(
                key.to_run_id()?,
                serial_key,
                partitions,
            ));
        }
        Ok(())
    }

    /// The start that is part of a request to a run. The service refuses one with a signal.
    pub(in crate::api) fn into_start_of(
        mut self,
        run_id: &str,
    ) -> Result<v1::StartRequest, Problem> {
        if self.id.get_or_insert_with(|| run_id.to_owned()) != run_id {
            let problem = "differs from the ID in the path; leave it out";
            return Err(Problem::field("start.id", problem));
        }
        let no_key = IdempotencyKey {
            value: String::new(),
            is_from_client: false,
        };
        self.into_wire(&no_key, 0)
    }

    pub(super) fn into_wire(
        self,
        key: &IdempotencyKey,
        wait_ms: u64,
    ) -> Result<v1::StartRequest, Problem> {
        let at = self.at.as_deref().map(format::parse_start).transpose();
        let at = at.map_err(|problem| Problem::field("at", problem))?;
        let timeout = self.timeout.as_deref().map(format::parse_duration);
        let timeout = timeout.transpose();
        let timeout = timeout.map_err(|problem| Problem::field("timeout", problem))?;
        let digest = self.digest.as_deref().map(str::parse::<u64>).transpose();
        let digest =
            digest.map_err(|_| Problem::field("digest", "must be a 64-bit number as text"))?;
        let if_ended = self.if_ended.map(v1::IfEnded::from);
        let signal = self.signal.map(|Object(signal)| v1::StartSignal {
            name: signal.name,
            signal_id: signal.signal_id.unwrap_or_else(|| key.value.clone()),
            payload: signal.payload.into_bytes(),
        });
        let (attributes, warnings) = self.attributes.into_wire();
        Ok(v1::StartRequest {
            workflow: self.workflow,
            request_id: key.repeatable(),
            run_id: self.id.map_or_else(|| key.to_run_id(), Ok)?,
            digest: digest.unwrap_or_else(|| payload::legacy_digest(&self.input)),
            exact_digest: 0, // computed by the service
            input: self.input.into_bytes(),
            at_unix_ms: at.unwrap_or_default(),
            timeout_ms: timeout.unwrap_or_default(),
            if_ended: if_ended.unwrap_or_default().into(),
            signal,
            wait_ms,
            attributes,
            traceparent: String::new(), // taken from the header by the handler
            serial_key: self.serial_key,
            priority: self.priority,
            tenant: self.tenant,
            overlap: self.overlap.map_or(Ok(None), RuleOrObject::into_wire)?,
            warnings, // the service adds others
        })
    }
}

/// What to do if a run with this ID has ended.
#[derive(Debug, Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum IfEnded {
    /// Return that run.
    ReturnResult,
    /// Refuse the start.
    Reject,
    /// Start a new generation.
    NewGeneration,
    /// Start a new generation if the run failed or timed out. Otherwise return that run.
    RetryFailed,
}

impl From<IfEnded> for v1::IfEnded {
    fn from(if_ended: IfEnded) -> Self {
        match if_ended {
            IfEnded::ReturnResult => Self::ReturnResult,
            IfEnded::Reject => Self::Reject,
            IfEnded::NewGeneration => Self::NewGeneration,
            IfEnded::RetryFailed => Self::RetryFailed,
        }
    }
}

/// A signal that a run receives as it starts.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StartSignal {
    name: String,
    /// The run receives each signal ID only once. Defaults to the `Idempotency-Key`, or else a new UUID.
    #[serde(default, deserialize_with = "holdfast_proto::json::optional_id")]
    #[schema(value_type = String)]
    signal_id: Option<String>,
    #[serde(default)]
    #[schema(value_type = Value)]
    payload: Payload,
}

/// A run that was started or already existed.
#[derive(Debug, Serialize, ToSchema)]
pub struct Started {
    /// Run ID.
    id: String,
    generation: u32,
    version: u32,
    /// `false` if the run already existed with the same input, or if it has taken this start by a rule for overlaps.
    created: bool,
    /// `null` if a later generation has begun since.
    status: Option<Status>,
    /// The ended run, if requested with `Prefer: wait` and if it ended in time.
    run: Option<Run>,
    /// The attributes of this request that cannot be stored, each with the reason.
    warnings: Vec<Warning>,
}

impl From<v1::StartReply> for Started {
    fn from(started: v1::StartReply) -> Self {
        let is_status_known = started.status() != v1::RunStatus::Unspecified;
        Self {
            status: is_status_known.then(|| started.status().into()),
            id: started.run_id,
            generation: started.generation,
            version: started.version,
            created: started.created,
            run: started.run.map(Run::from),
            warnings: started.warnings.into_iter().map(Warning::from).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_identifies_the_run_and_its_signal_unless_they_have_ids() {
        let wire = |json: &str| {
            let request: StartRequest = serde_json::from_str(json).unwrap();
            let key = IdempotencyKey {
                value: "click~7".to_owned(),
                is_from_client: true,
            };
            request.into_wire(&key, 0)
        };
        let refused = wire(r#"{"workflow":"order"}"#).unwrap_err();
        assert_eq!(refused.errors[0].field, "idempotency-key");
        let started = r#"{"workflow":"order","id":"order-1","signal":{"name":"paid"}}"#;
        let started = wire(started).unwrap();
        assert_eq!(started.run_id, "order-1");
        assert_eq!(started.signal.unwrap().signal_id, "click~7");
    }

    #[test]
    fn a_start_has_a_request_id_only_if_the_client_can_repeat_its_key() {
        let wire = |is_from_client| {
            let request: StartRequest = serde_json::from_str(
                r#"{"workflow":"order","timeout":"0","input":1.50,"if_ended":"Retry-Failed","priority":null}"#,
            )
            .unwrap();
            let value = "key-1".to_owned();
            let key = IdempotencyKey {
                value,
                is_from_client,
            };
            request.into_wire(&key, 0).unwrap()
        };
        let (from_client, generated) = (wire(true), wire(false));
        assert_eq!(
            (
                from_client.request_id.as_str(),
                generated.request_id.as_str()
            ),
            ("key-1", "")
        );
        assert_eq!(from_client.run_id, "key-1");
        assert_eq!(from_client.if_ended(), v1::IfEnded::RetryFailed);
        assert_eq!(
            (from_client.timeout_ms, &from_client.input[..]),
            (0, &b"1.50"[..])
        );
    }
}
