//! Decodes a row under any key, and checks that it is the same after a round trip.
//!
//! The first byte of the input is the length of the key.

#![no_main]

use bytes::Bytes;
use holdfast_codec::{keys, rows};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Some((key_length, rest)) = data.split_first() else {
        return;
    };
    let Some((key, row)) = rest.split_at_checked(usize::from(*key_length)) else {
        return;
    };
    let Ok(key) = keys::decode(key) else {
        return;
    };
    if let Ok(row) = rows::decode(&key, &Bytes::copy_from_slice(row)) {
        let again = rows::decode(&key, &rows::encode(&row)).expect("an encoded row can be decoded");
        assert_eq!(again, row);
    }
});
