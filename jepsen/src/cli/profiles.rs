//! Profiles: lists of test runs, each written as the arguments of `jepsen run`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use holdfast_jepsen::load::WORKLOADS;
use holdfast_jepsen::nemesis::{FAULTS, FaultKind};
use holdfast_jepsen::network::NetworkKind;
use holdfast_jepsen::records::{Fault, FaultStatus};
use serde_json::Value;

/// The runs for every commit: some six minutes on two cores. The last one judges every liveness check. Its
/// long election timeouts keep a busy machine from deposing a leader, and do not delay the takeover from a killed one.
///
/// The nodes are not optimized, and have to keep up on a slow machine too. So the second run, with its nine replicas, has fewer
/// heartbeats and longer timeouts, and the faults that bring their own load take turns.
const CI: [&str; 8] = [
    "--workload mix --nemesis none --duration 5s",
    "--workload mix --nemesis kill-leader,partition,schedule --nemesis-interval 4s --duration 45s --rate 10 --workers 2 --partitions 3 --capacity 8 --require kill-leader>=2,partition>=2,requests>=30,streams>=6,capacity --node-env HOLDFAST_RAFT__PROFILE=custom --node-env HOLDFAST_RAFT__HEARTBEAT=180ms --node-env HOLDFAST_RAFT__ELECTION_MIN=550ms --node-env HOLDFAST_RAFT__ELECTION_MAX=800ms",
    "--workload mix --nemesis kill-all,kill-worker,pause-worker,throttle,flood --sink fenced --nodes 1 --nemesis-interval 5s --duration 20s --rate 25 --require requests,streams,throttle,flood",
    "--workload mix --nemesis half-open,loss --net netns --nemesis-interval 5s --duration 25s --rate 25",
    "--workload mix --nemesis restored-copy,wrong-payload,remove-while-down,changed-setting,deploy,interrupted-batch,schedule --sparse --nemesis-interval 1s --duration 55s --rate 6 --require restored-copy>=1,wrong-payload>=1",
    "--workload mix --nemesis hanging-disk --nemesis-interval 2s --duration 18s --rate 10 --workers 2 --require hanging-disk,L9",
    "--workload events --nemesis kill-leader --nemesis-interval 2s --duration 8s --rate 15 --workers 2 --partitions 3 --require kill-leader,collected>=20,debounced>=10",
    "--workload mix --nemesis kill-leader,kill --sparse --nemesis-interval 3s --duration 30s --rate 15 --workers 2 --capacity 4 --require liveness,capacity,room --node-env HOLDFAST_RAFT__PROFILE=wan",
];

/// More than a thousand killed leaders, over several workloads and partition counts. Frequent snapshots make restarts
/// short, which allows frequent kills.
const RELEASE: [&str; 6] = [
    "--workload mix --nemesis kill-leader --nemesis-interval 2s --duration 5m --test-count 10 --require kill-leader>=100 --node-env HOLDFAST_RAFT__SNAPSHOT_ENTRIES=5000",
    "--workload mix --nemesis kill-leader --nemesis-interval 4s --duration 30m --partitions 3",
    "--workload mix --nemesis mixed-cluster,kill-leader --nemesis-interval 5s --duration 10m",
    "--workload mix --nemesis chaos --duration 60m --sink fenced",
    "--workload mix --nemesis chaos --duration 60m --sink naive --nodes 5",
    "--workload mix --nemesis throttle,flood,kill-leader --nemesis-interval 20s --duration 10m --partitions 3 --capacity 8",
];

/// Kinds of faults in one test run of the profile `night`: ten pairs meet, and the cluster still gets work done in
/// between.
const KINDS_PER_RUN: usize = 5;
/// Fewer kinds a run for the profile `rest`, so that hardly any of its pairs is missed again.
const KINDS_PER_RUN_OF_REST: usize = 3;

