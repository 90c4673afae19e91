//! `Store`: the data to which an endpoint has led, so that a program does not change to other data by accident.
//!
//! A path does not identify it: the working directory can change, and another folder can take the place of one that was
//! moved or deleted.

use std::{
    collections::BTreeMap,
    fs::{self, File, Permissions},
    io::{self, Write},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use holdfast_proto::folder::STORE_FILE;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use uuid::{Uuid, fmt::Hyphenated};

use crate::notice;

/// The store that this program has used last, by its endpoint.
static USED: Mutex<BTreeMap<String, Store>> = Mutex::new(BTreeMap::new());

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Store {
    /// As the program has written it.
    pub(super) endpoint: String,
    /// It is absolute.
    #[cfg_attr(test, schema(value_type = String))]
    pub(super) path: PathBuf,
    id: String,
}

impl Store {
    /// The store that is in this folder now. It gets an ID if it has none.
    pub(super) fn identify(endpoint: &str, path: &Path) -> io::Result<Self> {
        if read_id(path)?.is_none() {
            // If several clients do this at once, the first line counts for all of them.
            let mut options = File::options();
            let mut file = options
                .create(true)
                .append(true)
                .open(path.join(STORE_FILE))?;
            file.write_all(format!("{}\n", Uuid::now_v7()).as_bytes())?;
            // The owner of the folder has to read it also after `sudo holdfast`. Some file systems have no permissions.
            drop(file.set_permissions(Permissions::from_mode(0o644)));
        }
        Ok(Self {
            endpoint: endpoint.to_owned(),
            path: path.to_owned(),
            id: read_id(path)?.ok_or(io::ErrorKind::NotFound)?,
        })
    }

    /// Fails unless the store is at its path. The error is a sentence in which "it" is the folder.
    pub(super) fn verify(&self) -> Result<(), String> {
        let found = read_id(&self.path).map_err(|cause| format!("it cannot be read: {cause}"))?;
        let other = match found {
            Some(id) if id == self.id => return Ok(()),
            Some(_) => ", and another store is in its place",
            None => "",
        };
        Err(format!(
            "it was moved or deleted while this program was running{other}; move it back, or restart the program"
        ))
    }

    /// Notes that this program uses the store. Tests start over under the same endpoint on purpose, so a new client
    /// that gets another store is only a reason for a warning.
    pub(crate) fn note_use(&self) {
        let earlier = USED.lock().insert(self.endpoint.clone(), self.clone());
        let Some(earlier) = earlier.filter(|earlier| earlier.id != self.id) else {
            return;
        };
        let (endpoint, old, new) = (&self.endpoint, earlier.path.display(), self.path.display());
        let cause = if earlier.path == self.path {
            format!("{old} was moved or deleted")
        } else {
            format!("it was {old}, and is {new} now; use an absolute path")
        };
        notice::warning(&format!(
            "{endpoint} leads to another store than earlier in this program, with other runs: {cause}"
        ));
    }
}

fn read_id(folder: &Path) -> io::Result<Option<String>> {
    let bytes = match fs::read(folder.join(STORE_FILE)) {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read?,
    };
    let id = bytes.get(..Hyphenated::LENGTH);
    Ok(id.map(|id| String::from_utf8_lossy(id).into_owned()))
}
