//! Accepts connections from other nodes, with or without TLS.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::oneshot;

use holdfast_proto::tls::{Begin, NodeTls, PeerCertificate, Port, Stream};

use super::is_from_this_user;
use crate::peer::credentials::Credentials;
use crate::platform::Users;

/// A node sends its first byte at once.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long it may take until the runtime notices that a first byte has arrived. Many nodes may connect at once.
const NOTICED_WITHIN: Duration = Duration::from_millis(10);
/// The pause after a connection could not be accepted, for example because too many files are open. The next attempt
/// would fail at once, and so on, and keep a processor busy.
const RETRY_AFTER: Duration = Duration::from_millis(100);

pub(crate) type Accepted = (Stream<TcpStream>, Credentials);

/// Returns `None` if the other side has closed the connection or is not among `users`, or if no TLS handshake was
/// possible. A connection that has sent nothing is closed soon after the sender of `displaced` was dropped.
pub(super) async fn accept(
    accepted: io::Result<TcpStream>,
    tls: Option<Arc<NodeTls>>,
    users: Users,
    displaced: oneshot::Receiver<()>,
) -> Option<io::Result<Accepted>> {
    // Small frames must not wait for acknowledgements.
    let accepted = accepted.and_then(|stream| stream.set_nodelay(true).map(|()| stream));
    let stream = match accepted {
        Ok(stream) => stream,
        Err(cause) => {
            tokio::time::sleep(RETRY_AFTER).await;
            return Some(Err(cause));
        }
    };
    if users == Users::Own && !is_from_this_user(&stream).await {
        return None;
    }
    let displaced = async {
        drop(displaced.await);
        tokio::time::sleep(NOTICED_WITHIN).await;
    };
    let begin = tokio::select! {
        biased;
        begin = tokio::time::timeout(FIRST_BYTE_TIMEOUT, Begin::of(&stream)) => begin.ok()?,
        () = displaced => return None,
    };
    let Some(tls) = tls else {
        return Some(Ok((Stream::plain(stream), Credentials::NotRequired)));
    };
    let from = stream.peer_addr().ok()?.ip();
    match begin {
        Begin::Closed => None,
        Begin::Plain if !tls.is_required() => {
            Some(Ok((Stream::plain(stream), Credentials::NotRequired)))
        }
        Begin::Plain => {
            tls.warn(&format!(
                "refused calls from {from} to the peer port, because they are not encrypted; set `tls.mode = accept` on that node first"
            ));
            let why = "this node accepts only encrypted connections; set `tls.mode = accept` on the calling node first";
            Some(Ok((
                Stream::plain(stream),
                Credentials::Refused(why.into()),
            )))
        }
        Begin::Tls => match tls.accept(Port::Peers, stream).await {
            Ok(accepted) => {
                let credentials = credentials(&tls, accepted.certificate);
                if let Credentials::Refused(why) = &credentials {
                    tls.warn(&format!(
                        "refused calls from {from} to the peer port: {why}"
                    ));
                }
                Some(Ok((accepted.stream, credentials)))
            }
            Err(problem) => {
                tls.warn(&format!(
                    "refused a connection from {from} to the peer port: {problem}"
                ));
                None
            }
        },
    }
}

fn credentials(tls: &NodeTls, certificate: Option<PeerCertificate>) -> Credentials {
    let Some(certificate) = certificate else {
        return Credentials::Refused("the calling node has no certificate".into());
    };
    match tls.verify_node(&certificate) {
        Ok(()) => Credentials::Certificate(certificate),
        Err(problem) => Credentials::Refused(problem.to_string().into()),
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_with_too_many_open_files_pauses_before_it_accepts_again() {
        let began = Instant::now();
        let (_sender, displaced) = oneshot::channel();
        let refused = accept(
            Err(io::Error::other("too many open files")),
            None,
            Users::All,
            displaced,
        )
        .await;
        assert!(matches!(refused, Some(Err(_))));
        assert!(began.elapsed() >= RETRY_AFTER);
    }
}