/// The faults that do nothing, or less, to a server without the feature `chaos`, such as the optimized one.
const NEED_FAILPOINTS: [FaultKind; 3] = [FaultKind::Failpoint, FaultKind::Clock, FaultKind::Clocks];
/// The other kinds in one test run of the profile `failpoints`.
const KINDS_BESIDE_FAILPOINTS: usize = 3;

/// The runs of a profile. Those of `rest` depend on the runs in the store.
pub fn lines(profile: &str, store: &Path) -> Option<Vec<String>> {
    match profile {
        "ci" => Some(CI.map(ToString::to_string).to_vec()),
        "night" => {
            let lines = other_workloads().chain(all_faults_and_pairs());
            let lines = lines.chain(with_three_partitions());
            Some(lines.chain(with_capacity()).collect())
        }
        "failpoints" => Some(with_failpoints()),
        "rest" => Some(remaining_pairs(&pairs_in_store(store))),
        "release" => Some(RELEASE.map(ToString::to_string).to_vec()),
        _ => None,
    }
}

fn line(kinds: &[FaultKind], interval_s: u32, duration_s: u32, network: NetworkKind) -> String {
    let names: Vec<&str> = kinds.iter().map(|kind| kind.name()).collect();
    let network = match network {
        NetworkKind::Proxy => "",
        NetworkKind::Namespaces => " --net netns",
    };
    format!(
        "--workload mix --nemesis {} --nemesis-interval {interval_s}s --duration {duration_s}s{network}",
        names.join(",")
    )
}

/// A test run with one kind of fault, from which the cluster recovers each time, so that liveness has to be judged.
fn sparse_line(kind: FaultKind, network: NetworkKind) -> String {
    // L1 has cases only if a fault takes a leader, and L4 only if it hits a follower. Most kinds choose at random.
    let of_role = match kind {
        FaultKind::KillLeader | FaultKind::KillQuick | FaultKind::Transfer => "--require L1 ",
        // With short election timeouts, a busy machine may excuse every case of L4.
        FaultKind::Kill
        | FaultKind::Wipe
        | FaultKind::Bitrot
        | FaultKind::RestoredCopy
        | FaultKind::NeedlessRecovery => "--require L4 --node-env HOLDFAST_RAFT__PROFILE=wan ",
        _ => "",
    };
    let line = line(&[kind], 5, 30, network);
    format!("--sparse --require L2,L3,L5,L6 {of_role}{line}")
}

/// The network that these faults need: proxies, which need no root, if possible.
fn network_for(kinds: &[FaultKind]) -> NetworkKind {
    let needs_namespaces = kinds
        .iter()
        .any(|kind| kind.required_network() == Some(NetworkKind::Namespaces));
    if needs_namespaces {
        NetworkKind::Namespaces
    } else {
        NetworkKind::Proxy
    }
}

/// All workloads except `mix`, which the other lines have. Leaders and workers die in each of them.
fn other_workloads() -> impl Iterator<Item = String> {
    let others = WORKLOADS.iter().filter(|workload| workload.name != "mix");
    others.map(|workload| {
        let name = workload.name;
        let required = if workload.entities() > 0 {
            " --require requests>=100,streams>=20"
        } else if workload.event_keys() > 0 {
            " --require collected>=200,debounced>=100"
        } else {
            ""
        };
        format!(
            "--workload {name} --nemesis kill-leader,kill-worker --nemesis-interval 7s --duration 45s{required}"
        )
    })
}

/// Serial keys, events, limits for the whole cluster and schedules, while leaders die and spread again.
fn with_three_partitions() -> [String; 4] {
    ["turns", "events", "ratelimit", "mix"].map(|workload| {
        format!(
            "--workload {workload} --nemesis kill-leader,partition,transfer,schedule --nemesis-interval 6s --duration 45s --rate 25 --partitions 3"
        )
    })
}

