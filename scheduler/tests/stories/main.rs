//! Tests of the core that read like stories: they apply commands one after the other and check the replies.

#![allow(
    clippy::missing_panics_doc,
    clippy::wildcard_imports,
    clippy::unwrap_used,
    clippy::unused_self,
    clippy::assigning_clones,
    reason = "tests"
)]

mod advances;
mod approvals;
mod attempts;
mod attributes;
mod bounds;
mod builds;
mod call_memory;
mod capacity;
mod cause_marks;
mod causes;
mod children;
mod clock_jumps;
mod cluster_calls;
mod completed_children;
mod counted_rows;
mod deletion;
mod deploys;
mod durations;
mod earlier_generations;
mod effects;
mod endings;
mod entities;
mod errors;
mod evidence;
mod explanations;
mod failed_attempts;
mod failures_in_a_row;
mod filters;
mod fleet;
mod folds;
mod full_workers;
mod interventions;
mod keys;
mod large_fleets;
mod late_reports;
mod leaders;
mod levels;
mod limit_declarations;
mod limit_families;
mod limit_order;
mod limit_room;
mod limit_turns;
mod limit_waiters;
mod limited_undos;
mod limits;
mod lists;
mod loops;
mod maps;
mod missing_workflows;
mod overlaps;
mod paused_workflows;
mod payloads;
mod people;
mod races;
mod random_fleets;
mod recovery;
mod refused_runs;
mod repairs;
mod repeats;
mod reports;
mod request_memory;
mod requests;
mod restarts;
mod restores;
mod retention;
mod runs;
mod saved_values;
mod schedules;
mod signal_memory;
mod start_keys;
mod steps;
mod stopping_attempts;
mod story;
mod streams;
mod tenants;
mod timers;
mod trouble;
mod turns;
mod undo_to;
mod upcoming;
mod verification;
mod warnings;
mod withdrawals;
mod workers;

use std::sync::Arc;

use holdfast_scheduler::{
    effect::Effect,
    entry::*,
    ids::*,
    reply::*,
    rows::{Fault, Key, KeyRange, MemRows, ReadRows, Row, Rows, TypedRows},
    time::{Millis, Timestamp},
    values::run::Mode,
    views,
};
use story::*;
