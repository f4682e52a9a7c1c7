//! Decides at the end of a run which events count as accesses of a request, and which moments are worth a crash.
//!
//! 1. What a database, a mail server or a provider does internally is not an access.
//! 2. *Periodic work* is what a host keeps repeating when no request has come for a minute: polls, heartbeats and health checks.
//!    It is ignored throughout the run, except in a transaction with other work, and except for the poll that finds a job. File
//!    calls and opaque messages look too much alike, so they are kept while a request waits for their host.
//! 3. A file that nobody changes is code. One that is only appended to, and never read or synced, is a log. Both are ignored.
//!    Writes to a file that the same request creates and removes do not persist.
//! 4. A message to a service that uses stores itself is only forwarded. Any other service counts as a store.
//! 5. Background work ends with its last read or write, and after `LONG_REST_US` at the latest.
//! 6. A moment counts if the request has reached its host, and periodic work has not caused it.
//! 7. The frames of a request are the stack frames that a host had at the instant of any of its accesses.

use std::collections::{BTreeMap, BTreeSet};

use super::journal::{CausedMoment, Entry, Journal, Target};
use crate::observe::event::{EventId, Operation};
use crate::script::{
    Access, AccessKind, Hit, LONG_REST_US, Moment, RequestFrames, Resource,
    databases::{Clarity, HiddenUse},
};

/// How long idle programs are observed. Something that they do every minute is seen twice.
pub(crate) const QUIET_NS: u64 = 125_000_000_000;

/// Work that repeats only within this time is a loop inside one job, and not periodic.
const BURST_NS: u64 = 30_000_000_000;

