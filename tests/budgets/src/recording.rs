//! `Recording`: the log of a load, as two files in which each entry follows its length.

use std::{fs, path::Path};

use anyhow::{Context, Result, ensure};
use bytes::{Buf, BufMut, Bytes};

pub struct Recording {
    /// The entries from index 1 on, which are not counted.
    pub warm_up: Vec<Bytes>,
    pub load: Vec<Bytes>,
}

impl Recording {
    pub fn write(&self, folder: impl AsRef<Path>) -> Result<()> {
        write_entries(&folder.as_ref().join("warm-up"), &self.warm_up)?;
        write_entries(&folder.as_ref().join("load"), &self.load)
    }

    pub fn read(folder: impl AsRef<Path>) -> Result<Self> {
        Ok(Self {
            warm_up: read_entries(&folder.as_ref().join("warm-up"))?,
            load: read_entries(&folder.as_ref().join("load"))?,
        })
    }
}

fn write_entries(file: &Path, entries: &[Bytes]) -> Result<()> {
    let mut content = Vec::new();
    for entry in entries {
        content.put_u32(entry.len().try_into()?);
        content.put_slice(entry);
    }
    fs::write(file, content).with_context(|| format!("cannot write {}", file.display()))
}

fn read_entries(file: &Path) -> Result<Vec<Bytes>> {
    let content = fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    let mut content = Bytes::from(content);
    let mut entries = Vec::new();
    while !content.is_empty() {
        let length = content.try_get_u32()? as usize;
        ensure!(length <= content.len(), "{} is cut off", file.display());
        entries.push(content.split_to(length));
    }
    Ok(entries)
}
