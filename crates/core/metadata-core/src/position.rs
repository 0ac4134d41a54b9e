//! [`MetadataPosition`]: a point in the history of the metadata.

use std::{fmt, num::ParseIntError, str::FromStr};

use common::MetadataVersion;
use serde::{Deserialize, Serialize};

/// Identifies a change of the metadata. As text, it is `VERSION[@TIME][/TIMELINE]`.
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
    /// The timeline of the change, if known. See [`Lineage`](crate::Lineage).
    pub timeline: Option<u64>,
}

impl fmt::Display for MetadataPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.version)?;
        self.time_ms.map_or(Ok(()), |time_ms| write!(f, "@{time_ms}"))?;
        self.timeline.map_or(Ok(()), |timeline| write!(f, "/{timeline}"))
    }
}

impl FromStr for MetadataPosition {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        let (text, timeline) = split_number(text, '/')?;
        let (version, time_ms) = split_number(text, '@')?;
        Ok(Self { version: MetadataVersion(version.parse()?), time_ms, timeline })
    }
}

fn split_number(text: &str, separator: char) -> Result<(&str, Option<u64>), ParseIntError> {
    let Some((rest, number)) = text.split_once(separator) else { return Ok((text, None)) };
    Ok((rest, Some(number.parse()?)))
}

/// The change that a broker requires of a quorum. As text, it is `POSITION[;refused]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PositionClaim {
    pub position: MetadataPosition,
    /// Whether a quorum has lacked this change before. A quorum must then prove that it has it.
    pub was_refused: bool,
}

const REFUSED_SUFFIX: &str = ";refused";

impl fmt::Display for PositionClaim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.position, if self.was_refused { REFUSED_SUFFIX } else { "" })
    }
}

impl FromStr for PositionClaim {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        let refused = text.strip_suffix(REFUSED_SUFFIX);
        Ok(Self { position: refused.unwrap_or(text).parse()?, was_refused: refused.is_some() })
    }
}
