//! Writes the input of `ip`, `iptables-restore` and `tc`, and parses their output, without running them.
//!
//! Each process is connected to two networks. Faults affect only the data network (`eth0`); the control network
//! (`ctl0`) always works, and the harness observes nodes through it. A rule is placed where packets arrive, so that the
//! sender does not notice it. Only packets to the harness's own clients are dropped where they are sent.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::{CLIENTS, Link, LinkFault};

/// The host number of the harness in both networks.
pub(super) const HARNESS_HOST: u8 = 1;
pub(super) const DATA_BRIDGE: &str = "data";
const DATA_NETWORK: [u8; 3] = [10, 90, 0];
const CONTROL_NETWORK: [u8; 3] = [10, 91, 0];
/// Packets that wait longer on a slow link are dropped.
const QUEUE_TIME: &str = "3s";
/// A slow link must be able to send at least two packets at once.
const BURST_BYTES_MIN: u64 = 4096;

fn address([a, b, c]: [u8; 3], host: u8) -> String {
    format!("{a}.{b}.{c}.{host}")
}

pub(super) fn data_address(host: u8) -> String {
    address(DATA_NETWORK, host)
}

pub(super) fn control_address(host: u8) -> String {
    address(CONTROL_NETWORK, host)
}

/// Returns the input of `ip -batch` that creates a bridge for each network in the harness's namespace.
pub(super) fn create_bridges() -> String {
    format!(
        "link set lo up\n\
         link add {DATA_BRIDGE} type bridge\n\
         link add control type bridge\n\
         address add {}/24 dev {DATA_BRIDGE}\n\
         address add {}/24 dev control\n\
         link set {DATA_BRIDGE} up\n\
         link set control up\n",
        data_address(HARNESS_HOST),
        control_address(HARNESS_HOST)
    )
}

/// The device that connects a host with the data network, at the bridge. It does not have the name of the process,
/// because Linux allows only 15 bytes.
pub(super) fn data_device(host: u8) -> String {
    format!("data{host}")
}

pub(super) fn control_device(host: u8) -> String {
    format!("control{host}")
}

/// Returns the input of `ip -batch` that connects the namespace at `path` with both bridges. The harness's namespace
/// executes it.
pub(super) fn connect_namespace(host: u8, path: &str, data_bridge: &str) -> String {
    let (data, control) = (data_device(host), control_device(host));
    format!(
        "link add {data} type veth peer name eth0 netns {path}\n\
         link add {control} type veth peer name ctl0 netns {path}\n\
         link set {data} master {data_bridge} up\n\
         link set {control} master control up\n"
    )
}

/// Returns the input of `ip -batch` that sets the addresses of the connected namespace in which it is executed.
pub(super) fn set_addresses(host: u8) -> String {
    format!(
        "link set lo up\n\
         address add {}/24 dev eth0\n\
         address add {}/24 dev ctl0\n\
         link set eth0 up\n\
         link set ctl0 up\n",
        data_address(host),
        control_address(host)
    )
}

/// Whether a bridge forwards the packets of a device, from the output of `ip -d link show`.
pub(super) fn is_forwarding(output: &str) -> bool {
    output.contains("bridge_slave state forwarding ")
}

/// Returns the input of `ip -batch` that deletes all devices in the output of `ip -brief link`, except loopback.
pub(super) fn delete_devices(output: &str) -> String {
    let names = output
        .lines()
        .filter_map(|line| line.split_whitespace().next());
    // A connected device is shown as `n1@if2`.
    let names = names.map(|name| name.split('@').next().unwrap_or(name));
    let mut text = String::new();
    for name in names.filter(|name| *name != "lo") {
        let _ = writeln!(text, "link del {name}"); // writing to a string cannot fail
    }
    text
}

