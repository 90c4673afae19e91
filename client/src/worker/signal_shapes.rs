//! `SignalShapes`: the types as which workflow functions read their signals.
//!
//! A function names the type only when it waits. So a buffered signal can be checked only if some run has got that far in
//! a replay.

use std::collections::HashMap;

use holdfast_proto::shape::Shape;
use parking_lot::Mutex;

/// The names of signals can have IDs in them.
const NAMES_MAX: usize = 10_000;

/// By workflow, version and name.
#[derive(Default)]
pub(super) struct SignalShapes(Mutex<HashMap<(String, u32), HashMap<String, String>>>);

impl SignalShapes {
    pub(super) fn learn(&self, version: (String, u32), shapes: HashMap<String, String>) {
        let mut all = self.0.lock();
        let known = all.entry(version).or_default();
        let room = NAMES_MAX.saturating_sub(known.len());
        known.extend(shapes.into_iter().take(room));
    }

    pub(super) fn of(&self, version: &(String, u32), signal: &str) -> Option<Shape> {
        Some(Shape::parse(self.0.lock().get(version)?.get(signal)?))
    }
}
