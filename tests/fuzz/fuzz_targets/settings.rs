//! Parses settings files, and checks that `dump` writes settings with the same meaning.

#![no_main]

use holdfast_node::settings::Settings;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Ok(text) = std::str::from_utf8(data) else {
        return;
    };
    match Settings::parse(text) {
        Ok(settings) => {
            let dump = settings.dump();
            let again = Settings::parse(&dump).expect("dumped settings can be parsed");
            assert!(settings.is_equivalent(&again), "{dump}\n{}", again.dump());
        }
        Err(error) => assert!(!error.0.is_empty(), "an error has a message"),
    }
});
