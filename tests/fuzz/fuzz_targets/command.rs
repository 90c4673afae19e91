//! Decodes one command of a log entry, and checks that it is the same after a round trip.

#![no_main]

use holdfast_codec::log;
use holdfast_fuzz::batch_of;
use holdfast_scheduler::entry::Body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Ok(entry) = log::decode(batch_of(data)) else {
        return;
    };
    let Body::Batch {
        epoch,
        proposed_at,
        commands,
    } = &entry.body
    else {
        panic!("a batch was decoded as something else");
    };
    let commands: Vec<_> = commands.iter().map(log::encode_command).collect();
    let bytes = log::encode_batch(entry.level, *epoch, *proposed_at, &commands);
    let again = log::decode(bytes).expect("an encoded entry can be decoded");
    assert_eq!(again, entry);
});
