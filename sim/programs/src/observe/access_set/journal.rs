//! The journal: everything that the programs of a run have done since its first request, in order.
//!
//! A *tried* request is one that a trial interferes with. A *step* names the nth time that a host reaches a point during it.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use dacapo_core::{NodeName, ServiceName, digest::digest_of};
use dacapo_harness::plans::plan::Step;
use dacapo_picture::words::grouped;

use crate::{
    observe::{
        Packet, Point,
        event::{Event, EventId, Operation, Outcome},
        stacks::Stack,
    },
    script::{AccessKind, Moment, Part, Resource, databases::Clarity},
};

/// The limit for events, and for moments. This many take about 150 MB.
const ENTRIES_MAX: usize = 400_000;

/// A connection that stays open this long after its last message counts as kept alive for other requests.
const KEEP_ALIVE_NS: u64 = 500_000_000;

/// What is known of the program of a host.
pub(crate) struct Program {
    pub(crate) name: NodeName,
    pub(crate) service: ServiceName,
    /// Whether it stands in for a public host.
    pub(crate) is_provider: bool,
    /// Whether it serves SQL, Redis or SMTP to another host. What it does internally for that is not the application's work.
    pub(crate) is_server: bool,
}

/// What an event accesses. The numbers are host indices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Database(usize),
    Provider(usize),
    Http(usize),
    Opaque(usize),
    Sqlite,
    File(Operation),
}

/// An event, reduced to what matters for an access set.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) host: usize,
    /// Known only for file calls.
    pub(super) thread: Option<u32>,
    pub(super) target: Target,
    pub(super) name: String,
    pub(super) verb: String,
    pub(super) kind: AccessKind,
    pub(super) reads: Rc<[Resource]>,
    pub(super) writes: Vec<Resource>,
    pub(super) clarity: Clarity,
    /// The names in a statement that only the database's catalogue can resolve. `None` if the event is not a statement.
    pub(super) names: Option<Vec<String>>,
    pub(super) is_in_transaction: bool,
    pub(super) step: Option<Step>,
    /// A digest that is equal for events that differ only in their values.
    pub(super) shape: u64,
    /// Whether it has found nothing, or has no reply.
    pub(super) is_empty: bool,
    /// The first event of its transaction, unless that is this event.
    pub(super) transaction: Option<EventId>,
    pub(super) stamp: Stamp,
}

/// When something has happened.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Stamp {
    pub(super) at_ns: u64,
    /// The index of the request that was sent last.
    pub(super) request: usize,
    /// How many moments came before.
    pub(super) moments: usize,
    /// Whether that request has caused a message to this host. A worker gets none, since it polls for its jobs.
    pub(super) is_asked: bool,
}

/// One sending of a request.
pub(super) struct Request {
    /// The part of the script that sends it, and its id.
    pub(super) name: (Part, u32),
    /// When the last bytes of its response were sent, and how many events came before.
    pub(super) response: Option<(u64, EventId)>,
    is_answered: bool,
}

/// A moment (a point at which a trial can inject a fault), and the event that led to it.
pub(super) struct CausedMoment {
    pub(super) moment: Moment,
    pub(super) host: usize,
    pub(super) cause: Option<EventId>,
    pub(super) stamp: Stamp,
}

#[derive(Default)]
pub(crate) struct Journal {
    pub(crate) programs: Vec<Program>,
    pub(crate) now_ns: u64,
    /// Sentences about what could not be read.
    pub(crate) gaps: BTreeSet<String>,
    pub(super) requests: Vec<Request>,
    pub(super) events: Vec<Entry>,
    pub(super) moments: Vec<CausedMoment>,
    /// The files that a program has read or synced, even while starting. Such files are not logs.
    pub(super) data_files: BTreeSet<Resource>,
    /// When the last request got its response.
    pub(crate) quiet_since_ns: u64,
    /// When the script ended. Later events only show what programs do when idle.
    pub(crate) ended_ns: Option<u64>,
    /// Whether the run looks for scheduled jobs, so that periodic and late work count as accesses too.
    pub(crate) keeps_periodic: bool,
    pub(crate) keeps_stacks: bool,
    /// The stacks, by host and time.
    pub(super) stacks: BTreeMap<(usize, u64), Vec<Stack>>,
    /// The hosts that customers have sent requests to. They are applications, whatever else they serve.
    pub(crate) fronts: BTreeSet<usize>,
    /// The hosts that serve SQL, or forward it.
    pub(crate) sql_servers: BTreeSet<usize>,
    /// The ids of the requests that have reached each host before their response.
    pub(crate) asked_by: BTreeMap<usize, BTreeSet<u32>>,
    /// The hosts that the last request has reached.
    asked: BTreeSet<usize>,
    /// The connections that a request closed after using them: the request's index, and the two hosts.
    closed: BTreeSet<(usize, [usize; 2])>,
    /// The last event that each host has caused or served.
    last_events: BTreeMap<usize, EventId>,
    /// How often each host has reached each point since the first tried request was sent.
    steps: BTreeMap<(usize, String), u64>,
}

