//! `LimitSpec`: a rate and concurrency limit that a worker declares.

use std::time::Duration;

use holdfast_proto::v1;

use crate::time::millis;

/// The time of a commit on a slow disk, or between distant nodes.
const SLOW_COMMIT_MS: u64 = 50;

/// A rate and concurrency limit, which steps use with [`Call::limit`](crate::Call::limit). See
/// [`Worker::limit`](crate::Worker::limit).
///
/// ```
/// # use std::time::Duration;
/// # use holdfast::{Client, LimitSpec, Worker};
/// # fn demo(client: &Client) -> Worker {
/// // 10 steps per second, up to 20 at once after a pause, and at most 5 at the same time.
/// let netsuite = LimitSpec::rate(10, Duration::from_secs(1)).burst(20).concurrency(5);
/// Worker::new(client, "orders").limit("netsuite", netsuite)
/// # }
/// ```
#[derive(Debug, Clone, Copy)]
pub struct LimitSpec(v1::LimitSpec);

impl LimitSpec {
    /// Admits this number of steps in each period, one at a time. Rates above 20 per second also need a
    /// [`burst`](Self::burst).
    pub fn rate(count: u32, per: Duration) -> Self {
        Self(v1::LimitSpec {
            rate_count: count,
            rate_per_ms: millis(per).max(1),
            burst: 0,
            concurrency: 0,
            whole_cluster: false,
        })
    }

    /// Limits only the number of steps that run at the same time, and not their rate. 0 counts as 1.
    ///
    /// ```
    /// # use holdfast::{Client, LimitSpec, Worker};
    /// # fn demo(client: &Client) -> Worker {
    /// Worker::new(client, "orders").limit("erp", LimitSpec::with_concurrency(2))
    /// # }
    /// ```
    pub fn with_concurrency(n: u32) -> Self {
        Self(v1::LimitSpec {
            rate_count: 0,
            rate_per_ms: 0,
            burst: 0,
            concurrency: n.max(1),
            whole_cluster: false,
        })
    }

    /// Admits up to this number of steps at once after a time with fewer steps. The default is 1. A worker refuses to run
    /// with a burst that has no [rate](Self::rate).
    ///
    /// One commit of the cluster admits at most this number of steps. To reach a high rate, set it to the number of steps
    /// in 50 ms or more.
    #[must_use]
    pub fn burst(mut self, n: u32) -> Self {
        self.0.burst = n;
        self
    }

    /// Limits the number of steps that run at the same time.
    #[must_use]
    pub fn concurrency(mut self, n: u32) -> Self {
        self.0.concurrency = n;
        self
    }

    /// Applies the limit to all partitions of the cluster together. By default, it applies to each of them separately.
    ///
    /// Each partition admits an equal share, so the limit is never exceeded. The burst is then 1 for each partition by
    /// default. The cluster refuses a worker whose burst or concurrency is below the number of partitions.
    #[must_use]
    pub fn whole_cluster(mut self) -> Self {
        self.0.whole_cluster = true;
        self
    }

    /// Warns that the cluster may not reach the rate of a limit, because its burst is too small.
    #[doc(hidden)]
    pub fn explain_small_burst(name: &str, spec: &v1::LimitSpec) -> Option<String> {
        let (count, burst) = (u64::from(spec.rate_count), u64::from(spec.burst.max(1)));
        let needed = (count * SLOW_COMMIT_MS).div_ceil(spec.rate_per_ms.max(1));
        (burst < needed).then(|| {
            format!(
                "limit {name} may stay far below its rate, because each commit admits no more steps than its burst of {burst}; set a burst of at least {needed}"
            )
        })
    }

    pub(super) fn named(self, name: &str) -> v1::NamedLimit {
        v1::NamedLimit {
            name: name.to_owned(),
            spec: Some(self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_may_have_a_concurrency_and_no_rate() {
        let spec = |limit: LimitSpec| limit.named("erp").spec.unwrap();
        let erp = spec(LimitSpec::with_concurrency(2));
        assert_eq!((erp.rate_count, erp.concurrency), (0, 2));
        let computed = spec(LimitSpec::with_concurrency(0));
        assert_eq!(computed.concurrency, 1, "0 would stand for no limit");
    }
}
