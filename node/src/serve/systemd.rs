//! Notifies systemd when the node serves and when it stops, as `sd_notify(3)` describes.

use std::{
    env,
    ffi::OsStr,
    io,
    os::unix::{
        ffi::OsStrExt,
        net::{SocketAddr, UnixDatagram},
    },
};

/// Sends the state of the node to the supervisor, if one has started this process and expects it.
pub fn notify(state: &str) {
    let Some(address) = env::var_os("NOTIFY_SOCKET").filter(|address| !address.is_empty()) else {
        return;
    };
    if let Err(cause) = send(&address, state) {
        tracing::warn!(%cause, "cannot send the state of this node to NOTIFY_SOCKET");
    }
}

fn send(address: &OsStr, state: &str) -> io::Result<()> {
    let address = match address.as_bytes().strip_prefix(b"@") {
        Some(name) => abstract_address(name)?,
        None => SocketAddr::from_pathname(address)?,
    };
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address)?;
    Ok(())
}

#[cfg(target_os = "linux")]
fn abstract_address(name: &[u8]) -> io::Result<SocketAddr> {
    use std::os::linux::net::SocketAddrExt;

    SocketAddr::from_abstract_name(name)
}

#[cfg(not(target_os = "linux"))]
fn abstract_address(_: &[u8]) -> io::Result<SocketAddr> {
    Err(io::Error::other(
        "only Linux has sockets with an abstract name",
    ))
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::{os::linux::net::SocketAddrExt, time::Duration};

    use super::*;

    fn received(supervisor: &UnixDatagram) -> String {
        let mut message = [0; 64];
        let length = supervisor.recv(&mut message).unwrap();
        String::from_utf8_lossy(&message[..length]).into_owned()
    }

    #[test]
    fn the_state_reaches_a_socket_in_a_folder_and_one_with_an_abstract_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("notify");
        let name = format!("holdfast-test-{}", std::process::id());
        let in_folder = UnixDatagram::bind(&path).unwrap();
        let abstract_address = SocketAddr::from_abstract_name(&name).unwrap();
        let with_name = UnixDatagram::bind_addr(&abstract_address).unwrap();
        for socket in [&in_folder, &with_name] {
            socket
                .set_read_timeout(Some(Duration::from_secs(10)))
                .unwrap();
        }
        send(path.as_os_str(), "READY=1").unwrap();
        send(OsStr::new(&format!("@{name}")), "STOPPING=1").unwrap();
        assert_eq!(received(&in_folder), "READY=1");
        assert_eq!(received(&with_name), "STOPPING=1");
        assert!(send(folder.path().join("gone").as_os_str(), "READY=1").is_err());
    }
}
