//! Names of users as the values of metric labels, in a limited number.

use std::{
    borrow::Borrow,
    collections::{BTreeMap, BTreeSet},
};

use parking_lot::{Mutex, RwLock};

use holdfast_scheduler::ids::LimitName;

/// The most values of a label. Each value costs memory here and in Prometheus.
pub const LABEL_VALUES_MAX: usize = 200;
pub const OTHER: &str = "other";
/// The most handles of a metric. They are only references, and many of them can belong to the value `other`.
const HANDLES_MAX: usize = 10_000;

/// Returns a name as the value of a label, or `other` if the label already has too many values.
pub fn name_label(label: &'static str, name: &str) -> String {
    static VALUES: Mutex<BTreeMap<&str, BTreeSet<String>>> = Mutex::new(BTreeMap::new());
    let mut all_values = VALUES.lock();
    let values = all_values.entry(label).or_default();
    if !values.contains(name) {
        if values.len() >= LABEL_VALUES_MAX {
            return OTHER.to_owned();
        }
        values.insert(name.to_owned());
    }
    name.to_owned()
}

/// As [`name_label`], for a gauge. A name with any activity keeps its own series, because alerts and autoscalers look for it.
pub fn gauge_label(label: &'static str, name: &str, activity: u64) -> String {
    if activity > 0 {
        name.to_owned()
    } else {
        name_label(label, name)
    }
}

/// The handles of a metric, by what their labels are made from. To find a handle here is much faster than to make it.
pub struct MetricHandles<K, M>(RwLock<BTreeMap<K, M>>);

impl<K, M> Default for MetricHandles<K, M> {
    fn default() -> Self {
        Self(RwLock::default())
    }
}

impl<K: Ord, M: Clone> MetricHandles<K, M> {
    /// Returns the handle for this key, and makes it if there is none yet.
    pub fn get<Q>(&self, key: &Q, make: impl FnOnce() -> M) -> M
    where
        K: Borrow<Q>,
        Q: Ord + ToOwned<Owned = K> + ?Sized,
    {
        if let Some(handle) = self.0.read().get(key) {
            return handle.clone();
        }
        let handle = make();
        let mut handles = self.0.write();
        if handles.len() < HANDLES_MAX {
            handles.insert(key.to_owned(), handle.clone());
        }
        handle
    }
}

/// A limit as the value of a label. The part after the first colon is a key, such as a customer. There can be any
/// number of keys, so it is left out.
pub fn limit_family(limit: &LimitName) -> &str {
    let name = limit.as_str();
    name.split(':').next().unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handle_is_made_once_even_if_its_label_has_no_value_left() {
        let handles = MetricHandles::<usize, usize>::default();
        let last = LABEL_VALUES_MAX + 1;
        for key in 0..=last {
            assert_eq!(handles.get(&key, || key), key);
        }
        assert_eq!(handles.get(&last, || 0), last);
    }
}
