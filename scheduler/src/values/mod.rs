//! Values that decide by themselves, without reading or writing rows.

pub mod api_keys;
pub mod attribute;
pub mod audit;
pub mod capacity;
pub mod cause;
pub mod child;
pub mod cluster_call;
pub mod ended_operations;
pub mod ended_runs;
pub mod entity;
pub mod failed_attempt;
pub mod kept_journal;
pub mod limit;
pub mod map;
pub mod named_key;
pub mod outgoing;
pub mod ready_work;
pub mod request;
pub mod retry_policy;
pub mod run;
pub mod run_order;
pub mod schedule;
pub mod step;
pub mod stopping_attempt;
pub mod streams;
pub mod warning;
