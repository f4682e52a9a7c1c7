//! A moment of a log as people name it: a time, a position, or a version of a key.

use std::{fmt, str::FromStr};

use crate::{
    Key, Position, Version, WallTime,
    calendar::{self, TimeForm, rfc3339_micros},
    store::{Page, Query, Read, Reader, StoreError},
};

/// A point in a log. Everything up to and including the event at that point has happened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Moment {
    /// The end of the log: `now`.
    #[default]
    Now,
    /// A position: `4711`.
    Position(Position),
    /// Just before the first event that is later than this: `2026-03-01T12:00Z`.
    Time(WallTime),
    /// A version of a key, `acc-3@7`; or of the key that is asked about, `v7`.
    Version(Option<Key>, Version),
}

/// Why a moment names no position.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MomentError {
    /// The text is no moment, or the log has no such moment.
    #[error("{0}")]
    Unknown(String),
    /// The log cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Moment {
    /// Returns the position of the last event that had happened, or 0 if none had. A version without a key refers to `about`.
    pub fn position(&self, log: &mut dyn Reader, about: Option<&Key>) -> Result<Position, MomentError> {
        let unknown = |why: String| Err(MomentError::Unknown(format!("there is no moment {self}: {why}")));
        let end = log.query(&Query { limit: 1, ..Query::default() })?.read_at;
        match self {
            Self::Now => Ok(end),
            Self::Position(position) if *position <= end => Ok(*position),
            Self::Position(_) => unknown(format!("the log ends at position {end}; name an earlier one")),
            Self::Time(time) => {
                // The wall clock may have jumped back, so the log cannot be bisected by it.
                let mut query = Query { from: Some(WallTime(time.0.saturating_add(1))), limit: 1, ..Query::default() };
                loop {
                    let page = log.query(&query)?;
                    match (page.events.first(), page.next) {
                        (Some(later), _) => return Ok(Position(later.position.0 - 1)),
                        (None, None) => return Ok(end),
                        (None, next) => query.cursor = next,
                    }
                }
            }
            Self::Version(key, version) => {
                let Some(key) = key.as_ref().or(about) else {
                    return unknown(format!("a version belongs to a key; write KEY@{version}"));
                };
                let after = Version(version.0.saturating_sub(1));
                let read = Read::Key { key: key.clone(), after, types: Vec::new(), limit: 1 };
                let Page::Key { events, head, .. } = log.read(&read)? else { unreachable!("a key was read") };
                match events.first() {
                    // Version 0 is the moment just before the key's first event.
                    Some(first) if *version == Version::ZERO => Ok(Position(first.position.0 - 1)),
                    Some(event) => Ok(event.position),
                    None => unknown(format!("{key} is at version {head}; check the key, or name an earlier version")),
                }
            }
        }
    }
}

impl FromStr for Moment {
    type Err = MomentError;

    fn from_str(text: &str) -> Result<Self, MomentError> {
        let text = text.trim();
        let version = || {
            // In `v7`, the key is empty.
            let (key, version) = text.rsplit_once('@').or_else(|| Some(("", text.strip_prefix('v')?)))?;
            let key = if key.is_empty() { None } else { Some(Key::new(key.to_owned()).ok()?) };
            Some(Self::Version(key, Version(parse_number(version)?)))
        };
        let position = || parse_number(text).map(|position| Self::Position(Position(position)));
        let read = (text == "now").then_some(Self::Now).or_else(position).or_else(version);
        read.or_else(|| parse_time(text).map(Self::Time)).ok_or_else(|| {
            MomentError::Unknown(format!(
                "{text:?} is not a moment; use a time with its zone (2026-03-01T12:00Z), a position (4711) or a \
                 version (acc-3@7)"
            ))
        })
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Now => f.write_str("now"),
            Self::Position(position) => write!(f, "{position}"),
            Self::Time(time) => f.write_str(&rfc3339_micros(*time)),
            Self::Version(Some(key), version) => write!(f, "{key}@{version}"),
            Self::Version(None, version) => write!(f, "v{version}"),
        }
    }
}

/// Parses a number that consists only of digits, and is small enough for a store: 18 digits always fit into an `i64`.
fn parse_number(text: &str) -> Option<u64> {
    text.parse().ok().filter(|_| text.len() <= 18 && text.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Parses a time. A fraction is rounded up, so that an event's time, as shown to the millisecond, includes that event.
fn parse_time(text: &str) -> Option<WallTime> {
    // A bare number is a position, even one that is too large, so it is not read as microseconds.
    calendar::parse(text).filter(|it| it.form != TimeForm::Microseconds).map(|it| it.rounded_up)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_shown_to_the_millisecond_includes_that_millisecond() {
        assert_eq!("1970-01-01T00:00:01.250Z".parse(), Ok(Moment::Time(WallTime(1_250_999))));
        assert_eq!("1970-01-01T00:00:01Z".parse(), Ok(Moment::Time(WallTime(1_000_000))));
    }

    #[test]
    fn a_number_is_never_a_time() {
        assert_eq!("1772323200250000".parse(), Ok(Moment::Position(Position(1_772_323_200_250_000))));
        assert!("1772323200250000000".parse::<Moment>().is_err());
    }
}