/// More work than the workers have room for, with one and with three partitions.
fn with_capacity() -> impl Iterator<Item = String> {
    // One fan-out or map fills all workers. At the rate of the others, their backlog would take many minutes.
    let loads = [
        ("mix", 25, "throttle,flood"),
        ("fanout", 6, "kill-leader,kill-worker"),
        ("maps", 6, "partition,pause-worker"),
        ("priorities", 25, "flood,transfer"),
        ("cancel", 25, "throttle,cut-workers"),
    ];
    loads.into_iter().flat_map(|(workload, rate, faults)| {
        [1, 3].map(|partitions| {
            format!(
                "--workload {workload} --nemesis {faults} --nemesis-interval 12s --duration 45s --rate {rate} --partitions {partitions} --capacity 4 --require capacity,room"
            )
        })
    })
}

/// The faults that work with the workers of the harness.
fn all_kinds() -> impl Iterator<Item = FaultKind> {
    let kinds = FAULTS.iter().map(|(kind, _, _)| *kind);
    kinds.filter(|kind| !kind.needs_hosts())
}

fn all_faults_and_pairs() -> Vec<String> {
    let single = all_kinds().map(|kind| sparse_line(kind, network_for(&[kind])));
    // Connections react differently to a proxy and to packet rules, so faults on links are tried with both.
    let link_faults = all_kinds()
        .filter(|kind| kind.is_link_fault())
        .map(|kind| sparse_line(kind, NetworkKind::Namespaces));
    let groups = groups_with_all_pairs(KINDS_PER_RUN, |_, _| false);
    let groups = groups
        .iter()
        .map(|kinds| line(kinds, 7, 45, network_for(kinds)));
    single.chain(link_faults).chain(groups).collect()
}

/// What a night with the optimized server leaves out: each fault that needs failpoints, alone and with the other kinds.
fn with_failpoints() -> Vec<String> {
    let mut lines = Vec::from(NEED_FAILPOINTS.map(|kind| sparse_line(kind, NetworkKind::Proxy)));
    for network in [NetworkKind::Proxy, NetworkKind::Namespaces] {
        let others: Vec<FaultKind> = all_kinds()
            .filter(|kind| can_join_failpoints(*kind) && network_for(&[*kind]) == network)
            .collect();
        for kinds in others.chunks(KINDS_BESIDE_FAILPOINTS) {
            lines.push(line(&[&NEED_FAILPOINTS, kinds].concat(), 7, 45, network));
        }
    }
    lines
}

fn can_join_failpoints(kind: FaultKind) -> bool {
    let fits = |other: &FaultKind| kind != *other && kind.is_compatible_with(*other);
    // A herd is too much for nodes that are not optimized.
    kind != FaultKind::Herd && NEED_FAILPOINTS.iter().all(fits)
}

/// Runs for the pairs of faults that have not occurred yet. Faults strike at random, and only while enough nodes are
/// healthy, so a night misses some pairs.
fn remaining_pairs(seen: &BTreeSet<(FaultKind, FaultKind)>) -> Vec<String> {
    let groups = groups_with_all_pairs(KINDS_PER_RUN_OF_REST, |one, other| {
        seen.contains(&(one, other)) || seen.contains(&(other, one))
    });
    let lines = groups
        .iter()
        .map(|kinds| line(kinds, 5, 40, network_for(kinds)));
    lines.collect()
}

