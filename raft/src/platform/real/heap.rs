//! Decides when the heap of the C library returns free memory, because RocksDB allocates all of its buffers there.

/// Smaller blocks stay in the heap until [`trim_heap`], so that RocksDB uses the memory of its buffers again. The system
/// would otherwise have to clear new pages for each of them. glibc allows no larger value.
#[cfg(target_env = "gnu")]
const LARGE_BLOCK_BYTES: libc::c_int = 32 << 20;

/// This much may stay free at the end of the heap of each thread, which [`trim_heap`] does not return.
#[cfg(target_env = "gnu")]
const FREE_END_BYTES_MAX: libc::c_int = 4 << 20;

/// Makes the heap keep the blocks that a load needs again, and return larger ones at once. This applies to the whole
/// process, permanently.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "glibc has no other interface")]
pub(crate) fn return_large_blocks() {
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, LARGE_BLOCK_BYTES);
        libc::mallopt(libc::M_TRIM_THRESHOLD, FREE_END_BYTES_MAX);
    }
}

/// Returns all free pages of the heap.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "glibc has no other interface")]
pub(crate) async fn trim_heap() {
    let trimming = super::blocking(|| unsafe { libc::malloc_trim(0) });
    drop(trimming.await); // it fails only while the node ends
}

/// Other C libraries have no such settings.
#[cfg(not(target_env = "gnu"))]
pub(crate) fn return_large_blocks() {}

/// Other C libraries have no `malloc_trim`.
#[cfg(not(target_env = "gnu"))]
pub(crate) fn trim_heap() -> std::future::Ready<()> {
    std::future::ready(())
}
