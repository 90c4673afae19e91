//! Writes the first inputs of all fuzz targets, then exits.
//!
//! This program does not fuzz. It is a fuzz target only because everything in this crate is
//! linked in the same way.

#![no_main]
#![expect(unreachable_code, reason = "the macro goes on after the exit")]

libfuzzer_sys::fuzz_target!(
    init: {
        holdfast_fuzz::seeds::write_all().expect("the corpus folder is writable");
        std::process::exit(0);
    },
    |_data: &[u8]| {}
);
