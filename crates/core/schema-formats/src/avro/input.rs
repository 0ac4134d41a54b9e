//! Reads the parts of Avro's binary encoding. Nothing here allocates for valid input.

use super::fault::Fault;

/// The rest of a payload.
#[derive(Debug, Clone, Copy)]
pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    #[inline]
    pub(super) fn long(&mut self) -> Result<i64, Fault> {
        let zigzag = match self.0 {
            [byte @ ..0x80, rest @ ..] => {
                self.0 = rest;
                u64::from(*byte)
            }
            _ => self.long_varint()?,
        };
        Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
    }

    fn long_varint(&mut self) -> Result<u64, Fault> {
        let mut number = 0;
        for (index, &byte) in self.0.iter().take(10).enumerate() {
            if index == 9 && byte > 1 {
                return Err(Fault::new("a number has more than 64 bits"));
            }
            number |= u64::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                self.take(index + 1)?;
                return Ok(number);
            }
        }
        Err(Fault::new("the payload ends before this value is complete"))
    }

    #[inline]
    pub(super) fn int(&mut self) -> Result<i32, Fault> {
        let before = self.0.len();
        let number = self.long()?;
        match i32::try_from(number) {
            Ok(number) if before - self.0.len() <= 5 => Ok(number),
            _ => Err(Fault::new(format_args!("the int {number} is encoded with more than 32 bits"))),
        }
    }

    #[inline]
    pub(super) fn boolean(&mut self) -> Result<bool, Fault> {
        match self.array()? {
            [byte @ (0 | 1)] => Ok(byte == 1),
            [byte] => Err(Fault::new(format_args!("a boolean is {byte}, but must be 0 or 1"))),
        }
    }

    #[inline]
    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8], Fault> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or_else(|| self.too_short(length))?;
        self.0 = rest;
        Ok(taken)
    }

    #[inline]
    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        let (taken, rest) = self.0.split_first_chunk().ok_or_else(|| self.too_short(N))?;
        self.0 = rest;
        Ok(*taken)
    }

    #[cold]
    fn too_short(&self, length: usize) -> Fault {
        Fault::new(format_args!(
            "the value needs {length} bytes, but the payload ends after {}",
            self.0.len()
        ))
    }

    #[inline]
    fn length(&mut self) -> Result<usize, Fault> {
        let length = self.long()?;
        usize::try_from(length).map_err(|_| Fault::new(format_args!("the length {length} is negative")))
    }

    #[inline]
    pub(super) fn bytes(&mut self) -> Result<&'a [u8], Fault> {
        let length = self.length()?;
        self.take(length)
    }

    #[inline]
    pub(super) fn string(&mut self) -> Result<&'a str, Fault> {
        str::from_utf8(self.bytes()?).map_err(|_| Fault::new("the string is not valid UTF-8"))
    }

    /// Reads the index of a symbol or a branch, and returns that item.
    #[inline]
    pub(super) fn choice<'t, T>(&mut self, items: &'t [T], noun: &str) -> Result<&'t T, Fault> {
        let index = self.int()?;
        usize::try_from(index).ok().and_then(|index| items.get(index)).ok_or_else(|| {
            Fault::new(format_args!("the index is {index}, but the type has {} {noun}", items.len()))
        })
    }

    pub(super) fn finish(self) -> Result<(), Fault> {
        match self.0.len() {
            0 => Ok(()),
            1 => Err(Fault::new("the payload has 1 trailing byte")),
            count => Err(Fault::new(format_args!("the payload has {count} trailing bytes"))),
        }
    }
}

/// The position in the blocks of an array or a map.
#[derive(Debug, Default)]
pub(super) struct Blocks {
    items_left: u64,
    next_index: usize,
    /// The length of the input after the block, if the block states its size.
    end: Option<usize>,
}

impl Blocks {
    /// Returns the index of the item that follows in the input, if there is one.
    #[inline]
    pub(super) fn next(&mut self, input: &mut Input<'_>) -> Result<Option<usize>, Fault> {
        if self.items_left == 0 && !self.begin_block(input)? {
            return Ok(None);
        }
        self.items_left -= 1;
        self.next_index += 1;
        Ok(Some(self.next_index - 1))
    }

    fn begin_block(&mut self, input: &mut Input<'_>) -> Result<bool, Fault> {
        // Consumers that skip the value rely on the size.
        if self.end.take().is_some_and(|end| end != input.0.len()) {
            return Err(Fault::new("the size of a block differs from the size of its items"));
        }
        let count = input.long()?;
        if count < 0 {
            let size = input.length()?;
            self.end = Some(input.0.len().checked_sub(size).ok_or_else(|| input.too_short(size))?);
        }
        self.items_left = count.unsigned_abs();
        Ok(count != 0)
    }
}
