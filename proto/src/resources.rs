//! The resources of the HTTP API, with the JSON form that `-o json` prints as well.
//!
//! Each is made from its message in [`v1`](crate::v1), and its declaration is also its schema in the OpenAPI document.

pub mod access;
pub mod attributes;
pub mod cluster;
pub mod cluster_warnings;
pub mod dead_letters;
pub mod entities;
pub mod errors;
mod failure;
pub mod format;
pub mod history;
pub mod journal;
pub mod leftovers;
pub mod limits;
pub mod payload;
pub mod requests;
pub mod restarts;
pub mod runs;
pub mod schedules;
pub mod start_overlap;
pub mod streams;
pub mod workers;
pub mod workflows;
