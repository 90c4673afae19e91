//! What a node keeps in memory about workers, which the API and the leader task share.

pub mod drains;
pub mod promised_terms;
pub mod replays;
pub mod streams;
