//! Connections between clients and nodes with good and bad certificates, and the error that each side gets.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};

use holdfast_proto::tls::{
    Begin, ClientTls, ConnectError, Connector, Files, Identity, NodeTls, Port, Stream,
};
use parking_lot::Mutex;
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use tonic::codegen::Service;

const PATIENCE: Duration = Duration::from_secs(20);
const HOST: &str = "127.0.0.1";

/// A folder with a CA and certificates.
struct Site {
    folder: tempfile::TempDir,
    ca: Issuer<'static, KeyPair>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Node,
    ExpiredNode,
    Client,
}

impl Site {
    fn new() -> Self {
        Self::until(4096)
    }

    /// A site whose CA expires at the beginning of this year.
    fn until(year: i32) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.not_after = date_time_ymd(year, 1, 1);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        std::fs::write(folder.path().join("ca.pem"), certificate.pem()).unwrap();
        let ca = Issuer::new(params, key);
        Self { folder, ca }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Creates or replaces `NAME.pem` and `NAME.key`.
    fn issue(&self, name: &str, host: &str, kind: Kind) -> PathBuf {
        let mut params = CertificateParams::new(vec![host.to_owned()]).unwrap();
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if kind != Kind::Client {
            let usages = &mut params.extended_key_usages;
            usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        if kind == Kind::ExpiredNode {
            params.not_after = date_time_ymd(2020, 1, 1);
        }
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.ca).unwrap();
        let path = self.path(&format!("{name}.pem"));
        std::fs::write(&path, certificate.pem()).unwrap();
        std::fs::write(path.with_extension("key"), key.serialize_pem()).unwrap();
        path
    }

    fn files(&self, certificate: PathBuf) -> Files {
        Files {
            certificate,
            key: None,
            ca: self.path("ca.pem"),
        }
    }

    fn node(&self, is_required: bool) -> Arc<NodeTls> {
        let files = self.files(self.issue("node", HOST, Kind::Node));
        Arc::new(NodeTls::load(files, vec![HOST.to_owned()], is_required).unwrap())
    }

    /// A client that trusts this site.
    fn client(&self) -> ClientTls {
        ClientTls::new(Some(&self.path("ca.pem")), None).unwrap()
    }
}

/// A server that returns each byte that it gets. Without a certificate it answers in HTTP, as a node without TLS does.
async fn serve(tls: Option<Arc<NodeTls>>, port: Port) -> u16 {
    let listener = TcpListener::bind((HOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let tls = tls.clone();
            tokio::spawn(async move {
                let begin = Begin::of(&stream).await;
                match tls {
                    Some(tls) if begin == Begin::Tls => {
                        if let Ok(accepted) = tls.accept(port, stream).await {
                            echo(accepted.stream).await;
                        }
                    }
                    _ if begin == Begin::Tls => {
                        let _ = stream.read(&mut [0; 4096]).await;
                        let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
                    }
                    _ => echo(Stream::plain(stream)).await,
                }
            });
        }
    });
    address.port()
}

async fn echo(stream: Stream<TcpStream>) {
    let (mut read, mut write) = tokio::io::split(stream);
    let mut byte = [0];
    while read.read_exact(&mut byte).await.is_ok() {
        if write.write_all(&byte).await.is_err() || write.flush().await.is_err() {
            return;
        }
    }
}

/// Connects, and exchanges a byte.
async fn exchange(mut connector: Connector, host: &str, port: u16) -> Result<(), ConnectError> {
    let uri = format!("http://{host}:{port}").parse().unwrap();
    let exchange = async {
        let mut stream = connector.call(uri).await?.into_inner();
        stream.write_all(b"x").await?;
        stream.flush().await?;
        stream.read_exact(&mut [0]).await?;
        Ok::<(), ConnectError>(())
    };
    tokio::time::timeout(PATIENCE, exchange).await.unwrap()
}

