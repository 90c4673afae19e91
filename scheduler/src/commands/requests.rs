//! Requests to runs and from runs, from their arrival to their outcome.

pub mod dead_letters;
pub mod open_requests;
pub mod outgoing;
pub mod request;
pub mod settled_requests;
