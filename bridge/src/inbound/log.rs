//! Publishes batches, and only to the log that has the earlier ones.

use dacapo_core::{Position, Refusal, WallTime, limits::FRAME_BYTES_MAX};
use dacapo_service::{ClientError, Method, client::Published};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{bookmark::Bookmark, patiently};
use crate::{Bridge, Error, status::Part};

/// Names an event of one log: after a restore, its position is empty or has another time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Receipt {
    pub(super) position: Position,
    time: WallTime,
}

/// What the bus says to a batch.
pub(super) enum Verdict {
    Accepted,
    Refused(String),
    /// The token lacks a right, which is no fault of a record.
    Forbidden(String),
}

pub(super) struct Log<'a> {
    bridge: &'a Bridge,
    pub(super) newest: Option<Receipt>,
    oldest: Option<Receipt>,
    has_asked_for_first: bool,
}

impl<'a> Log<'a> {
    pub(super) fn new(bridge: &'a Bridge) -> Self {
        Self { bridge, newest: None, oldest: None, has_asked_for_first: false }
    }

    /// Fails if the log was replaced.
    pub(super) fn check(&self) -> Result<(), Error> {
        if patiently(self.bridge, Part::Bus, || self.is_same())? { Ok(()) } else { Err(replaced()) }
    }

    /// The oldest known event of the log, once that has taken a record. A token may not be allowed to read the first.
    pub(super) fn oldest(&mut self) -> Result<Option<Receipt>, Error> {
        if self.newest.is_some() && !self.has_asked_for_first {
            let first = patiently(self.bridge, Part::Bus, || self.bridge.first_event())?;
            self.check()?;
            self.has_asked_for_first = true;
            if let Some(event) = first {
                self.note(Receipt { position: event.position, time: event.time });
            }
        }
        Ok(self.oldest)
    }

    /// Says whether a bookmark is of this log, which may have been restored since. If so, its oldest event is kept.
    pub(super) fn recognise(&mut self, bookmark: &Bookmark) -> Result<bool, Error> {
        let Some(receipt) = bookmark.receipt else { return Ok(true) };
        if self.adopt(receipt)? {
            self.note(bookmark.oldest.unwrap_or(receipt));
            return Ok(true);
        }
        if let Some(oldest) = bookmark.oldest {
            return self.adopt(oldest);
        }
        // The bookmarks of 0.4.0 have only the receipt.
        let began = patiently(self.bridge, Part::Bus, || self.bridge.log_began())?;
        Ok(began.is_some_and(|began| began <= receipt.time))
    }

    /// Says whether the log has the event of another instance's receipt. If so, it must keep it from now on.
    pub(super) fn adopt(&mut self, receipt: Receipt) -> Result<bool, Error> {
        let is_there = patiently(self.bridge, Part::Bus, || self.has(receipt))?;
        self.check()?;
        if is_there {
            self.note(receipt);
        }
        Ok(is_there)
    }

    pub(super) fn publish(&mut self, content_type: &'static str, body: &str) -> Result<Verdict, Error> {
        if body.len() > FRAME_BYTES_MAX {
            return Ok(Verdict::Refused(format!("it takes {} bytes, the limit is {FRAME_BYTES_MAX}", body.len())));
        }
        let bridge = self.bridge;
        let attempt = || if self.is_same()? { self.attempt(content_type, body).map(Some) } else { Ok(None) };
        patiently(bridge, Part::Bus, attempt)?.ok_or_else(replaced)
    }

    fn attempt(&mut self, content_type: &'static str, body: &str) -> Result<Verdict, Error> {
        match self.bridge.ask(self.bridge.bus.client.try_publish(content_type, body.to_owned()))? {
            Ok(receipts) => {
                let mut figures = self.bridge.status.figures();
                for Published { position, time, is_duplicate, .. } in receipts {
                    *if is_duplicate { &mut figures.duplicates } else { &mut figures.records } += 1;
                    self.note(Receipt { position, time });
                }
                Ok(Verdict::Accepted)
            }
            Err(ClientError::Refused { reason: Refusal::Forbidden, message }) => Ok(Verdict::Forbidden(message)),
            Err(ClientError::Refused { message, .. }) => Ok(Verdict::Refused(message)),
            Err(ClientError::Answered { status: 400 | 413 | 415 | 422, detail, .. }) => Ok(Verdict::Refused(detail)),
            Err(ClientError::Inconsistent { key, head, .. }) => {
                Ok(Verdict::Refused(format!("its expectedversion does not hold: {key} is at version {head}")))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Notes an event that the log has.
    fn note(&mut self, receipt: Receipt) {
        self.newest = self.newest.max(Some(receipt));
        self.oldest = Some(self.oldest.unwrap_or(receipt).min(receipt));
    }

    fn is_same(&self) -> Result<bool, Error> {
        match self.newest {
            Some(newest) => self.has(newest),
            None => self.bridge.check_bus().map(|()| true),
        }
    }

    fn has(&self, receipt: Receipt) -> Result<bool, Error> {
        #[derive(Deserialize)]
        struct Found {
            event: Receipt,
        }
        let path = ["v1", "events", &receipt.position.to_string()];
        match self.bridge.ask(self.bridge.bus.client.call(Method::Get, &path, &Value::Null))? {
            Ok(Found { event }) => Ok(event == receipt),
            Err(ClientError::Answered { status: 404, .. }) => self.bridge.check_bus().map(|()| false),
            Err(error) => Err(error.into()),
        }
    }
}

fn replaced() -> Error {
    Error::Unavailable("the log has lost records that it had taken, so the bridge joins its group again".to_owned())
}