/// Returns the input of `iptables-restore` with all rules in the namespace of one process.
pub(super) fn rules_of(
    process: &str,
    faults: &BTreeMap<Link, LinkFault>,
    hosts: &BTreeMap<String, u8>,
) -> String {
    let address = |name: &str| hosts.get(name).map(|host| data_address(*host));
    let mut filter = String::new();
    let mut mangle = String::new();
    for (link, fault) in faults {
        let (from, to) = link;
        let (Some(from_address), Some(to_address)) = (address(from), address(to)) else {
            continue;
        };
        let comment = format!("-m comment --comment {}", comment_of(link));
        let outgoing = format!("-A OUTPUT -o eth0 -d {to_address}");
        if *fault == LinkFault::Duplicate {
            if from == process {
                let _ = writeln!(mangle, "{outgoing} {comment} -j TEE --gateway {to_address}");
            }
            continue;
        }
        let packets = if to == process {
            format!("-A INPUT -i eth0 -s {from_address}")
        } else if to == CLIENTS && from == process {
            outgoing
        } else {
            continue;
        };
        let _ = match fault {
            LinkFault::Cut => writeln!(filter, "{packets} {comment} -j DROP"),
            LinkFault::Lose { percent } => {
                let probability = format!("0.{:02}", percent.clamp(&1, &99));
                let random = format!("-m statistic --mode random --probability {probability}");
                writeln!(filter, "{packets} {random} {comment} -j DROP")
            }
            LinkFault::Reset => {
                let reject = "-j REJECT --reject-with tcp-reset";
                writeln!(filter, "{packets} -p tcp {comment} {reject}")
            }
            LinkFault::Slow { .. } | LinkFault::BreakAfter { .. } | LinkFault::Duplicate => Ok(()),
        };
    }
    format!("*filter\n{filter}COMMIT\n*mangle\n{mangle}COMMIT\n")
}

/// The comment that identifies the rules of a link. No comment contains that of another link.
fn comment_of((from, to): &Link) -> String {
    format!("link_{from}_{to}_")
}

/// How many packets met the rules of a link, from the output of `iptables-save -c`. `None`: it has no rules.
pub(super) fn packets_at_rules(output: &str, link: &Link) -> Option<u64> {
    let comment = comment_of(link);
    let rules = output.lines().filter(|line| line.contains(&comment));
    // Each rule begins with `[PACKETS:BYTES]`.
    let counts = rules.filter_map(|line| line.strip_prefix('[')?.split_once(':')?.0.parse().ok());
    counts.fold(None, |sum: Option<u64>, count: u64| {
        Some(sum.unwrap_or_default() + count)
    })
}

/// The process that is an end of all these links. Only its whole connection can be slowed down, not a single link.
pub(super) fn common_process(links: &[Link]) -> Option<&str> {
    let (from, to) = links.first()?;
    let is_common = |name: &&String| {
        links
            .iter()
            .all(|link| link.0 == **name || link.1 == **name)
    };
    [from, to].into_iter().find(is_common).map(String::as_str)
}

/// The arguments of `tc` that limit the rate of a device.
pub(super) fn limit_rate(device: &str, bytes_per_s: u64) -> Vec<String> {
    let burst = BURST_BYTES_MIN.max(bytes_per_s / 50);
    let bits_per_s = bytes_per_s * 8;
    split_words(&format!(
        "qdisc replace dev {device} root tbf rate {bits_per_s}bit burst {burst} latency {QUEUE_TIME}"
    ))
}

/// The arguments of `tc` that remove the limit.
pub(super) fn unlimit_rate(device: &str) -> Vec<String> {
    split_words(&format!("qdisc del dev {device} root"))
}

fn split_words(text: &str) -> Vec<String> {
    text.split(' ').map(ToString::to_string).collect()
}

/// How many packets passed a rate limit, from the output of `tc -s qdisc show`. `None`: there is no limit.
pub(super) fn packets_at_limit(output: &str) -> Option<u64> {
    let limit = &output[output.find("qdisc tbf")?..];
    let statistics = &limit[limit.find("Sent ")?..];
    statistics.split_whitespace().nth(3)?.parse().ok()
}

/// The number of bytes that a device has sent, from the text of `/proc/net/dev`.
pub(super) fn bytes_sent(table: &str, device: &str) -> Option<u64> {
    let mut rows = table
        .lines()
        .filter_map(|line| line.trim_start().split_once(':'));
    let (_, counters) = rows.find(|(name, _)| *name == device)?;
    // The first eight columns are about received packets.
    counters.split_ascii_whitespace().nth(8)?.parse().ok()
}

