//! `Repository`: reads and writes the objects of a place for backups.

use std::{
    io::{self, Read},
    path::Path as FilePath,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::{
    StreamExt, TryStreamExt,
    future::ready,
    stream::{self, BoxStream},
};
use object_store::{
    GetOptions, GetResult, ObjectMeta, ObjectStore, PutMultipartOptions, PutOptions, PutPayload,
    WriteMultipart, path::Path,
};
use ring::digest::{Context, SHA256};
use tokio::{io::AsyncWriteExt, time::timeout};

use holdfast_proto::api_key::hex;

use super::BackupError;

/// The folders of a place for backups.
pub(super) const FOLDERS: [&str; 3] = ["backups", "files", "log"];
/// S3 needs parts of at least 5 MiB, and at most 10,000 of them.
const PART_BYTES: usize = 8 << 20;
/// Parts that are uploaded at once.
const PARTS_MAX: usize = 4;
/// The beginning of the names of objects that say whether nodes can write and read here. Hidden files do not count as files of other programs.
const TRIAL: &str = ".holdfast-trial";
/// Objects in one page of a list, as S3 sends them.
const PAGE: usize = 1_000;
/// A download fails if nothing arrives for this long.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// An object as a list shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Listed {
    /// The path below the folder that was listed.
    pub(super) name: String,
    pub(super) bytes: u64,
    pub(super) modified_unix_ms: i64,
}

impl Listed {
    /// `None` for the empty object by which the console of a storage marks the folder itself.
    fn new(folder: &Path, object: &ObjectMeta) -> Option<Self> {
        let (folder, name): (&str, &str) = (folder.as_ref(), object.location.as_ref());
        let name = name.strip_prefix(folder).unwrap_or(name);
        (!name.is_empty()).then(|| Self {
            name: name.trim_start_matches('/').to_owned(),
            bytes: object.size,
            modified_unix_ms: object.last_modified.timestamp_millis(),
        })
    }
}

/// A folder or a bucket.
///
/// A bucket with Object Lock takes objects only with a checksum, and some other storage refuses one. So checksums are sent
/// as soon as the storage has demanded one.
#[derive(Clone)]
pub(super) struct Storage {
    plain: Arc<dyn ObjectStore>,
    /// The same bucket, with a checksum in each upload.
    with_checksums: Option<Arc<dyn ObjectStore>>,
    needs_checksums: Arc<AtomicBool>,
}

impl Storage {
    pub(super) fn new(
        plain: Arc<dyn ObjectStore>,
        with_checksums: Option<Arc<dyn ObjectStore>>,
    ) -> Self {
        Self {
            plain,
            with_checksums,
            needs_checksums: Arc::default(),
        }
    }

    fn store(&self) -> &dyn ObjectStore {
        match &self.with_checksums {
            Some(store) if self.needs_checksums.load(Ordering::Relaxed) => &**store,
            Some(_) | None => &*self.plain,
        }
    }

    /// Returns whether to repeat an upload, because it has failed for the lack of a checksum.
    fn adapt_to(&self, error: &BackupError) -> bool {
        let is_demanded = error.demands_checksum();
        self.needs_checksums
            .fetch_or(is_demanded, Ordering::Relaxed);
        is_demanded
    }
}

#[derive(Clone)]
pub struct Repository {
    storage: Storage,
    /// The folder of all objects, empty for none.
    prefix: String,
    place: String,
}

impl Repository {
    pub(super) fn new(storage: Storage, prefix: &str, place: String) -> Self {
        Self {
            storage,
            prefix: prefix.to_owned(),
            place,
        }
    }

    fn store(&self) -> &dyn ObjectStore {
        self.storage.store()
    }

    /// The place as the user typed it.
    pub fn place(&self) -> &str {
        &self.place
    }

    /// The folder of the bucket that this place is in. `None` for a whole bucket, and for a folder on a disk.
    pub(super) fn parent(&self) -> Option<Self> {
        if self.prefix.is_empty() {
            return None;
        }
        let (place, _) = self.place.rsplit_once('/')?;
        let prefix = self.prefix.rsplit_once('/');
        let prefix = prefix.map_or("", |(parent, _)| parent);
        Some(Self::new(self.storage.clone(), prefix, place.to_owned()))
    }

