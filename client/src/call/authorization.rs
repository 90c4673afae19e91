//! `Authorization`: the API key that a client sends with each of its requests.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use holdfast_proto::{
    api_key::{ApiKey, shown_path},
    json,
};
use parking_lot::Mutex;
use tonic::{
    Request,
    metadata::{Ascii, MetadataMap, MetadataValue},
};

use crate::{error::ClientError, notice};

const KEY: &str = "HOLDFAST_KEY";
const KEY_FILE: &str = "HOLDFAST_KEY_FILE";
/// A key that was replaced in its file is used after this time.
const READ_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// Without a key, requests stay as they are. That is right for a cluster without keys.
#[derive(Clone, Default)]
pub(crate) enum Authorization {
    #[default]
    None,
    Key(MetadataValue<Ascii>),
    File(Arc<KeyFile>),
}

/// The key in a file, which can be replaced while the program runs.
pub(crate) struct KeyFile {
    path: String,
    read: Mutex<LastRead>,
}

struct LastRead {
    at: Instant,
    /// The last key that could be read.
    header: MetadataValue<Ascii>,
    has_failed: bool,
}

impl KeyFile {
    fn open(path: String) -> Result<Self, ClientError> {
        let read = LastRead {
            at: Instant::now(),
            header: read_header(&path)?,
            has_failed: false,
        };
        let read = Mutex::new(read);
        Ok(Self { path, read })
    }

    /// The key, which is read again unless that has just happened.
    fn header(&self) -> MetadataValue<Ascii> {
        let mut read = self.read.lock();
        if read.at.elapsed() >= READ_AGAIN_AFTER {
            read.at = Instant::now();
            let found = read_header(&self.path);
            let had_failed = std::mem::replace(&mut read.has_failed, found.is_err());
            match found {
                Ok(header) => read.header = header,
                Err(error) if !had_failed => {
                    notice::warning(&format!("{error}; this program keeps the key that it has"));
                }
                Err(_) => {}
            }
        }
        read.header.clone()
    }
}

fn read_header(path: &str) -> Result<MetadataValue<Ascii>, ClientError> {
    let key = json::read_text(path).map_err(|cause| {
        let path = shown_path(path);
        refused(&format!("{KEY_FILE}: cannot read {path}: {cause}"))
    })?;
    parse_key(path, &key).map(|key| header(&key))
}

fn header(key: &ApiKey) -> MetadataValue<Ascii> {
    let mut value: MetadataValue<Ascii> = format!("Bearer {}", key.text())
        .parse()
        .expect("a key has only letters and digits");
    value.set_sensitive(true);
    value
}

impl Authorization {
    /// Takes the key from the environment: from `HOLDFAST_KEY`, or from the file that `HOLDFAST_KEY_FILE` names.
    pub(crate) fn from_env() -> Result<Self, ClientError> {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        if let Some(key) = variable(KEY) {
            return Self::with_key(KEY, &key);
        }
        match variable(KEY_FILE) {
            Some(typed) => {
                let path = crate::endpoints::parse_path(KEY_FILE, typed)?;
                KeyFile::open(path.display().to_string()).map(|file| Self::File(Arc::new(file)))
            }
            None => Ok(Self::None),
        }
    }

    /// `source` says in errors where the key comes from.
    pub(crate) fn with_key(source: &str, key: &str) -> Result<Self, ClientError> {
        parse_key(source, key).map(|key| Self::with(&key))
    }

    pub(crate) fn with(key: &ApiKey) -> Self {
        Self::Key(header(key))
    }

    /// A request with the key.
    pub(crate) fn request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        self.add_to(request.metadata_mut());
        request
    }

    /// Adds the key to the metadata of a request, in place of another one.
    pub(crate) fn add_to(&self, metadata: &mut MetadataMap) {
        let key = match self {
            Self::None => return,
            Self::Key(key) => key.clone(),
            Self::File(file) => file.header(),
        };
        metadata.insert("authorization", key);
    }
}

/// Reads an API key. `source` says in errors where it comes from. They never contain the key itself.
pub(crate) fn parse_key(source: &str, key: &str) -> Result<ApiKey, ClientError> {
    let key = key.parse::<ApiKey>();
    key.map_err(|problem| refused(&format!("{source}: {problem}")))
}

fn refused(message: &str) -> ClientError {
    ClientError::Refused {
        code: "HF4003".to_owned(),
        message: message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_has_the_key_and_debug_does_not_show_it() {
        let key = ApiKey::from_bits([0xab; 32]);
        let authorization = Authorization::with_key("the key", key.text()).unwrap();
        let request = authorization.request(());
        let sent = request.metadata().get("authorization").unwrap();
        assert_eq!(sent.to_str().unwrap(), format!("Bearer {}", key.text()));
        assert!(!format!("{request:?}").contains("abab"));
        let without_key = Authorization::default().request(());
        assert!(without_key.metadata().is_empty());
    }

    #[test]
    fn a_key_that_is_replaced_in_its_file_is_used_and_a_damaged_file_changes_nothing() {
        let name = format!("holdfast-key-{}", std::process::id());
        let path = std::env::temp_dir().join(name).display().to_string();
        let [old, new] = [1, 2].map(|byte| ApiKey::from_bits([byte; 32]));
        std::fs::write(&path, old.text()).unwrap();
        let file = KeyFile::open(path.clone()).unwrap();
        let next = || {
            file.read.lock().at -= READ_AGAIN_AFTER;
            file.header()
        };
        assert_eq!(next(), header(&old));
        for (text, expected) in [(new.text(), &new), ("", &new), (old.text(), &old)] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(next(), header(expected), "{text}");
        }
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    fn a_damaged_key_is_refused_with_its_source_and_without_its_text() {
        let refused = Authorization::with_key("/run/key", "hf_abab")
            .err()
            .unwrap();
        let text = refused.to_string();
        assert!(
            text.contains("/run/key: an API key begins with hf_"),
            "{text}"
        );
        assert!(!text.contains("abab"));
        let empty = Authorization::with_key("/run/key", "\n").err().unwrap();
        let text = empty.to_string();
        assert!(text.contains("there is no API key in it"), "{text}");
    }
}
