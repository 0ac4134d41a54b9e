//! [`MetadataPosition`]: a point in the history of the metadata.

use std::{fmt, num::ParseIntError, str::FromStr};

use common::MetadataVersion;
use serde::{Deserialize, Serialize};

/// Identifies a change of the metadata. As text, it is `VERSION` or `VERSION@TIME`.
///
/// The version alone is ambiguous: a quorum whose databases were restored from a backup assigns
/// the lost versions again, and also the lost terms.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MetadataPosition {
    /// The version after the change.
    pub version: MetadataVersion,
    /// The time of the change in Unix milliseconds, if known. It is compared only for equality, so
    /// a wrong clock is harmless.
    pub time_ms: Option<u64>,
}

impl fmt::Display for MetadataPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.version)?;
        self.time_ms.map_or(Ok(()), |time_ms| write!(f, "@{time_ms}"))
    }
}

impl FromStr for MetadataPosition {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        let (version, time) =
            text.split_once('@').map_or((text, None), |(version, time)| (version, Some(time)));
        Ok(Self { version: MetadataVersion(version.parse()?), time_ms: time.map(str::parse).transpose()? })
    }
}