fn ignore(_: String) {}

#[tokio::test]
async fn a_client_reaches_a_node_whose_ca_it_knows() {
    let site = Site::new();
    let port = serve(Some(site.node(true)), Port::Api).await;
    let client = site.client();
    exchange(client.connector(ignore), HOST, port)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_client_is_told_why_it_does_not_accept_a_node() {
    let (site, other) = (Site::new(), Site::new());
    let port = serve(Some(site.node(true)), Port::Api).await;
    let refused = async |client: ClientTls, host: &str, port: u16| {
        let error = exchange(client.connector(ignore), host, port).await;
        error.unwrap_err().to_string()
    };
    let other_ca = refused(other.client(), HOST, port).await;
    assert!(other_ca.contains("is not from the CA in"), "{other_ca}");
    let other_name = refused(site.client(), "localhost", port).await;
    let expected = "is valid for 127.0.0.1, but not for localhost";
    assert!(other_name.contains(expected), "{other_name}");
    let plain = serve(None, Port::Api).await;
    let no_tls = refused(site.client(), HOST, plain).await;
    assert!(no_tls.contains("does not use TLS"), "{no_tls}");
    assert!(no_tls.contains("`listen.admin`"), "{no_tls}");
}

#[tokio::test]
async fn a_client_is_told_why_a_node_does_not_accept_its_certificate() {
    let (site, other) = (Site::new(), Site::new());
    let port = serve(Some(site.node(true)), Port::Api).await;
    let ca = site.path("ca.pem");
    let foreign = other.issue("ada", "ada", Kind::Client);
    let expired = site.issue("old", "ada", Kind::ExpiredNode);
    for (certificate, why) in [
        (foreign, "from another CA"),
        (expired, "by its clock it has expired"),
    ] {
        let refusals = Arc::new(Mutex::new(Vec::new()));
        let identity = Identity::read(&certificate, None).unwrap();
        let client = ClientTls::new(Some(&ca), Some(&identity)).unwrap();
        let log = Arc::clone(&refusals);
        let connector = client.connector(move |why| log.lock().push(why));
        assert!(exchange(connector, HOST, port).await.is_err());
        let refusals = refusals.lock().clone();
        assert!(refusals[0].contains(why), "{refusals:?}");
        assert!(refusals[0].contains("holdfast cert issue"), "{refusals:?}");
    }
}

#[tokio::test]
async fn nodes_need_a_certificate_for_nodes_among_each_other() {
    let site = Site::new();
    let node = site.node(true);
    let port = serve(Some(Arc::clone(&node)), Port::Peers).await;
    exchange(node.connector(), HOST, port).await.unwrap();
    let without = exchange(site.client().connector(ignore), HOST, port).await;
    assert!(without.is_err());
}

#[tokio::test]
async fn only_a_node_that_does_not_require_tls_connects_without_it() {
    let site = Site::new();
    let plain = serve(None, Port::Peers).await;
    let accepting = site.node(false);
    exchange(accepting.connector(), HOST, plain).await.unwrap();
    let requiring = site.node(true);
    let refused = exchange(requiring.connector(), HOST, plain).await;
    assert!(matches!(refused, Err(ConnectError::NotEncrypted(_))));
}

#[test]
fn a_certificate_that_seems_to_have_expired_lets_people_check_the_clock_first() {
    let site = Site::new();
    let files = site.files(site.issue("old", HOST, Kind::ExpiredNode));
    let loaded = NodeTls::load(files, vec![HOST.to_owned()], true);
    let problem = loaded.unwrap_err().to_string();
    let advice =
        "by the clock of this machine; correct the clock if it is wrong, and otherwise issue";
    assert!(problem.contains(advice), "{problem}");
}

#[test]
fn each_problem_with_the_files_of_a_node_is_named() {
    let (site, other) = (Site::new(), Site::new());
    let problem = |files: Files| {
        let loaded = NodeTls::load(files, vec![HOST.to_owned()], true);
        loaded.unwrap_err().to_string()
    };
    let node = site.issue("node", HOST, Kind::Node);
    let missing = problem(site.files(site.path("missing.pem")));
    assert!(missing.contains("missing.pem does not exist"), "{missing}");
    let other_key = problem(Files {
        key: Some(site.issue("n2", HOST, Kind::Node).with_extension("key")),
        ..site.files(node.clone())
    });
    assert!(other_key.contains("does not belong to"), "{other_key}");
    let expired = problem(site.files(site.issue("old", HOST, Kind::ExpiredNode)));
    assert!(expired.contains("old.pem expired"), "{expired}");
    let other_name = problem(site.files(site.issue("n9", "n9", Kind::Node)));
    let expected = "is valid for n9, but not for 127.0.0.1";
    assert!(other_name.contains(expected), "{other_name}");
    let client = problem(site.files(site.issue("ada", HOST, Kind::Client)));
    assert!(client.contains("must not be used for this"), "{client}");
    let other_ca = problem(Files {
        ca: other.path("ca.pem"),
        ..site.files(node.clone())
    });
    assert!(other_ca.contains("is not from the CA in"), "{other_ca}");
    let not_pem = problem(Files {
        ca: node.with_extension("key"),
        ..site.files(node)
    });
    assert!(not_pem.contains("BEGIN CERTIFICATE"), "{not_pem}");
}

#[test]
fn the_certificate_of_a_node_expires_with_its_ca_at_the_latest() {
    let site = Site::until(2100);
    assert_eq!(site.node(true).validity().expires_at, 4_102_444_800);
}

#[tokio::test]
async fn changed_files_are_used_and_broken_ones_are_not() {
    let site = Site::new();
    let node = site.node(true);
    let port = serve(Some(Arc::clone(&node)), Port::Api).await;
    assert!(node.reload().is_none(), "nothing has changed");
    let certificate = site.path("node.pem");
    let validity = node.validity();
    std::fs::write(&certificate, "broken").unwrap();
    touch(&certificate, 1);
    assert!(node.reload().unwrap().is_err());
    assert!(node.reload().is_none(), "a problem is reported once");
    assert_eq!(node.validity(), validity);
    exchange(site.client().connector(ignore), HOST, port)
        .await
        .unwrap();

    // Another CA signs the next certificate, so a client of the first one notices the change.
    let next = Site::new();
    next.issue("node", HOST, Kind::Node);
    for name in ["ca.pem", "node.pem", "node.key"] {
        std::fs::copy(next.path(name), site.path(name)).unwrap();
    }
    touch(&certificate, 2);
    node.reload().unwrap().unwrap();
    exchange(next.client().connector(ignore), HOST, port)
        .await
        .unwrap();
}

#[test]
fn files_that_could_not_be_used_are_read_again_even_if_their_time_stays_the_same() {
    let site = Site::new();
    let node = site.node(true);
    let certificate = site.path("node.pem");
    let usable = std::fs::read(&certificate).unwrap();
    std::fs::write(&certificate, "broken").unwrap();
    touch(&certificate, 1);
    assert!(node.reload().unwrap().is_err());
    // A change of the owner solves a problem, too, and does not change the time either.
    let modified = certificate.metadata().unwrap().modified().unwrap();
    std::fs::write(&certificate, usable).unwrap();
    let file = std::fs::File::options().write(true).open(&certificate);
    file.unwrap().set_modified(modified).unwrap();
    node.reload().unwrap().unwrap();
    assert!(node.reload().is_none(), "nothing has changed");
}

/// Sets the modification time, because two changes can have the same one.
fn touch(path: &Path, seconds: u64) {
    let file = std::fs::File::options().write(true).open(path).unwrap();
    let time = SystemTime::now() + Duration::from_secs(seconds);
    file.set_modified(time).unwrap();
}