impl Target {
    pub(super) const fn host(self) -> Option<usize> {
        match self {
            Self::Database(host) | Self::Provider(host) | Self::Http(host) | Self::Opaque(host) => Some(host),
            Self::Sqlite | Self::File(_) => None,
        }
    }
}

impl Entry {
    pub(super) fn new(host: usize, target: Target, name: String, event: &Event) -> Self {
        let (thread, reads, writes, step, is_empty, transaction, stamp) = Default::default();
        let shape = digest_of(0, &name) ^ event.shape;
        let mut entry = Self {
            host,
            thread,
            target,
            name,
            verb: event.verb.clone(),
            kind: AccessKind::Control,
            reads,
            writes,
            clarity: event.clarity,
            names: None,
            is_in_transaction: false,
            step,
            shape,
            is_empty,
            transaction,
            stamp,
        };
        entry.update(event);
        entry
    }

    /// An event counts as a read of all that it names, until its outcome says that it has changed something.
    pub(super) fn update(&mut self, event: &Event) {
        self.is_empty = event.outcome != Outcome::Done;
        self.transaction = event.transaction;
        self.is_in_transaction = event.is_pending;
        if event.has_written() {
            (self.reads, self.writes) = (event.reads.as_slice().into(), event.writes.clone());
            self.kind = if event.is_pending { AccessKind::PendingWrite } else { AccessKind::Write };
        } else {
            self.reads = event.reads.iter().chain(&event.writes).cloned().collect();
            self.kind = if self.reads.is_empty() { AccessKind::Control } else { AccessKind::Read };
        }
        if !event.committed.is_empty() {
            (self.kind, self.writes) = (AccessKind::Commit, event.committed.clone());
        }
    }
}

impl Journal {
    pub(super) fn new(programs: Vec<Program>) -> Self {
        Self { programs, ..Self::default() }
    }

    pub(crate) fn begin_request(&mut self, part: Part, id: u32) {
        self.requests.push(Request { name: (part, id), response: None, is_answered: false });
        self.asked.clear();
        self.last_events.clear();
    }

    pub(crate) fn end_request(&mut self, part: Part) {
        self.quiet_since_ns = self.now_ns;
        if let Some(request) = self.requests.last_mut().filter(|request| request.name.0 == part) {
            request.is_answered = true;
            request.response.get_or_insert((self.now_ns, self.events.len()));
        }
    }

    /// Whether the request that was sent last is a tried one.
    pub(crate) fn counts_steps(&self) -> bool {
        self.requests.last().is_some_and(|request| matches!(request.name.0, Part::Tried(_)))
    }

    /// The id that the next event gets.
    pub(crate) const fn next_event(&self) -> EventId {
        self.events.len()
    }

    /// Returns the name of an event, if it has this step.
    pub(crate) fn name_at(&self, event: EventId, step: &Step) -> Option<&str> {
        let event = &self.events[event];
        (event.step.as_ref() == Some(step)).then_some(&event.name)
    }

    /// Returns the last event of a host, to which its next file call belongs.
    pub(crate) fn last_event(&self, host: usize) -> Option<EventId> {
        self.last_events.get(&host).copied()
    }

    pub(crate) fn add_moment(&mut self, host: usize, moment: Moment, cause: Option<EventId>) {
        if let Some(stamp) = self.stamp(host, self.moments.len()) {
            self.moments.push(CausedMoment { moment, host, cause, stamp });
        }
    }

