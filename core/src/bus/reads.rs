//! Reads of the log: for services and lanes that catch up, for instances that hydrate, and as streams for rebuilds.

use std::{
    hash::{Hash, Hasher},
    sync::Arc,
};

use super::{
    Bus, ConnId,
    existing::{Existing, existing},
    feed::LiveBuffer,
};
use crate::{
    event::Event,
    limits::PAGE_BYTES_MAX,
    marks::bus as marks,
    names::{EventType, Key, Position, ServiceName, TokenName},
    planted::Bug,
    store::{Commit, Page, Read as StoreRead, Taken, UnhandledEvent},
    wire::{ErrorCode, Events, Head, Hello, Read, ReadWhat, Rebuild, Rebuilt},
};

/// What an open read is for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    /// A service that is behind.
    Service(ServiceName),
    /// The book of personal fields and forgettings, when the bus starts.
    Book,
    /// A lane that has spilled.
    Lane(ServiceName, Key),
    /// A page that an instance asked for.
    Page { conn: ConnId, request: u64, key: Option<Key> },
    /// The next page of a stream.
    Stream { conn: ConnId, request: u64 },
    /// The first event of a parked lane, for an administrator's retry or skip. `types` are the service's when the read began.
    Parked { conn: ConnId, service: ServiceName, key: Key, types: Vec<Taken>, skip: bool, by: Option<TokenName> },
    /// The call that an administrator skips by its position, or while no courier runs.
    FirstCall { conn: ConnId, service: ServiceName, key: Key, named: Option<Position>, by: Option<TokenName> },
    /// The last change of a service's types, when the bus starts.
    LastChange(ServiceName),
    /// A courier's record of untried calls, when the bus starts.
    UntriedCalls(ServiceName),
    /// A service's moves, when the bus starts.
    Moves(ServiceName),
    /// The events that a service wants to move between.
    MoveCheck(ServiceName),
    /// Whether the store keeps timers.
    TimerSupport,
    /// The timers that are due.
    Timers,
    /// The latest expiry of recorded requests, or the records that may be due.
    Expiry,
    /// A service's registration, when its first instance connects.
    Registration(ServiceName),
    /// The folded types of a service, for which this `hello` waits.
    FoldRecord { conn: ConnId, hello: Box<Hello> },
}

#[derive(Debug, Clone)]
pub(super) struct OpenRead {
    pub(super) purpose: Purpose,
    /// The last durable commit when the read began.
    pub(super) sequence: u64,
}

/// A replay of the log for a rebuild. With `follow`, it continues with the live events.
#[derive(Debug, Clone)]
pub(super) struct Stream {
    /// Everything up to here was sent or filtered out.
    sent: Position,
    /// Sorted; empty for all.
    types: Vec<EventType>,
    follow: bool,
    /// Pages that may be sent.
    credit: u32,
    /// The read of the next page, if one is open.
    reading: Option<(u64, LiveBuffer)>,
    /// Whether the replay has reached the end of the log once.
    rebuilt: bool,
}

impl Stream {
    /// Hashes the stream. `rank` turns a read's id into its index among the open reads.
    pub(super) fn hash_with(&self, rank: impl Fn(u64) -> Option<usize>, to: &mut impl Hasher) {
        let Self { sent, types, follow, credit, reading, rebuilt } = self;
        (sent, types, follow, credit, rebuilt).hash(to);
        reading.as_ref().map(|(read, arriving)| (rank(*read), arriving)).hash(to);
    }

    fn takes(&self, event: &Event) -> bool {
        self.types.is_empty() || self.types.binary_search(&event.event_type).is_ok()
    }
}

impl Bus {
    pub(super) fn on_read_done(&mut self, id: u64, page: Page) {
        // While the book is read after a start, the results of all other reads wait for it.
        if let Some(waiting) = &mut self.personal.deferred_reads
            && self.reads.get(&id).is_some_and(|read| read.purpose != Purpose::Book)
        {
            return waiting.push((id, page));
        }
        let Some(OpenRead { purpose, .. }) = self.reads.remove(&id) else { panic!("read {id} is not open") };
        match purpose {
            Purpose::TimerSupport => self.key_timers.on_support_read(page),
            Purpose::Timers => self.on_timers_read(page),
            Purpose::Expiry => self.on_expiry_read(Some(page)),
            Purpose::Book => self.on_book_read(page),
            Purpose::Service(name) => self.on_service_read(&name, id, page),
            Purpose::LastChange(name) => self.on_last_change_read(&name, Some(page)),
            Purpose::UntriedCalls(name) => self.on_untried_calls_read(&name, Some(&page)),
            Purpose::Registration(name) => self.on_registration_read(&name, Some(&page)),
            Purpose::FoldRecord { conn, hello } => self.on_fold_record_read(conn, *hello, Some(&page)),
            Purpose::Moves(name) => self.on_moves_read(&name, page),
            Purpose::MoveCheck(name) => self.on_check_read(&name, page),
            Purpose::Lane(name, key) => self.on_lane_read(&name, &key, id, page),
            Purpose::Page { conn, request, key } => self.on_page_read(conn, request, key, page),
            Purpose::Stream { conn, request } => self.on_stream_read(conn, request, id, page),
            Purpose::FirstCall { conn, service, key, named, by } => {
                self.on_first_call_read(conn, service, key, named, by, page);
            }
            Purpose::Parked { conn, service, key, types, skip, by } => {
                if self.services.get(&service).is_some_and(|service| service.types != types) {
                    return self.read_parked(conn, service, key, skip, by); // Another event may be the first now.
                }
                self.on_parked_read(conn, (&service, &key), skip, by.as_ref(), page);
            }
        }
    }