    /// Empty parts, as those of an empty prefix, are left out.
    fn path(&self, name: &str) -> Path {
        Path::from(format!("{}/{name}", self.prefix))
    }

    fn failed(&self, what: &str, cause: &object_store::Error) -> BackupError {
        BackupError::storage(what, &self.place, cause)
    }

    pub(super) async fn put(&self, name: &str, bytes: Bytes) -> Result<(), BackupError> {
        match self.put_once(name, bytes.clone()).await {
            Err(error) if self.storage.adapt_to(&error) => self.put_once(name, bytes).await,
            outcome => outcome,
        }
    }

    async fn put_once(&self, name: &str, bytes: Bytes) -> Result<(), BackupError> {
        let (path, payload) = (self.path(name), PutPayload::from(bytes));
        let put = self.store().put_opts(&path, payload, PutOptions::default());
        put.await
            .map(drop)
            .map_err(|cause| self.failed(&format!("writing {name}"), &cause))
    }

    /// Writes a small object, and deletes it again.
    pub(super) async fn try_writing(&self) -> Result<(), BackupError> {
        self.put_trial("").await?;
        self.delete_trial("").await;
        Ok(())
    }

    pub(super) async fn put_trial(&self, id: &str) -> Result<(), BackupError> {
        let text = Bytes::from_static(b"Holdfast has tried whether it can write here.\n");
        self.put(&format!("{TRIAL}{id}"), text).await
    }

    pub(super) async fn has_trial(&self, id: &str) -> Result<bool, BackupError> {
        let found = self.open(&format!("{TRIAL}{id}")).await?;
        Ok(found.is_some())
    }

    pub(super) async fn delete_trial(&self, id: &str) {
        let trial = stream::once(ready(Ok(self.path(&format!("{TRIAL}{id}")))));
        // Some places keep everything, which is no problem unless backups are to be deleted.
        let deleted = self.store().delete_stream(trial.boxed()).next().await;
        if let Some(Err(cause)) = deleted {
            tracing::debug!(%cause, place = self.place, "the object of a trial stays");
        }
    }

    /// Uploads a file. `pace` is called before each part, with its size.
    pub(super) async fn put_file<F: Future<Output = ()>>(
        &self,
        name: &str,
        file: &FilePath,
        pace: impl Fn(u64) -> F,
    ) -> Result<(), BackupError> {
        match self.put_file_once(name, file, &pace).await {
            Err(error) if self.storage.adapt_to(&error) => {
                self.put_file_once(name, file, &pace).await
            }
            outcome => outcome,
        }
    }

    async fn put_file_once<F: Future<Output = ()>>(
        &self,
        name: &str,
        file: &FilePath,
        pace: impl Fn(u64) -> F,
    ) -> Result<(), BackupError> {
        let failed = |cause: object_store::Error| self.failed(&format!("writing {name}"), &cause);
        let mut reader = Parts::open(file)?;
        let mut next = reader.next().await?;
        if next.as_ref().is_none_or(|part| part.len() < PART_BYTES) {
            let whole = next.unwrap_or_default();
            pace(whole.len() as u64).await;
            return self.put_once(name, whole).await;
        }
        let (path, options) = (self.path(name), PutMultipartOptions::default());
        let upload = self.store().put_multipart_opts(&path, options).await;
        let upload = upload.map_err(failed)?;
        let mut upload = WriteMultipart::new_with_chunk_size(upload, PART_BYTES);
        let sending = async {
            while let Some(part) = next {
                pace(part.len() as u64).await;
                upload.wait_for_capacity(PARTS_MAX).await.map_err(failed)?;
                upload.put(part);
                next = reader.next().await?;
            }
            upload.wait_for_capacity(0).await.map_err(failed)
        };
        if let Err(error) = sending.await {
            if let Err(cause) = upload.abort().await {
                tracing::debug!(%cause, place = self.place, "an incomplete upload stays");
            }
            return Err(error);
        }
        upload.finish().await.map(drop).map_err(failed)
    }

