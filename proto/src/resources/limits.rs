//! Rate and concurrency limits.

use std::fmt;

use serde::Serialize;
use utoipa::ToSchema;

use super::format;
use crate::v1;

/// State of a limit in one partition.
#[derive(Debug, Serialize, ToSchema)]
pub struct Limit {
    partition: u32,
    name: String,
    /// `false` if the limit exists only because a step was throttled.
    declared: bool,
    /// Such as `10/s`. `null` if unlimited.
    rate: Option<String>,
    /// Steps that may start at once after a quiet period.
    burst: u32,
    /// Steps that may run at the same time. `null` if unlimited.
    concurrency: Option<u32>,
    /// Whether the three numbers are for all partitions together. This partition then admits an equal share of them.
    whole_cluster: bool,
    /// The three numbers in words, such as `10/s, burst 20, 5 at a time`.
    description: String,
    /// Steps that the rate allows to start now.
    available: f64,
    /// Steps that are running under the limit.
    held: u32,
    /// Steps that wait for the limit.
    waiting: String,
    /// How long the first of them has waited.
    oldest_wait: Option<String>,
    /// A throttled step closed the limit until this time.
    #[schema(format = DateTime)]
    closed_until: Option<String>,
    /// Share of the rate that is allowed after the limit was closed. 100 if it is fully open.
    reopening_percent: u32,
    /// When the next step may start. `null` if that depends on a running step.
    #[schema(format = DateTime)]
    next_admission: Option<String>,
    /// Limit from which this one has its setting, such as `stripe:*` for `stripe:acct_42`. `null` if it has one of its own.
    family: Option<String>,
    /// Whether each key has a limit with this setting, such as `stripe:acct_42` that of `stripe:*`.
    for_each_key: bool,
    /// Worker from whose code the numbers are. `null` if a person or a client has set them, or if they are those of `family`.
    declared_by: Option<String>,
}

impl From<v1::LimitInfo> for Limit {
    fn from(limit: v1::LimitInfo) -> Self {
        let spec = LimitSpec::from(limit.spec.unwrap_or_default());
        // A u32 converts to f64 without loss.
        let available_milli = u32::try_from(limit.available_milli).unwrap_or(u32::MAX);
        Self {
            partition: limit.partition,
            name: limit.name,
            declared: limit.declared,
            description: spec.to_string(),
            rate: spec.rate,
            burst: spec.burst,
            concurrency: spec.concurrency,
            whole_cluster: spec.whole_cluster,
            available: f64::from(available_milli) / 1_000.0,
            held: limit.held,
            waiting: limit.waiting.to_string(),
            oldest_wait: format::optional_duration(limit.oldest_wait_ms),
            closed_until: format::optional_time(limit.closed_until_unix_ms),
            reopening_percent: limit.reopening_percent,
            next_admission: format::optional_time(limit.next_admission_unix_ms),
            family: Some(limit.family).filter(|family| !family.is_empty()),
            for_each_key: limit.for_each_key,
            declared_by: Some(limit.declared_by).filter(|worker| !worker.is_empty()),
        }
    }
}

/// What a limit allows.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Form)]
pub struct LimitSpec {
    /// Such as `10/s`. `null` if unlimited.
    pub rate: Option<String>,
    /// Steps that may start at once after a quiet period.
    pub burst: u32,
    /// Steps that may run at the same time. `null` if unlimited.
    pub concurrency: Option<u32>,
    /// Whether the numbers are for all partitions together.
    pub whole_cluster: bool,
}

impl From<v1::LimitSpec> for LimitSpec {
    fn from(spec: v1::LimitSpec) -> Self {
        Self {
            rate: format::rate(spec.rate_count, spec.rate_per_ms),
            burst: spec.burst,
            concurrency: (spec.concurrency > 0).then_some(spec.concurrency),
            whole_cluster: spec.whole_cluster,
        }
    }
}

/// Writes the numbers in words, such as `10/s, burst 20, 5 at a time`.
impl fmt::Display for LimitSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let burst = self.burst.max(1); // a node stores 0 as 1
        match (&self.rate, self.concurrency) {
            (Some(rate), Some(count)) => write!(f, "{rate}, burst {burst}, {count} at a time"),
            (Some(rate), None) => write!(f, "{rate}, burst {burst}"),
            (None, Some(count)) => write!(f, "{count} at a time"),
            (None, None) => f.write_str("unlimited"),
        }?;
        if self.whole_cluster {
            f.write_str(" in the whole cluster")?;
        }
        Ok(())
    }
}
