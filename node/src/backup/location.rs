//! Opens the place of backups: a folder, or a part of an S3 bucket with its credentials.
//!
//! Credentials come from the settings or the environment. Without them nothing is sent, neither to the storage nor to a
//! service that might have some.
//!
//! The library for S3 panics if a value fits neither into an address nor into a header, so all values are checked
//! before.

use std::{
    error::Error,
    fs::{self, DirBuilder},
    net::IpAddr,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use axum::http::Uri;
use object_store::{
    RetryConfig,
    aws::{AmazonS3Builder, Checksum},
    local::LocalFileSystem,
};

use super::{
    BackupError, Repository, manifest::has_backups, repository::Storage, transport::Transport,
};
use crate::{
    http_client::proxy_for,
    settings::backups::{BackupLocation, S3Settings},
};

/// Requests to S3 are repeated for this long, unless an operator waits for the answer.
const RETRY_MAX: Duration = Duration::from_secs(30);
const DEFAULT_REGION: &str = "us-east-1";

#[derive(Clone, PartialEq, Eq)]
struct Credentials {
    key_id: String,
    secret: String,
    token: Option<String>,
}

impl S3Settings {
    /// The settings of commands that need no node. The variables have the names that they have for a node.
    pub fn from_environment() -> Self {
        let setting = |name: &str| environment(&format!("HOLDFAST_BACKUP__{name}"));
        Self {
            endpoint: setting("ENDPOINT"),
            region: setting("REGION"),
            credentials: setting("CREDENTIALS").map(PathBuf::from),
        }
    }

    fn credentials(
        &self,
        place: &BackupLocation,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Credentials, BackupError> {
        let file = self.credentials.as_deref().map(read_credentials);
        let file = file.transpose()?.unwrap_or_default();
        // The keys of one source are never combined with those of another.
        let value = |name: &str| {
            if self.credentials.is_some() {
                let mut values = file.iter();
                let found = values.find(|(known, _)| known.eq_ignore_ascii_case(name));
                return found.map(|(_, value)| value.clone());
            }
            // Secrets of Kubernetes often end with a line break.
            let found = variable(name)?.trim().to_owned();
            Some(found).filter(|found| !found.is_empty())
        };
        let (key_id, secret) = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY");
        let missing = match (value(key_id), value(secret)) {
            (Some(key_id), Some(secret)) => {
                let token = value("AWS_SESSION_TOKEN");
                let texts = [Some(&key_id), Some(&secret), token.as_ref()];
                let is_damaged = |text: &String| text.contains(char::is_control);
                if texts.into_iter().flatten().any(is_damaged) {
                    return Err(BackupError::Refused(format!(
                        "the credentials for {place} have a line break or another control character; copy them again"
                    )));
                }
                return Ok(Credentials {
                    key_id,
                    secret,
                    token,
                });
            }
            (None, Some(_)) => format!("{key_id} is"),
            (Some(_), None) => format!("{secret} is"),
            (None, None) => format!("{key_id} and {secret} are"),
        };
        if let Some(file) = &self.credentials {
            return Err(BackupError::Refused(format!(
                "{place} needs credentials, and {} missing in {}, the file of the setting backup.credentials",
                missing.to_ascii_lowercase(),
                file.display()
            )));
        }
        Err(BackupError::NoCredentials {
            place: place.to_string(),
            missing,
        })
    }

    fn open(
        &self,
        place: &BackupLocation,
        bucket: &str,
        retry_max: Duration,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Storage, BackupError> {
        // With a key and a secret, the library does not look for credentials anywhere else. The transport would refuse
        // that.
        let Credentials {
            key_id,
            secret,
            token,
        } = self.credentials(place, &variable)?;
        let first = |names: [&str; 2]| names.into_iter().find_map(&variable);
        let region = self.region.clone();
        let region = region.or_else(|| first(["AWS_REGION", "AWS_DEFAULT_REGION"]));
        let region = region.unwrap_or_else(|| DEFAULT_REGION.to_owned());
        let region = region.trim();
        verify_name("region", region)?;
        verify_name("bucket", bucket)?;
        let endpoint = self.endpoint.clone();
        let endpoint = endpoint.or_else(|| first(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]));
        let endpoint = endpoint.unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com"));
        let endpoint = endpoint.trim();
        let url = endpoint_url(endpoint)?;
        let failed = |cause: &(dyn Error + 'static)| {
            BackupError::storage("opening", &place.to_string(), cause)
        };
        let is_plain = url.scheme_str() == Some("http");
        let proxy = proxy_for(&url, &variable).map_err(BackupError::Refused)?;
        let transport = Transport::new(&url, proxy.as_ref()).map_err(|cause| failed(&cause))?;
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(region)
            .with_access_key_id(key_id)
            .with_secret_access_key(secret)
            .with_endpoint(endpoint)
            .with_allow_http(is_plain)
            .with_http_connector(transport)
            // Every storage can delete single objects, but some lack the request for many.
            .with_disable_bulk_delete(true)
            .with_retry(RetryConfig {
                retry_timeout: retry_max,
                ..RetryConfig::default()
            });
        if let Some(token) = token {
            builder = builder.with_token(token);
        }
        let with_checksums = builder.clone().with_checksum_algorithm(Checksum::SHA256);
        let with_checksums = with_checksums.build().map_err(|cause| failed(&cause))?;
        let store = builder.build().map_err(|cause| failed(&cause))?;
        Ok(Storage::new(
            Arc::new(store),
            Some(Arc::new(with_checksums)),
        ))
    }
}

/// The value of an environment variable that is set and not empty.
fn environment(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn verify_name(what: &str, name: &str) -> Result<(), BackupError> {
    let is_valid = |letter: char| letter.is_ascii_alphanumeric() || "-_.:".contains(letter);
    if name.chars().all(is_valid) {
        return Ok(());
    }
    Err(BackupError::Refused(format!(
        "{name:?} is not a {what} of S3; a {what} has only letters without accents, digits, dots and hyphens"
    )))
}

/// Fails if the endpoint is not the URL of a server.
fn endpoint_url(endpoint: &str) -> Result<Uri, BackupError> {
    let url = endpoint.parse::<Uri>().ok().filter(has_valid_server);
    let url = url.unwrap_or_default();
    match (url.scheme_str(), url.host()) {
        (Some("http" | "https"), Some(_)) => Ok(url),
        // It may be a password, which must not get into logs.
        _ if endpoint.contains('@') => Err(BackupError::Refused(
            "the endpoint of S3 has a user or a password; set backup.endpoint or AWS_ENDPOINT_URL_S3 to a URL without them, \
             and put the key into the file of backup.credentials or into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
                .to_owned(),
        )),
        _ => Err(BackupError::Refused(format!(
            "the endpoint {endpoint:?} of S3 is not a URL; set backup.endpoint or AWS_ENDPOINT_URL_S3 to one such as \
             https://minio.example.com"
        ))),
    }
}

fn has_valid_server(url: &Uri) -> bool {
    let Some(authority) = url.authority() else {
        return false;
    };
    let host = authority.host();
    let port = authority.port_u16().map(|port| format!(":{port}"));
    let has_valid_port = authority.as_str() == format!("{host}{}", port.unwrap_or_default());
    // A host whose last part is a number has to be an IP address.
    let last = host.rsplit('.').next().unwrap_or_default();
    let is_address = host.starts_with('[') || last.parse::<u32>().is_ok();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    !host.is_empty() && has_valid_port && (!is_address || address.is_ok())
}

/// Reads the names and values in the first section of a credentials file.
fn read_credentials(path: &Path) -> Result<Vec<(String, String)>, BackupError> {
    let what = format!("reading the credentials file {}", path.display());
    let text = fs::read_to_string(path).map_err(BackupError::local(what))?;
    let mut values = Vec::new();
    for line in text.lines().map(str::trim) {
        if line.starts_with('[') && !values.is_empty() {
            break;
        }
        if let Some((name, value)) = line.split_once('=').filter(|_| !line.starts_with('#')) {
            values.push((name.trim().to_owned(), value.trim().to_owned()));
        }
    }
    Ok(values)
}

impl BackupLocation {
    /// Opens a place to write backups to. A missing folder is created, and only its owner can read it, as the data of a
    /// node.
    pub fn create(&self, s3: &S3Settings) -> Result<Repository, BackupError> {
        self.create_folder()?;
        self.open(s3)
    }

    /// Refuses a folder inside the data folder of this node, and a new one inside the folder of other backups.
    /// Blocking.
    pub(super) fn verify_outside(&self, data: &Path) -> Result<(), BackupError> {
        let Self::Folder(folder) = self else {
            return Ok(());
        };
        let place = resolve(folder);
        if place.starts_with(resolve(data)) {
            return Err(BackupError::Refused(format!(
                "{} is inside the data folder of this node ({}), and would be lost together with it; choose a folder on another machine, or S3",
                folder.display(),
                data.display()
            )));
        }
        match backups_around(&place) {
            Some(outer) if outer != place => Err(BackupError::Refused(format!(
                "{} is inside the folder of other backups ({}), where it would prevent further backups; choose another folder",
                folder.display(),
                outer.display()
            ))),
            Some(_) | None => Ok(()),
        }
    }

    /// Refuses to restore into the folder of the backups, because no backup is made in a folder with other files.
    /// Blocking.
    pub fn verify_restore(&self, data: &Path) -> Result<(), BackupError> {
        let Self::Folder(folder) = self else {
            return Ok(());
        };
        if !resolve(data).starts_with(resolve(folder)) {
            return Ok(());
        }
        Err(BackupError::Refused(format!(
            "{} is inside the folder of the backups ({}), where it would prevent further backups; choose another folder",
            data.display(),
            folder.display()
        )))
    }

    pub(super) fn create_folder(&self) -> Result<(), BackupError> {
        let Self::Folder(folder) = self else {
            return Ok(());
        };
        let what = format!("creating the folder {}", folder.display());
        let mut builder = DirBuilder::new();
        let created = builder.recursive(true).mode(0o700).create(folder);
        created.map_err(BackupError::local(what))
    }

    /// Opens a place that has backups.
    pub fn open(&self, s3: &S3Settings) -> Result<Repository, BackupError> {
        self.open_with(s3, RETRY_MAX)
    }

    /// Opens a place, whose requests to S3 are repeated for this long.
    pub(super) fn open_with(
        &self,
        s3: &S3Settings,
        retry_max: Duration,
    ) -> Result<Repository, BackupError> {
        let (storage, prefix) = match self {
            Self::Folder(folder) => {
                if !folder.is_dir() {
                    return Err(BackupError::Refused(format!(
                        "this machine has no folder {}; mount it, call this on a node, or check --from",
                        folder.display()
                    )));
                }
                let store = LocalFileSystem::new_with_prefix(folder);
                let store = store
                    .map_err(|cause| BackupError::storage("opening", &self.to_string(), &cause))?;
                (Storage::new(Arc::new(store.with_fsync(true)), None), "")
            }
            Self::S3 { bucket, prefix } => {
                let storage = s3.open(self, bucket, retry_max, environment)?;
                (storage, prefix.as_str())
            }
        };
        Ok(Repository::new(storage, prefix, self.to_string()))
    }
}

/// The folder of backups that contains this folder, or is the same. Blocking.
pub(crate) fn backups_around(folder: &Path) -> Option<PathBuf> {
    let folder = resolve(folder);
    let mut around = folder.ancestors();
    around.find(|outer| has_backups(outer)).map(Path::to_owned)
}

/// The path without symbolic links. Its last folders need not exist.
fn resolve(path: &Path) -> PathBuf {
    for existing in path.ancestors() {
        if let (Ok(found), Ok(rest)) = (existing.canonicalize(), path.strip_prefix(existing)) {
            return found.join(rest);
        }
    }
    path.to_owned()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn other_users_cannot_read_the_backups_in_a_new_folder() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("backups");
        let place = BackupLocation::Folder(folder.clone());
        place.create(&S3Settings::default()).unwrap();
        let mode = fs::metadata(&folder).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
    }

    #[test]
    fn a_folder_inside_the_data_of_the_node_is_no_place_for_backups() {
        let parent = tempfile::tempdir().unwrap();
        let path = |name: &str| parent.path().join(name);
        fs::create_dir(path("data")).unwrap();
        symlink(path("data"), path("link")).unwrap();
        let verify = |name: &str| BackupLocation::Folder(path(name)).verify_outside(&path("data"));
        for inside in ["data", "data/backups/orders", "link/backups"] {
            let refused = verify(inside).unwrap_err().to_string();
            assert!(refused.contains("inside the data folder"), "{refused}");
        }
        for outside in ["backups", "data-backups", "."] {
            verify(outside).unwrap();
        }
        s3().verify_outside(&path("data")).unwrap();
    }

    #[test]
    fn a_folder_inside_that_of_other_backups_is_no_new_place() {
        let parent = tempfile::tempdir().unwrap();
        let path = |name: &str| parent.path().join(name);
        // The cluster of the second one keeps using it.
        for place in ["backups", "backups/orders"] {
            let manifests = path(place).join("backups");
            fs::create_dir_all(&manifests).unwrap();
            fs::write(manifests.join("20261220T150000Z-1a2b3c4d"), "").unwrap();
        }
        let verify = |name: &str| BackupLocation::Folder(path(name)).verify_outside(&path("data"));
        let refused = verify("backups/before-upgrade").unwrap_err().to_string();
        assert!(refused.contains("folder of other backups"), "{refused}");
        for accepted in ["backups", "backups/orders", "backups-2", "."] {
            verify(accepted).unwrap();
        }
    }

    #[test]
    fn nothing_is_restored_into_the_folder_of_the_backups() {
        let parent = tempfile::tempdir().unwrap();
        let path = |name: &str| parent.path().join(name);
        fs::create_dir(path("backups")).unwrap();
        let place = BackupLocation::Folder(path("backups"));
        for inside in ["backups", "backups/data/n1"] {
            let refused = place.verify_restore(&path(inside)).unwrap_err();
            assert!(refused.to_string().contains("prevent further backups"));
        }
        place.verify_restore(&path("backups-data")).unwrap();
        s3().verify_restore(&path("backups")).unwrap();
    }

    fn s3() -> BackupLocation {
        "s3://backups/orders".parse().unwrap()
    }

    #[test]
    fn without_credentials_nothing_is_opened_and_the_missing_variables_are_named() {
        let known = |names: &'static [&'static str]| {
            move |name: &str| names.contains(&name).then(|| "x".to_owned())
        };
        let refused = |names: &'static [&'static str]| {
            let opened = S3Settings::default().open(&s3(), "backups", RETRY_MAX, known(names));
            opened.err().unwrap().to_string()
        };
        let both = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are missing";
        // A role or a container is no reason to ask a service for credentials.
        let roles: &'static [&'static str] = &[
            "AWS_ROLE_ARN",
            "AWS_WEB_IDENTITY_TOKEN_FILE",
            "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
        ];
        for error in [refused(&[]), refused(roles)] {
            assert!(error.contains(both), "{error}");
        }
        let error = refused(&["AWS_ACCESS_KEY_ID"]);
        assert!(
            error.contains("AWS_SECRET_ACCESS_KEY is missing"),
            "{error}"
        );
    }

    #[test]
    fn a_value_that_the_library_for_s3_cannot_send_is_refused_with_what_to_correct() {
        let key = |name: &str| name.starts_with("AWS_ACCESS").then(|| "key\n".to_owned());
        let secret = |name: &str| {
            name.starts_with("AWS_SECRET")
                .then(|| "secret\n".to_owned())
        };
        let both = |name: &str| key(name).or_else(|| secret(name));
        let credentials = S3Settings::default().credentials(&s3(), both).unwrap();
        assert_eq!(credentials.key_id, "key");

        let open = |endpoint: &str, region: &str, bucket: &str| {
            let settings = S3Settings {
                endpoint: Some(endpoint.to_owned()),
                region: Some(region.to_owned()),
                credentials: None,
            };
            let opened = settings.open(&s3(), bucket, RETRY_MAX, both);
            opened.err().map(|refused| refused.to_string())
        };
        for endpoint in [
            "http://127.0.0.1:9000",
            "HTTP://minio:9000/",
            "http://[::1]:9000\n",
        ] {
            assert_eq!(open(endpoint, "eu-west-1\n", "b"), None, "{endpoint}");
        }
        for endpoint in [
            "minio:9000",
            "minio",
            "ftp://minio",
            "http://",
            "http://minio:port",
            "http://300.0.0.1",
            "http://a b",
        ] {
            let refused = open(endpoint, "auto", "b").unwrap();
            assert!(refused.contains("is not a URL; set"), "{refused}");
        }
        let refused = open("https://user:5ec4e7@minio:9000", "auto", "b").unwrap();
        assert!(refused.contains("a URL without them") && !refused.contains("5ec4e7"));
        let plain = "http://minio:9000";
        let refused = open(plain, "eu west", "b").unwrap();
        assert!(refused.contains("is not a region"), "{refused}");
        let refused = open(plain, "auto", "my bucket").unwrap();
        assert!(refused.contains("is not a bucket"), "{refused}");
    }

    #[test]
    fn a_credentials_file_without_a_key_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("credentials");
        fs::write(&path, "aws_access_key_id = a\n").unwrap();
        let settings = S3Settings {
            credentials: Some(path.clone()),
            ..S3Settings::default()
        };
        let refused = settings.credentials(&s3(), |_| None).err().unwrap();
        let refused = refused.to_string();
        let expected = format!("aws_secret_access_key is missing in {}", path.display());
        assert!(refused.contains(&expected), "{refused}");
    }

    #[test]
    fn the_keys_of_a_credentials_file_take_precedence() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("credentials");
        let text = "[default]\naws_access_key_id = a\n# old\naws_secret_access_key=b=\n[other]\naws_session_token = c\n";
        fs::write(&path, text).unwrap();
        let settings = S3Settings {
            credentials: Some(path),
            ..S3Settings::default()
        };
        let found = settings.credentials(&s3(), |_| Some("environment".to_owned()));
        let found = found.unwrap();
        assert_eq!((found.key_id.as_str(), found.secret.as_str()), ("a", "b="));
        assert_eq!(found.token, None);
    }
}
