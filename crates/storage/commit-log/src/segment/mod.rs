//! A segment consists of a `.log` file with batches and a `.frames` file. The latter contains the
//! position and a checksum of each batch's header.
//!
//! A [`Segment`] is a small value without open files. A clone is a snapshot of the segment: it does
//! not include batches that are appended later. Because files only grow, all its batches remain
//! readable. Reads, flushes and recovery can therefore work on clones, without access to the log.

mod frame;
mod index;
mod read;
mod scan;
mod search;
mod view;
mod writer;

pub(crate) use frame::{Frame, OwnerTag};
pub(crate) use scan::{ScanEnd, Scanner};
pub(crate) use search::Span;
pub(crate) use view::{Segment, file_name, parse_file_name};
pub(crate) use writer::{NEW_SUFFIX, SegmentWriter};
