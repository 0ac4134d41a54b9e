//! Frames: a four-byte length followed by that many bytes. Each frame contains one request or
//! response.

mod outgoing;
mod reader;

pub use outgoing::{Frame, Piece};
pub use reader::{FrameError, FrameReader};
