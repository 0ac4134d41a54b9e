//! The FNV-1a hash function (Fowler, Noll and Vo). It is not cryptographically secure.

const BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const PRIME: u64 = 0x0100_0000_01b3;

/// A 64-bit hash that is the same on every machine and in every version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fnv1a(u64);

impl Default for Fnv1a {
    fn default() -> Self {
        Self(BASIS)
    }
}

impl Fnv1a {
    /// Adds bytes to the hash.
    #[must_use]
    pub fn bytes(self, bytes: &[u8]) -> Self {
        Self(bytes.iter().fold(self.0, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(PRIME)))
    }

    /// Returns the hash of all bytes.
    pub fn value(self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are from the authors' test vectors.
    #[test]
    fn hashes_have_the_published_values() {
        let hash = |text: &str| Fnv1a::default().bytes(text.as_bytes()).value();
        assert_eq!(hash(""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(hash("a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(hash("foobar"), 0x8594_4171_f739_67e8);
        assert_eq!(Fnv1a::default().bytes(b"foo").bytes(b"bar").value(), hash("foobar"));
    }
}
