//! `NamedGauges`: gauges whose series come and go, such as those of queues.
//!
//! The recorder of the process never forgets a series, so these get a new recorder for each scrape.

use std::{collections::BTreeMap, mem};

use metrics::gauge;
use metrics_exporter_prometheus::PrometheusBuilder;
use parking_lot::Mutex;

use crate::metrics::{
    labels::{LABEL_VALUES_MAX, OTHER},
    recorder,
};

/// The series of one gauge and one group. Further ones are added up under `other`.
const SERIES_MAX: usize = 2_000;

pub(crate) static NAMED_GAUGES: NamedGauges = NamedGauges(Mutex::new(BTreeMap::new()));

/// The labels of a series, without its group.
pub(super) type Labels = Vec<(&'static str, String)>;
type Series = BTreeMap<Labels, f64>;

#[derive(Default)]
pub(crate) struct NamedGauges(Mutex<BTreeMap<(&'static str, u32), Series>>);

impl NamedGauges {
    /// As `set_all`, for a gauge with one label.
    pub(super) fn set(
        &self,
        (metric, label): (&'static str, &'static str),
        group: u32,
        values: BTreeMap<String, f64>,
    ) {
        let values = values
            .into_iter()
            .map(|(name, value)| (vec![(label, name)], value));
        self.set_all(metric, group, &values.collect());
    }

    /// Replaces all series of a gauge. Earlier ones stay with the value zero, as long as there are few.
    pub(super) fn set_all(&self, metric: &'static str, group: u32, values: &Series) {
        let mut gauges = self.0.lock();
        let series = gauges.entry((metric, group)).or_default();
        let earlier = mem::take(series);
        for (labels, value) in values {
            let labels = if series.len() < SERIES_MAX {
                labels.clone()
            } else {
                labels
                    .iter()
                    .map(|(label, _)| (*label, OTHER.to_owned()))
                    .collect()
            };
            *series.entry(labels).or_default() += value;
        }
        for labels in earlier.into_keys() {
            if series.len() < LABEL_VALUES_MAX {
                series.entry(labels).or_default();
            }
        }
    }

    /// In the text format of Prometheus.
    pub(crate) fn render(&self) -> String {
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            recorder::describe();
            for ((metric, group), series) in &*self.0.lock() {
                for (labels, value) in series {
                    let mut labels = labels.clone();
                    labels.insert(0, ("group", group.to_string()));
                    gauge!(*metric, &labels).set(*value);
                }
            }
        });
        recorder.handle().render()
    }
}