    pub(crate) fn wants_stacks_of(&self, host: usize) -> bool {
        self.keeps_stacks && (!self.programs[host].is_server || self.fronts.contains(&host))
    }

    pub(crate) fn add_stack(&mut self, host: usize, stack: Stack) {
        if self.keeps_stacks {
            self.stacks.entry((host, self.now_ns)).or_default().push(stack);
        }
    }

    /// Follows the last request from host to host, and back to its customer.
    pub(super) fn follow(&mut self, packet: &Packet) {
        let Some(request) = self.requests.last_mut().filter(|request| !request.is_answered) else { return };
        let [caller, listener] = packet.hosts;
        let is_of_customer = caller >= self.programs.len();
        let is_from_caller = packet.way == 0;
        let carries_request = is_of_customer || self.asked.contains(&caller);
        if is_from_caller && !packet.bytes.is_empty() && carries_request {
            self.asked_by.entry(listener).or_default().insert(request.name.1);
            self.asked.insert(listener);
            self.fronts.extend(is_of_customer.then_some(listener));
        } else if packet.way == 1 && is_of_customer {
            request.response = Some((self.now_ns, self.events.len()));
        }
    }

    /// Follows the last request over a Unix socket. Its bytes are not seen, so it may have reached any of the caller's neighbours.
    pub(crate) fn follow_to_neighbours(&mut self, caller: usize, neighbours: &[usize]) {
        if self.asked.contains(&caller) && self.requests.last().is_some_and(|request| !request.is_answered) {
            self.asked.extend(neighbours);
        }
    }

    /// Records that a connection between these hosts has closed. `last` is its last event.
    pub(super) fn close_after(&mut self, last: EventId, hosts: [usize; 2]) {
        let stamp = self.events[last].stamp;
        // It was the request's own if it closes soon after its last event, and that came no later than soon after the response.
        let closes_soon = self.now_ns < stamp.at_ns + KEEP_ALIVE_NS;
        if closes_soon && self.late_us(last).is_none_or(|us| us * 1_000 < KEEP_ALIVE_NS) {
            self.closed.insert((stamp.request, hosts));
        }
    }

    /// Returns the hosts of an event's connection, if several requests may share that connection.
    pub(super) fn link(&self, event: &Entry) -> Option<[usize; 2]> {
        let hosts = [event.host, event.target.host()?];
        (!self.closed.contains(&(event.stamp.request, hosts))).then_some(hosts)
    }

    /// Counts that a host has reached a point, and returns that step. Returns `None` outside a tried request.
    pub(super) fn step(&mut self, host: usize, point: &Point) -> Option<Step> {
        if !self.counts_steps() {
            return None;
        }
        let nth = self.steps.entry((host, point.to_string())).or_default();
        *nth += 1;
        Some(Step::new(self.programs[host].name.clone(), point.to_string(), *nth))
    }

    /// Adds an event at the current time, unless no request has been sent yet or the journal is full.
    pub(super) fn add(&mut self, event: Entry) -> Option<EventId> {
        let id = self.events.len();
        let stamp = self.stamp(event.host, id)?;
        self.last_events.insert(event.host, id);
        self.last_events.extend(event.target.host().map(|host| (host, id)));
        self.events.push(Entry { stamp, ..event });
        Some(id)
    }

    /// Returns how long after the response an event came, if it is background work. A worker's events always are, even before it.
    pub(super) fn late_us(&self, id: EventId) -> Option<u64> {
        let stamp = self.events[id].stamp;
        match self.requests[stamp.request].response {
            Some((at_ns, events)) if id >= events => Some((stamp.at_ns - at_ns) / 1_000),
            _ => (!stamp.is_asked).then_some(0),
        }
    }

    /// Returns the stamp for the next entry of a list whose length is `entries`.
    fn stamp(&mut self, host: usize, entries: usize) -> Option<Stamp> {
        if entries >= ENTRIES_MAX {
            self.gaps.insert(format!("all after the first {} accesses of a run", grouped(ENTRIES_MAX as u64)));
            return None;
        }
        let request = self.requests.len().checked_sub(1)?;
        Some(Stamp { at_ns: self.now_ns, request, moments: self.moments.len(), is_asked: self.asked.contains(&host) })
    }
}
