//! Tests real power cuts: logs with a journal on an ext4 file system that loses all unsynced data
//! at a random moment.
//!
//! The file system is in an image that is mounted through a loop device. A writer process appends
//! from several threads with `flush.policy=ack` and reports acknowledged records through a pipe.
//! Then ext4 is stopped without writing its journal (`EXT4_IOC_SHUTDOWN` with `NOLOGFLUSH`), which
//! leaves the disk like after a power cut, and the image is mounted again.
//!
//! Each log must open without damage, contain all acknowledged records, and contain all records
//! that an earlier start found.
//!
//! The test needs root and loop devices. `cargo xtask long power-cut` runs more cycles.

mod cycle;
mod image;
mod writer;

use std::env;

/// Number of power cuts, unless `DMQ_POWER_CUTS` is set.
const CYCLES: u32 = 5;

/// The name of the test, which also runs as the writer process.
const NAME: &str = "acknowledged_records_survive_power_cuts_as_root";

#[test]
fn acknowledged_records_survive_power_cuts_as_root() -> Result<(), String> {
    if let Ok(arguments) = env::var(writer::VARIABLE) {
        return writer::run(&arguments);
    }
    let number = |name: &str, default: u32| match env::var(name) {
        Ok(text) => text.parse().map_err(|_| format!("{name} is `{text}`; expected a whole number")),
        Err(_) => Ok(default),
    };
    cycle::run(number("DMQ_POWER_CUTS", CYCLES)?, number("DMQ_POWER_CUT_SEED", 1)?.into())
}
