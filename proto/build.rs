//! Generates Rust code from the `.proto` files with `protox`, so that builds do not need `protoc`.

use std::{env, error::Error, fs, path::PathBuf};

use prost::Message;

const FILES: [&str; 15] = [
    "v1/common.proto",
    "v1/runs.proto",
    "v1/work.proto",
    "v1/steps.proto",
    "v1/waits.proto",
    "v1/requests.proto",
    "v1/entities.proto",
    "v1/streams.proto",
    "v1/admin.proto",
    "v1/access.proto",
    "v1/backups.proto",
    "v1/schedules.proto",
    "peer/peer.proto",
    "stored/log.proto",
    "stored/rows.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    for file in FILES {
        println!("cargo::rerun-if-changed={file}");
    }
    let descriptors = protox::compile(FILES, ["."])?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("holdfast.fds"), descriptors.encode_to_vec())?;
    tonic_prost_build::configure()
        .bytes(".")
        .compile_fds(descriptors)?;
    Ok(())
}
