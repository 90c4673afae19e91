//! Names the build of a worker, by which people tell which deploy has broken something.

use std::{
    env,
    fs::File,
    io::{self, Read},
    sync::LazyLock,
};

use twox_hash::XxHash3_64;

use crate::notice;

const VARIABLE: &str = "HOLDFAST_BUILD";
const BLOCK_BYTES: u64 = 64 * 1024;
/// The type and the owner of the note in which linkers put a digest of an ELF file.
const ELF_BUILD_ID: &[u8] = b"\x03\0\0\0GNU\0";

/// An empty variable counts as not set, because templates of deployments leave such ones.
pub(super) fn from_environment() -> Option<String> {
    let named = env::var_os(VARIABLE)?.to_string_lossy().trim().to_owned();
    (!named.is_empty()).then_some(named)
}

/// Seven digits of a digest of this program's file, as Git shortens its hashes.
pub(super) fn of_program() -> Option<String> {
    static BUILD: LazyLock<Option<String>> = LazyLock::new(|| {
        let digest = env::current_exe().and_then(File::open).and_then(digest_of);
        let explain = |cause: &io::Error| {
            notice::warning(&format!(
                "this worker has no build, because its program cannot be read: {cause}; set {VARIABLE}"
            ));
        };
        Some(format!("{:07x}", digest.inspect_err(explain).ok()? >> 36))
    });
    BUILD.clone()
}

/// Programs with debug information are large. The first block is enough if it has the linker's digest of all others.
fn digest_of(mut program: impl Read) -> io::Result<u64> {
    let (mut digest, mut block) = (0, Vec::new());
    while program.by_ref().take(BLOCK_BYTES).read_to_end(&mut block)? > 0 {
        let is_enough = digest == 0 && has_digest_of_linker(&block);
        digest = XxHash3_64::oneshot_with_seed(digest, &block);
        if is_enough {
            break;
        }
        block.clear();
    }
    Ok(digest)
}

fn has_digest_of_linker(header: &[u8]) -> bool {
    let mut parts = header.windows(ELF_BUILD_ID.len());
    cfg!(target_os = "macos") || parts.any(|part| part == ELF_BUILD_ID)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_program_without_a_digest_of_its_linker_is_read_to_its_last_byte() {
        let digest = |header: &[u8], last: u8| {
            let program = [header, &vec![0; 200_000], &[last]].concat();
            digest_of(&program[..]).unwrap()
        };
        assert_ne!(digest(b"", 1), digest(b"", 2));
        let header = |id: u8| [ELF_BUILD_ID, &[id]].concat();
        assert_eq!(digest(&header(1), 1), digest(&header(1), 2));
        assert_ne!(digest(&header(1), 1), digest(&header(2), 1));
    }
}
