//! Opens the three ports of a node before anything else starts, so that a port in use is reported immediately.

use std::{
    io,
    net::{SocketAddr, TcpListener as StdListener},
};

use tokio::net::TcpSocket;

use super::ServeError;
use crate::settings::Settings;

/// How many connections may wait to be accepted, if the system allows as many. All workers may connect at once, and one that
/// finds this queue full loses a second. The standard library has room for 128.
const BACKLOG: u32 = 4_096;

/// The addresses on which the node really listens. Port 0 has become the port that the system chose.
#[derive(Debug, Clone, Copy)]
pub struct Addresses {
    pub api: SocketAddr,
    pub peer: SocketAddr,
    pub admin: SocketAddr,
}

pub struct Listeners {
    pub api: StdListener,
    pub peer: StdListener,
    pub admin: StdListener,
}

impl Listeners {
    pub fn bind(settings: &Settings) -> Result<(Self, Addresses), ServeError> {
        let listen = &settings.listen;
        let listeners = Self {
            api: bind("the API", "listen.api", listen.api)?,
            peer: bind("the peer port", "listen.peer", listen.peer)?,
            admin: bind("the admin port", "listen.admin", listen.admin)?,
        };
        let addresses = Addresses {
            api: local_address(&listeners.api)?,
            peer: local_address(&listeners.peer)?,
            admin: local_address(&listeners.admin)?,
        };
        Ok((listeners, addresses))
    }
}

fn bind(what: &'static str, key: &str, address: SocketAddr) -> Result<StdListener, ServeError> {
    listen(address).map_err(|cause| {
        let port = address.port();
        let remedy = match cause.kind() {
            io::ErrorKind::AddrInUse => format!(
                "port {port} is in use: stop the program that listens there (`ss -ltnp sport = :{port}`), or set {key} to a free port"
            ),
            io::ErrorKind::PermissionDenied => format!("set {key} to a port above 1023"),
            _ => format!("set {key} to an address of this machine"),
        };
        ServeError::Listen {
            what,
            address,
            remedy,
            cause,
        }
    })
}

fn listen(address: SocketAddr) -> io::Result<StdListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?; // Connections of the last process may still be closing.
    socket.bind(address)?;
    socket.listen(BACKLOG)?.into_std()
}

fn local_address(listener: &StdListener) -> Result<SocketAddr, ServeError> {
    listener.local_addr().map_err(|cause| ServeError::System {
        what: "cannot read the address of a port",
        cause,
    })
}

/// Hands a listener over to tokio.
pub fn into_tokio(listener: StdListener) -> Result<tokio::net::TcpListener, ServeError> {
    listener
        .set_nonblocking(true)
        .and_then(|()| tokio::net::TcpListener::from_std(listener))
        .map_err(|cause| ServeError::System {
            what: "cannot listen",
            cause,
        })
}
