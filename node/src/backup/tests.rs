//! Tests of the buckets and networks that operators have: Object Lock, slow lines, folders of consoles, and proxies.

#[path = "../../tests/cluster/s3.rs"]
mod s3;

use std::{
    fs,
    future::ready,
    net::SocketAddr,
    path::Path,
    process::Command,
    sync::{Arc, mpsc},
    time::Duration,
};

use bytes::Bytes;
use holdfast_proto::tls::{Files, NodeTls, Port};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional},
    net::{TcpListener, TcpStream},
    task::spawn_blocking,
    time::Instant,
};

use self::s3::{ObjectLock, Quirks, S3};
use super::{BackupLocation, Repository, S3Settings};

const TEXT: Bytes = Bytes::from_static(b"text");

fn place() -> BackupLocation {
    "s3://backups/orders".parse().unwrap()
}

fn open(s3: &S3) -> Repository {
    let settings = S3Settings {
        endpoint: Some(format!("http://{}", s3.address)),
        region: None,
        credentials: Some(s3.credentials()),
    };
    place().open(&settings).unwrap()
}

pub(super) async fn names(repository: &Repository, folder: &str) -> Vec<String> {
    let listed = repository.list(folder).await.unwrap();
    listed.into_iter().map(|object| object.name).collect()
}

#[tokio::test]
async fn a_bucket_with_object_lock_takes_small_objects_and_files_in_parts() {
    let s3 = S3::start(Quirks {
        object_lock: ObjectLock::AnyChecksum,
        ..Quirks::default()
    });
    open(&s3).put("files/small", TEXT).await.unwrap();
    let large = tempfile::NamedTempFile::new().unwrap();
    large.as_file().set_len(9 << 20).unwrap();
    let repository = open(&s3);
    let upload = repository.put_file("files/large", large.path(), |_| ready(()));
    upload.await.unwrap();
    let listed = repository.list("files").await.unwrap();
    let sizes: Vec<u64> = listed.iter().map(|object| object.bytes).collect();
    assert_eq!(sizes, [9 << 20, 4]);
}

#[tokio::test]
async fn a_storage_that_refuses_checksums_gets_none() {
    let s3 = S3::start(Quirks {
        lacks_checksums: true,
        ..Quirks::default()
    });
    open(&s3).put("files/small", TEXT).await.unwrap();
}

