//! A bound on work that does not depend on a clock.

/// The work that a comparison or a validation may still do. One step is the visit of one node, and
/// takes at most about 100 ns. Work that costs more takes several steps.
#[derive(Debug, Clone)]
pub struct Steps {
    left: u64,
}

/// The values of Avro or Protobuf that validation can skip in the time of one step.
const SKIPPED_VALUES_PER_STEP: u64 = 5;

/// All steps are used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OutOfSteps;

impl Steps {
    /// Returns the budget for all comparisons of one request.
    pub fn for_comparisons() -> Self {
        Self { left: 4_000_000 }
    }

    /// Returns the budget for `bytes` of payloads. Share it among the records of a batch, so that
    /// the fixed part is granted only once.
    pub fn for_payloads(bytes: usize) -> Self {
        let proportional = u64::try_from(bytes).unwrap_or(u64::MAX).saturating_mul(32);
        Self { left: proportional.saturating_add(100_000).min(8_000_000) }
    }

    /// Returns the budget for a batch that a producer has sent in `bytes`. The size after
    /// decompression is not known in advance, and valid records of a large union need many steps.
    /// Only a batch of more than 2 MB, which a topic must allow, exceeds the maximum of
    /// `for_payloads`.
    pub fn for_batch(bytes: usize) -> Self {
        let proportional = u64::try_from(bytes).unwrap_or(u64::MAX).saturating_mul(4);
        Self { left: Self::for_payloads(bytes.saturating_mul(256)).left.max(proportional) }
    }

    /// Returns the steps that are left.
    pub fn left(&self) -> u64 {
        self.left
    }

    /// Returns this budget with at most `steps_max`.
    #[must_use]
    pub fn at_most(&self, steps_max: u64) -> Self {
        Self { left: self.left.min(steps_max) }
    }

    /// Whether a call has failed because it needed more steps.
    pub fn is_exhausted(&self) -> bool {
        self.left == 0
    }

    /// Runs a validator that builds no values, and whose own steps are therefore much shorter.
    #[inline]
    pub(crate) fn with_short_steps<T>(&mut self, validate: impl FnOnce(&mut Self) -> T) -> T {
        let mut short = Self { left: self.left.saturating_mul(SKIPPED_VALUES_PER_STEP) };
        let result = validate(&mut short);
        self.left = short.left / SKIPPED_VALUES_PER_STEP;
        result
    }

    #[inline]
    pub(crate) fn take(&mut self, count: u64) -> Result<(), OutOfSteps> {
        self.left = self.left.saturating_sub(count);
        if self.left == 0 { Err(OutOfSteps) } else { Ok(()) }
    }
}
