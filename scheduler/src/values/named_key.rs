//! `NamedKey`: an idempotency key that does not depend on the order of operations.

use sha2::{Digest, Sha256};

/// The digest of what names the effect of a step within its run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyName(pub [u8; 16]);

impl KeyName {
    /// Callers choose some of the parts, so they must not be able to find two lists with one digest.
    pub fn of(parts: &[&[u8]]) -> Self {
        let mut digest = Sha256::new();
        for part in parts {
            digest.update((part.len() as u64).to_be_bytes());
            digest.update(part);
        }
        let mut name = [0; 16];
        name.copy_from_slice(&digest.finalize()[..16]);
        Self(name)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamedKey {
    pub name: KeyName,
    /// How often the effect with this name was undone before.
    pub round: u32,
}
