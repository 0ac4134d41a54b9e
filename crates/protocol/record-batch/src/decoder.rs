//! One interface for the decoders of all codecs.

use std::{
    io::{self, Read},
    ops::Range,
};

use zstd::zstd_safe::{DCtx, DParameter, InBuffer, OutBuffer, ResetDirective, get_error_name};

use crate::{
    Compression, buffer_bytes_max,
    decompressor::zstd_window_log,
    framing::{Framing, Lz4Blocks, SingleGzipMember},
    scratch::Scratch,
    snappy::{self, SnappyBlocks},
};

/// The position in the compressed bytes of a batch. A range is the unread part of the last block.
pub(super) enum Decoder<'a> {
    /// gzip, whose state is small, and stored LZ4 frames of a form that producers cannot send.
    Owned(Box<dyn Read + Send + Sync + 'a>),
    Snappy(SnappyBlocks<'a>, Range<usize>),
    Lz4(Lz4Blocks<'a>, Range<usize>),
    Zstd(ZstdFrames<'a>),
}

impl<'a> Decoder<'a> {
    /// Returns `None` for an uncompressed batch.
    pub(super) fn new(
        codec: Compression,
        compressed: &'a [u8],
        limit: usize,
        framing: Framing,
    ) -> io::Result<Option<Self>> {
        let is_strict = framing == Framing::Strict;
        Ok(Some(match codec {
            Compression::None => return Ok(None),
            Compression::Gzip if is_strict => Self::Owned(Box::new(SingleGzipMember::new(compressed))),
            Compression::Gzip => Self::Owned(Box::new(flate2::bufread::MultiGzDecoder::new(compressed))),
            Compression::Snappy => {
                if is_strict {
                    snappy::check_version(compressed)?;
                }
                Self::Snappy(SnappyBlocks::new(compressed, limit.min(buffer_bytes_max())), 0..0)
            }
            Compression::Lz4 => match Lz4Blocks::new(compressed, framing) {
                Some(blocks) => Self::Lz4(blocks, 0..0),
                None if is_strict => return Err(invalid_lz4()),
                None => Self::Owned(Box::new(lz4_flex::frame::FrameDecoder::new(compressed))),
            },
            Compression::Zstd => Self::Zstd(ZstdFrames {
                input: InBuffer::around(compressed),
                is_at_frame_end: false,
                private: None,
            }),
        }))
    }

    /// Decompresses into `room`, a part of the window that is not empty. Returns the number of
    /// bytes, or 0 at the end. Do not call it again after the end or an error.
    pub(super) fn read(&mut self, scratch: &mut Scratch, room: Range<usize>) -> io::Result<usize> {
        let out = scratch.window.get_mut(room).unwrap_or_default();
        let block = &mut scratch.block;
        let unread = match self {
            Self::Owned(decoder) => return decoder.read(out),
            Self::Zstd(frames) => return frames.read(&mut scratch.zstd, out),
            Self::Snappy(blocks, unread) => {
                while Range::is_empty(unread)
                    && let Some(len) = blocks.next_block(block)?
                {
                    *unread = 0..len;
                }
                unread
            }
            Self::Lz4(blocks, unread) => {
                if Range::is_empty(unread) {
                    *unread = 0..blocks.next_block(block).ok_or_else(invalid_lz4)?;
                }
                unread
            }
        };
        let len = block.first(unread.end).get(unread.start..).unwrap_or_default().read(out)?;
        unread.start += len;
        Ok(len)
    }
}

fn invalid_lz4() -> io::Error {
    io::Error::other("the data is not one valid LZ4 frame with independent blocks")
}

/// Reads consecutive zstd frames.
pub(super) struct ZstdFrames<'a> {
    input: InBuffer<'a>,
    is_at_frame_end: bool,
    /// The context after the first frame. It is not reused, because its window can change.
    private: Option<DCtx<'static>>,
}

impl ZstdFrames<'_> {
    fn read(&mut self, reused: &mut Option<DCtx<'static>>, out: &mut [u8]) -> io::Result<usize> {
        let failed = |code| io::Error::other(get_error_name(code));
        let mut out = OutBuffer::around(out);
        while out.pos() == 0 {
            let has_input = self.input.pos() < self.input.src.len();
            if self.is_at_frame_end && !has_input {
                break;
            } else if self.is_at_frame_end {
                self.private = self.private.take().or_else(|| reused.take());
            } else if self.input.pos() == 0 && reused.is_none() {
                *reused = DCtx::try_create();
            }
            let context = self.private.as_mut().or(reused.as_mut()).ok_or(io::ErrorKind::OutOfMemory)?;
            if self.input.pos() == 0 {
                context.reset(ResetDirective::SessionOnly).map_err(failed)?;
                let window_max = DParameter::WindowLogMax(zstd_window_log(self.input.src));
                context.set_parameter(window_max).map_err(failed)?;
            }
            self.is_at_frame_end = context.decompress_stream(&mut out, &mut self.input).map_err(failed)? == 0;
            if !has_input && !self.is_at_frame_end && out.pos() == 0 {
                return Err(io::Error::other("incomplete frame"));
            }
        }
        Ok(out.pos())
    }
}
