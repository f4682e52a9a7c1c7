//! Publishes batches to the bus, and makes sure that its log is still the one that has the earlier batches.

use dacapo_core::{Position, Refusal, WallTime, limits::FRAME_BYTES_MAX};
use dacapo_service::{ClientError, Method, client::Published};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{bookmark::Bookmark, retrying};
use crate::{Bridge, Error, status::Part};

/// Identifies an event of one log. After a restore that lost the event, its position is empty or has another time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Receipt {
    pub(super) position: Position,
    time: WallTime,
}

/// The bus's response to a batch.
pub(super) enum Verdict {
    Accepted,
    Refused(String),
    /// The token lacks a right, which is no fault of a record.
    Forbidden(String),
}

pub(super) struct Log<'a> {
    bridge: &'a Bridge,
    /// The newest and the oldest event that the log is known to have.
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
        if retrying(self.bridge, Part::Bus, || self.is_same_log())? { Ok(()) } else { Err(replaced_error()) }
    }

    /// The oldest known event of the log, once the log has accepted a record. The token may not be allowed to read the very first.
    pub(super) fn oldest(&mut self) -> Result<Option<Receipt>, Error> {
        if self.newest.is_some() && !self.has_asked_for_first {
            let first = retrying(self.bridge, Part::Bus, || self.bridge.first_event())?;
            self.check()?;
            self.has_asked_for_first = true;
            if let Some(event) = first {
                self.remember(Receipt { position: event.position, time: event.time });
            }
        }
        Ok(self.oldest)
    }

    /// Whether a bookmark belongs to this log, which may have been restored since. If so, its oldest event is remembered.
    pub(super) fn recognise(&mut self, bookmark: &Bookmark) -> Result<bool, Error> {
        // Without a receipt, the group has written nothing yet.
        let Some(receipt) = bookmark.receipt else { return Ok(true) };
        if self.adopt(receipt)? {
            self.remember(bookmark.oldest.unwrap_or(receipt));
            return Ok(true);
        }
        // The log lacks the receipt's event. It is the same log, only restored, if it still has the oldest one.
        if let Some(oldest) = bookmark.oldest {
            return self.adopt(oldest);
        }
        // The bookmarks of release 0.4.0 have only the receipt.
        let began = retrying(self.bridge, Part::Bus, || self.bridge.log_start())?;
        Ok(began.is_some_and(|began| began <= receipt.time))
    }

    /// Whether the log has the event of another instance's receipt. If so, later checks expect that it still has it.
    pub(super) fn adopt(&mut self, receipt: Receipt) -> Result<bool, Error> {
        let is_there = retrying(self.bridge, Part::Bus, || self.has_event(receipt))?;
        self.check()?;
        if is_there {
            self.remember(receipt);
        }
        Ok(is_there)
    }

    pub(super) fn publish(&mut self, content_type: &'static str, body: &str) -> Result<Verdict, Error> {
        if body.len() > FRAME_BYTES_MAX {
            return Ok(Verdict::Refused(format!("it takes {} bytes, the limit is {FRAME_BYTES_MAX}", body.len())));
        }
        let bridge = self.bridge;
        // `None` means that the log was replaced.
        let attempt = || if self.is_same_log()? { self.attempt(content_type, body).map(Some) } else { Ok(None) };
        retrying(bridge, Part::Bus, attempt)?.ok_or_else(replaced_error)
    }

    fn attempt(&mut self, content_type: &'static str, body: &str) -> Result<Verdict, Error> {
        match self.bridge.wait_for(self.bridge.bus.client.try_publish(content_type, body.to_owned()))? {
            Ok(receipts) => {
                let mut figures = self.bridge.status.figures();
                for Published { position, time, is_duplicate, .. } in receipts {
                    if is_duplicate {
                        figures.duplicates += 1;
                    } else {
                        figures.records += 1;
                    }
                    self.remember(Receipt { position, time });
                }
                Ok(Verdict::Accepted)
            }
            Err(ClientError::Refused { reason: Refusal::Forbidden, message }) => Ok(Verdict::Forbidden(message)),
            Err(ClientError::Refused { message, .. }) => Ok(Verdict::Refused(message)),
            // The statuses by which the bus rejects the body itself: malformed, too large, of a wrong type, or invalid.
            Err(ClientError::Answered { status: 400 | 413 | 415 | 422, detail, .. }) => Ok(Verdict::Refused(detail)),
            Err(ClientError::Inconsistent { key, head, .. }) => {
                Ok(Verdict::Refused(format!("its expectedversion does not hold: {key} is at version {head}")))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Remembers an event that the log has.
    fn remember(&mut self, receipt: Receipt) {
        self.newest = self.newest.max(Some(receipt));
        self.oldest = Some(self.oldest.unwrap_or(receipt).min(receipt));
    }

    /// Whether the log still has the newest known event. If none is known, it is enough that the bus responds.
    fn is_same_log(&self) -> Result<bool, Error> {
        match self.newest {
            Some(newest) => self.has_event(newest),
            None => self.bridge.check_bus().map(|()| true),
        }
    }

    fn has_event(&self, receipt: Receipt) -> Result<bool, Error> {
        #[derive(Deserialize)]
        struct Found {
            event: Receipt,
        }
        let path = ["v1", "events", &receipt.position.to_string()];
        match self.bridge.wait_for(self.bridge.bus.client.call(Method::Get, &path, &Value::Null))? {
            Ok(Found { event }) => Ok(event == receipt),
            Err(ClientError::Answered { status: 404, .. }) => self.bridge.check_bus().map(|()| false),
            Err(error) => Err(error.into()),
        }
    }
}

fn replaced_error() -> Error {
    Error::Unavailable("the log has lost records that it had taken, so the bridge joins its group again".to_owned())
}
