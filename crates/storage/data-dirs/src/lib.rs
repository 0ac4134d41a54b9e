//! The data directories of a broker, and the files that identify them.

mod identity;
mod known;
pub mod quorum_file;
pub mod refusal_file;
mod stamps;

pub use identity::{DataDir, DataDirError, check_disk};
pub use known::{DataDirs, KnownDirs};
pub use stamps::DirectoryStamps;
