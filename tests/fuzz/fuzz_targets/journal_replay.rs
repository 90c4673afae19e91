//! Replays random journals, deliveries and replies in a worker, which must continue or give up, but never panic.

#![no_main]

// The worker catches panics of the workflow itself. Any other panic ends the process.
libfuzzer_sys::fuzz_target!(
    init: {
        std::panic::set_hook(Box::new(|_| {}));
    },
    |data: &[u8]| {
        let replayed = std::panic::catch_unwind(|| holdfast::fuzzing::replay(data));
        if let Err(panic) = replayed {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
            eprintln!("panicked: {}", text.unwrap_or("no text"));
            std::process::abort();
        }
    }
);
