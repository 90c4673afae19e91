//! Links RocksDB with the checksum of `src/crc32c.rs`.

use std::env;

/// The name of `rocksdb::crc32c::Extend` for the linker.
const EXTEND: &str = "_ZN7rocksdb6crc32c6ExtendEjPKcm";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-env=ROCKSDB_CRC32C={EXTEND}");
    let has_server = env::var_os("CARGO_FEATURE_SERVER").is_some();
    let is_linux = env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "linux");
    if has_server && is_linux {
        println!("cargo::rustc-link-arg-bins=-Wl,--wrap={EXTEND}");
    }
}
