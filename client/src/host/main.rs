//! The program `holdfast-host`, which a package for another language starts as its child process.

fn main() -> std::process::ExitCode {
    holdfast::host::main()
}
