//! The registered workflows with their versions, and those that child runs wait for.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::sessions;
use crate::{
    bounds,
    ids::{Name, Version},
    reply::{Rejected, Status},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    time::Timestamp,
    values::{
        loss::LossCounts,
        run::{Failures, Ramp, VersionRow},
    },
};

/// How many registered names the refusal of an unknown workflow lists.
const SIMILAR_NAMES_MAX: usize = 5;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkflowView {
    pub name: Name,
    /// The version that new runs take, except for those of the ramp.
    pub current: Version,
    pub ramp: Option<Ramp>,
    pub failures: Option<Failures>,
    pub paused_since: Option<Timestamp>,
    pub losses: Arc<LossCounts>,
    /// All versions, and whether a session can drive each. The current one counts the runs that have no version yet.
    pub versions: Vec<(VersionRow, bool)>,
}

impl WorkflowView {
    pub fn open_runs(version: &VersionRow) -> u64 {
        version.open.values().sum()
    }

    /// How many of its last runs have failed, unless that was long ago.
    pub fn failures_in_a_row(&self, now: Timestamp) -> u32 {
        self.failures.map_or(0, |failures| failures.recent(now))
    }
}

pub fn workflows<R: ReadRows + ?Sized>(rows: &R) -> Result<Vec<WorkflowView>, Fault> {
    let served: BTreeSet<(Name, Version)> = sessions(rows)?
        .iter()
        .flat_map(|session| session.workflows.iter().cloned())
        .collect();
    let mut workflows = Vec::new();
    let first = Key::Workflow(Name::from_stored(""));
    let all = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&all, &mut |_, row| {
        let Row::Workflow(row) = row else {
            return false;
        };
        workflows.push(WorkflowView {
            name: row.name,
            current: row.current,
            ramp: row.ramp,
            failures: row.failures,
            paused_since: row.paused_since,
            losses: Arc::default(),
            versions: Vec::new(),
        });
        true
    })?;
    for workflow in &mut workflows {
        workflow.losses = rows.loss_counts(&workflow.name)?.unwrap_or_default();
        let first = Key::Version(workflow.name.clone(), Version::PENDING);
        let all = KeyRange::starting_at(first, PrefixDepth::One);
        let mut pending = BTreeMap::new();
        rows.scan(&all, &mut |_, row| {
            let Row::Version(row) = row else { return false };
            let mut version = Arc::unwrap_or_clone(row);
            if version.version == Version::PENDING {
                pending = version.open; // it comes first
                return true;
            }
            if version.version == workflow.current {
                add_counts(&mut version.open, std::mem::take(&mut pending));
            }
            let is_served = served.contains(&(version.name.clone(), version.version));
            workflow.versions.push((version, is_served));
            true
        })?;
    }
    Ok(workflows)
}

fn add_counts(counts: &mut BTreeMap<Status, u64>, others: BTreeMap<Status, u64>) {
    for (status, count) in others {
        *counts.entry(status).or_default() += count;
    }
}

/// A workflow that no worker has registered, although child runs wait for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingWorkflow {
    pub name: Name,
    pub open: BTreeMap<Status, u64>,
    /// The registered workflow with the most similar name.
    pub nearest: Option<String>,
}

pub fn missing_workflows<R: ReadRows + ?Sized>(rows: &R) -> Result<Vec<MissingWorkflow>, Fault> {
    let mut pending = Vec::new();
    let first = Key::Version(Name::from_stored(""), Version::PENDING);
    rows.scan(
        &KeyRange::starting_at(first, PrefixDepth::Kind),
        &mut |_, row| {
            let Row::Version(row) = row else { return false };
            if row.version == Version::PENDING {
                pending.push(row);
            }
            true
        },
    )?;
    let mut missing = Vec::new();
    for row in pending {
        if rows.workflow(&row.name)?.is_none() {
            missing.push(MissingWorkflow {
                name: row.name.clone(),
                open: row.open.clone(),
                nearest: similar_workflows(rows, &row.name)?.into_iter().next(),
            });
        }
    }
    Ok(missing)
}

/// Refuses a workflow that no worker has registered, and names similar ones.
pub fn unknown_workflow<R: ReadRows + ?Sized>(rows: &R, name: &Name) -> Result<Rejected, Fault> {
    Ok(Rejected::UnknownWorkflow {
        name: name.clone(),
        registered: similar_workflows(rows, name)?,
    })
}

/// Registered workflows, the most similar names first.
fn similar_workflows<R: ReadRows + ?Sized>(rows: &R, wanted: &Name) -> Result<Vec<String>, Fault> {
    let mut names = Vec::new();
    let first = Key::Workflow(Name::from_stored(""));
    let workflows = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&workflows, &mut |key, _| {
        let Key::Workflow(name) = key else {
            return false;
        };
        names.push(name.as_str().to_owned());
        names.len() < bounds::REGISTRATIONS_PER_SESSION_MAX
    })?;
    names.sort_by_key(|name| strsim::levenshtein(name, wanted.as_str()));
    if names.len() > SIMILAR_NAMES_MAX {
        names.truncate(SIMILAR_NAMES_MAX);
        names.push("…".to_owned());
    }
    Ok(names)
}