/// The number of connections that are established in the first table but not in the second. Both have the form of
/// `/proc/net/tcp`, and come from the two ends.
pub(super) fn half_open_connections(with: &str, without: &str) -> usize {
    let others: Vec<(&str, &str)> = established_connections(without).collect();
    established_connections(with)
        .filter(|(local, remote)| !others.contains(&(*remote, *local)))
        .count()
}

/// The local and the remote address of each established connection.
fn established_connections(table: &str) -> impl Iterator<Item = (&str, &str)> {
    const ESTABLISHED: &str = "01";
    table.lines().skip(1).filter_map(|line| {
        let mut columns = line.split_ascii_whitespace().skip(1);
        let (local, remote) = (columns.next()?, columns.next()?);
        (columns.next()? == ESTABLISHED).then_some((local, remote))
    })
}

/// The rows of `/proc/net/tcp` whose remote address is that of a host in the data network.
pub(super) fn connections_with(table: &str, host: u8) -> String {
    let [a, b, c] = DATA_NETWORK;
    // The kernel prints the four bytes as one number in the byte order of the machine.
    let address = u32::from_ne_bytes([a, b, c, host]);
    let address = format!("{address:08X}:");
    let is_remote = |line: &&str| {
        let remote = line.split_ascii_whitespace().nth(2);
        remote.is_some_and(|remote| remote.starts_with(&address))
    };
    let header = table.lines().take(1);
    let rows = table.lines().skip(1).filter(is_remote);
    let lines: Vec<&str> = header.chain(rows).collect();
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    const NO_RULES: &str = "*filter\nCOMMIT\n*mangle\nCOMMIT\n";

    fn link(from: &str, to: &str) -> Link {
        (from.to_string(), to.to_string())
    }

    /// The rules of a process when one link has a fault.
    fn rules(process: &str, from: &str, to: &str, fault: LinkFault) -> String {
        let hosts = [(CLIENTS, HARNESS_HOST), ("n1", 11), ("n2", 12), ("w1", 21)];
        let hosts = hosts.map(|(name, host)| (name.to_string(), host)).into();
        rules_of(process, &[(link(from, to), fault)].into(), &hosts)
    }

    #[test]
    fn a_cut_drops_packets_at_the_receiver_in_one_direction_only() {
        assert_eq!(rules("n1", "n1", "n2", LinkFault::Cut), NO_RULES);
        let expected = "*filter\n-A INPUT -i eth0 -s 10.90.0.11 -m comment --comment link_n1_n2_ -j DROP\nCOMMIT\n*mangle\nCOMMIT\n";
        assert_eq!(rules("n2", "n1", "n2", LinkFault::Cut), expected);
    }

    #[test]
    fn packets_to_the_clients_are_dropped_at_the_sender() {
        let to_clients = rules("n1", "n1", CLIENTS, LinkFault::Cut);
        assert!(to_clients.contains("-A OUTPUT -o eth0 -d 10.90.0.1 "));
        let from_clients = rules("n1", CLIENTS, "n1", LinkFault::Cut);
        assert!(from_clients.contains("-A INPUT -i eth0 -s 10.90.0.1 "));
    }

    #[test]
    fn packets_can_be_lost_reset_and_duplicated() {
        let lost = rules("n2", "n1", "n2", LinkFault::Lose { percent: 5 });
        assert!(lost.contains("--probability 0.05 "), "{lost}");
        let reset = rules("n2", "n1", "n2", LinkFault::Reset);
        assert!(reset.contains("-p tcp ") && reset.contains("--reject-with tcp-reset"));
        let duplicated = rules("n1", "n1", "n2", LinkFault::Duplicate);
        let expected = "*mangle\n-A OUTPUT -o eth0 -d 10.90.0.12 -m comment --comment link_n1_n2_ -j TEE --gateway 10.90.0.12\n";
        assert!(duplicated.contains(expected), "{duplicated}");
    }

    #[test]
    fn a_fault_on_a_link_with_an_unknown_process_has_no_rules() {
        assert_eq!(rules("n2", "n9", "n2", LinkFault::Cut), NO_RULES);
    }

    #[test]
    fn packets_are_counted_by_link() {
        let output = "*filter\n:INPUT ACCEPT [0:0]\n\
            [7:420] -A INPUT -s 10.90.0.11/32 -i eth0 -m comment --comment link_n1_n2_ -j DROP\n\
            [2:120] -A INPUT -s 10.90.0.21/32 -i eth0 -m comment --comment \"link_n11_n2_\" -j DROP\nCOMMIT\n";
        assert_eq!(packets_at_rules(output, &link("n1", "n2")), Some(7));
        assert_eq!(packets_at_rules(output, &link("n11", "n2")), Some(2));
        assert_eq!(packets_at_rules(output, &link("n2", "n1")), None);
    }

    #[test]
    fn slow_links_must_have_one_process_in_common() {
        let links = [link("n1", "n2"), link("n3", "n1"), link("n1", "n3")];
        assert_eq!(common_process(&links), Some("n1"));
        assert_eq!(common_process(&[link("n1", "n2"), link("n3", "n4")]), None);
        assert_eq!(common_process(&[]), None);
    }

    #[test]
    fn a_rate_limit_is_set_in_bits_and_counts_its_packets() {
        assert_eq!(
            limit_rate("eth0", 25_000).join(" "),
            "qdisc replace dev eth0 root tbf rate 200000bit burst 4096 latency 3s"
        );
        let limited = "qdisc tbf 8001: root refcnt 2 rate 200Kbit burst 4Kb lat 3s\n \
            Sent 1234 bytes 17 pkt (dropped 0, overlimits 3 requeues 0)\n backlog 0b 0p requeues 0\n";
        assert_eq!(packets_at_limit(limited), Some(17));
        let unlimited = "qdisc noqueue 0: root refcnt 2\n Sent 5 bytes 1 pkt\n";
        assert_eq!(packets_at_limit(unlimited), None);
    }

    #[test]
    fn a_connected_device_works_once_its_bridge_forwards_packets() {
        let output = |state: &str| {
            format!("4: n1@if2: <UP> master data state UP\n bridge_slave state {state} priority 32")
        };
        assert!(is_forwarding(&output("forwarding")));
        assert!(!is_forwarding(&output("disabled")));
    }

    #[test]
    fn all_devices_except_loopback_are_deleted() {
        let output = "lo UNKNOWN 00:00 <LOOPBACK,UP>\ndata UP aa <UP>\nn1@if2 UP bb <UP>\n";
        assert_eq!(delete_devices(output), "link del data\nlink del n1\n");
    }

    #[test]
    fn the_bytes_of_a_device_are_found_by_its_whole_name() {
        let table = "Inter-|   Receive\n face |bytes\n   n1c: 9 1 0 0 0 0 0 0 9 1 0 0 0 0 0 0\n    n1: 100 1 0 0 0 0 0 0 23 2 0 0 0 0 0 0\n";
        assert_eq!(bytes_sent(table, "n1"), Some(23));
        assert_eq!(bytes_sent(table, "n2"), None);
    }

    #[test]
    fn a_connection_is_half_open_if_only_one_end_has_it() {
        let header = "  sl  local_address rem_address   st\n";
        let (a, b) = ("0B005A0A:1C20", "0C005A0A:A000");
        let one_end = format!("{header} 0: {a} {b} 01\n 1: {a} 0C005A0A:A001 01\n 2: {a} {b} 06\n");
        let other_end = format!("{header} 0: {b} {a} 01\n");
        assert_eq!(half_open_connections(&one_end, &other_end), 1);
        assert_eq!(half_open_connections(&other_end, &one_end), 0);
    }

    #[cfg(target_endian = "little")]
    #[test]
    fn connections_are_selected_by_the_remote_address() {
        let table =
            "head\n 0: 0B005A0A:1C20 0C005A0A:A000 01\n 1: 0B005A0A:1C20 0D005A0A:A000 01\n";
        assert_eq!(
            connections_with(table, 12),
            "head\n 0: 0B005A0A:1C20 0C005A0A:A000 01"
        );
    }
}
