//! Examines a log directory without modifying it, for use by operators and scripts.
//!
//! - [`Inspector::inspect`] lists the files, segments and derived state. It reads only small files
//!   and the ends of indexes. It also runs the real recovery on a temporary layer over the disk, to
//!   show what the next start would find.
//! - [`Inspector::verify`] reads all bytes and reports damage.
//! - [`Inspector::batches`] reads the batches starting at an offset, including damaged ones.
//!
//! Inspect a log only while no process uses it. Otherwise, it looks like a log after a crash.

mod batches;
mod inspector;
mod report;
mod verify;

pub use batches::{BatchReport, Batches, DamagedBytes, FrameState, LogItem};
pub use inspector::Inspector;
pub use report::{
    CheckedSegment, CheckpointReport, CheckpointState, DerivedStateReport, EpochStart, Finding, FindingKind,
    IndexState, Inspection, OtherFile, RecoveryPreview, SegmentReport, Verification,
};
