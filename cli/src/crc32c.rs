//! The checksum CRC32C for RocksDB, computed with the processor's own instruction if it has one.
//!
//! RocksDB uses this instruction only if it was compiled for it, and the program then crashes on processors without
//! it. So `build.rs` tells the linker to call the function below instead of RocksDB's, which decides at run time.

#![expect(
    unsafe_code,
    reason = "RocksDB has no option for another checksum function"
)]

use std::slice;

/// Continues the checksum `before` over more bytes.
///
/// # Safety
///
/// `bytes` has to point to `length` readable bytes, unless `length` is 0.
#[unsafe(export_name = concat!("__wrap_", env!("ROCKSDB_CRC32C")))]
unsafe extern "C" fn extend(before: u32, bytes: *const u8, length: usize) -> u32 {
    if length == 0 {
        return before; // The pointer may be null.
    }
    // SAFETY: the caller guarantees it.
    let bytes = unsafe { slice::from_raw_parts(bytes, length) };
    crc32c::crc32c_append(before, bytes)
}

#[cfg(test)]
mod tests {
    use std::ptr;

    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::extend;

    unsafe extern "C" {
        /// The function that the linker has replaced. Earlier releases have written their checksums with it.
        #[link_name = concat!("__real_", env!("ROCKSDB_CRC32C"))]
        fn extend_in_rocksdb(before: u32, bytes: *const u8, length: usize) -> u32;
    }

    #[test]
    fn checksums_equal_those_of_rocksdb_for_any_length_and_alignment() {
        let mut random = StdRng::seed_from_u64(24);
        let bytes: Vec<u8> = (0..70_000).map(|_| random.random()).collect();
        let lengths = (0..300).chain([767, 768, 769, 24_575, 24_576, 32_761, 65_536]);
        for length in lengths {
            for offset in 0..8 {
                let (before, start) = (random.random(), bytes[offset..].as_ptr());
                // SAFETY: all ranges end within `bytes`.
                let (ours, theirs) = unsafe {
                    (
                        extend(before, start, length),
                        extend_in_rocksdb(before, start, length),
                    )
                };
                assert_eq!(ours, theirs, "{length} bytes at offset {offset}");
            }
        }
    }

    #[test]
    fn a_null_pointer_to_no_bytes_leaves_the_checksum_as_it_is() {
        // SAFETY: the length is 0.
        assert_eq!(unsafe { extend(7, ptr::null(), 0) }, 7);
    }
}
