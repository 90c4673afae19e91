//! Reads from the recorded histogram how long the syncs of the log take.

use super::recorder::{self, SECONDS};

/// The 99th percentile of the time that a sync of the log has taken since the process started: the upper bound of its
/// bucket, rounded up to milliseconds. It is 0 if there was no sync.
pub(crate) fn fsync_p99_ms() -> u32 {
    p99_ms(&sync_buckets())
}

/// The upper bound of a bucket of a histogram, and its count.
pub(crate) type Bucket = (f64, f64);

pub(crate) fn sync_buckets() -> Vec<Bucket> {
    let text = recorder::handle().map_or_default(|handle| handle.render());
    buckets(&text, "holdfast_log_fsync_duration_seconds_bucket")
}

/// Reads a histogram in the format of `/metrics`: `NAME{le="0.005"} 17`, where each bucket includes all shorter ones.
fn buckets(text: &str, name: &str) -> Vec<Bucket> {
    let buckets = text.lines().filter_map(|line| {
        let (bound, count) = line
            .strip_prefix(name)?
            .split_once("le=\"")?
            .1
            .split_once("\"} ")?;
        Some((
            bound.parse::<f64>().ok()?,
            count.trim().parse::<f64>().ok()?,
        ))
    });
    buckets.collect()
}

pub(crate) fn p99_ms(buckets: &[Bucket]) -> u32 {
    let total = buckets.last().map_or(0.0, |(_, count)| *count);
    let percentile = buckets
        .iter()
        .find(|(_, count)| total > 0.0 && *count >= total * 0.99);
    // The last bucket has no upper bound, so it counts as the one before.
    let longest = SECONDS[SECONDS.len() - 1];
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "from 1 to 10,000"
    )]
    percentile.map_or(0, |(bound, _)| (bound.min(longest) * 1_000.0).ceil() as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_99th_percentile_is_the_upper_bound_of_its_bucket() {
        let text = "# TYPE s histogram\ns_bucket{le=\"0.001\"} 98\ns_bucket{le=\"0.0025\"} 99\ns_bucket{le=\"+Inf\"} 100\ns_sum 1\n";
        assert_eq!(p99_ms(&buckets(text, "s_bucket")), 3);
        assert_eq!(
            p99_ms(&buckets("s_bucket{le=\"+Inf\"} 1", "s_bucket")),
            10_000
        );
        assert_eq!(p99_ms(&buckets("s_bucket{le=\"+Inf\"} 0", "s_bucket")), 0);
        assert_eq!(p99_ms(&buckets("", "s_bucket")), 0);
    }
}
