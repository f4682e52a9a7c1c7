//! A moment of a log as people name it: a time, a position, or a version of a key.

use std::{fmt, str::FromStr};

use crate::{
    Key, Position, Version, WallTime,
    calendar::{DAY_SECONDS, day_number, rfc3339_micros},
    store::{Page, Query, Read, Reader, StoreError},
};

/// A place in a log. Everything up to it has happened, the event at it too.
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
    /// The position of the last event that had happened; 0 if none had. A version without a key is one of `about`.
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
            let (key, version) = text.rsplit_once('@').or_else(|| Some(("", text.strip_prefix('v')?)))?;
            let key = if key.is_empty() { None } else { Some(Key::new(key.to_owned()).ok()?) };
            Some(Self::Version(key, Version(number(version)?)))
        };
        let position = || number(text).map(|position| Self::Position(Position(position)));
        let read = (text == "now").then_some(Self::Now).or_else(position).or_else(version);
        read.or_else(|| time(text).map(Self::Time)).ok_or_else(|| {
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

/// Digits only, and no more than a store can count.
fn number(text: &str) -> Option<u64> {
    text.parse().ok().filter(|_| text.len() <= 18 && text.bytes().all(|byte| byte.is_ascii_digit()))
}

fn numbers(text: &str, separator: char) -> Option<Vec<u64>> {
    text.split(separator).map(number).collect()
}

/// A day alone is its beginning in UTC.
fn time(text: &str) -> Option<WallTime> {
    let (date, rest) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00Z"));
    let [year @ ..=9_999, month, day] = numbers(date, '-')?[..] else { return None };
    let (clock, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-'])?);
    let (clock, micros) = match clock.split_once('.') {
        // Filled with nines: the time of an event, as it is shown to the millisecond, includes that event.
        Some((clock, fraction)) => (clock, number(fraction).and_then(|_| number(&format!("{fraction:9<6}")[..6]))?),
        None => (clock, 0),
    };
    let there = day_number(year, month, day)? * DAY_SECONDS + seconds(clock)?;
    let utc = match zone.split_at(1) {
        ("Z" | "z", "") => there,
        ("+", ahead) => there.checked_sub(seconds(ahead)?)?,
        ("-", behind) => there + seconds(behind)?,
        _ => return None,
    };
    Some(WallTime(utc * 1_000_000 + micros))
}

fn seconds(clock: &str) -> Option<u64> {
    match numbers(clock, ':')?[..] {
        [hour @ 0..24, minute @ 0..60] => Some(hour * 3_600 + minute * 60),
        [hour @ 0..24, minute @ 0..60, second @ 0..60] => Some(hour * 3_600 + minute * 60 + second),
        _ => None,
    }
}
