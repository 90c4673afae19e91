//! Decodes records of the stores for the log and the state, and checks that they survive a round trip.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| holdfast_raft::fuzzing::stored_record(data));
