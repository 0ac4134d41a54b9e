//! Small files and directories that only this program writes.
//!
//! | module | purpose |
//! |---|---|
//! | [`atomic_file`] | replace small files so that a crash leaves the old or the new one |
//! | [`private_directory`] | create directories that other users cannot read |

pub mod atomic_file;
pub mod private_directory;
