//! Filters what a reader sees, by the event types of its token and by retired types. Every way of reading the log uses it.
//!
//! A recorded request comes without its [annex](personal::annex), unless the reader asks for that and may see it:
//!
//! | reader | sees |
//! |---|---|
//! | the service that has recorded it, an administrator, or anyone on a bus without tokens | all |
//! | a token with the right to read | those without a secret |
//! | the token of another service | none |

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    Event, EventType, Position, ServiceName, WallTime,
    access::{Denied, Grant, Judgement, Speaker},
    bookkeeping::is_bookkeeping,
    bus::{Admin, Bus},
    calendar::rfc3339_millis,
    limits::{PAGE_BYTES_MAX, TYPES_PER_SERVICE_MAX},
    personal::{
        self,
        annex::{self, Lifetime},
    },
    store::{Query, QueryPage, StoreError},
    streams::{Retirement, has_version},
    wire::{Error, ErrorCode, Events, FromBus, Hello, Notice, Read, ReadWhat, ToBus},
};

use super::{access::Access, shared::Shared};

/// One request scans at most this many pages for events that its token may see. Then it answers with a cursor.
const PAGES_MAX: usize = 20;

/// The filter of one reader, for one request or page.
pub(super) struct ReadFilter<'a> {
    access: &'a Access,
    speaker: &'a Speaker,
    now: WallTime,
    /// Set if the token may read only certain event types.
    limit: Option<Arc<Grant>>,
    /// False if the token was revoked or replaced since it was presented. It may then have had another limit.
    is_current: bool,
    asks_for_requests: bool,
}

/// Why something may not be read.
pub(super) enum Unreadable {
    Denied(Denied),
    Retired(Error),
}

impl Unreadable {
    pub(super) fn into_frame(self, request: Option<u64>) -> Error {
        match self {
            Self::Denied(denied) => denied.to_frame(request),
            Self::Retired(error) => Error { request, ..error },
        }
    }
}

impl<'a> ReadFilter<'a> {
    pub(super) fn of(shared: &'a Shared, speaker: &'a Speaker) -> Self {
        Self::new(&shared.access, speaker, shared.world.clock.now().wall)
    }

    pub(super) fn new(access: &'a Access, speaker: &'a Speaker, now: WallTime) -> Self {
        let book = access.book();
        let limit = speaker.name().and_then(|name| book.limited(name)).cloned();
        Self { access, speaker, now, limit, is_current: speaker.is_current(&book), asks_for_requests: false }
    }

    /// Sets whether the reader has asked for the contents of recorded requests.
    pub(super) fn with_requests(self, asks_for_requests: bool) -> Self {
        Self { asks_for_requests, ..self }
    }

    /// Takes the annex from a record, unless it is asked for and allowed.
    fn withhold_request(&self, event: &mut Arc<Event>, is_asked_for: bool) {
        let Some(lifetime) = Lifetime::of(event) else { return };
        let is_own = |rights: &dacapo_core::access::Rights| {
            rights.services.iter().any(|glob| glob.matches(event.source.as_str()))
        };
        let reduced = match self.speaker {
            _ if !is_asked_for => annex::withheld(event),
            Speaker::Anyone => None,
            Speaker::Bearer(token) if token.rights.administer || is_own(&token.rights) => None,
            Speaker::Bearer(token) if token.rights.read && lifetime == Lifetime::Request => annex::without_user(event),
            Speaker::Bearer(_) | Speaker::Nobody => annex::withheld(event),
        };
        if let Some(reduced) = reduced {
            *event = Arc::new(reduced);
        }
    }

    /// Fails for a token that is limited to event types. It guards operations that cannot be filtered by type.
    pub(super) fn check_unlimited(&self, what: &str) -> Result<(), Denied> {
        match (self.speaker.name(), &self.limit) {
            _ if !self.is_current => Err(Denied::UnknownToken),
            (Some(name), Some(grant)) => {
                Err(Denied::NotAllowed { name: name.clone(), what: what.to_owned(), rights: grant.to_string() })
            }
            _ => Ok(()),
        }
    }

