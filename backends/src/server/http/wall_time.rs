//! Times in protocols that others define: RFC 3339, or microseconds since 1970 as in an event's `time`.

use dacapo_core::{
    WallTime,
    calendar::{self, TimeForm},
};

pub(super) use dacapo_core::calendar::rfc3339_micros as show;

/// Parses a time in one of those two forms. Readers of CloudEvents refuse the shorter forms that people type.
pub(in crate::server) fn parse(text: &str) -> Option<WallTime> {
    calendar::parse(text).filter(|it| it.form != TimeForm::Relaxed).map(|it| it.time)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_as_they_are_read() {
        for text in [
            "1970-01-01T00:00:00.000000Z",
            "2000-02-29T12:00:00.000001Z",
            "2024-12-31T23:59:59.999999Z",
            "2026-03-01T00:00:00.250000Z",
        ] {
            assert_eq!(show(parse(text).expect("is a time")), text);
        }
    }

    #[test]
    fn times_are_read_as_people_write_them() {
        let seconds = |seconds: u64| Some(WallTime(seconds * 1_000_000));
        assert_eq!(parse("1970-01-01T00:00:00Z"), seconds(0));
        assert_eq!(parse("2000-02-29T12:00:00Z"), seconds(951_825_600));
        assert_eq!(parse("2024-12-31T23:59:59+01:00"), seconds(1_735_685_999));
        assert_eq!(parse("2026-03-01T00:00:00.25Z"), Some(WallTime(1_772_323_200_250_000)));
        assert_eq!(parse("1772323200250000"), Some(WallTime(1_772_323_200_250_000)));
        for wrong in
            ["", "yesterday", "2025-02-29T00:00:00Z", "2025-13-01T00:00:00Z", "2025-01-01", "2025-01-01T00:00Z"]
        {
            assert_eq!(parse(wrong), None, "{wrong:?}");
        }
    }
}
