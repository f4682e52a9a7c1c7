//! Reads and rebuilds: the answers must be exactly what the log holds.

use dacapo_core::{
    EventType, Key, Position, Version,
    bus::ConnId,
    wire::{Credit, Error, ErrorCode, Events, Read, ReadWhat, Rebuild, Rebuilt},
};

use super::{Broken, Judged, Log, Mark, Model, must};

/// A page that says that it is the last is compared with up to this many events of the log.
const LAST_PAGE_EVENTS_MAX: usize = 1000;

/// A read that this incarnation of the bus has received.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Reading {
    pub(super) conn: ConnId,
    request: u64,
    what: ReadWhat,
    /// The end of the log when it arrived.
    since: Position,
    pub(super) answered: bool,
}

/// A rebuild that this incarnation of the bus serves.
#[derive(Debug, Clone, PartialEq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a fact that was seen or not, and they do not exclude each other"
)]
pub struct Stream {
    /// The connection that asked for it.
    pub conn: ConnId,
    /// The number of its request on that connection.
    pub request: u64,
    /// The event types that it delivers. Empty means all.
    types: Vec<EventType>,
    /// It begins after this position.
    after: Position,
    /// Whether it continues with live events.
    follow: bool,
    /// Pages that may still be sent.
    pub credit: u64,
    /// Everything up to this position has been sent.
    pub cursor: Position,
    /// The end of the log when it was asked for.
    since: Position,
    /// All past events have been sent.
    pub rebuilt: bool,
    /// The receiver ended it, or it was refused.
    pub ended: bool,
    /// It ended while a commit may have held back pages, which can still arrive.
    trailing: bool,
}

impl Stream {
    fn takes(&self, event_type: &EventType) -> bool {
        self.types.is_empty() || self.types.contains(event_type)
    }

    fn unsent(&self, log: &Log, through: Position) -> Vec<std::sync::Arc<dacapo_core::Event>> {
        let events = log.through(through).iter().filter(|event| event.position > self.cursor);
        events.filter(|event| self.takes(&event.event_type)).cloned().collect()
    }

    /// Whether some of the log has not been sent although credit is left.
    pub(super) fn is_overdue(&self, log: &Log) -> bool {
        let finished = self.ended || (self.rebuilt && !self.follow);
        !finished && self.credit > 0 && (!self.rebuilt || !self.unsent(log, log.position()).is_empty())
    }
}

impl Model {
    pub(super) fn on_read(&mut self, conn: ConnId, read: &Read) {
        let since = self.log.position();
        self.reads.push(Reading { conn, request: read.request, what: read.what.clone(), since, answered: false });
    }

    pub(super) fn on_rebuild(&mut self, conn: ConnId, rebuild: &Rebuild) {
        self.streams.push(Stream {
            conn,
            request: rebuild.request,
            types: rebuild.types.clone(),
            after: rebuild.after,
            follow: rebuild.follow,
            credit: u64::from(rebuild.credit),
            cursor: rebuild.after,
            since: self.log.position(),
            rebuilt: false,
            ended: false,
            trailing: false,
        });
    }

    fn stream(&mut self, conn: ConnId, request: u64) -> Option<&mut Stream> {
        self.streams.iter_mut().find(|stream| stream.conn == conn && stream.request == request)
    }

    pub(super) fn on_stream_credit(&mut self, conn: ConnId, credit: &Credit) {
        let busy = self.in_flight.is_some();
        let Some(stream) = credit.request.and_then(|request| self.stream(conn, request)) else { return };
        // A credit of 0 ends the stream.
        if credit.credit == 0 {
            stream.trailing = busy && !stream.ended;
            stream.ended = true;
        }
        stream.credit += u64::from(credit.credit);
    }

    /// Ends the read or stream that an error names. Returns whether there was one.
    pub(super) fn check_stream_error(&mut self, conn: ConnId, request: u64, error: &Error) -> Result<bool, Broken> {
        if let Some(stream) = self.stream(conn, request) {
            let over = stream.ended || (stream.rebuilt && !stream.follow);
            must!(
                error.code != ErrorCode::NotFound || over || stream.after > stream.since,
                "answers",
                "{error:?} came on {stream:?}, which begins within the log"
            );
            stream.ended = true;
            return Ok(true);
        }
        let read = self.reads.iter_mut().find(|read| read.conn == conn && read.request == request && !read.answered);
        Ok(read.is_some_and(|read| {
            read.answered = true;
            true
        }))
    }

