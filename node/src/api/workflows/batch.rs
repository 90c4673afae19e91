//! Open runs with their journals: as many as a worker replays at once.

use std::{collections::BTreeMap, sync::Arc};

use holdfast_codec::wire::{large, offers::Offers};
use holdfast_proto::v1;
use holdfast_scheduler::{
    ids::RunId,
    rows::{Fault, ReadRows, TypedRows},
    values::run::Run,
    views,
};

use super::Target;
use crate::partitions::Partition;

const RUNS_MAX: usize = 256;
/// A batch ends with the run that exceeds this. The journal of a single run may be larger.
const BYTES_MAX: usize = 512 * 1024;

#[derive(Default)]
pub(super) struct Batch {
    pub(super) runs: Vec<Arc<Run>>,
    /// What the worker needs to replay them.
    pub(super) drives: Vec<v1::Drive>,
    /// What the options of the version would change, and for how many of these runs.
    pub(super) option_effects: BTreeMap<String, u64>,
    bytes: usize,
}

impl Batch {
    pub(super) fn is_full(&self) -> bool {
        self.runs.len() >= RUNS_MAX || self.bytes >= BYTES_MAX
    }

    pub(super) fn add<R: ReadRows + ?Sized>(
        &mut self,
        offers: &Offers<'_, R>,
        run: Arc<Run>,
        target: &Target,
    ) -> Result<(), Fault> {
        let mut drives = offers.replay(&run, target.version)?;
        if let Some(first) = drives.first_mut() {
            first.guards_state = !target.accept.fields;
            first.compares_values = !target.accept.values;
            if target.accept.outcomes {
                first.outcomes_accepted_below = run.journal.next_operation.0;
            }
        }
        let sizes = drives.iter().map(large::restored_size_of_drive);
        self.bytes += sizes.sum::<usize>();
        self.drives.extend(drives);
        self.runs.push(run);
        Ok(())
    }

    /// Reads the next open runs of a workflow. Also returns the last run that was read if there may be more. The next
    /// batch begins after it.
    pub(super) fn read_next<R: ReadRows + ?Sized>(
        rows: &R,
        partition: &Partition,
        target: &Target,
        after: Option<&RunId>,
    ) -> Result<(Self, Option<RunId>), Fault> {
        let offers = partition.offers(rows);
        let open = views::open_runs_after(rows, after, RUNS_MAX)?;
        let (mut batch, mut last) = (Self::default(), None);
        let mut has_more = open.len() >= RUNS_MAX;
        for run in open {
            if batch.is_full() {
                has_more = true;
                break;
            }
            last = Some(run.id.clone());
            // A run whose function has ended stays at its version.
            if run.workflow == target.workflow && !run.is_ending() {
                batch.add(&offers, run, target)?;
            }
        }
        if let Some(spec) = rows
            .version(&target.workflow, target.version)?
            .and_then(|version| version.entity.clone())
        {
            let entities = batch.runs.iter().filter_map(|run| run.entity.as_ref());
            for effect in entities.flat_map(|entity| entity.effects_of(&spec)) {
                *batch.option_effects.entry(effect).or_default() += 1;
            }
        }
        Ok((batch, last.filter(|_| has_more)))
    }
}
