//! How workers attach, get leases, and lose or return them.

pub mod attach;
pub mod expire_leases;
pub mod grant_lease;
pub mod lost_lease;
pub mod return_leases;
pub mod room;
