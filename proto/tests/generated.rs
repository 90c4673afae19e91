//! Generates `proto/generated/` from the `.proto` files.
//!
//! The code is committed, so that builds need no generator.

use std::{env, fs, path::Path};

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

#[test]
fn the_generated_code_is_that_of_the_proto_files() {
    let fresh = tempfile::tempdir().unwrap();
    let descriptors = protox::compile(FILES, ["."]).unwrap();
    fs::write(
        fresh.path().join("holdfast.fds"),
        descriptors.encode_to_vec(),
    )
    .unwrap();
    tonic_prost_build::configure()
        .bytes(".")
        .out_dir(fresh.path())
        .compile_fds(descriptors)
        .unwrap();
    for file in fs::read_dir(fresh.path()).unwrap().map(Result::unwrap) {
        let committed = Path::new("generated").join(file.file_name());
        let content = fs::read(file.path()).unwrap();
        if fs::read(&committed).is_ok_and(|old| old == content) {
            continue;
        }
        assert!(
            env::var_os("UPDATE").is_some(),
            "proto/{} is out of date; run: UPDATE=1 make test ONLY=proto/generated",
            committed.display()
        );
        fs::write(committed, content).unwrap();
    }
}