    /// Fails if the token's limit hides one of these types.
    fn may_name<'t>(&self, mut types: impl Iterator<Item = &'t EventType>) -> Result<(), Denied> {
        let hidden = self.limit.as_ref().and_then(|grant| types.find(|it| !grant.names(it)));
        hidden.map_or(Ok(()), |hidden| self.check_unlimited(&format!("reading {hidden}")))
    }

    /// Checks that a read of these types may begin. An empty list stands for all types that the reader may see.
    pub(super) fn admit(&self, types: &[EventType]) -> Result<(), Unreadable> {
        // A list in a URL is also taken as one name. Whatever passes here is still filtered.
        let named = || types.iter().filter(|it| !is_bookkeeping(it) && !it.as_str().contains(','));
        self.may_name(named()).map_err(Unreadable::Denied)?;
        if matches!(self.speaker, Speaker::Bearer(token) if token.rights.administer) {
            return Ok(());
        }
        let retirements = self.access.retirements();
        let retirement_in_force = |name: &str| retirements.of(name).filter(|it| it.on <= self.now);
        let ended = match &self.limit {
            // A read of all that a limited token may see is refused only if all of that is retired.
            Some(grant) if types.is_empty() => {
                let all: Option<Vec<_>> =
                    grant.read_types.iter().map(|it| retirement_in_force(&it.to_string())).collect();
                all.and_then(|mut all| all.pop())
            }
            _ => named().find_map(|it| retirement_in_force(it.as_str())),
        };
        ended.map_or(Ok(()), |it| Err(Unreadable::Retired(retired(it, "it cannot be read any more"))))
    }

    pub(super) fn shows(&self, event: &Event) -> bool {
        self.is_current && self.limit.as_ref().is_none_or(|grant| grant.shows(event))
    }

    /// Removes the events that the reader may not see, and records that it has read the others.
    pub(super) fn show(&self, events: &mut Vec<Arc<Event>>) {
        events.retain(|event| self.shows(event));
        for event in events.iter_mut() {
            self.withhold_request(event, self.asks_for_requests);
        }
        self.record(&self.reader(), events.iter());
    }

    /// Answers a query with the events that the reader may see. It reads on to refill a page that filtering has shortened.
    pub(super) async fn query(&self, shared: &Shared, query: Query) -> Result<QueryPage, StoreError> {
        let mut page = shared.port.query(query.clone()).await?;
        let read = page.events.len();
        page.events.retain(|event| self.shows(event));
        let pages = if page.events.len() < read { PAGES_MAX } else { 0 };
        for _ in 0..pages {
            let bytes: usize = page.events.iter().map(|event| event.data.as_str().len()).sum();
            if page.next.is_none() || page.events.len() >= query.limit || bytes >= PAGE_BYTES_MAX {
                break;
            }
            let more = shared.port.query(Query { cursor: page.next, limit: 0, ..query.clone() }).await?;
            page.events.extend(more.events.into_iter().filter(|event| self.shows(event)));
            (page.next, page.read_at) = (more.next, more.read_at);
            if page.events.len() > query.limit {
                page.events.truncate(query.limit);
                page.next = page.events.last().map(|event| event.position);
            }
        }
        page.events.iter_mut().for_each(|event| self.withhold_request(event, self.asks_for_requests));
        let reader = self.reader();
        self.record(&reader, page.events.iter());
        if self.limit.is_some() || !query.types.is_empty() {
            self.access.readings().asked(&reader, &query.types, self.now);
        }
        Ok(page)
    }

    fn reader(&self) -> String {
        self.speaker.name().map_or_else(|| "anonymous".to_owned(), |name| format!("token {name}"))
    }

    fn record<'e>(&self, reader: &str, events: impl Iterator<Item = &'e Arc<Event>>) {
        let mut newest: BTreeMap<&EventType, &Event> = BTreeMap::new();
        for event in events.filter(|event| !is_bookkeeping(&event.event_type)) {
            let known = newest.entry(&event.event_type).or_insert(event);
            if event.position > known.position {
                *known = event;
            }
        }
        for (event_type, event) in newest {
            let is_public = self.limit.is_some() || has_version(event_type.as_str());
            self.access.readings().shown(reader, event, self.now, is_public);
        }
    }
}

/// The read state of one connection to the bus. It checks read requests, and filters the resulting pages.
#[derive(Debug, Default)]
pub(super) struct FrameReader {
    service: Option<ServiceName>,
    /// The types that an instance reads for a view, without its service taking them.
    viewed: BTreeSet<EventType>,
    /// Its `hello` has asked for the recorded requests of other services.
    asks_for_requests: bool,
}

