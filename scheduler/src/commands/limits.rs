//! How steps and undos wait at limits, take turns there, and free their places.

pub mod admit_waiters;
pub mod declarations;
pub mod limit_calls;
pub mod limit_queue;
pub mod limit_turns;
pub mod limited_undos;
pub mod set_limit;
pub mod stopping_attempts;
pub mod waiter_search;