    /// Handles an instance's request for a page.
    pub(super) fn handle_read(&mut self, conn: ConnId, read: Read) {
        let limits = &self.config.limits;
        let limit = limits.read_page_events;
        let Some(state) = self.conns.existing_mut(&conn) else { return };
        if state.open_reads >= limits.reads_per_connection_max {
            let message = "this connection has reached its limit of open reads";
            self.send_error(
                conn,
                ErrorCode::LimitReached,
                message,
                "wait for answers before asking more",
                Some(read.request),
            );
            return;
        }
        state.open_reads += 1;
        let key = match &read.what {
            ReadWhat::Key { key, .. } => Some(key.clone()),
            ReadWhat::Keys { .. } => None,
        };
        let store_read = match read.what {
            ReadWhat::Key { key, after, types } => StoreRead::Key { key, after, types, limit },
            ReadWhat::Keys { after } => StoreRead::Keys { after, limit },
        };
        self.begin_read(store_read, Purpose::Page { conn, request: read.request, key });
    }

    fn on_page_read(&mut self, conn: ConnId, request: u64, key: Option<Key>, page: Page) {
        let Some(state) = self.conns.get_mut(&conn) else { return }; // It was closed.
        state.open_reads -= 1;
        let frame = match page {
            Page::Key { events, head, read_at, more } => {
                let heads = key.map(|key| Head { key, version: head }).into_iter().collect();
                Events { request, events, heads, position: read_at, more }
            }
            Page::Keys { heads, read_at, more } => {
                let heads = heads.into_iter().map(|(key, version)| Head { key, version }).collect();
                Events { request, events: Vec::new(), heads, position: read_at, more }
            }
            other => panic!("a read of an instance was answered with {other:?}"),
        };
        self.send_page(conn, frame);
    }

    pub(super) fn handle_rebuild(&mut self, conn: ConnId, rebuild: Rebuild) {
        let streams_max = self.config.limits.streams_per_connection_max;
        let Rebuild { request, after, types, follow, credit } = rebuild;
        if !self.conns.contains_key(&conn) {
            return;
        }
        if self.streams_of(conn).len() >= streams_max || self.streams.contains_key(&(conn, request)) {
            let message =
                format!("this connection has a stream {request}, or {streams_max} streams, which is the limit");
            self.send_error(
                conn,
                ErrorCode::LimitReached,
                &message,
                "end a stream with credit 0, or use another number",
                Some(request),
            );
            return;
        }
        // Readers of the store may know of a commit before the bus learns that it is durable.
        let end = self.knowledge.position;
        if after > end {
            let message = format!(
                "the log ends at {end}, before position {after}: this is not the log that was followed up to there, but another \
                 one, such as a restored backup"
            );
            let help = "discard what was built from the other log, and rebuild from the beginning (after 0)";
            self.send_error(conn, ErrorCode::NotFound, &message, help, Some(request));
            return;
        }
        let types = super::service::sort_and_dedup(types);
        let stream = Stream { sent: after, types, follow, credit, reading: None, rebuilt: false };
        self.streams.insert((conn, request), stream);
        self.mark(marks::REBUILD_BEGUN);
        self.advance_stream(conn, request);
    }

    pub(super) fn add_stream_credit(&mut self, conn: ConnId, request: u64, credit: u32) {
        if !self.conns.contains_key(&conn) {
            return;
        }
        let Some(stream) = self.streams.get_mut(&(conn, request)) else {
            let message = format!("this connection has no stream {request}");
            self.send_error(conn, ErrorCode::NotFound, &message, "begin it with rebuild", Some(request));
            return;
        };
        if credit == 0 {
            self.streams.remove(&(conn, request));
            return;
        }
        stream.credit = stream.credit.saturating_add(credit);
        self.advance_stream(conn, request);
    }

    /// The streams of a connection.
    pub(super) fn streams_of(&self, conn: ConnId) -> Vec<u64> {
        self.streams.range((conn, 0)..=(conn, u64::MAX)).map(|((_, request), _)| *request).collect()
    }