/// Groups of kinds that together contain every possible pair which `is_seen` does not know yet.
///
/// Each group starts with a missing pair. The kind that adds most missing pairs joins next, until the group is full.
fn groups_with_all_pairs(
    group_size: usize,
    is_seen: impl Fn(FaultKind, FaultKind) -> bool,
) -> Vec<Vec<FaultKind>> {
    let kinds: Vec<FaultKind> = all_kinds().collect();
    let mut seen: Vec<Vec<bool>> = kinds
        .iter()
        .map(|one| kinds.iter().map(|other| is_seen(*one, *other)).collect())
        .collect();
    let missing_pair = |seen: &[Vec<bool>]| {
        (0..kinds.len()).find_map(|one| {
            (one + 1..kinds.len())
                .find(|other| !seen[one][*other] && kinds[one].is_compatible_with(kinds[*other]))
                .map(|other| (one, other))
        })
    };
    let mut groups = Vec::new();
    while let Some((one, other)) = missing_pair(&seen) {
        let mut group = vec![one, other];
        while group.len() < group_size {
            let new_pairs = |index: &usize| {
                let members = group.iter();
                members.filter(|member| !seen[*index][**member]).count()
            };
            let fits = |index: &usize| {
                let mut members = group.iter();
                members.all(|member| kinds[*index].is_compatible_with(kinds[*member]))
            };
            let candidates = (0..kinds.len()).filter(|index| !group.contains(index) && fits(index));
            // Of several best ones, `max_by_key` returns the last. The first kinds have had most of their pairs
            // already.
            match candidates
                .max_by_key(new_pairs)
                .filter(|index| new_pairs(index) > 0)
            {
                Some(next) => group.push(next),
                None => break,
            }
        }
        for one in &group {
            for other in &group {
                seen[*one][*other] = true;
            }
        }
        groups.push(group.into_iter().map(|index| kinds[index]).collect());
    }
    groups
}

/// Pairs of faults that were both installed in one valid run of this store. Runs that cannot be read do not count.
fn pairs_in_store(store: &Path) -> BTreeSet<(FaultKind, FaultKind)> {
    let mut pairs = BTreeSet::new();
    for run in subfolders(store)
        .iter()
        .flat_map(|workload| subfolders(workload))
    {
        let installed = faults_of_valid_run(&run);
        for (index, one) in installed.iter().enumerate() {
            pairs.extend(installed[index + 1..].iter().map(|other| (*one, *other)));
        }
    }
    pairs
}

fn subfolders(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path())
        .collect()
}

