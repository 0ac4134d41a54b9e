//! `cargo +nightly fuzz run tier_object`

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::targets::run_guided("tier_object", bytes));
