//! How long leases have to last, so that a healthy step survives the election after its leader has frozen.

use std::time::Duration;

use holdfast_proto::forms::format_duration;
use holdfast_raft::Profile;

use super::{LeaseSettings, STOP_MARGIN_ABOVE_LEASE, Settings};

/// A worker cancels its steps this long before they have to be over.
const STOP_GRACE: Duration = Duration::from_millis(200);
/// A worker may try the frozen node just before the election ends. It gives up and looks again within this time.
const SEARCH_FOR_LEADER: Duration = Duration::from_secs(1);
/// The pre-vote, the vote, the claim of the new leader, the call of the worker, and the commit of that call.
const ROUND_TRIPS: u32 = 5;

pub(super) fn default_lease(profile: Profile) -> LeaseSettings {
    let (beat_ms, term_ms) = match profile {
        Profile::Lan | Profile::Custom { .. } => (1_000, 5_000),
        // The runs of a lost site wait for an election and a whole term, so the term is as short as it can be.
        Profile::Region => (250, 3_500),
        // This is more than `term_min`, because a worker has more patience with a node that is far away.
        Profile::Wan => (1_000, 12_000),
    };
    LeaseSettings {
        beat: Duration::from_millis(beat_ms),
        term: Duration::from_millis(term_ms),
    }
}

/// The shortest term that fits. It counts from the last heartbeat, which is up to one `beat` old when the leader freezes.
fn term_min(profile: Profile, beat: Duration) -> Duration {
    let times = profile.timings();
    // Followers wait for the lease of the leader, and then for their election timeout.
    let election = profile.lease() + times.election_max;
    // Each profile has a heartbeat interval that is longer than its round trip.
    let attach = SEARCH_FOR_LEADER + times.heartbeat * ROUND_TRIPS;
    let stop = profile.lease() + STOP_MARGIN_ABOVE_LEASE + STOP_GRACE;
    beat + election + attach + stop
}

/// Says why leases do not fit the elections, and what to do. Such leases are safe, so a node starts with them.
pub fn problem(profile: Profile, lease: LeaseSettings) -> Option<String> {
    let needed = term_min(profile, lease.beat);
    if lease.term >= needed {
        return None;
    }
    let times = [lease.term, lease.beat, profile.lease(), needed];
    let [term, beat, election, needed] = times.map(format_duration);
    Some(format!(
        "lease.term = {term} does not fit lease.beat = {beat} and an election timeout of {election}: healthy steps may be \
         interrupted if the leader freezes or is cut off; run `holdfast cluster set lease.term={needed}`, or set a longer term"
    ))
}

impl Settings {
    pub fn timing_problem(&self) -> Option<String> {
        problem(self.profile, self.lease)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::at_start::Values;

    fn settings(profile: &str, more: &str) -> Settings {
        Settings::parse(&format!("node.id = 1\nraft.profile = '{profile}'\n{more}")).unwrap()
    }

    #[test]
    fn the_default_leases_of_each_profile_fit_its_elections() {
        for profile in ["lan", "region", "wan", "custom"] {
            assert_eq!(settings(profile, "").timing_problem(), None, "{profile}");
        }
    }

    #[test]
    fn a_term_that_does_not_fit_is_accepted_and_the_advice_makes_it_fit() {
        let problem = settings("wan", "lease.term = '5s'")
            .timing_problem()
            .unwrap();
        assert!(problem.contains("set lease.term=10700ms"), "{problem}");
        assert_eq!(
            settings("wan", "lease.term = '10700ms'").timing_problem(),
            None
        );
    }

    #[test]
    fn the_defaults_follow_the_profile_of_the_cluster_until_it_is_removed() {
        let own = settings("wan", "");
        let region = Values::from([("raft.profile".to_owned(), "region".to_owned())]);
        let merged = own.with_cluster_values(&region).unwrap();
        assert_eq!(merged.lease, default_lease(Profile::Region));
        assert_eq!(merged.with_cluster_values(&Values::new()), Ok(own));
    }
}
