//! The life of a run after its start: deadlines, changes by people, children, folds, its end and its deletion.

pub mod change_run;
pub mod children;
pub mod collect_expired_runs;
pub mod completed_children;
pub mod ending;
pub mod fire_due;
pub mod fold_journal;
pub mod repair;
