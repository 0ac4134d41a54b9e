//! Reads DER, the format of certificates (X.690).

/// The tag of a sequence of other values.
pub const SEQUENCE: u8 = 0x30;

/// Reads a value. Returns its tag, its content, and the bytes after it. Returns `None` if the input
/// is truncated.
pub fn read_any(der: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&tag, rest) = der.split_first()?;
    let (&first, rest) = rest.split_first()?;
    let (length, rest) = match first {
        0..=0x7f => (usize::from(first), rest),
        // Long form: the length follows in up to four bytes.
        0x81..=0x84 => {
            let (length, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            (length.iter().fold(0, |length, byte| length << 8 | usize::from(*byte)), rest)
        }
        _ => return None,
    };
    let (content, rest) = rest.split_at_checked(length)?;
    Some((tag, content, rest))
}

/// Reads a value with this tag. Returns its content, and the bytes after it.
pub fn read(der: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    read_any(der).filter(|(found, ..)| *found == tag).map(|(_, content, rest)| (content, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_a_tag_and_a_length() {
        assert_eq!(read_any(&[0x0c, 2, b'a', b'b', 5]), Some((0x0c, &b"ab"[..], &b"\x05"[..])));
        assert_eq!(read(&[SEQUENCE, 0], SEQUENCE), Some((&b""[..], &b""[..])));
        assert_eq!(read(&[0x0c, 0], SEQUENCE), None);
        let mut long = vec![0x04, 0x82, 1, 0];
        long.resize(260, 7);
        assert_eq!(read_any(&long), Some((0x04, &[7; 256][..], &b""[..])));
        assert_eq!(read_any(&long[..259]), None);
    }

    #[test]
    fn invalid_lengths_are_refused() {
        let invalid: [&[u8]; 6] =
            [&[], &[4], &[4, 1], &[4, 0x80, 0, 0], &[4, 0x81], &[4, 0x85, 0, 0, 0, 0, 0]];
        for der in invalid {
            assert_eq!(read_any(der), None, "{der:?}");
        }
        assert_eq!(read_any(&[4, 0x84, 0xff, 0xff, 0xff, 0xff, 0]), None);
    }
}
