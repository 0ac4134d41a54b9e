//! [`Moment`]: a version or a time in the history of the metadata.

use std::str::FromStr;

use common::MetadataVersion;

use crate::commands::shared::time::{TIME_FORMS, parse_time_ms};

/// A moment in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moment {
    /// The moment at which the metadata had this version.
    Version(MetadataVersion),
    /// A timestamp, in Unix milliseconds.
    Time(u64),
}

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(version) = text.parse() {
            return Ok(Self::Version(MetadataVersion(version)));
        }
        let time = parse_time_ms(text).and_then(|time| u64::try_from(time).ok());
        time.map(Self::Time).ok_or_else(|| format!("expected a metadata version or a time: {TIME_FORMS}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_a_version_or_a_time() {
        let since = |text: &str| text.parse::<Moment>();
        assert_eq!(since("42"), Ok(Moment::Version(MetadataVersion(42))));
        assert_eq!(since("2000-02-29T12:34:56Z"), Ok(Moment::Time(951_827_696_000)));
        assert!(matches!(since("15m"), Ok(Moment::Time(_))));
        assert!(matches!(since("-15m"), Ok(Moment::Time(_))));
        assert!(since("soon").is_err());
    }
}
