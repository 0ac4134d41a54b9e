//! The description of a fuzz target.

/// A function that accepts any bytes, and information for the runner.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    /// Its name on the command line, in snake_case.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// Valid inputs to start with. Code creates them, so that they match the current formats.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Fixes up checksums after a mutation. The runner applies it to half of the inputs, because
    /// the code behind a checksum check would otherwise never run.
    pub repair: fn(&mut Vec<u8>),
    /// Processes an input and panics on an error. Returns a fingerprint of the execution. Inputs
    /// with a new fingerprint are kept and mutated further.
    pub run: fn(&[u8]) -> u64,
    /// Resource limits for one execution.
    pub limits: Limits,
}

/// Resource limits for one execution.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub heap_per_input_byte: usize,
    /// A fixed heap allowance on top of the per-byte limit.
    pub heap_bytes: usize,
}

impl Limits {
    /// The limits for data that is decoded before its sender is authenticated.
    pub const DECODE: Self = Self { heap_per_input_byte: 4, heap_bytes: 1 << 20 };

    pub fn heap_for(&self, input_bytes: usize) -> usize {
        self.heap_per_input_byte.saturating_mul(input_bytes).saturating_add(self.heap_bytes)
    }
}

/// The repair function of targets without checksums.
pub fn nothing_to_repair(_: &mut Vec<u8>) {}
