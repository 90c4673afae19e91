//! Decodes log entries, and checks that they are the same after a round trip.

#![no_main]

use bytes::Bytes;
use holdfast_codec::log;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    if let Ok(entry) = log::decode(Bytes::copy_from_slice(data)) {
        let again = log::decode(log::encode(&entry)).expect("an encoded entry can be decoded");
        assert_eq!(again, entry);
    }
});