/// What a trial has paused when it reached its target step.
#[derive(Debug, Clone, Copy)]
pub(crate) enum HeldStep {
    Message(EventId),
    /// A thread. `events` is the length of the journal at that time.
    Thread {
        host: usize,
        thread: u32,
        events: usize,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Class {
    Access,
    /// The event is done for a request, but cannot affect another request.
    Private,
    /// Periodic work, or what follows the end of background work.
    Idle,
}

/// Identifies events that repeat: the host, the event's shape, whether it writes, and whether it writes with an empty outcome.
type Pattern = (usize, u64, bool, bool);

/// A journal with the class of each event.
pub(crate) struct Sieve<'a> {
    journal: &'a Journal,
    classes: Vec<Class>,
    /// The files that a request creates and removes, each with the index of that request.
    temporary: BTreeSet<(usize, &'a Resource)>,
    /// The hosts that use databases or providers.
    applications: BTreeSet<usize>,
    /// The hosts that have any access.
    accessors: BTreeSet<usize>,
}

impl Journal {
    /// Whether anything has happened outside a request. Only then can there be periodic work to detect.
    pub(crate) fn has_late_events(&self) -> bool {
        let is_late =
            |(id, event): (EventId, &Entry)| !self.programs[event.host].is_server && self.late_us(id).is_some();
        self.events.iter().enumerate().any(is_late)
    }

    fn periodic_patterns(&self) -> BTreeSet<Pattern> {
        let (mut first_times, mut periodic) = (BTreeMap::new(), BTreeSet::new());
        for event in &self.events {
            let Some(quiet_ns) = event.stamp.at_ns.checked_sub(self.quiet_since_ns) else { continue };
            let first_ns = *first_times.entry(event.pattern()).or_insert(quiet_ns);
            if quiet_ns >= (first_ns + BURST_NS).max(QUIET_NS / 2) {
                periodic.insert(event.pattern());
            }
        }
        periodic
    }
}

impl Entry {
    /// Even a statement without a table may use data, by calling a function.
    fn may_use_data(&self) -> bool {
        self.kind != AccessKind::Control
            || self.clarity != Clarity::Parsed
            || self.names.as_ref().is_some_and(|names| !names.is_empty())
    }

    fn pattern(&self) -> Pattern {
        let writes = !self.writes.is_empty();
        (self.host, self.shape, writes, writes && self.is_empty)
    }
}

impl<'a> Sieve<'a> {
    pub(crate) fn of(journal: &'a Journal) -> Self {
        let (temporary, applications, accessors) = Default::default();
        let mut sieve =
            Self { journal, classes: vec![Class::Access; journal.events.len()], temporary, applications, accessors };
        let uses_store =
            |event: &&Entry| matches!(event.target, Target::Database(_) | Target::Provider(_) | Target::Sqlite);
        sieve.applications = journal.events.iter().filter(uses_store).map(|event| event.host).collect();
        sieve.leave_out_servers();
        sieve.leave_out_code_and_logs();
        if !journal.keeps_periodic {
            sieve.leave_out_periodic_work();
            sieve.end_background_work();
        }
        sieve.accessors = sieve.accesses().map(|(_, event)| event.host).collect();
        sieve
    }

    /// Returns the accesses, and at most `moments_max` moments.
    pub(crate) fn finish(&self, moments_max: usize) -> (Vec<Access>, Vec<Moment>) {
        let mut reached = BTreeSet::new();
        for (_, event) in self.accesses() {
            reached.insert((event.stamp.request, event.host));
            reached.extend(event.target.host().map(|host| (event.stamp.request, host)));
        }
        // Of each moment that is kept, `indices` has its place in the journal. `own_moments` has the first one of each cause.
        let (mut moments, mut indices, mut own_moments) = (Vec::new(), Vec::new(), BTreeMap::new());
        for (place, CausedMoment { moment, host, cause, stamp }) in self.journal.moments.iter().enumerate() {
            let is_work = cause.map_or(!moment.is_late, |cause| self.classes[cause] != Class::Idle);
            let is_reached = || stamp.is_asked || reached.contains(&(stamp.request, *host));
            if is_work && is_reached() && moments.len() < moments_max {
                own_moments.entry(*cause).or_insert(moments.len());
                indices.push(place);
                moments.push(moment.clone());
            }
        }
        let mut accesses = Vec::new();
        for (id, event) in self.accesses() {
            let earlier = indices.partition_point(|place| *place < event.stamp.moments);
            // The messages that a thread sends in one turn become moments only when that turn ends.
            let own = own_moments.get(&Some(id)).filter(|_| event.step.is_some() && event.target.host().is_some());
            accesses.push(self.access(id, own.copied().unwrap_or(earlier)));
        }
        (accesses, moments)
    }

    pub(crate) fn frames(&self) -> Vec<RequestFrames> {
        let Journal { stacks, requests, programs, .. } = self.journal;
        let (mut all, mut taken) = (BTreeMap::<_, BTreeSet<_>>::new(), BTreeSet::new());
        for (_, Entry { host, stamp, .. }) in self.accesses() {
            if let Some(stacks) = stacks.get(&(*host, stamp.at_ns))
                && taken.insert((stamp.request, *host, stamp.at_ns))
            {
                let frames = all.entry((requests[stamp.request].name, programs[*host].service.clone())).or_default();
                frames.extend(stacks.iter().flat_map(|stack| stack.iter()));
            }
        }
        all.into_iter()
            .map(|((request, service), frames)| RequestFrames {
                request,
                service,
                frames: frames.into_iter().cloned().collect(),
            })
            .collect()
    }

    /// Names the access that was paused, and an earlier one of its host: the last that read the same data, or else the last.
    pub(crate) fn hit(&self, held: HeldStep) -> Hit {
        let (host, before, event) = match held {
            HeldStep::Message(id) => (self.journal.events[id].host, id, Some(&self.journal.events[id])),
            HeldStep::Thread { host, thread, events } => (host, events, self.next_of_thread(host, thread, events)),
        };
        let mut earlier = Vec::new();
        for (_, other) in self.accesses().take_while(|(id, _)| *id < before) {
            let is_held_too = other.step.as_ref() == event.and_then(|event| event.step.as_ref());
            if other.host == host && other.step.is_some() && other.kind != AccessKind::Control && !is_held_too {
                earlier.push(other);
            }
        }
        // After the rival, a write may have failed, and so have become a read.
        let used =
            event.map_or(&[][..], |event| if event.writes.is_empty() { &event.reads[..] } else { &event.writes[..] });
        let read = earlier.iter().rfind(|other| other.reads.iter().any(|resource| used.contains(resource)));
        // SQLite's read of all tables only begins a transaction, so its name says nothing.
        let named = event.filter(|event| (event.target, event.kind) != (Target::Sqlite, AccessKind::Read));
        Hit {
            access: named.map_or_else(|| "next statement".to_owned(), |event| event.name.clone()),
            previous: read.or(earlier.last()).map(|event| event.name.clone()),
            ..Hit::default()
        }
    }

    /// Returns the next access of a thread. For an SQLite transaction, that is its write.
    fn next_of_thread(&self, host: usize, thread: u32, from: EventId) -> Option<&'a Entry> {
        let mut later = self.accesses().filter(|(id, event)| *id >= from && event.host == host);
        let (id, first) = later.find(|(_, event)| event.thread == Some(thread))?;
        Some(later.find(|(_, event)| event.transaction == Some(id)).map_or(first, |(_, write)| write))
    }

    fn accesses(&self) -> impl Iterator<Item = (EventId, &'a Entry)> {
        self.journal.events.iter().enumerate().filter(|(id, _)| self.classes[*id] == Class::Access)
    }

    fn access(&self, id: EventId, moment: usize) -> Access {
        let event = &self.journal.events[id];
        let uses_table = event.reads.iter().chain(&event.writes).any(|it| matches!(it, Resource::Table(_)));
        let mut access = Access {
            request: self.journal.requests[event.stamp.request].name,
            late_us: self.journal.late_us(id),
            step: event.step.clone(),
            link: self.journal.link(event),
            moment,
            kind: event.kind,
            reads: event.reads.iter().cloned().collect(),
            writes: event.writes.iter().cloned().collect(),
            unseen: self.unseen(event),
            name: event.name.clone(),
            verb: event.verb.clone(),
            statement: (uses_table && matches!(event.target, Target::Database(_))).then_some(event.shape),
        };
        let persists = |file: &Resource| !self.temporary.contains(&(event.stamp.request, file));
        if self.is_forwarded(event) {
            (access.kind, access.reads, access.writes) = (AccessKind::Control, BTreeSet::new(), BTreeSet::new());
        } else if access.writes.iter().any(persists) {
            access.writes.retain(persists);
        } else if !access.writes.is_empty() {
            access.kind = AccessKind::PendingWrite;
        }
        access
    }

    /// Describes what an event may do in a store beyond its known reads and writes.
    fn unseen(&self, event: &Entry) -> HiddenUse {
        let (host, is_sql) = match event.target {
            Target::Database(host) => (host, event.names.is_some()),
            Target::Opaque(host) if !self.is_forwarded(event) => (host, self.journal.sql_servers.contains(&host)),
            _ => return HiddenUse::default(),
        };
        HiddenUse {
            store: Some(self.journal.programs[host].service.clone()),
            is_sql,
            clarity: event.clarity,
            names: event.names.clone().unwrap_or_default(),
            is_in_transaction: event.is_in_transaction,
            ..HiddenUse::default()
        }
    }

    fn is_forwarded(&self, event: &Entry) -> bool {
        match event.target {
            Target::Http(listener) => self.accessors.contains(&listener),
            // What a connection pooler forwards is ignored, like the traffic of any server.
            Target::Opaque(listener) if self.journal.sql_servers.contains(&listener) => listener == event.host,
            Target::Opaque(listener) => listener == event.host || self.applications.contains(&listener),
            _ => false,
        }
    }

    fn leave_out_servers(&mut self) {
        let Journal { programs, events, .. } = self.journal;
        let mut servers: BTreeSet<usize> = (0..programs.len()).filter(|host| programs[*host].is_server).collect();
        for event in events {
            if matches!(event.target, Target::Opaque(_)) && !self.is_forwarded(event) {
                servers.extend(event.target.host());
            }
        }
        for (event, class) in events.iter().zip(&mut self.classes) {
            if servers.contains(&event.host) && !self.journal.fronts.contains(&event.host) {
                *class = Class::Private;
            }
        }
    }

    /// Applies rule 3. `Insert` creates a file, `Change` writes to one, and the other operations rename or delete one.
    fn leave_out_code_and_logs(&mut self) {
        let journal = self.journal;
        let (mut changed, mut created) = (BTreeSet::new(), BTreeSet::new());
        for event in &journal.events {
            let (Target::File(kind), Some(file)) = (event.target, event.writes.first()) else { continue };
            if kind != Operation::Change || journal.data_files.contains(file) {
                changed.extend(&event.writes);
            }
            let own = (event.stamp.request, file);
            if kind == Operation::Insert {
                created.insert(own);
                self.temporary.remove(&own);
            } else if kind != Operation::Change && created.contains(&own) {
                self.temporary.insert(own);
            }
        }
        for (event, class) in journal.events.iter().zip(&mut self.classes) {
            let mut files = event.reads.iter().chain(&event.writes);
            if matches!(event.target, Target::File(_)) && !files.any(|file| changed.contains(file)) {
                *class = Class::Private;
            }
        }
    }

    fn leave_out_periodic_work(&mut self) {
        let (journal, periodic) = (self.journal, self.journal.periodic_patterns());
        // The transactions that do real work, and for each host the request that it works for next.
        let (mut working, mut next_work) = (BTreeSet::new(), BTreeMap::new());
        for (id, event) in journal.events.iter().enumerate().rev() {
            let is_ambiguous = matches!(event.target, Target::File(_) | Target::Sqlite | Target::Opaque(_));
            let mut is_work = !periodic.contains(&event.pattern()) || (is_ambiguous && journal.late_us(id).is_none());
            if event.kind != AccessKind::Control && self.classes[id] == Class::Access {
                // The walk goes backwards. A read that finds something just before work for the same request is the poll that found a job.
                let next = next_work.insert(event.host, is_work.then_some(event.stamp.request)).flatten();
                is_work |= event.kind == AccessKind::Read && !event.is_empty && next == Some(event.stamp.request);
            }
            if is_work {
                working.insert(event.transaction.unwrap_or(id));
            }
        }
        for (id, event) in journal.events.iter().enumerate() {
            if !working.contains(&event.transaction.unwrap_or(id)) {
                self.classes[id] = Class::Idle;
            }
        }
    }

    /// Applies rule 5. The walk goes backwards, so background work is idle until its last use of data is met.
    fn end_background_work(&mut self) {
        let (journal, mut working) = (self.journal, BTreeSet::new());
        for (id, event) in journal.events.iter().enumerate().rev() {
            let Some(late_us) = journal.late_us(id).filter(|_| self.classes[id] == Class::Access) else { continue };
            let is_in_time = late_us <= LONG_REST_US && journal.ended_ns.is_none_or(|ns| event.stamp.at_ns <= ns);
            if is_in_time && event.may_use_data() {
                working.insert((event.stamp.request, event.host));
            } else if !working.contains(&(event.stamp.request, event.host)) {
                self.classes[id] = Class::Idle;
            }
        }
    }
}
