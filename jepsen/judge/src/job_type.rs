//! `JobType`: says whether the deployed type of `Job` has the field `note`.
//!
//! A file says so, because workflow functions in all languages can look for it. Guests get its path as `NOTE_FILE`.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
    process,
    sync::atomic::{AtomicU32, Ordering},
};

pub struct JobType {
    file: PathBuf,
}

impl JobType {
    pub(crate) fn without_note() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let name = format!("holdfast-judge-{}-{number}", process::id());
        let file = env::temp_dir().join(name);
        Self { file }
    }

    pub(crate) fn file(&self) -> &Path {
        &self.file
    }

    pub(crate) fn has_note(&self) -> bool {
        self.file.exists()
    }

    /// Adds the field, or drops it again.
    pub(crate) fn change(&self) -> io::Result<()> {
        if self.has_note() {
            fs::remove_file(&self.file)
        } else {
            fs::write(&self.file, "")
        }
    }

    pub(crate) fn reset(&self) {
        _ = fs::remove_file(&self.file); // most plays have not created it
    }
}

impl Drop for JobType {
    fn drop(&mut self) {
        self.reset();
    }
}
