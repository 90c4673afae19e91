//! Declares the stored messages of builds, durations and the marks of causes.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_scheduler::{
    entry::{MarkCause, RecordDurations},
    ids::Name,
    values::{
        build::{Build, FailedBuild, Rollout},
        cause::Cause,
        cause_mark::{CauseMark, Mark},
        durations::{Durations, Span, WorkflowDurations},
    },
};

use crate::{
    DecodeError,
    fields::{Field, Value, Writer},
    reader::error,
};

message! {
    Build { 1 => name, 2 => queue, 3 => workflows, 4 => arrived, 5 => left }
    FailedBuild { 1 => name, 2 => at }
    Rollout { 1 => at, 2 => version, 3 => percent }
    CauseMark { 1 => cause, 2 => mark, 3 => at }
    MarkCause { 1 => workflow, 2 => cause, 3 => mark, 4 => request }
    Durations { 1 => buckets, 2 => failed, 3 => longest }
    WorkflowDurations { 1 => from, 2 => runs, 3 => steps, 4 => other_steps, 5 => queues }
    RecordDurations { 1 => measured, 2 => up_to }
}

message! {
    (Name, WorkflowDurations) as (workflow, durations) { 1 => workflow, 2 => durations }
}

map! {
    BTreeMap<u32, u64> as (bucket, count) { 1 => bucket, 2 => count }
    BTreeMap<Name, Durations> as (step, durations) { 1 => step, 2 => durations }
}

numbered! {
    Mark { 1 => Dismissed, 2 => Expected }
    Span { 1 => Hour, 2 => Day, 3 => Week }
}

impl Value for Cause {
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        field.text()?.parse().map_err(|_| error("it is no cause"))
    }

    fn write(&self, number: u32, out: &mut Writer) {
        out.bytes(number, self.to_string().as_bytes());
    }
}

impl Value for BTreeSet<Name> {
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        Ok(Self::from([Name::read(field)?]))
    }

    fn read_into(names: &mut Option<Self>, field: Field<'_>) -> Result<(), DecodeError> {
        names.get_or_insert_default().insert(Name::read(field)?);
        Ok(())
    }

    fn write(&self, number: u32, out: &mut Writer) {
        for name in self {
            name.write(number, out);
        }
    }

    fn if_missing() -> Option<Self> {
        Some(Self::new())
    }
}