    /// Reads a small object. `None` if there is none.
    pub(super) async fn get(&self, name: &str) -> Result<Option<Bytes>, BackupError> {
        let failed = |cause: object_store::Error| self.failed(&format!("reading {name}"), &cause);
        match self.open(name).await? {
            Some(found) => found.bytes().await.map(Some).map_err(failed),
            None => Ok(None),
        }
    }

    async fn open(&self, name: &str) -> Result<Option<GetResult>, BackupError> {
        let path = self.path(name);
        match self.store().get_opts(&path, GetOptions::default()).await {
            Ok(found) => Ok(Some(found)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(cause) => Err(self.failed(&format!("reading {name}"), &cause)),
        }
    }

    /// Reads an object whose digest is known, and writes it to `file` if there is one. Returns its size.
    pub(super) async fn get_verified(
        &self,
        name: &str,
        sha256: &str,
        file: Option<&FilePath>,
    ) -> Result<u64, BackupError> {
        let failed = |cause: object_store::Error| self.failed(&format!("reading {name}"), &cause);
        let found = self.open(name).await?;
        let found = found.ok_or_else(|| self.damaged(name, "it is missing"))?;
        let mut out = match file {
            Some(file) => Some(Download::create(file).await?),
            None => None,
        };
        let (mut digest, mut bytes) = (Context::new(&SHA256), 0);
        let mut stream = found.into_stream();
        loop {
            let next = timeout(SILENCE_MAX, stream.next()).await;
            let next = next.map_err(|_| BackupError::Storage {
                what: format!("reading {name}"),
                place: self.place.clone(),
                cause: format!("nothing arrived for {SILENCE_MAX:?}"),
            })?;
            let Some(part) = next else { break };
            let part = part.map_err(failed)?;
            digest.update(&part);
            bytes += part.len() as u64;
            if let Some(out) = &mut out {
                out.write(&part).await?;
            }
        }
        if hex(digest.finish().as_ref()) != sha256 {
            return Err(self.damaged(name, "its checksum does not match"));
        }
        if let Some(out) = out {
            out.finish().await?;
        }
        Ok(bytes)
    }

    pub(super) fn damaged(&self, name: &str, cause: &str) -> BackupError {
        BackupError::damaged(format!("{name} in {}", self.place), cause)
    }

    /// Lists the objects in a folder, sorted by name.
    pub(super) async fn list(&self, folder: &str) -> Result<Vec<Listed>, BackupError> {
        let objects = self.store().list(Some(&self.path(folder)));
        self.sorted(folder, objects).await
    }

    /// Lists the first objects in a folder, however many there are.
    pub(super) async fn list_page(&self, folder: &str) -> Result<Vec<Listed>, BackupError> {
        let objects = self.store().list(Some(&self.path(folder))).take(PAGE);
        self.sorted(folder, objects.boxed()).await
    }

    /// Lists the objects in a folder whose names are greater than `after`, sorted by name.
    pub(super) async fn list_after(
        &self,
        folder: &str,
        after: &str,
    ) -> Result<Vec<Listed>, BackupError> {
        let (path, after) = (self.path(folder), self.path(&format!("{folder}/{after}")));
        let objects = self.store().list_with_offset(Some(&path), &after);
        self.sorted(folder, objects).await
    }

    async fn sorted(
        &self,
        folder: &str,
        objects: BoxStream<'static, object_store::Result<ObjectMeta>>,
    ) -> Result<Vec<Listed>, BackupError> {
        let path = self.path(folder);
        let listed = objects.try_filter_map(|object| ready(Ok(Listed::new(&path, &object))));
        let listed: Result<Vec<Listed>, _> = listed.try_collect().await;
        let mut listed =
            listed.map_err(|cause| self.failed(&format!("listing {folder}"), &cause))?;
        listed.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(listed)
    }

    /// The names of everything directly in this place.
    pub(super) async fn top_level(&self) -> Result<Vec<String>, BackupError> {
        let path = Some(self.path("")).filter(|path| !path.is_root());
        let listed = self.store().list_with_delimiter(path.as_ref()).await;
        let listed = listed.map_err(|cause| self.failed("listing the place", &cause))?;
        let objects = listed.objects.into_iter().map(|object| object.location);
        // The console of a storage marks a new folder by an empty object with its name.
        let objects = objects.filter(|object| Some(object) != path.as_ref());
        let paths = listed.common_prefixes.into_iter().chain(objects);
        let names = paths.filter_map(|path| path.filename().map(str::to_owned));
        Ok(names.collect())
    }

    /// Deletes the objects in a folder that `is_useless` selects. There can be millions, so they are not collected
    /// before.
    pub(super) async fn delete(
        &self,
        folder: &str,
        is_useless: impl Fn(&Listed) -> bool + Send + 'static,
    ) -> Result<(), BackupError> {
        let path = self.path(folder);
        let objects = self.store().list(Some(&path));
        let useless = objects.try_filter_map(move |object| {
            let is_useless = Listed::new(&path, &object).is_some_and(|object| is_useless(&object));
            ready(Ok(is_useless.then_some(object.location)))
        });
        let mut deleted = self.store().delete_stream(useless.boxed());
        while let Some(result) = deleted.next().await {
            match result {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(cause) => return Err(self.failed(&format!("deleting {folder}"), &cause)),
            }
        }
        Ok(())
    }
}

/// Reads a file in parts, on threads that may wait for the disk.
struct Parts {
    file: Option<std::fs::File>,
    what: String,
}

impl Parts {
    fn open(path: &FilePath) -> Result<Self, BackupError> {
        let what = format!("reading {}", path.display());
        let file = std::fs::File::open(path).map_err(BackupError::local(&what))?;
        Ok(Self {
            file: Some(file),
            what,
        })
    }

