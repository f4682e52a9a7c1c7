//! A place in the log: a position, and a mark of the event there, such as `17-282144ad42a93843`.
//!
//! A position alone does not identify its log. After a backup replaces the store, a client that remembers one would continue
//! among other events, or wait for ever beyond the end. The mark is the event's checksum, which covers all of its
//! fields. The place `0` is the beginning of every log.

use std::sync::Arc;

use axum::{
    http::{HeaderValue, StatusCode},
    response::Response,
};
use dacapo_core::{digest::checksum, event::Event, names::Position, personal::stored, store::Query};

use super::HttpError;
use crate::server::shared::Shared;

/// Where a client continues: a place, or a position alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) position: Position,
    mark: Option<u64>,
}

/// The log does not have the place that a client names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct OtherLog(String);

impl Place {
    /// Parses the value of the field or header `name`.
    pub(super) fn read(name: &str, text: &str) -> Result<Self, HttpError> {
        let read = match text.split_once('-') {
            None => text.parse().ok().map(|position| Self { position: Position(position), mark: None }),
            Some((position, mark)) => position
                .parse()
                .ok()
                .zip(parse_mark(mark))
                .map(|(position, mark)| Self { position: Position(position), mark: Some(mark) }),
        };
        read.ok_or_else(|| {
            let help = "use a position (a whole number, from 0), or a place as the bus has sent it";
            HttpError::bad(format!("{name}={text:?} is neither a position nor a place"), help)
        })
    }

    /// Whether it has a mark, and so identifies its event.
    pub(super) fn is_marked(self) -> bool {
        self.mark.is_some()
    }

    /// Returns why the log does not hold this place, or `None` if it does. Every log that is long enough holds a bare position.
    pub(super) async fn missing_in(self, shared: &Shared) -> Result<Option<OtherLog>, HttpError> {
        let Self { position, mark } = self;
        if position == Position::ZERO {
            return Ok(None);
        }
        let (event, end) = event_at(shared, position).await?;
        Ok(match event {
            None => Some(OtherLog::ending_at(end, position)),
            Some(event) if mark.is_some_and(|mark| mark != checksum(&stored(&event))) => {
                Some(OtherLog(format!("the event at position {position} is not the same as before")))
            }
            Some(_) => None,
        })
    }
}

/// Parses a mark: exactly sixteen lower-case hex digits, so that each place has only one spelling.
fn parse_mark(text: &str) -> Option<u64> {
    let is_valid = text.len() == 16 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_valid.then(|| u64::from_str_radix(text, 16).ok())?
}

impl OtherLog {
    fn ending_at(end: Position, position: Position) -> Self {
        Self(format!("the log ends at {end}, before the position {position}"))
    }

    /// Returns `Some` if a page was requested after a position beyond the log's end.
    pub(super) fn of_page(after: Position, end: Position) -> Option<Self> {
        (end < after).then(|| Self::ending_at(end, after))
    }

    /// Reports the problem in a header, because /v1 promises status 200 for a page after any plain position.
    pub(super) fn warn(&self, response: &mut Response) {
        if let Ok(reason) = HeaderValue::from_bytes(self.reason().as_bytes()) {
            response.headers_mut().insert("dacapo-warning", reason);
        }
    }

    /// The problem, as a sentence.
    pub(super) fn reason(&self) -> String {
        format!("{}: the log was restored from a backup, or replaced", self.0)
    }
}

impl From<OtherLog> for HttpError {
    fn from(other: OtherLog) -> Self {
        let help = "read the log from its beginning, and rebuild what you built from the former log";
        Self::new(StatusCode::CONFLICT, other.reason(), help).with_kind("other-log")
    }
}

/// The place of an event.
pub(super) fn place_of(event: &Event) -> String {
    format!("{}-{:016x}", event.position, checksum(&stored(event)))
}

/// The place at a position that the log has been read up to.
pub(super) async fn place_at(shared: &Shared, position: Position) -> Result<String, HttpError> {
    if position == Position::ZERO {
        return Ok("0".to_owned());
    }
    let (event, end) = event_at(shared, position).await?;
    // A log never loses its end while a bus runs on it.
    event.map(|event| place_of(&event)).ok_or_else(|| {
        HttpError::unavailable(format!("the store ends at {end}, and held the position {position} a moment ago"))
    })
}

/// The event at a position, if the log is long enough, and where the log ends.
pub(super) async fn event_at(shared: &Shared, position: Position) -> Result<(Option<Arc<Event>>, Position), HttpError> {
    super::role::catch_up(shared, position).await?;
    let before = position.0.checked_sub(1).map(Position);
    let answer = shared.port.query(Query { cursor: before, limit: 1, ..Query::default() }).await?;
    Ok((answer.events.into_iter().find(|event| event.position == position), answer.read_at))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_read_as_it_is_written_and_a_position_alone_is_one_without_a_mark() {
        let read = |text| Place::read("cursor", text).ok().map(|place| (place.position.0, place.mark));
        assert_eq!(read("0"), Some((0, None)));
        assert_eq!(read("17"), Some((17, None)));
        assert_eq!(read("17-00000000000000ff"), Some((17, Some(255))));
        for wrong in
            ["", "-", "17-", "17-ff", "-00000000000000ff", "17-00000000000000FF", "17-+0000000000000ff", "x", "1.5"]
        {
            assert_eq!(read(wrong), None, "{wrong:?}");
        }
    }
}
