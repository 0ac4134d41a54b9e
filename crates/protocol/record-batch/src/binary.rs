//! Reads numbers from untrusted bytes and writes variable-length integers.

/// Reads from the start of a byte slice. Methods return `None` if too few bytes are left.
#[derive(Debug, Clone, Copy)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Creates a reader at the start of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// Whether no bytes are left.
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns the number of bytes that are left.
    pub fn len(&self) -> usize {
        self.rest.len()
    }

    /// Reads `N` bytes.
    pub fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (head, rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        Some(*head)
    }

    /// Reads `len` bytes.
    pub fn take_slice(&mut self, len: usize) -> Option<&'a [u8]> {
        let (head, rest) = self.rest.split_at_checked(len)?;
        self.rest = rest;
        Some(head)
    }

    /// Reads a signed byte.
    pub fn i8(&mut self) -> Option<i8> {
        self.take().map(i8::from_be_bytes)
    }

    /// Reads a big-endian number.
    pub fn i16(&mut self) -> Option<i16> {
        self.take().map(i16::from_be_bytes)
    }

    /// Reads a big-endian number.
    pub fn i32(&mut self) -> Option<i32> {
        self.take().map(i32::from_be_bytes)
    }

    /// Reads a big-endian number.
    pub fn u32(&mut self) -> Option<u32> {
        self.take().map(u32::from_be_bytes)
    }

    /// Reads a big-endian number.
    pub fn i64(&mut self) -> Option<i64> {
        self.take().map(i64::from_be_bytes)
    }

    /// Reads a zigzag varint of at most 5 bytes, like `sint32` in Protocol Buffers.
    #[inline(always)]
    pub fn varint(&mut self) -> Option<i32> {
        let before = self.len();
        // The Java client fails at a longer encoding, even of a small number.
        i32::try_from(self.varlong()?).ok().filter(|_| before - self.len() <= 5)
    }

    /// Reads a zigzag varint of at most 10 bytes, like `sint64` in Protocol Buffers.
    #[inline(always)]
    pub fn varlong(&mut self) -> Option<i64> {
        // Nearly all numbers of a record have one or two bytes.
        let (raw, rest) = match self.rest {
            [low @ ..0x80, rest @ ..] => (i64::from(*low), rest),
            [low, high @ ..0x80, rest @ ..] => (i64::from(low & 0x7f) | i64::from(*high) << 7, rest),
            _ => {
                // The copy lets `self` stay in registers.
                let mut copy = *self;
                let value = copy.long_varlong();
                *self = copy;
                return value;
            }
        };
        self.rest = rest;
        Some((raw >> 1) ^ -(raw & 1))
    }

    #[cold]
    fn long_varlong(&mut self) -> Option<i64> {
        let mut raw = 0_u64;
        for shift in (0..64).step_by(7) {
            let [byte] = self.take()?;
            let part = u64::from(byte & 0x7f);
            if shift == 63 && part > 1 {
                return None;
            }
            raw |= part << shift;
            if byte & 0x80 == 0 {
                #[allow(clippy::cast_possible_wrap, reason = "zigzag reinterprets the bits")]
                return Some((raw >> 1) as i64 ^ -((raw & 1) as i64));
            }
        }
        None
    }
}

/// Appends a zigzag varint that [`Reader::varlong`] and, if it fits, [`Reader::varint`] can read.
pub fn put_varlong(out: &mut Vec<u8>, value: i64) {
    #[allow(clippy::cast_sign_loss, reason = "zigzag reinterprets the bits")]
    let mut raw = ((value << 1) ^ (value >> 63)) as u64;
    loop {
        #[allow(clippy::cast_possible_truncation, reason = "only the lowest seven bits are used")]
        let low = (raw & 0x7f) as u8;
        raw >>= 7;
        if raw == 0 {
            out.push(low);
            return;
        }
        out.push(low | 0x80);
    }
}

/// Converts a length to `usize`. Returns `None` if it is negative.
pub fn length(value: i32) -> Option<usize> {
    usize::try_from(value).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn varlong_round_trip(value: i64) {
            let mut out = Vec::new();
            put_varlong(&mut out, value);
            let mut reader = Reader::new(&out);
            prop_assert_eq!(reader.varlong(), Some(value));
            prop_assert!(reader.is_empty());
        }
    }

    #[test]
    fn truncated_and_overlong_numbers_are_rejected() {
        assert_eq!(Reader::new(&[0xff; 11]).varlong(), None);
        assert_eq!(Reader::new(&[0xff; 3]).varlong(), None);
        assert_eq!(Reader::new(&[0xff, 0xff, 0xff, 0xff, 0x7f]).varint(), None, "35 bits exceed an int32");
    }
}
