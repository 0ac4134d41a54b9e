//! Parses positions in a topic: keywords, offsets and times.

use common::Offset;
use kafka_client::{OffsetSpec, StartAt};
use operations::topics::position::Position;

use crate::commands::shared::time::{TIME_FORMS, parse_time_ms};

/// Parses `earliest`, `latest`, an offset, or a [time](parse_time_ms). A negative offset counts
/// from the end, as in `kcat`.
pub(crate) fn parse_position(text: &str) -> Result<Position, String> {
    let listed = |spec| Ok(Position::At(StartAt::Listed(spec)));
    match text {
        "earliest" | "beginning" | "start" | "oldest" => return listed(OffsetSpec::Earliest),
        "latest" | "end" | "newest" => return listed(OffsetSpec::Latest),
        _ => {}
    }
    // `s@` and `e@` are from `kcat`, and `@` is from `rpk`.
    if let Some(time) = ["time=", "s@", "e@", "@"].iter().find_map(|prefix| text.strip_prefix(prefix)) {
        let time_ms = time.parse().ok().filter(|time_ms| *time_ms >= 0).or_else(|| parse_time_ms(time));
        let invalid = || format!("expected Unix milliseconds or a time: {TIME_FORMS}");
        return listed(OffsetSpec::Timestamp(time_ms.ok_or_else(invalid)?));
    }
    match text.parse::<i64>() {
        Ok(offset @ 0..) => return Ok(Position::At(StartAt::Offset(Offset(offset)))),
        Ok(before_end) => return Ok(Position::BeforeEnd(before_end.saturating_neg())),
        Err(_) => {}
    }
    match parse_time_ms(text) {
        Some(time_ms) => listed(OffsetSpec::Timestamp(time_ms)),
        None => Err(format!("expected earliest, latest, an offset, or a time: {TIME_FORMS}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reversed_ranges_are_recognized() {
        let position = |text: &str| parse_position(text).unwrap();
        for (early, late) in [("5", "10"), ("2h", "1h"), ("-10", "-5"), ("earliest", "5"), ("1h", "latest")] {
            assert!(position(late).is_after(position(early)), "{early} {late}");
            assert!(!position(early).is_after(position(late)), "{early} {late}");
        }
        assert!(!position("5").is_after(position("5")));
    }

    #[test]
    fn positions_are_words_offsets_or_times() {
        let position = parse_position;
        assert_eq!(position("earliest"), Ok(Position::At(StartAt::Listed(OffsetSpec::Earliest))));
        assert_eq!(position("42"), Ok(Position::At(StartAt::Offset(Offset(42)))));
        assert_eq!(position("-10"), Ok(Position::BeforeEnd(10)));
        let time = Ok(Position::At(StartAt::Listed(OffsetSpec::Timestamp(951_827_696_789))));
        for text in ["2000-02-29T12:34:56.789Z", "time=951827696789", "s@951827696789", "@951827696789"] {
            assert_eq!(position(text), time, "{text}");
        }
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
