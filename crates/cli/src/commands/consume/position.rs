//! Parses positions in a topic: keywords, offsets and times.

use std::str::FromStr;

use common::Offset;
use kafka_client::{OffsetSpec, StartAt};

use crate::commands::shared::time::{TIME_FORMS, parse_time_ms};

/// A position at which reading starts or ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Position {
    /// An offset, or a position such as a timestamp that a broker resolves to an offset.
    At(StartAt),
    /// This number of offsets before the end of each partition.
    BeforeEnd(i64),
}

impl Position {
    /// The position after the last record.
    pub(crate) const END: Self = Self::At(StartAt::Listed(OffsetSpec::Latest));
}

impl FromStr for Position {
    type Err = String;

    /// Parses `earliest`, `latest`, an offset, or a [time](parse_time_ms). A negative offset counts
    /// from the end, as in `kcat`.
    fn from_str(text: &str) -> Result<Self, String> {
        let listed = |spec| Ok(Self::At(StartAt::Listed(spec)));
        match text {
            "earliest" | "beginning" | "start" => return listed(OffsetSpec::Earliest),
            "latest" | "end" => return listed(OffsetSpec::Latest),
            _ => {}
        }
        match text.parse::<i64>() {
            Ok(offset @ 0..) => return Ok(Self::At(StartAt::Offset(Offset(offset)))),
            Ok(before_end) => return Ok(Self::BeforeEnd(before_end.saturating_neg())),
            Err(_) => {}
        }
        match parse_time_ms(text) {
            Some(time_ms) => listed(OffsetSpec::Timestamp(time_ms)),
            None => Err(format!("expected earliest, latest, an offset, or a time: {TIME_FORMS}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_words_offsets_or_times() {
        let position = |text: &str| text.parse::<Position>();
        assert_eq!(position("earliest"), Ok(Position::At(StartAt::Listed(OffsetSpec::Earliest))));
        assert_eq!(position("42"), Ok(Position::At(StartAt::Offset(Offset(42)))));
        assert_eq!(position("-10"), Ok(Position::BeforeEnd(10)));
        let time = Ok(Position::At(StartAt::Listed(OffsetSpec::Timestamp(951_827_696_789))));
        assert_eq!(position("2000-02-29T12:34:56.789Z"), time);
        for time in ["15m", "-15m", "yesterday", "2026-12-01T10:00"] {
            let position = position(time);
            assert!(
                matches!(position, Ok(Position::At(StartAt::Listed(OffsetSpec::Timestamp(_))))),
                "{time}"
            );
        }
        for wrong in ["", "-", "x", "2000-13-01"] {
            assert!(position(wrong).is_err(), "{wrong}");
        }
    }
}
