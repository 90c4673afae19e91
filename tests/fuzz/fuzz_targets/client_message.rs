//! Decodes messages of clients and workers, and checks that the log keeps their commands unchanged.
//!
//! The first byte of the input selects the type of the message.

#![no_main]

use holdfast_fuzz::check_message;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    if let Some((kind, bytes)) = data.split_first() {
        check_message(*kind, bytes);
    }
});
