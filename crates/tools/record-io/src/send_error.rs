//! [`SendError`]: the errors of the encoder and the sender.

use std::io;

use kafka_client::ProduceError;

use crate::schemas::VersionName;

/// Why a line was not sent.
#[derive(Debug)]
pub enum SendError {
    /// Add this version to the encoder, and call `LineSender::send_all` again.
    MissingSchema(VersionName),
    Read(io::Error),
    /// The line cannot be parsed or encoded.
    Invalid(String),
    Produce(ProduceError),
}
