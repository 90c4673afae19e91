//! `WorkByAge`: a set of waiting work in which the oldest comes first.

use crate::{entry::Work, packed_work::PackedWork, time::Timestamp};

#[derive(Debug, Default)]
pub(super) struct WorkByAge {
    /// It is not packed, because each match reads it, and it is often the only work.
    first: Option<(Timestamp, Work)>,
    rest: PackedWork<Timestamp, ()>,
}

impl WorkByAge {
    pub(super) fn first(&self) -> Option<&(Timestamp, Work)> {
        self.first.as_ref()
    }

    pub(super) fn len(&self) -> usize {
        usize::from(self.first.is_some()) + self.rest.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    /// Does nothing if the work is there already.
    pub(super) fn insert(&mut self, since: Timestamp, work: Work) {
        let added = (since, work);
        let later = match &self.first {
            Some(first) if *first < added => Some(added),
            Some(first) if *first == added => None,
            Some(_) | None => self.first.replace(added),
        };
        if let Some((since, work)) = later {
            self.rest.insert(since, &work, ());
        }
    }

    pub(super) fn remove(&mut self, since: Timestamp, work: &Work) {
        if self
            .first()
            .is_some_and(|(time, first)| *time == since && first == work)
        {
            self.first = self.rest.pop_first();
        } else {
            self.rest.remove(since, work);
        }
    }
}
