//! An S3 server for tests, which can behave like the buckets and lines that operators have.
//!
//! The unit tests of backups include this file by its path.

#![allow(dead_code, reason = "each of the two test programs uses a part")]

use std::{
    fs,
    net::SocketAddr,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::Request,
    http::{Method, StatusCode, header::CONTENT_LENGTH, request::Parts},
    response::{IntoResponse, Response},
};
use futures::StreamExt;
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto::Builder,
    service::TowerToHyperService,
};
use s3s::{
    auth::SimpleAuth,
    service::{S3Service, S3ServiceBuilder},
};
use s3s_fs::FileSystem;
use tempfile::TempDir;
use tokio::{net::TcpSocket, task::JoinHandle};

pub const KEY: &str = "test-key";
const SECRET: &str = "test-secret";

#[derive(Debug, Clone, Copy, Default)]
pub struct Quirks {
    pub object_lock: ObjectLock,
    /// Whether uploads with a checksum are refused.
    pub lacks_checksums: bool,
    /// The empty objects that "Create folder" in a console leaves, such as `orders/`.
    pub folders: &'static [&'static str],
    /// The speed of uploads by the clock of the test, which has to be paused.
    pub bytes_per_second: Option<u64>,
}

/// Which checksums the bucket demands of uploads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ObjectLock {
    #[default]
    Off,
    AnyChecksum,
    OnlyMd5,
}

/// A server on this machine with the bucket `backups`. Like some real ones, it lacks `DeleteObjects`.
pub struct S3 {
    pub address: SocketAddr,
    pub connections: Arc<AtomicUsize>,
    /// Whether the server closes all new connections at once.
    pub is_down: Arc<AtomicBool>,
    /// Whether the server never answers requests to delete objects.
    pub holds_deletions: Arc<AtomicBool>,
    folder: TempDir,
    server: JoinHandle<()>,
}

impl S3 {
    pub fn start(quirks: Quirks) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let buckets = folder.path().join("buckets");
        fs::create_dir_all(buckets.join("backups")).unwrap();
        let key =
            format!("[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {SECRET}\n");
        fs::write(folder.path().join("credentials"), key).unwrap();
        let mut service = S3ServiceBuilder::new(FileSystem::new(buckets).unwrap());
        service.set_auth(SimpleAuth::from_single(KEY, SECRET));
        let holds_deletions = Arc::new(AtomicBool::new(false));
        let bucket = Bucket {
            service: service.build(),
            quirks,
            holds_deletions: Arc::clone(&holds_deletions),
        };
        let router = Router::new().fallback(move |request: Request| bucket.clone().answer(request));
        let socket = TcpSocket::new_v4().unwrap();
        // A large buffer would take most of an upload at once, however slow the line is.
        socket.set_recv_buffer_size(256 << 10).unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = socket.listen(128).unwrap();
        let address = listener.local_addr().unwrap();
        let connections = Arc::new(AtomicUsize::new(0));
        let is_down = Arc::new(AtomicBool::new(false));
        let (count, down) = (Arc::clone(&connections), Arc::clone(&is_down));
        let server = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                count.fetch_add(1, Ordering::Relaxed);
                if down.load(Ordering::Relaxed) {
                    continue;
                }
                let service = TowerToHyperService::new(router.clone());
                tokio::spawn(async move {
                    let builder = Builder::new(TokioExecutor::new());
                    let serving = builder.serve_connection(TokioIo::new(stream), service);
                    drop(serving.await);
                });
            }
        });
        Self {
            address,
            connections,
            is_down,
            holds_deletions,
            folder,
            server,
        }
    }

    /// A credentials file with the right key.
    pub fn credentials(&self) -> PathBuf {
        self.folder.path().join("credentials")
    }

    /// The folder in which each object of the bucket is a file.
    pub fn bucket(&self) -> PathBuf {
        self.folder.path().join("buckets/backups")
    }
}

impl Drop for S3 {
    fn drop(&mut self) {
        self.server.abort();
    }
}

#[derive(Clone)]
struct Bucket {
    service: S3Service,
    quirks: Quirks,
    holds_deletions: Arc<AtomicBool>,
}

impl Bucket {
    async fn answer(self, request: Request) -> Response {
        let (head, body) = request.into_parts();
        let body = self.receive(body).await;
        if let Some(refusal) = self.refusal(&head) {
            return (StatusCode::BAD_REQUEST, refusal).into_response();
        }
        if head.method == Method::DELETE && self.holds_deletions.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        let folders = self.listed_folders(&head);
        let response = self.service.call(Request::from_parts(head, body.into()));
        let response = response.await.unwrap().map(Body::new);
        if folders.is_empty() {
            return response;
        }
        let (mut head, list) = response.into_parts();
        head.headers.remove(CONTENT_LENGTH);
        let list = String::from_utf8(to_bytes(list, usize::MAX).await.unwrap().into()).unwrap();
        let first = list.find("<Contents>").or(list.find("</ListBucketResult>"));
        let (before, after) = list.split_at(first.unwrap());
        (head, [before, &folders, after].concat()).into_response()
    }

    async fn receive(&self, body: Body) -> Vec<u8> {
        let (mut pieces, mut received) = (body.into_data_stream(), Vec::new());
        while let Some(Ok(piece)) = pieces.next().await {
            if let Some(speed) = self.quirks.bytes_per_second {
                let taken = Duration::from_millis(piece.len() as u64 * 1_000 / speed);
                tokio::time::advance(taken).await;
            }
            received.extend_from_slice(&piece);
        }
        received
    }

    fn refusal(&self, request: &Parts) -> Option<&'static str> {
        if parameter(request, "delete").is_some() {
            return Some("<Error><Code>NotImplemented</Code></Error>");
        }
        if request.method != Method::PUT {
            return None;
        }
        let has_md5 = request.headers.contains_key("content-md5");
        let has_sha256 = request.headers.contains_key("x-amz-checksum-sha256");
        if has_sha256 && self.quirks.lacks_checksums {
            return Some("<Error><Code>InvalidArgument</Code></Error>");
        }
        let is_accepted = match self.quirks.object_lock {
            ObjectLock::Off => true,
            ObjectLock::AnyChecksum => has_md5 || has_sha256,
            ObjectLock::OnlyMd5 => has_md5,
        };
        (!is_accepted).then_some("<Error><Message>Object Lock needs Content-MD5</Message></Error>")
    }

    /// The entries for folders that the response has to have, if this is a request for a list.
    fn listed_folders(&self, request: &Parts) -> String {
        let Some(prefix) = parameter(request, "prefix") else {
            return String::new();
        };
        let is_recursive = parameter(request, "delimiter").is_none();
        let is_listed = |key: &str| key == prefix || (is_recursive && key.starts_with(&prefix));
        let rest =
            "</Key><LastModified>2026-01-01T00:00:00Z</LastModified><Size>0</Size></Contents>";
        let listed = self.quirks.folders.iter().filter(|key| is_listed(key));
        listed
            .flat_map(|key| ["<Contents><Key>", key, rest])
            .collect()
    }
}

fn parameter(request: &Parts, name: &str) -> Option<String> {
    let mut parameters = form_urlencoded::parse(request.uri.query()?.as_bytes());
    let found = parameters.find(|(known, _)| known == name);
    found.map(|(_, value)| value.into_owned())
}
