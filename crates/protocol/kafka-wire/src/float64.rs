//! [`Float64`]: a floating-point number inside a message.

use std::fmt;

/// A floating-point number that is compared bitwise, so that messages can be tested for equality.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct Float64(u64);

impl Float64 {
    pub fn get(self) -> f64 {
        f64::from_bits(self.0)
    }
}

impl From<f64> for Float64 {
    fn from(number: f64) -> Self {
        Self(number.to_bits())
    }
}

impl fmt::Debug for Float64 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}