    pub(super) fn check_events(&mut self, conn: ConnId, events: &Events) -> Judged {
        must!(
            events.position <= self.log.position(),
            "shown_is_durable",
            "{conn:?} was told {events:?}, the log ends at {}",
            self.log.position()
        );
        let waits = |read: &Reading| read.conn == conn && read.request == events.request && !read.answered;
        if let Some(index) = self.reads.iter().position(waits) {
            self.reads[index].answered = true;
            return self.check_read(&self.reads[index].clone(), events);
        }
        let limits = self.limits.clone();
        let log_position = self.log.position();
        let Some(index) = self.streams.iter().position(|s| s.conn == conn && s.request == events.request) else {
            return Err(Broken { rule: "answers", what: format!("{conn:?} did not ask for {events:?}") });
        };
        let stream = &self.streams[index];
        if stream.trailing {
            return Ok(());
        }
        must!(!stream.ended, "answers", "{events:?} came on the ended {stream:?}");
        must!(!stream.rebuilt || stream.follow, "answers", "{events:?} came after the end of {stream:?}");
        must!(stream.credit > 0, "bounded", "{events:?} came without credit on {stream:?}");
        must!(
            events.position >= stream.cursor && events.events == stream.unsent(&self.log, events.position),
            "rebuild_equals_live",
            "{events:?} came on {stream:?}; the log holds {:?}",
            stream.unsent(&self.log, log_position)
        );
        must!(events.events.len() <= limits.read_page_events, "bounded", "{events:?} is larger than a page");
        let is_live = stream.rebuilt;
        let stream = &mut self.streams[index];
        stream.credit -= 1;
        stream.cursor = events.position;
        if is_live {
            self.marks.reach(Mark::RebuildCrossed);
        } else if stream.credit == 0 {
            self.marks.reach(Mark::RebuildPaused);
        }
        Ok(())
    }

    pub(super) fn check_rebuilt(&mut self, conn: ConnId, rebuilt: &Rebuilt) -> Judged {
        let Some(index) = self.streams.iter().position(|s| s.conn == conn && s.request == rebuilt.request) else {
            return Err(Broken { rule: "answers", what: format!("{conn:?} did not ask for {rebuilt:?}") });
        };
        let stream = &self.streams[index];
        if stream.trailing {
            return Ok(());
        }
        must!(!stream.rebuilt && !stream.ended, "answers", "{rebuilt:?} came on {stream:?}");
        let left = stream.unsent(&self.log, rebuilt.position);
        must!(
            left.is_empty() && rebuilt.position >= stream.since.min(self.log.position()),
            "rebuild_equals_live",
            "{rebuilt:?} came on {stream:?}; not told are {left:?}"
        );
        must!(rebuilt.position <= self.log.position(), "shown_is_durable", "{rebuilt:?} is beyond the log");
        let stream = &mut self.streams[index];
        stream.rebuilt = true;
        stream.cursor = stream.cursor.max(rebuilt.position);
        self.marks.reach(Mark::Rebuilt);
        Ok(())
    }

    fn check_read(&mut self, read: &Reading, answer: &Events) -> Judged {
        let at = answer.position;
        must!(at >= read.since, "no answer is stale", "{answer:?} answers {read:?}");
        must!(answer.events.len() <= self.limits.read_page_events, "bounded", "{answer:?} is larger than a page");
        let heads: Vec<(Key, Version)> = answer.heads.iter().map(|head| (head.key.clone(), head.version)).collect();
        match &read.what {
            ReadWhat::Key { key, after, types } => {
                let events = self.log.through(at).iter().filter(|event| event.key == *key && event.version > *after);
                let events = events.filter(|event| types.is_empty() || types.contains(&event.event_type));
                let count =
                    if answer.more { answer.events.len() } else { answer.events.len().max(LAST_PAGE_EVENTS_MAX) };
                let expected: Vec<_> = events.take(count).collect();
                must!(
                    expected.iter().copied().eq(answer.events.iter()) && (!answer.more || !expected.is_empty()),
                    "reads are true",
                    "{answer:?} answers {read:?}; the log holds {expected:?}"
                );
                let head = self.log.head(key, at).0;
                must!(heads == [(key.clone(), head)], "reads are true", "{answer:?} tells {heads:?}, it is {head}");
                self.marks.reach(Mark::KeyRead);
            }
            ReadWhat::Keys { after } => {
                let mut all: Vec<_> = self.log.heads(at).into_iter().collect();
                all.retain(|(key, _)| after.as_ref().is_none_or(|after| key > after));
                if answer.more {
                    all.truncate(heads.len());
                }
                must!(
                    all == heads && answer.events.is_empty() && (!answer.more || !heads.is_empty()),
                    "reads are true",
                    "{answer:?} answers {read:?}; the log holds {all:?}"
                );
                must!(heads.len() <= self.limits.read_page_events, "bounded", "{answer:?} is larger than a page");
            }
        }
        if answer.more {
            self.marks.reach(Mark::ReadContinued);
        }
        Ok(())
    }
}
