//! The clients that this node has refused lately.
//!
//! A worker among them is connected to no node, so nothing else can name it.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    time::{Duration, Instant},
};

use holdfast_scheduler::time::{Millis, format_span};
use parking_lot::Mutex;

use super::Caller;

/// A worker that is refused tries again many times in this time.
const REMEMBERED_FOR: Duration = Duration::from_mins(2);
/// More of them would not help to find a worker.
const CLIENTS_MAX: usize = 10;

/// When each client was refused last, by its address and the reason.
#[derive(Debug, Default)]
pub struct RefusedClients(Mutex<BTreeMap<(IpAddr, String), Instant>>);

impl RefusedClients {
    pub fn note(&self, client: SocketAddr, why: &str, now: Instant) {
        let mut clients = self.0.lock();
        clients.insert((client.ip().to_canonical(), why.to_owned()), now);
        if clients.len() > CLIENTS_MAX {
            let oldest = clients.iter().min_by_key(|(_, at)| **at);
            if let Some(oldest) = oldest.map(|(client, _)| client.clone()) {
                clients.remove(&oldest);
            }
        }
    }

    /// The lines that a caller may see. They name API keys, which may belong to other teams.
    pub fn describe_for(&self, caller: &Caller, now: Instant) -> Vec<String> {
        let lines = self.describe(now);
        if lines.is_empty() || !caller.is_limited() {
            return lines;
        }
        let line = "a client that may be a worker was refused because of its API key; the log of the worker says why";
        vec![line.to_owned()]
    }

    /// A line for each client, which says what to do.
    fn describe(&self, now: Instant) -> Vec<String> {
        let mut clients = self.0.lock();
        clients.retain(|_, at| now.duration_since(*at) < REMEMBERED_FOR);
        let lines = clients.iter().map(|((address, why), at)| {
            let ago = Millis::from_secs(now.duration_since(*at).as_secs());
            let ago = format_span(ago);
            format!("a client at {address}, which may be a worker, was refused {ago} ago: {why}")
        });
        lines.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_refused_clients_are_listed_for_two_minutes() {
        let refused = RefusedClients::default();
        let client = SocketAddr::from(([10, 0, 0, 7], 4_000));
        let mut now = Instant::now();
        for second in 0..20 {
            now += Duration::from_secs(1);
            refused.note(client, "the API key shop expired", now);
            refused.note(client, &format!("reason {second}"), now);
        }
        now += Duration::from_secs(3);
        let lines = refused.describe(now);
        assert_eq!(lines.len(), CLIENTS_MAX);
        let expected = "a client at 10.0.0.7, which may be a worker, was refused 3 s ago: the API key shop expired";
        assert!(lines.iter().any(|line| line == expected), "{lines:?}");
        assert!(refused.describe(now + REMEMBERED_FOR).is_empty());
    }
}
