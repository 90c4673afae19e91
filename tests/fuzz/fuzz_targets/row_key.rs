//! Decodes two keys, and checks that they survive a round trip and sort like their bytes.
//!
//! The first byte of the input is the length of the first key.

#![no_main]

use holdfast_codec::keys;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Some((first_length, rest)) = data.split_first() else {
        return;
    };
    let (one, other) = rest.split_at(usize::from(*first_length).min(rest.len()));
    let (Ok(one), Ok(other)) = (keys::decode(one), keys::decode(other)) else {
        return;
    };
    let (one_bytes, other_bytes) = (keys::encode(&one), keys::encode(&other));
    assert_eq!(keys::decode(&one_bytes).as_ref(), Ok(&one));
    assert_eq!(keys::decode(&other_bytes).as_ref(), Ok(&other));
    assert_eq!(
        one_bytes.cmp(&other_bytes),
        one.cmp(&other),
        "{one:?} {other:?}"
    );
});
