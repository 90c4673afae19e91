//! `Archive`: builds a `.tar.gz` file of texts in memory.

use std::io;

use flate2::{Compression, write::GzEncoder};

/// Only the owner may read the extracted files.
const MODE: u32 = 0o600;

pub struct Archive {
    builder: tar::Builder<GzEncoder<Vec<u8>>>,
    modified_unix_secs: u64,
}

impl Archive {
    pub fn new(modified_unix_secs: u64) -> Self {
        Self {
            builder: tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default())),
            modified_unix_secs,
        }
    }

    pub fn add(&mut self, path: &str, text: &str) -> io::Result<()> {
        let mut header = tar::Header::new_ustar();
        header.set_mode(MODE);
        header.set_uid(0);
        header.set_gid(0);
        header.set_size(text.len() as u64);
        header.set_mtime(self.modified_unix_secs);
        self.builder.append_data(&mut header, path, text.as_bytes())
    }

    pub fn finish(self) -> io::Result<Vec<u8>> {
        self.builder.into_inner()?.finish()
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn tar_extracts_the_same_files() {
        let long = "line\n".repeat(500);
        let files = [("x/empty.txt", ""), ("x/n1/log.txt", long.as_str())];
        let mut archive = Archive::new(1_800_000_000);
        for (path, text) in files {
            archive.add(path, text).unwrap();
        }
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("x.tar.gz"), archive.finish().unwrap()).unwrap();
        let mut tar = Command::new("tar");
        tar.args(["-xzf", "x.tar.gz"]).current_dir(&folder);
        let output = tar.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        for (path, text) in files {
            let extracted = std::fs::read_to_string(folder.path().join(path));
            assert_eq!(extracted.unwrap(), text);
        }
    }
}
