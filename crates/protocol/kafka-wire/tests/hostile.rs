//! Malicious lengths. Reading a body needs at most 4 bytes of memory for each of its bytes, plus 1
//! MiB.
//!
//! The bodies are longer than the inputs of the fuzz targets, so that this test also detects large
//! structures with a small binary format.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, reason = "test helpers may panic")]

use bytes::Bytes;
use kafka_wire::{
    codec::{MEMORY_ALLOWANCE_BYTES, MEMORY_PER_INPUT_BYTE},
    messages::SCHEMAS,
};
use peak_alloc::PeakAlloc;

#[global_allocator]
static METER: PeakAlloc = PeakAlloc;

/// The size of each body. It consists of zeros, which create as many empty elements as possible.
const BODY_BYTES: usize = 256 << 10;

/// The lengths that are written into the zeros, in the formats of plain and flexible versions.
const LENGTHS: [&[u8]; 8] = [
    &[0x7f, 0xff, 0xff, 0xff],
    &[0x00, 0x0f, 0xff, 0xf0],
    &[0x00, 0x01, 0x00, 0x00],
    &[0x80, 0x00, 0x00, 0x00],
    &[0xff, 0xff, 0xff, 0xff, 0x0f],
    &[0xff, 0xff, 0x3f],
    &[0x80, 0x80, 0x10],
    &[0xff, 0xff, 0xff, 0xff, 0xff],
];

/// The maximum position of the first array in a body of zeros.
const OFFSET_MAX: usize = 40;

// A single test, because the allocator measures the whole process.
#[test]
fn decoding_never_exceeds_the_memory_limit() {
    let limit = BODY_BYTES * MEMORY_PER_INPUT_BYTE + MEMORY_ALLOWANCE_BYTES;
    let mut used_max = 0;
    for schema in SCHEMAS {
        for version in [*schema.versions.start(), *schema.versions.end()] {
            for body in [&schema.request, &schema.response] {
                for (offset, length) in (0..OFFSET_MAX).flat_map(|at| LENGTHS.map(|length| (at, length))) {
                    let mut bytes = vec![0; BODY_BYTES];
                    bytes[offset..offset + length.len()].copy_from_slice(length);
                    let bytes = Bytes::from(bytes);
                    METER.reset_peak_usage();
                    let before = METER.current_usage();
                    let _ = (body.check)(&bytes, version);
                    let used = METER.peak_usage() - before;
                    assert!(
                        used <= limit,
                        "{} v{version}: {used} bytes, {length:02x?} at {offset}",
                        body.name
                    );
                    used_max = used_max.max(used);
                }
            }
        }
    }
    // Some message came close to the limit, so the limit was effective.
    assert!(used_max > limit / 2, "{used_max} bytes at most");
}
