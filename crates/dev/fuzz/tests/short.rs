//! Runs all targets briefly with the same inputs. `cargo xtask fuzz` is the long form, and
//! `DMQ_FUZZ_SECONDS=60` sets the total duration of this one.

use std::time::Duration;

use fuzz::{
    runner::{Budget, run},
    targets,
};
use peak_alloc::PeakAlloc;

#[global_allocator]
static METER: PeakAlloc = PeakAlloc;

/// Executions of each target without `DMQ_FUZZ_SECONDS`.
const EXECUTIONS: u64 = 1_000;

fn budget() -> Budget {
    let Ok(seconds) = std::env::var("DMQ_FUZZ_SECONDS") else { return Budget::Executions(EXECUTIONS) };
    let seconds: u32 = seconds.parse().expect("DMQ_FUZZ_SECONDS is a number");
    Budget::Time(
        Duration::from_secs(seconds.into())
            / u32::try_from(targets::ALL.len()).expect("there are few targets"),
    )
}

// All targets share one test, because the meter measures the whole process.
#[test]
fn targets_accept_mutated_inputs() {
    for target in targets::ALL {
        let report = run(target, budget(), 1, &METER)
            .unwrap_or_else(|failure| panic!("{}: {}: {:02x?}", target.name, failure.reason, failure.input));
        println!("{}: {report}", target.name);
        assert!(report.fingerprints > 1, "{}: all inputs have the same fingerprint", target.name);
    }
}
