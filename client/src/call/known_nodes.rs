//! `KnownNodes`: the addresses of a cluster, and which of them this program reaches.
//!
//! Behind a load balancer or a tunnel, an address that a node advertises may drop packets, or lead to another cluster.
//! So nothing but the question for the topology goes there, until a member of the cluster has answered it. The
//! endpoints of the program decide which cluster that is.

use std::{
    collections::{HashMap, HashSet},
    time::{Duration, Instant},
};

use holdfast_proto::v1;

/// An address at which a member has answered before is checked at most this often while it fails.
const CHECK_LOST_EVERY: Duration = Duration::from_secs(1);
/// Other addresses probably stay out of reach.
const CHECK_OTHERS_EVERY: Duration = Duration::from_secs(5);

#[derive(Clone, Default)]
pub(super) struct KnownNodes {
    endpoints: Vec<String>,
    term: u64,
    /// By the newest topology. All configured nodes may have been replaced in the meantime.
    advertised: Vec<String>,
    /// The incarnations of all members so far. They identify the cluster, also after a recovery.
    members: HashSet<String>,
    contacts: HashMap<String, Contact>,
    /// Where the last topology came from.
    last_source: Option<String>,
    /// Where any topology came from.
    sources: HashSet<String>,
}

#[derive(Clone, Default)]
struct Contact {
    /// Whether the last node that has answered there was a member.
    is_member: bool,
    /// Why the last attempt has failed.
    failure: Option<String>,
    checked_at: Option<Instant>,
}

impl KnownNodes {
    pub(super) fn new(endpoints: Vec<String>) -> Self {
        Self {
            endpoints,
            ..Self::default()
        }
    }

    /// The endpoints, and then the advertised addresses.
    pub(super) fn all(&self) -> impl Iterator<Item = &String> {
        let others = self
            .advertised
            .iter()
            .filter(|address| !self.endpoints.contains(address));
        self.endpoints.iter().chain(others)
    }

    pub(super) fn advertised(&self) -> &[String] {
        &self.advertised
    }

    pub(super) fn last_source(&self) -> Option<String> {
        self.last_source.clone()
    }

    pub(super) fn is_endpoint(&self, address: &str) -> bool {
        self.endpoints
            .iter()
            .any(|endpoint| is_same_address(endpoint, address))
    }

    pub(super) fn is_advertised(&self, address: &str) -> bool {
        self.advertised
            .iter()
            .any(|known| is_same_address(known, address))
    }

    fn leads_to_cluster(&self, address: &str) -> bool {
        self.contact(address)
            .is_some_and(|contact| contact.is_member)
            || self.is_endpoint(address)
    }

    /// Whether the address leads to the cluster, and has not failed since it last did.
    pub(super) fn is_reached(&self, address: &str) -> bool {
        self.leads_to_cluster(address) && self.failure(address).is_none()
    }

    /// Whether the address was tried, and does not lead to the cluster. It is not worth waiting for.
    pub(super) fn is_out_of_reach(&self, address: &str) -> bool {
        !self.leads_to_cluster(address) && self.failure(address).is_some()
    }

    pub(super) fn has_answered(&self, address: &str) -> bool {
        self.sources.contains(without_scheme(address))
    }

    pub(super) fn failure(&self, address: &str) -> Option<&str> {
        self.contact(address)?.failure.as_deref()
    }

    fn contact(&self, address: &str) -> Option<&Contact> {
        self.contacts.get(without_scheme(address))
    }

    fn contact_mut(&mut self, address: &str) -> &mut Contact {
        self.contacts
            .entry(without_scheme(address).to_owned())
            .or_default()
    }

    pub(super) fn note_failure(&mut self, address: &str, reason: String) {
        self.contact_mut(address).failure = Some(reason);
    }

    /// Notes the answer of a node, and returns whether it counts.
    pub(super) fn note_answer(&mut self, address: &str, topology: &v1::TopologyReply) -> bool {
        let is_member = self.has_member_of(topology);
        let contact = self.contact_mut(address);
        (contact.is_member, contact.failure) = (is_member, None);
        self.leads_to_cluster(address)
    }

    fn has_member_of(&self, topology: &v1::TopologyReply) -> bool {
        topology
            .nodes
            .iter()
            .any(|node| self.members.contains(&node.incarnation))
    }

    /// Remembers the nodes of an answer that counts. A node that was removed or cut off returns an old list with an old term.
    pub(super) fn remember(&mut self, source: &str, topology: &v1::TopologyReply) {
        let addresses = topology.nodes.iter().map(|node| node.api.clone());
        let addresses: Vec<String> = addresses.filter(|address| !address.is_empty()).collect();
        if !topology.formed || addresses.is_empty() {
            return;
        }
        if !self.has_member_of(topology) {
            // This is the first answer, or an endpoint leads to a new cluster, such as a restored one.
            *self = Self::new(std::mem::take(&mut self.endpoints));
        }
        self.sources.insert(without_scheme(source).to_owned());
        self.members
            .extend(topology.nodes.iter().map(|node| node.incarnation.clone()));
        let terms = topology.leaders.iter().map(|leader| leader.term);
        let term = terms.max().unwrap_or_default();
        if term < self.term {
            return;
        }
        if addresses != self.advertised {
            self.contacts
                .retain(|address, _| addresses.contains(address));
        }
        (self.term, self.advertised) = (term, addresses);
        self.last_source = Some(source.to_owned());
    }

    /// Returns the advertised addresses that are not reached, and have not been checked recently.
    pub(super) fn take_due_checks(&mut self, now: Instant) -> Vec<String> {
        let due = self.advertised.iter().filter(|address| {
            let every = if self.leads_to_cluster(address) {
                CHECK_LOST_EVERY
            } else {
                CHECK_OTHERS_EVERY
            };
            let checked_at = self.contact(address).and_then(|contact| contact.checked_at);
            !self.is_reached(address) && checked_at.is_none_or(|at| now >= at + every)
        });
        let due: Vec<String> = due.cloned().collect();
        for address in &due {
            self.contact_mut(address).checked_at = Some(now);
        }
        due
    }

    /// A copy, which does not learn the outcomes of the checks that are under way.
    pub(super) fn for_new_connections(&self) -> Self {
        let mut copy = self.clone();
        for contact in copy.contacts.values_mut() {
            contact.checked_at = None;
        }
        copy
    }
}

/// Endpoints may have a scheme, while advertised addresses have none.
pub(crate) fn is_same_address(one: &str, other: &str) -> bool {
    without_scheme(one) == without_scheme(other)
}

fn without_scheme(address: &str) -> &str {
    let rest = address
        .strip_prefix("http://")
        .or_else(|| address.strip_prefix("https://"));
    rest.unwrap_or(address).trim_end_matches('/')
}
