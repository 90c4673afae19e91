//! `MapItems`: the inputs of the items of a map, until the map has an outcome.

use std::ops::Range;

use bytes::Bytes;

/// The first item has the journal entry after that of the map.
#[derive(Clone)]
pub(super) struct MapItems {
    pub(super) step: String,
    pub(super) inputs: Vec<Bytes>,
    pub(super) limits: Vec<String>,
}

impl MapItems {
    pub(super) fn entries(&self, map: u32) -> Range<u32> {
        let first = map.saturating_add(1);
        let count = u32::try_from(self.inputs.len()).unwrap_or(u32::MAX);
        first..first.saturating_add(count)
    }
}
