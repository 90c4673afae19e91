//! The results of measurements, as text or as JSON.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::cost::Cost;
use crate::output::{self, Failure};

/// The result of one measurement.
pub struct Measurement {
    pub name: String,
    /// What `runs` counts, such as `run` or `request`.
    pub unit: &'static str,
    /// Runs, or other executions, that succeeded.
    pub runs: u64,
    /// The steps of all these executions.
    pub steps: u64,
    pub duration: Duration,
    /// Microseconds that each execution took.
    pub latency: Histogram<u64>,
    pub errors: u64,
    /// Known only for a cluster that the benchmark has started.
    pub cost: Option<Cost>,
}

pub fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 600_000_000, 3).expect("1 µs to 10 min in three digits")
}

pub fn micros_since(start: Instant) -> u64 {
    u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX)
}

#[expect(clippy::cast_precision_loss, reason = "figures for people")]
pub fn to_ms(micros: u64) -> f64 {
    micros as f64 / 1e3
}

/// What one caller measured: latencies in microseconds, and the number of errors.
pub type Latencies = (Histogram<u64>, u64);

/// Adds up what all callers measured.
pub(crate) async fn gather(
    callers: Vec<JoinHandle<Result<Latencies, Failure>>>,
) -> Result<Latencies, Failure> {
    let (mut total, mut total_errors) = (histogram(), 0);
    for caller in callers {
        let (latencies, errors) = caller.await.map_err(Failure::error)??;
        total.add(latencies).map_err(Failure::error)?;
        total_errors += errors;
    }
    Ok((total, total_errors))
}

impl Measurement {
    #[expect(clippy::cast_precision_loss, reason = "figures for people")]
    pub fn per_second(&self, count: u64) -> f64 {
        count as f64 / self.duration.as_secs_f64()
    }

    fn ms(&self, quantile: f64) -> f64 {
        to_ms(self.latency.value_at_quantile(quantile))
    }

    pub fn json(&self) -> Value {
        let mut result = json!({
            "bench": self.name, "runs_per_s": self.per_second(self.runs), "steps_per_s": self.per_second(self.steps),
            "p50_ms": self.ms(0.5), "p90_ms": self.ms(0.9), "p99_ms": self.ms(0.99), "p999_ms": self.ms(0.999),
            "max_ms": to_ms(self.latency.max()), "errors": self.errors, "secs": self.duration.as_secs_f64(),
        });
        if let Some(cost) = &self.cost {
            result["spent"] = cost.json(self);
        }
        result
    }

    fn line(&self) -> String {
        let steps = format!("{:9.0}", self.per_second(self.steps));
        format!(
            "{:24} {:9.0} {}   p50 {:.3} ms  p99 {:.3} ms  max {:.1} ms  errors {}",
            self.name,
            self.per_second(self.runs),
            self.units(&steps),
            self.ms(0.5),
            self.ms(0.99),
            to_ms(self.latency.max()),
            self.errors,
        )
    }

    /// What follows the first rate in a line. Only runs have steps.
    fn units(&self, steps_per_second: &str) -> String {
        match self.unit {
            "run" => format!("runs/s {steps_per_second} steps/s"),
            unit => format!("{unit}s/s"),
        }
    }

    pub fn print_lines(&self) {
        output::print(self.line());
        for line in self.cost.iter().flat_map(|cost| cost.lines(self)) {
            output::print(format!("    {line}"));
        }
    }
}

/// Prints measurements of the same workload, and their medians if there are several.
pub fn print(measurements: &[Measurement], as_json: bool) {
    if as_json {
        let each: Vec<Value> = measurements.iter().map(Measurement::json).collect();
        output::print(match &each[..] {
            [one] => one.clone(),
            _ => json!({ "median": median_json(measurements), "each": each }),
        });
        return;
    }
    measurements.iter().for_each(Measurement::print_lines);
    print_medians(measurements, as_json);
}

/// Prints the medians if there are several measurements.
pub fn print_medians(measurements: &[Measurement], as_json: bool) {
    let [first, _, ..] = measurements else {
        return;
    };
    if as_json {
        output::print(json!({ "median": median_json(measurements) }));
    } else {
        let [runs, steps, p50, p99] = medians(measurements).map(|range| range.text());
        output::print(format!(
            "median of {} (min to max): {runs} {}  p50 {p50} ms  p99 {p99} ms",
            measurements.len(),
            first.units(&format!(" {steps}")),
        ));
    }
}

/// The median of the 99th percentiles of the latencies.
pub fn median_p99_ms(measurements: &[Measurement]) -> f64 {
    let [_, _, _, p99] = medians(measurements);
    p99.median
}

fn median_json(measurements: &[Measurement]) -> Value {
    let [runs, steps, p50, p99] = medians(measurements).map(|range| range.median);
    json!({ "runs_per_s": runs, "steps_per_s": steps, "p50_ms": p50, "p99_ms": p99 })
}

fn medians(measurements: &[Measurement]) -> [Range; 4] {
    let range =
        |get: &dyn Fn(&Measurement) -> f64| Range::of(measurements.iter().map(get).collect());
    [
        range(&|m| m.per_second(m.runs)),
        range(&|m| m.per_second(m.steps)),
        range(&|m| m.ms(0.5)),
        range(&|m| m.ms(0.99)),
    ]
}

/// The median of some values with the smallest and the largest.
#[derive(Debug, PartialEq)]
pub struct Range {
    pub min: f64,
    pub median: f64,
    pub max: f64,
}

impl Range {
    /// The median of an even number of values is the lower one in the middle, so that it was really measured.
    pub fn of(mut values: Vec<f64>) -> Self {
        values.sort_by(f64::total_cmp);
        let at = |index: usize| values.get(index).copied().unwrap_or_default();
        Self {
            min: at(0),
            median: at(values.len().saturating_sub(1) / 2),
            max: at(values.len().saturating_sub(1)),
        }
    }

    pub fn text(&self) -> String {
        let digits = if self.max < 1_000.0 { 2 } else { 0 };
        let Self { min, median, max } = self;
        format!("{median:.digits$} ({min:.digits$}–{max:.digits$})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_a_value_that_was_measured() {
        let of = |values: &[f64]| Range::of(values.to_vec());
        let range = |min, median, max| Range { min, median, max };
        assert_eq!(of(&[3.0, 1.0, 2.0]), range(1.0, 2.0, 3.0));
        assert_eq!(of(&[4.0, 1.0, 2.0, 3.0]), range(1.0, 2.0, 4.0));
        assert_eq!(of(&[7.0]), range(7.0, 7.0, 7.0));
        assert_eq!(range(1.0, 2.0, 3.0).text(), "2.00 (1.00–3.00)");
        assert_eq!(
            range(18427.0, 18498.2, 19564.0).text(),
            "18498 (18427–19564)"
        );
    }
}