impl FrameReader {
    /// Judges a frame that the speaker's rights allow.
    pub(super) fn judge(&mut self, filter: &ReadFilter<'_>, bus: &Bus, frame: &ToBus, durable: Position) -> Judgement {
        let (request, types) = match frame {
            ToBus::Hello(hello) => return self.hello(filter, bus, hello),
            ToBus::Rebuild(rebuild) => (rebuild.request, &rebuild.types),
            ToBus::Read(Read { request, what: ReadWhat::Key { types, .. } }) => (*request, types),
            // Instances request all keys now and then, and would mistake an error for their own rejection. Send an empty page.
            ToBus::Read(Read { request, .. }) if filter.limit.is_some() => {
                let (request, position) = (*request, durable);
                return Judgement::Answer(
                    Events { request, events: Vec::new(), heads: Vec::new(), position, more: false }.into(),
                );
            }
            _ => return Judgement::Pass,
        };
        let is_taken = |it: &EventType| self.service.as_ref().is_some_and(|service| bus.takes(service, it));
        // Another release may take a type that this token hides. A state that silently lacked its events would be wrong.
        if matches!(frame, ToBus::Read(_))
            && let Err(denied) = filter.may_name(types.iter().filter(|it| !is_bookkeeping(it) && is_taken(it)))
        {
            return Judgement::Answer(denied.to_frame(Some(request)).into());
        }
        let read: Vec<EventType> = types.iter().filter(|it| !is_bookkeeping(it) && !is_taken(it)).cloned().collect();
        if self.service.is_some() && read.is_empty() {
            return Judgement::Pass;
        }
        if let Err(reason) = filter.admit(&read) {
            return Judgement::Answer(reason.into_frame(Some(request)).into());
        }
        let room = TYPES_PER_SERVICE_MAX.saturating_sub(self.viewed.len());
        self.viewed.extend(read.into_iter().take(room));
        Judgement::Pass
    }

    fn hello(&mut self, filter: &ReadFilter<'_>, bus: &Bus, hello: &Hello) -> Judgement {
        if let Err(denied) = filter.may_name(hello.types.iter()) {
            return Judgement::End(denied.to_frame(None));
        }
        self.service.get_or_insert_with(|| hello.service.clone());
        self.asks_for_requests = hello.capabilities.requests;
        subscription_refused(filter.access, bus, &hello.service, &hello.types).map_or(Judgement::Pass, Judgement::End)
    }

    /// Takes the annexes from the records in a frame. An instance gets those of its own service in every way of reading, since
    /// it compares an event with what it has seen before to know the log.
    pub(super) fn withhold_requests<'a>(&self, mut filter: impl FnMut() -> ReadFilter<'a>, frame: &mut FromBus) {
        for event in frame.events_mut().iter_mut().filter(|event| Lifetime::of(event).is_some()) {
            if self.service.as_ref().is_none_or(|service| service.as_str() != event.source.as_str()) {
                filter().withhold_request(event, self.asks_for_requests);
            }
        }
    }

    /// Filters a page. If nothing is left, but the key has more events, the reader would not know where to continue.
    /// In that case this returns the read to run in place of sending the page.
    pub(super) fn show(&self, filter: &ReadFilter<'_>, page: &mut Events) -> Option<Read> {
        let after = page.events.last()?.version;
        match &self.service {
            None => filter.show(&mut page.events),
            Some(service) => {
                // Every instance must hear that somebody is forgotten.
                let is_personal = page.heads.is_empty() && page.notice() == Some(Notice::Personal);
                let is_notice = |event: &Event| is_personal && event.key.as_str() == personal::KEY;
                page.events.retain(|event| filter.shows(event) || is_notice(event));
                if !self.viewed.is_empty() {
                    let viewed = page.events.iter().filter(|event| self.viewed.contains(&event.event_type));
                    filter.record(&format!("service {service}"), viewed);
                }
            }
        }
        let is_emptied = page.more && page.events.is_empty();
        let key = page.heads.first().filter(|_| is_emptied)?.key.clone();
        Some(Read { request: page.request, what: ReadWhat::Key { key, after, types: Vec::new() } })
    }
}

/// Returns an error if the administrator's request would add a retired type to a service.
pub(super) fn change_refused(access: &Access, bus: &Bus, admin: &Admin) -> Option<Error> {
    match admin {
        Admin::ChangeTypes { service, types, .. } => subscription_refused(access, bus, service, types),
        Admin::EditTypes { service, edit } => subscription_refused(access, bus, service, &edit.add),
        _ => None,
    }
}

fn subscription_refused(access: &Access, bus: &Bus, service: &ServiceName, types: &[EventType]) -> Option<Error> {
    let retirements = access.retirements();
    let mut new = types.iter().filter(|it| !bus.takes(service, it));
    new.find_map(|it| Some(retired(retirements.of(it.as_str())?, &format!("{service} cannot begin to take {it}"))))
}

/// What a retirement forbids, as an error.
pub(super) fn retired(retirement: &Retirement, effect: &str) -> Error {
    let Retirement { types, on, migration, .. } = retirement;
    Error::new(
        ErrorCode::Forbidden,
        format!("{types} is retired on {}, so {effect}", rfc3339_millis(*on)),
        format!("use its next version{}", migration.as_ref().map_or_default(|it| format!("; see {it}"))),
    )
}
