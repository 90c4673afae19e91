//! Reads the counters that the crate exports as metrics, for tests that cannot observe an event in another way.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use parking_lot::Mutex;

/// The counters of this process by name. Counters that differ only in their labels are one.
type Counters = Mutex<HashMap<String, Arc<AtomicU64>>>;

fn counters() -> &'static Counters {
    static COUNTERS: OnceLock<Counters> = OnceLock::new();
    COUNTERS.get_or_init(Counters::default)
}

/// Must be called before the first event that counts.
pub fn start_recording() {
    // This fails if another test of the process has called it. Both then use the same counters.
    drop(metrics::set_global_recorder(CounterRecorder));
}

pub fn count(name: &str) -> u64 {
    let counters = counters().lock();
    counters
        .get(name)
        .map_or(0, |counter| counter.load(Ordering::Relaxed))
}

struct CounterRecorder;

impl Recorder for CounterRecorder {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        let mut counters = counters().lock();
        let counter = counters.entry(key.name().to_owned()).or_default();
        Counter::from_arc(Arc::<AtomicU64>::clone(counter))
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}
