//! The folder that a test run writes to, and files of JSON lines in it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use parking_lot::Mutex;
use serde::Serialize;

/// The folder of one test run. No other run writes to it.
#[derive(Debug, Clone)]
pub struct RunStore {
    folder: PathBuf,
}

impl RunStore {
    /// Creates `root/workload/<time>/` and points the link `root/latest` at it.
    pub fn create(root: &Path, workload: &str) -> io::Result<Self> {
        let name = folder_name(Timestamp::now());
        let parent = root.join(workload);
        fs::create_dir_all(&parent)?;
        // Two runs may start within the same second.
        let mut folder = parent.join(&name);
        let mut attempt = 2;
        while let Err(cause) = fs::create_dir(&folder) {
            if cause.kind() != io::ErrorKind::AlreadyExists || attempt > 1000 {
                return Err(cause);
            }
            folder = parent.join(format!("{name}-{attempt}"));
            attempt += 1;
        }
        let folder = fs::canonicalize(folder)?;
        // A rename replaces the old link in one step.
        let new_link = root.join(format!("latest.{}", std::process::id()));
        std::os::unix::fs::symlink(&folder, &new_link)?;
        fs::rename(new_link, root.join("latest"))?;
        Ok(Self { folder })
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The path of a file in the folder.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Opens a file of JSON lines in the folder.
    pub fn json_lines(&self, name: &str) -> io::Result<JsonLines> {
        JsonLines::open(&self.path(name))
    }

    pub fn write(&self, name: &str, text: &str) -> io::Result<()> {
        fs::write(self.path(name), text)
    }
}

/// A file to which JSON lines are appended. Each line is written by one call, so lines of several threads never mix.
#[derive(Debug)]
pub struct JsonLines {
    file: Mutex<File>,
}

impl JsonLines {
    /// Opens a file for appending, and creates it if it does not exist.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().create(true).append(true).open(path)?;
        Ok(Self {
            file: Mutex::new(file),
        })
    }

    pub fn append<T: Serialize>(&self, line: &T) -> io::Result<()> {
        let mut text = serde_json::to_vec(line)?;
        text.push(b'\n');
        self.file.lock().write_all(&text)
    }
}

/// The text of a file from an offset to its last complete line, and the offset of what follows.
pub fn read_complete_lines(path: &Path, offset: u64) -> io::Result<(String, u64)> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(offset))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let line_end = bytes.iter().rposition(|byte| *byte == b'\n');
    let length = line_end.map_or(0, |index| index + 1);
    bytes.truncate(length);
    let text = String::from_utf8_lossy(&bytes).into_owned();
    Ok((text, offset + length as u64))
}

/// `2026-01-31T12-00-00Z`: names that sort by time and contain no colon.
fn folder_name(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H-%M-%SZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_named_by_its_time_in_utc() {
        let name = |seconds| folder_name(Timestamp::from_second(seconds).unwrap());
        assert_eq!(name(951_782_400), "2000-02-29T00-00-00Z");
        assert_eq!(name(1_798_761_599), "2026-12-31T23-59-59Z");
    }

    #[test]
    fn the_link_points_at_the_newest_run() {
        let root = tempfile::tempdir().unwrap();
        let first = RunStore::create(root.path(), "mix").unwrap();
        let second = RunStore::create(root.path(), "mix").unwrap();
        assert_ne!(first.folder(), second.folder());
        let latest = fs::canonicalize(root.path().join("latest")).unwrap();
        assert_eq!(latest, second.folder());
    }

    #[test]
    fn an_incomplete_line_is_read_once_it_is_complete() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("workers.w1.jsonl");
        let read = |offset| read_complete_lines(&path, offset).unwrap();
        fs::write(&path, "one\ntw").unwrap();
        assert_eq!(read(0), ("one\n".to_string(), 4));
        fs::write(&path, "one\ntwo\n").unwrap();
        assert_eq!(read(4), ("two\n".to_string(), 8));
    }
}
