//! Remembers which inputs the workflows accept, so that a start does not wait for rows that an entry is changing.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::RwLock;

use holdfast_codec::wire::payloads::check_input;
use holdfast_proto::shape::Shape;
use holdfast_scheduler::{
    entry::Start,
    ids::{Name, Version},
    rows::{Fault, ReadRows, Row, TypedRows},
    values::run::Workflow,
};

/// The inputs that the workflows of a partition accept.
#[derive(Debug, Default)]
pub struct InputShapes {
    /// The last log entry after which they may differ.
    changed_at: AtomicU64,
    by_workflow: RwLock<HashMap<Name, Arc<WorkflowInputs>>>,
}

/// The inputs that a workflow accepts after a log entry.
#[derive(Debug)]
pub struct WorkflowInputs {
    read_at: u64,
    workflow: Workflow,
    /// Those of the versions that new runs get.
    by_version: HashMap<Version, Shape>,
}

impl InputShapes {
    /// Call this before the rows of the entry can be read.
    pub fn mark_changed(&self, log_index: u64) {
        self.changed_at.store(log_index, Ordering::Release);
    }

    /// Whether the function that this start would begin can deserialize its input. `read` is called if it is not known.
    pub fn accept(
        &self,
        start: &Start,
        read: impl FnOnce() -> Result<Option<WorkflowInputs>, Fault>,
    ) -> Result<bool, Fault> {
        let known = self.by_workflow.read().get(&start.workflow).cloned();
        let is_current = |inputs: &Arc<WorkflowInputs>| {
            inputs.read_at >= self.changed_at.load(Ordering::Acquire)
        };
        if let Some(inputs) = known.filter(is_current) {
            return Ok(inputs.accept(start));
        }
        let Some(inputs) = read()?.map(Arc::new) else {
            return Ok(true); // the run waits for the first worker with this workflow
        };
        let mut by_workflow = self.by_workflow.write();
        by_workflow.insert(start.workflow.clone(), Arc::clone(&inputs));
        drop(by_workflow);
        Ok(inputs.accept(start))
    }
}

impl WorkflowInputs {
    /// Reads rows that contain the changes of this log entry. Returns `None` if the workflow has no version.
    pub fn read<R: ReadRows + ?Sized>(
        rows: &R,
        read_at: u64,
        name: &Name,
    ) -> Result<Option<Self>, Fault> {
        let Some(workflow) = rows.workflow(name)? else {
            return Ok(None);
        };
        let mut by_version = HashMap::new();
        let ramped = workflow.ramp.map(|ramp| ramp.version);
        for version in [Some(workflow.current), ramped].into_iter().flatten() {
            if let Some(row) = rows.version(name, version)? {
                by_version.insert(version, Shape::parse(&row.shape));
            }
        }
        Ok(Some(Self {
            read_at,
            workflow,
            by_version,
        }))
    }

    fn accept(&self, start: &Start) -> bool {
        let shape = self
            .by_version
            .get(&self.workflow.version_for(&start.ramp_id()));
        shape.is_none_or(|shape| check_input(start, shape).is_ok())
    }
}

/// Whether new runs may need another input after a row was written or removed.
pub fn changes_inputs(before: Option<&Row>, after: Option<&Row>) -> bool {
    match (before, after) {
        // These rows also have counters, which runs change.
        (Some(Row::Version(before)), Some(Row::Version(after))) => before.shape != after.shape,
        (Some(Row::Workflow(before)), Some(Row::Workflow(after))) => {
            (before.current, before.ramp) != (after.current, after.ramp)
        }
        (_, Some(Row::Workflow(_) | Row::Version(_))) => true,
        (Some(Row::Workflow(_) | Row::Version(_)), None) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use holdfast_codec::wire;
    use holdfast_proto::{shape::Kind, v1};
    use holdfast_scheduler::{
        reply::Status,
        rows::{Key, MemRows, Rows},
        values::run::VersionRow,
    };

    use super::*;

    fn name() -> Name {
        Name::from_stored("order")
    }

    /// A version whose function takes an input of this kind.
    fn version(number: u32, kind: Kind) -> Row {
        Row::Version(Arc::new(VersionRow {
            name: name(),
            version: Version(number),
            queue: Name::from_stored("default"),
            open: BTreeMap::new(),
            shape: Shape::of([kind]).text().into(),
            entity: None,
        }))
    }

    fn workflow(current: u32) -> Row {
        Row::Workflow(Workflow {
            name: name(),
            current: Version(current),
            ramp: None,
            failures: None,
            rolled_back_from: None,
            paused_since: None,
        })
    }

    fn start(input: &'static str) -> Start {
        let request = v1::StartRequest {
            run_id: "order-1".to_owned(),
            workflow: "order".to_owned(),
            input: input.into(),
            ..v1::StartRequest::default()
        };
        wire::start(&request).unwrap()
    }

    #[test]
    fn rows_are_read_again_after_an_entry_that_changes_the_input() {
        let mut rows = MemRows::default();
        rows.put(Key::Workflow(name()), workflow(1));
        rows.put(Key::Version(name(), Version(1)), version(1, Kind::Integer));
        rows.put(Key::Version(name(), Version(2)), version(2, Kind::String));
        let shapes = InputShapes::default();
        let accept = |input, rows: Option<(&MemRows, u64)>| {
            let read = || {
                let (rows, read_at) = rows.expect("what is known counts");
                WorkflowInputs::read(rows, read_at, &name())
            };
            shapes.accept(&start(input), read).unwrap()
        };
        assert!(accept("7", Some((&rows, 4))));
        assert!(accept("8", None) && !accept("\"eight\"", None));

        shapes.mark_changed(5); // the rows of entry 5 cannot be read yet
        assert!(accept("7", Some((&rows, 4))));
        rows.put(Key::Workflow(name()), workflow(2));
        assert!(accept("\"eight\"", Some((&rows, 5))));
        assert!(accept("\"nine\"", None) && !accept("7", None));
    }

    #[test]
    fn the_counters_of_a_version_do_not_change_its_input() {
        let before = version(1, Kind::Integer);
        let mut after = before.clone();
        if let Row::Version(row) = &mut after {
            Arc::make_mut(row).open.insert(Status::Ready, 1);
        }
        assert!(!changes_inputs(Some(&before), Some(&after)));
        assert!(changes_inputs(
            Some(&before),
            Some(&version(1, Kind::String))
        ));
        assert!(changes_inputs(None, Some(&before)));
        assert!(changes_inputs(Some(&before), None));
    }
}