    /// Reads the next page of a stream, if it is behind and has credit.
    fn advance_stream(&mut self, conn: ConnId, request: u64) {
        let limit = self.config.limits.read_page_events;
        let durable = self.knowledge.durable;
        let Some(stream) = self.streams.existing_mut(&(conn, request)) else { return };
        let is_caught_up = stream.rebuilt && stream.sent >= durable;
        if stream.reading.is_some() || stream.credit == 0 || is_caught_up {
            return;
        }
        let read = StoreRead::Log { after: stream.sent, types: stream.types.clone(), limit };
        let id = self.begin_read(read, Purpose::Stream { conn, request });
        if let Some(stream) = self.streams.existing_mut(&(conn, request)) {
            stream.reading = Some((id, LiveBuffer::default()));
        }
    }

    fn on_stream_read(&mut self, conn: ConnId, request: u64, id: u64, page: Page) {
        let Page::Log { mut events, mut through, more } = page else { panic!("a log read was answered with {page:?}") };
        let off_by_one = self.config.planted.is(Bug::RebuildOffByOne);
        let overlaps = self.config.planted.is(Bug::RebuildOverlaps);
        let events_max = self.config.limits.read_page_events;
        // The stream may have ended meanwhile, and another taken its number.
        let Some(stream) = self.streams.get_mut(&(conn, request)) else { return };
        let Some((_, arriving)) = stream.reading.take_if(|(open, _)| *open == id) else { return };
        if off_by_one && !more {
            events.pop();
        }
        let mut live_count = 0;
        if !more && !arriving.overflowed {
            // What was committed while the page was read follows without another read: all of it or none, so that the last page
            // ends with a commit.
            let is_new = |event: &Arc<Event>| event.position > through || (overlaps && event.position == through);
            let live: Vec<Arc<Event>> = arriving.events.into_iter().map(|it| it.event).filter(is_new).collect();
            if fit_in_one_page(events.iter().chain(&live), events_max) {
                through = live.last().map_or(through, |last| last.position);
                let read_count = events.len();
                events.extend(live.into_iter().filter(|event| stream.takes(event)));
                live_count = events.len() - read_count;
            }
        }
        stream.sent = stream.sent.max(through);
        stream.credit -= 1;
        let rebuilt_now = !more && !stream.rebuilt;
        stream.rebuilt |= rebuilt_now;
        let ends = rebuilt_now && !stream.follow;
        let position = stream.sent;
        if live_count > 0 {
            self.mark(marks::REBUILD_MEETS_LIVE);
        }
        self.send_page(conn, Events { request, events, heads: Vec::new(), position, more });
        if rebuilt_now {
            self.mark(marks::REBUILD_FINISHED);
            self.send(conn, Rebuilt { request, position });
        }
        if ends {
            self.streams.remove(&(conn, request));
        } else {
            self.advance_stream(conn, request);
        }
    }

    /// For a bus that only answers reads while another one writes: the log is durable up to here. Drain
    /// [`poll_output`](Self::poll_output) afterwards.
    pub fn log_has_grown(&mut self, position: Position) {
        assert!(self.services.is_empty() && self.knowledge.durable_sequence == 0, "this bus writes the log itself");
        (self.knowledge.position, self.knowledge.durable) = (position, position);
        for (conn, request) in self.streams.keys().copied().collect::<Vec<_>>() {
            self.advance_stream(conn, request);
        }
    }

    /// Hands the events of a durable commit to the streams that have caught up, and lets the others read on.
    pub(super) fn stream_commit(&mut self, commit: &Commit, durable_before: Position) {
        let Some(last) = existing(commit.events.last(), "the last event of a commit with events") else { return };
        let last = last.position;
        let events_max = self.config.limits.read_page_events;
        let fits_one_page = fit_in_one_page(&commit.events, events_max);
        let mut frames = Vec::new();
        let mut behind = Vec::new();
        let mut fell_behind = false;
        for ((conn, request), stream) in &mut self.streams {
            let was_caught_up = stream.rebuilt && stream.sent == durable_before;
            if let Some((_, arriving)) = &mut stream.reading {
                for event in &commit.events {
                    let unhandled = UnhandledEvent { event: Arc::clone(event), previous: crate::names::Version::ZERO };
                    arriving.push(unhandled, events_max);
                }
            } else if was_caught_up && fits_one_page && stream.credit > 0 {
                stream.sent = last;
                stream.credit -= 1;
                // A page without events still reports the stream's position.
                let events = commit.events.iter().filter(|event| stream.takes(event)).cloned().collect();
                let frame = Events { request: *request, events, heads: Vec::new(), position: last, more: false };
                frames.push((*conn, frame));
            } else {
                behind.push((*conn, *request));
                fell_behind |= was_caught_up;
            }
        }
        if fell_behind {
            self.mark(marks::STREAM_FELL_BEHIND);
        }
        self.send_durable_pages(frames);
        for (conn, request) in behind {
            self.advance_stream(conn, request);
        }
    }
}

/// Whether these events may go in one frame; a single one always may.
fn fit_in_one_page<'a>(events: impl IntoIterator<Item = &'a Arc<Event>>, events_max: usize) -> bool {
    let (mut count, mut bytes) = (0, 0);
    for event in events {
        count += 1;
        bytes += event.bytes();
    }
    count <= 1 || (count <= events_max && bytes <= PAGE_BYTES_MAX)
}
