//! Finds out whether a TCP connection comes from the user of this process, on this machine.
//!
//! A port on loopback is open to all users of a machine, but the kernel knows whose socket is at the other end.

use std::{io, net::SocketAddr};

use tokio::net::TcpStream;

/// Whether the other end of a connection is an open socket of this user. On Linux, one of root counts too.
pub async fn is_from_this_user(stream: &TcpStream) -> bool {
    let (Ok(client), Ok(server)) = (stream.peer_addr(), stream.local_addr()) else {
        return false; // The client has closed the connection.
    };
    let found = tokio::task::spawn_blocking(move || has_socket(client, server)).await;
    found.unwrap_or(Ok(false)).unwrap_or_else(|cause| {
        tracing::error!(%cause, "a connection is refused, because its user cannot be found out");
        false
    })
}

#[cfg(target_os = "linux")]
fn has_socket(client: SocketAddr, server: SocketAddr) -> io::Result<bool> {
    /// The kernel may leave out a line while other sockets open and close.
    const READS_MAX: usize = 3;

    let this_user = rustix::process::geteuid().as_raw();
    for _ in 0..READS_MAX {
        for path in ["/proc/net/tcp", "/proc/net/tcp6"] {
            let table = match std::fs::read_to_string(path) {
                Err(_) if path.ends_with('6') => continue, // The kernel has no IPv6.
                read => read?,
            };
            if let Some(user) = table::owner(&table, client, server) {
                return Ok(user == this_user || user == 0);
            }
        }
    }
    Ok(false)
}

/// macOS has no table of sockets in its file system, but it comes with `lsof`.
#[cfg(not(target_os = "linux"))]
fn has_socket(client: SocketAddr, server: SocketAddr) -> io::Result<bool> {
    let this_user = rustix::process::geteuid().as_raw();
    let listed = std::process::Command::new("/usr/sbin/lsof")
        .args(["-nP", "-a", "-Fn"])
        .args([format!("-u{this_user}"), format!("-iTCP:{}", client.port())])
        .stdin(std::process::Stdio::null())
        .output()?;
    let name = format!("n{client}->{server}");
    let listed = String::from_utf8_lossy(&listed.stdout);
    Ok(listed.lines().any(|line| line == name))
}

/// Reads `/proc/net/tcp` and `/proc/net/tcp6`.
#[cfg(target_os = "linux")]
mod table {
    use std::net::{IpAddr, SocketAddr};

    /// The user whose socket at `client` is connected to `server`.
    pub(super) fn owner(table: &str, client: SocketAddr, server: SocketAddr) -> Option<u32> {
        let is_at = |text: &str, address: SocketAddr| {
            parse_address(text) == Some((address.ip().to_canonical(), address.port()))
        };
        table.lines().find_map(|line| {
            let columns: Vec<&str> = line.split_whitespace().collect();
            let [_, local, remote, _, _, _, _, user, _, inode, ..] = columns[..] else {
                return None;
            };
            // A socket that its process has closed has no inode, and may be listed as one of root.
            let is_wanted = inode != "0" && is_at(local, client) && is_at(remote, server);
            user.parse().ok().filter(|_| is_wanted)
        })
    }

    /// An IP address is written as numbers of 32 bits in the byte order of the processor.
    fn parse_address(text: &str) -> Option<(IpAddr, u16)> {
        let (ip, port) = text.split_once(':')?;
        let mut bytes = Vec::new();
        for start in (0..ip.len()).step_by(8) {
            let word = u32::from_str_radix(ip.get(start..start + 8)?, 16).ok()?;
            bytes.extend(word.to_ne_bytes());
        }
        let ip = match <[u8; 4]>::try_from(bytes) {
            Ok(v4) => IpAddr::from(v4),
            Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
        };
        Some((ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
    }

    #[cfg(all(test, target_endian = "little"))]
    mod tests {
        use super::*;

        fn owner_in(lines: &[&str]) -> Option<u32> {
            let [client, server] = [40_000, 7100].map(|port| ([127, 0, 0, 1], port).into());
            owner(&lines.join("\n"), client, server)
        }

        #[test]
        fn the_owner_is_that_of_the_socket_of_the_client_and_not_that_of_the_server() {
            let server = "0: 0100007F:1BBC 0100007F:9C40 01 0:0 00:0 0 1000 0 501 1";
            let client = "1: 0100007F:9C40 0100007F:1BBC 01 0:0 00:0 0 1001 0 502 1";
            assert_eq!(owner_in(&[server, client]), Some(1001));
            assert_eq!(owner_in(&[server]), None);
        }

        #[test]
        fn a_client_with_an_ipv6_socket_is_found() {
            let loopback = "0000000000000000FFFF00000100007F";
            let client = format!("1: {loopback}:9C40 {loopback}:1BBC 01 0:0 00:0 0 1001 0 502 1");
            assert_eq!(owner_in(&[&client]), Some(1001));
        }

        #[test]
        fn a_socket_that_was_closed_behind_its_request_does_not_count_as_one_of_root() {
            let closed = "1: 0100007F:9C40 0100007F:1BBC 05 0:0 03:1770 0 0 0 0 3";
            assert_eq!(owner_in(&[closed]), None);
        }
    }
}