    /// Returns `None` after the last part.
    async fn next(&mut self) -> Result<Option<Bytes>, BackupError> {
        let Some(mut file) = self.file.take() else {
            return Ok(None);
        };
        let read = tokio::task::spawn_blocking(move || {
            let mut part = Vec::with_capacity(PART_BYTES);
            let read = (&mut file).take(PART_BYTES as u64).read_to_end(&mut part);
            read.map(|_| (file, part))
        });
        let (file, part) = read
            .await
            .map_err(io::Error::other)
            .flatten()
            .map_err(BackupError::local(&self.what))?;
        if part.is_empty() {
            return Ok(None);
        }
        self.file = Some(file);
        Ok(Some(part.into()))
    }
}

/// A file that is being written.
struct Download {
    file: tokio::fs::File,
    what: String,
}

impl Download {
    async fn create(path: &FilePath) -> Result<Self, BackupError> {
        let what = format!("writing {}", path.display());
        let file = tokio::fs::File::create(path).await;
        let file = file.map_err(BackupError::local(&what))?;
        Ok(Self { file, what })
    }

    async fn write(&mut self, part: &[u8]) -> Result<(), BackupError> {
        let written = self.file.write_all(part).await;
        written.map_err(BackupError::local(&self.what))
    }

    /// Makes the file durable.
    async fn finish(mut self) -> Result<(), BackupError> {
        let flushed = self.file.flush().await;
        flushed.map_err(BackupError::local(&self.what))?;
        let synced = self.file.sync_all().await;
        synced.map_err(BackupError::local(&self.what))
    }
}

/// The SHA-256 of a file. Blocking.
pub(super) fn digest_of_file(path: &FilePath) -> Result<String, BackupError> {
    let what = format!("reading {}", path.display());
    let read = || -> io::Result<String> {
        let mut file = std::fs::File::open(path)?;
        let (mut digest, mut buffer) = (Context::new(&SHA256), vec![0; 1 << 20]);
        loop {
            match file.read(&mut buffer)? {
                0 => return Ok(hex(digest.finish().as_ref())),
                read => digest.update(&buffer[..read]),
            }
        }
    };
    read().map_err(BackupError::local(what))
}

pub(super) fn digest_of(bytes: &[u8]) -> String {
    hex(ring::digest::digest(&SHA256, bytes).as_ref())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_is_that_of_sha256sum() {
        let expected = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(digest_of(b"abc"), expected);
    }
}
