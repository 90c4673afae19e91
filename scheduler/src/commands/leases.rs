//! How workers attach, get leases, and lose or return them.
//!
//! # Why it is safe
//!
//! No step and no run has two leases, and no outcome of an old attempt replaces that of a newer one:
//!
//! 1. A lease is a field of its run, which only `apply` changes. It grants one only where there is none.
//! 2. A fence has the number of times that the partition has lost entries, and then the log index of the grant. So fences
//!    grow under every leader, and also after a recovery.
//! 3. Every command of a worker names its fence. It counts only under that lease, or as the late report of a lost attempt that
//!    no other has followed.
//!
//! `leader::heartbeats` says why an attempt has really stopped when its lease ends.

pub mod attach;
pub mod expire_leases;
pub mod grant_lease;
pub mod lost_lease;
pub mod return_leases;
pub mod room;