/// The faults that were installed in a test run, each once; nothing if the test run was not valid.
fn faults_of_valid_run(folder: &Path) -> Vec<FaultKind> {
    let read = |name: &str| fs::read_to_string(folder.join(name)).unwrap_or_default();
    let results: Value = serde_json::from_str(&read("results.json")).unwrap_or_default();
    if results["overall"] != "valid" {
        return Vec::new();
    }
    let faults = read("nemesis.jsonl");
    let installed: BTreeSet<FaultKind> = faults
        .lines()
        .filter_map(|line| serde_json::from_str::<Fault>(line).ok())
        .filter(|fault| fault.status == FaultStatus::Installed)
        .filter_map(|fault| fault.fault.parse().ok())
        .collect();
    installed.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds_of(line: &str) -> Vec<FaultKind> {
        let (_, rest) = line.split_once("--nemesis ").unwrap();
        let (names, _) = rest.split_once(' ').unwrap();
        FaultKind::parse_list(names).unwrap()
    }

    /// Writes the folder of a test run. Each fault is a name and a status, as in `kill installed`.
    fn write_run(store: &Path, name: &str, overall: &str, faults: &[&str]) {
        let folder = store.join("mix").join(name);
        fs::create_dir_all(&folder).unwrap();
        let results = format!("{{\"overall\":\"{overall}\"}}");
        fs::write(folder.join("results.json"), results).unwrap();
        let line = |fault: &&str| {
            let (fault, status) = fault.split_once(' ').unwrap();
            format!(
                "{{\"t\":1,\"fault\":\"{fault}\",\"targets\":[],\"status\":\"{status}\",\"note\":\"\"}}\n"
            )
        };
        let lines: String = faults.iter().map(line).collect();
        fs::write(folder.join("nemesis.jsonl"), lines).unwrap();
    }

    #[test]
    fn the_rest_holds_the_pairs_that_no_valid_run_of_the_store_had() {
        let store = tempfile::tempdir().unwrap();
        let store = store.path();
        let line_count = || lines("rest", store).unwrap().len();
        let before = line_count();
        let names: Vec<String> = FAULTS
            .iter()
            .map(|(_, name, _)| format!("{name} installed"))
            .collect();
        let all: Vec<&str> = names.iter().map(String::as_str).collect();
        write_run(store, "violated", "violated", &all);
        assert_eq!(line_count(), before);
        write_run(store, "all", "valid", &all);
        assert_eq!(lines("rest", store), Some(vec![]));
        fs::remove_dir_all(store.join("mix/all")).unwrap();
        let [others @ .., one, other] = &all[..] else {
            unreachable!()
        };
        write_run(store, "one", "valid", &[others, &[one]].concat());
        write_run(store, "other", "valid", &[others, &[other]].concat());
        let rest = lines("rest", store).unwrap();
        assert_eq!(rest.len(), 1, "{rest:?}");
        for fault in [one, other] {
            let (name, _) = fault.split_once(' ').unwrap();
            assert!(rest[0].contains(name), "{rest:?}");
        }
    }

    #[test]
    fn every_possible_pair_of_faults_is_in_a_run_of_the_night() {
        let groups = groups_with_all_pairs(KINDS_PER_RUN, |_, _| false);
        for (index, (one, one_name, _)) in FAULTS.iter().enumerate() {
            for (other, other_name, _) in &FAULTS[index + 1..] {
                let has_both =
                    |kinds: &Vec<FaultKind>| kinds.contains(one) && kinds.contains(other);
                let is_possible =
                    one.is_compatible_with(*other) && !one.needs_hosts() && !other.needs_hosts();
                assert_eq!(
                    groups.iter().any(has_both),
                    is_possible,
                    "{one_name} and {other_name}"
                );
            }
        }
        assert!(groups.len() < 200, "{} runs", groups.len());
    }

    #[test]
    fn the_night_requires_liveness_to_be_judged_under_each_kind_of_fault() {
        let night = lines("night", Path::new("store")).unwrap();
        for kind in all_kinds() {
            let option = format!("--nemesis {} ", kind.name());
            let is_sparse = |line: &&String| line.starts_with("--sparse --require ");
            let mut sparse = night.iter().filter(is_sparse);
            assert!(sparse.any(|line| line.contains(&option)), "{option}");
        }
    }

    #[test]
    fn failpoints_meet_every_fault_except_a_herd_and_an_earlier_release() {
        let mut missing: BTreeSet<FaultKind> = all_kinds().collect();
        for line in with_failpoints() {
            let kinds = kinds_of(&line);
            if NEED_FAILPOINTS.iter().all(|kind| kinds.contains(kind)) {
                missing.retain(|kind| !kinds.contains(kind));
            }
        }
        assert_eq!(missing, [FaultKind::Herd, FaultKind::MixedCluster].into());
    }

    #[test]
    fn only_the_night_needs_a_build_of_the_last_release() {
        let has = |profile: &str, kind: FaultKind| {
            let lines = lines(profile, Path::new("store")).unwrap();
            lines.iter().any(|line| line.contains(kind.name()))
        };
        for kind in [FaultKind::MixedCluster, FaultKind::MixedWorkers] {
            assert!(!has("ci", kind) && has("night", kind), "{}", kind.name());
        }
    }

    #[test]
    fn every_workload_is_in_the_night() {
        let night = lines("night", Path::new("store")).unwrap();
        for workload in WORKLOADS {
            let option = format!("--workload {} ", workload.name);
            assert!(
                night.iter().any(|line| line.starts_with(&option)),
                "{option}"
            );
        }
    }

    #[test]
    fn each_run_of_the_night_has_the_network_that_its_faults_need() {
        for line in [all_faults_and_pairs(), with_failpoints()].concat() {
            let kinds = kinds_of(&line);
            let needs = |network| {
                let mut required = kinds.iter().map(|kind| kind.required_network());
                required.any(|required| required == Some(network))
            };
            let has_namespaces = line.ends_with("--net netns");
            assert!(!needs(NetworkKind::Namespaces) || has_namespaces, "{line}");
            assert!(!needs(NetworkKind::Proxy) || !has_namespaces, "{line}");
        }
    }
}
