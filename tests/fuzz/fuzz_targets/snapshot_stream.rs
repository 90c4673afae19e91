//! Installs snapshots from random streams, which must match their trailers or be refused.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| holdfast_raft::fuzzing::snapshot_stream(data));
