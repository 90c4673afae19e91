//! The program `holdfast-host`, which a package for another language starts as its child process.

/// A step allocates many small messages, which another thread often frees.
#[cfg(all(feature = "jemalloc", target_os = "linux"))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> std::process::ExitCode {
    holdfast::host::main()
}