#[tokio::test]
async fn a_locked_bucket_that_knows_only_md5_is_refused_with_what_to_change() {
    let s3 = S3::start(Quirks {
        object_lock: ObjectLock::OnlyMd5,
        ..Quirks::default()
    });
    let refused = open(&s3).put("files/small", TEXT).await.unwrap_err();
    let text = refused.to_string();
    assert!(text.contains("a bucket without Object Lock"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn an_upload_over_a_slow_line_may_take_longer_than_a_minute() {
    // While a blocking task runs, only the server moves the clock.
    let (_running, ended) = mpsc::channel::<()>();
    spawn_blocking(move || ended.recv());
    let s3 = S3::start(Quirks {
        bytes_per_second: Some(200_000),
        ..Quirks::default()
    });
    let began = Instant::now();
    let large = Bytes::from(vec![0; 16 << 20]);
    open(&s3).put("files/large", large).await.unwrap();
    assert!(
        began.elapsed() > Duration::from_secs(80),
        "the line is slow"
    );
}

#[tokio::test]
async fn folders_that_a_person_has_created_in_the_console_are_not_taken_for_files() {
    let s3 = S3::start(Quirks {
        folders: &["orders/", "orders/files/"],
        ..Quirks::default()
    });
    let repository = open(&s3);
    repository.put("files/a", TEXT).await.unwrap();
    assert_eq!(repository.top_level().await.unwrap(), ["files"]);
    assert_eq!(names(&repository, "files").await, ["a"]);
}

#[tokio::test]
async fn objects_are_deleted_in_a_storage_that_deletes_only_one_at_a_time() {
    let s3 = S3::start(Quirks::default());
    let repository = open(&s3);
    for name in ["files/a", "files/b", "files/c"] {
        repository.put(name, TEXT).await.unwrap();
    }
    let deleted = repository.delete("files", |object| object.name != "b");
    deleted.await.unwrap();
    assert_eq!(names(&repository, "files").await, ["b"]);
}

/// Writes `ca.pem` to the folder, and returns a certificate of this CA for 127.0.0.1.
fn certificate_in(folder: &Path) -> NodeTls {
    let files = Files {
        certificate: folder.join("s3.pem"),
        key: None,
        ca: folder.join("ca.pem"),
    };
    let (mut ca, ca_key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    fs::write(&files.ca, ca.self_signed(&ca_key).unwrap().pem()).unwrap();
    let (hosts, key) = (vec!["127.0.0.1".to_owned()], KeyPair::generate().unwrap());
    let own = CertificateParams::new(hosts.clone()).unwrap();
    let own = own.signed_by(&key, &Issuer::new(ca, ca_key)).unwrap();
    fs::write(&files.certificate, own.pem() + &key.serialize_pem()).unwrap();
    NodeTls::load(files, hosts, true).unwrap()
}

/// Acts as a proxy that lets the user `ada` with the password `5ec4e7` connect to the storage. It also does the TLS of the
/// storage, which has none itself, so the storage cannot be reached without it.
async fn serve_as_proxy(client: TcpStream, storage: SocketAddr, tls: Arc<NodeTls>) {
    let (mut client, mut head) = (BufReader::new(client), String::new());
    while client.read_line(&mut head).await.unwrap() > "\r\n".len() {}
    assert!(head.starts_with(&format!("CONNECT {storage} ")), "{head}");
    if !head.contains("Basic YWRhOjVlYzRlNw==") {
        return client.write_all(b"HTTP/1.1 407 No\r\n\r\n").await.unwrap();
    }
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
    let mut client = tls.accept(Port::Api, client).await.unwrap().stream;
    let mut storage = TcpStream::connect(storage).await.unwrap();
    drop(copy_bidirectional(&mut client, &mut storage).await);
}

#[tokio::test]
#[ignore = "a process of the test with a proxy, which needs an environment of its own"]
async fn uploading_process() {
    let settings = S3Settings::from_environment();
    assert!(settings.endpoint.is_some() && settings.credentials.is_some());
    let repository = place().open_with(&settings, Duration::ZERO).unwrap();
    if let Err(error) = repository.put("files/a", TEXT).await {
        println!("{error}");
    }
}

#[tokio::test]
async fn the_storage_is_reached_through_the_proxy_of_the_environment_and_a_refusal_names_it() {
    let (s3, folder) = (S3::start(Quirks::default()), tempfile::tempdir().unwrap());
    let (storage, tls) = (s3.address, Arc::new(certificate_in(folder.path())));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(serve_as_proxy(client, storage, Arc::clone(&tls)));
        }
    });
    let upload = async |password: &str| {
        let mut process = Command::new(std::env::current_exe().unwrap());
        process
            .args(["--ignored", "--nocapture", "uploading_process"])
            .env_remove("NO_PROXY")
            .env_remove("no_proxy")
            .env("HTTPS_PROXY", format!("http://ada:{password}@{proxy}"))
            .env("SSL_CERT_FILE", folder.path().join("ca.pem"))
            .env("HOLDFAST_BACKUP__ENDPOINT", format!("https://{storage}"))
            .env("HOLDFAST_BACKUP__CREDENTIALS", s3.credentials());
        let output = spawn_blocking(move || process.output()).await.unwrap();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    let refused = upload("0ld5ec4e7").await;
    let expected = format!("through the proxy http://{proxy}/ (tunnel error: proxy authorization");
    assert!(refused.contains(&expected), "{refused}");
    assert!(!refused.contains("5ec4e7"), "{refused}");
    let output = upload("5ec4e7").await;
    assert!(s3.bucket().join("orders/files/a").exists(), "{output}");
}
