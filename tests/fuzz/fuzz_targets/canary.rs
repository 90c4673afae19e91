//! Fails on purpose for one feature level, to show that the fuzzer finds bugs.

#![no_main]

use bytes::Bytes;
use holdfast_codec::log;
use holdfast_scheduler::entry::Body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    if let Ok(entry) = log::decode(Bytes::copy_from_slice(data))
        && let Body::Batch { .. } = entry.body
    {
        assert_ne!(entry.level.0, 3, "the fuzzer has found the planted bug");
    }
});
