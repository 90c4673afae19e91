//! Rebuilds the crate when a file is added to the console or to the pages of error codes.

fn main() {
    println!("cargo::rerun-if-changed=../console/dist");
    println!("cargo::rerun-if-changed=../docs/reference/errors");
}
