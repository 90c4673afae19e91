//! Decodes messages between nodes, and checks that they are forwarded with all of their fields.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| holdfast_raft::fuzzing::peer_message(data));
