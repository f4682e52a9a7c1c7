//! Decides whether the two requests of a race (the *racers*) have *met*, that is, were really handled at the same time.
//!
//! **With a hold** (the first request is paused at a step), they met if the rival was answered during the hold. Otherwise:
//!
//! 1. A host handles one request at a time if it read only after the hold what was sent to it during the hold. This applies to
//!    each hop, so a proxy that reads the rival proves nothing. In an unknown protocol, the held host must have read something.
//! 2. A process that queues also handles one request at a time: one thread answers all requests, and others read them.
//! 3. The rival is behind the hold if more was sent on the connection whose message is held.
//! 4. Otherwise the rival was read and waits for a lock, so they met.
//!
//! A thread is paused some time before its step. Its hold counts until that step, since an event loop may read the rival in between.
//!
//! **Without a hold**, they met if both were read before either was answered, by processes that neither forward nor queue them.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::trace::Overlap;
use dacapo_preload::observed::{
    requests::{GATEWAY, mark_of},
    steps::{StepCall, StepKind},
};

use crate::{observe::Packet, script::Encounter};

/// Further signs are dropped. A race has only a few for each hop.
const SIGNS_MAX: usize = 10_000;

/// A server that also speaks HTTP/2, such as hyper, first reads only as many bytes as the HTTP/2 preface has.
const PREFACE_BYTES: usize = 24;

/// A host, and the number of one of its processes.
type Process = (usize, u32);

/// A sign that a thread has sent, read or answered a request. `mark` is a digest of the request's method and path ending.
#[derive(Debug, Clone, Copy)]
struct Sign {
    kind: StepKind,
    process: Process,
    thread: u32,
    descriptor: Option<u64>,
    mark: u32,
    period: Period,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Period {
    #[default]
    FirstAlone,
    /// Both requests have been sent, and the step is still held, if there is one.
    Together,
    Released,
    /// Both have their responses.
    Over,
}

/// What a hold stops on its host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HoldTarget {
    Thread(u32),
    Message { connection: u64, peer: usize },
    Reply,
}

/// What was observed while the rival was in flight and the step was held.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OverlapSign {
    RivalIsAnswered,
    HostIsAsked,
    HostTransfers,
    HeldConnectionIsUsed,
    /// The held host has reached the same store by another connection, or by a lock.
    StoreIsReached,
}

/// Observes a race, from when its first request is sent.
#[derive(Default)]
pub(crate) struct Race {
    period: Period,
    signs: Vec<Sign>,
    /// The marks of the racers, and the host that the first racer was sent to.
    marks: BTreeSet<u32>,
    front: usize,
    /// Maps the mark of a racer's first [`PREFACE_BYTES`] to its full mark.
    whole_marks: BTreeMap<u32, u32>,
    sent: usize,
    answered: usize,
    hold: Option<(usize, HoldTarget)>,
    during_hold: BTreeSet<OverlapSign>,
}

impl Race {
    pub(crate) fn on_racer_sent(&mut self) {
        self.sent += 1;
        if self.sent == 2 && self.period == Period::FirstAlone {
            self.period = Period::Together;
        }
    }

    pub(crate) fn on_racer_answered(&mut self, is_rival: bool) {
        if is_rival && self.period == Period::Together {
            self.during_hold.insert(OverlapSign::RivalIsAnswered);
        }
        self.answered += 1;
        if self.answered == 2 {
            self.period = Period::Over;
        }
    }

    pub(crate) const fn has_begun(&self) -> bool {
        self.sent > 0
    }

    pub(crate) const fn hold(&mut self, host: usize, stopped: HoldTarget) {
        self.hold = Some((host, stopped));
    }

    pub(crate) fn release(&mut self) {
        if self.period == Period::Together && !matches!(self.hold, Some((_, HoldTarget::Thread(_)))) {
            self.period = Period::Released;
        }
    }

    /// Whether the rival has waited inside the held host: for its connection, or for a lock in its memory.
    pub(crate) fn is_rival_stuck(&self) -> bool {
        let waits_in_host =
            self.has_seen(OverlapSign::HeldConnectionIsUsed) || !self.has_seen(OverlapSign::StoreIsReached);
        self.hold.is_some() && waits_in_host && !self.has_seen(OverlapSign::RivalIsAnswered)
    }

    pub(super) fn on_packet(&mut self, packet: &Packet, is_of_customer: bool) {
        let is_observing = self.has_begun() && self.period != Period::Over;
        let is_reply = packet.way == 1;
        if is_reply || packet.bytes.is_empty() || !is_observing {
            return;
        }
        let [caller, listener] = packet.hosts;
        if let Some(mark) = mark_of(&packet.bytes).filter(|_| is_of_customer) {
            if self.marks.is_empty() {
                self.front = listener;
            }
            // All `FastCGI` and uwsgi requests have the mark `GATEWAY`, so a racer may have that at a later hop.
            self.marks.extend([mark, GATEWAY]);
            if let Some(cut) = packet.bytes.get(..PREFACE_BYTES).and_then(mark_of) {
                self.whole_marks.insert(cut, mark);
            }
            let (kind, period) = (StepKind::SendsRequest, self.period);
            self.add(Sign { kind, process: (caller, 0), thread: 0, descriptor: None, mark, period });
        }
        let Some((host, stopped)) = self.hold.filter(|_| self.period == Period::Together) else { return };
        self.during_hold.extend(match stopped {
            HoldTarget::Message { connection, .. } if connection == packet.connection => {
                Some(OverlapSign::HeldConnectionIsUsed)
            }
            HoldTarget::Message { peer, .. } if packet.hosts == [host, peer] => Some(OverlapSign::StoreIsReached),
            _ => (listener == host).then_some(OverlapSign::HostIsAsked),
        });
    }

    pub(crate) fn on_call(&mut self, host: usize, call: &StepCall<'_>) {
        let &StepCall { kind, process, thread, offset: descriptor, result, .. } = call;
        self.on_sign(Sign {
            kind,
            process: (host, process),
            thread,
            descriptor,
            mark: result as u32,
            period: self.period,
        });
    }

    /// Returns the result of the race. `is_hit` is `None` without a hold, and otherwise says whether the rival was sent during it.
    pub(crate) fn finish(&self, is_hit: Option<bool>) -> Encounter {
        let (overlap, host) = match (is_hit, self.hold) {
            (None, _) => self.by_timing(),
            (Some(true), Some((host, _))) => self.by_hold(host),
            (Some(_), _) => (Overlap::Apart, self.front),
        };
        let is_rival_stuck = matches!(overlap, Overlap::Met | Overlap::BehindHold) && self.is_rival_stuck();
        Encounter { overlap, host, is_rival_stuck }
    }

    fn on_sign(&mut self, mut sign: Sign) {
        use StepKind::{Create, Delete, Lock, Rename, Responds, Transfer, Write};
        let hold_on_this_host = self.hold.filter(|(host, _)| *host == sign.process.0);
        if let Some((_, stopped)) = hold_on_this_host.filter(|_| self.period == Period::Together) {
            let is_held = stopped == HoldTarget::Thread(sign.thread);
            match sign.kind {
                // The held thread has reached its step, so its hold is over.
                Create | Delete | Lock | Rename | Write | Responds if is_held => self.period = Period::Released,
                Transfer => self.during_hold.extend([OverlapSign::HostTransfers]),
                Lock if matches!(stopped, HoldTarget::Thread(_)) => {
                    self.during_hold.extend([OverlapSign::StoreIsReached]);
                }
                _ => {}
            }
        }
        if sign.kind == StepKind::ReadsRequest && !self.marks.contains(&sign.mark) {
            sign.mark = self.whole_marks.get(&sign.mark).copied().unwrap_or(sign.mark);
        }
        if sign.kind.is_of_request() {
            self.add(sign);
        }
    }

    fn add(&mut self, sign: Sign) {
        self.signs.extend((self.signs.len() < SIGNS_MAX).then_some(sign));
    }

    fn has_seen(&self, what: OverlapSign) -> bool {
        self.during_hold.contains(&what)
    }

    fn all(&self, kind: StepKind) -> impl Iterator<Item = &Sign> {
        self.signs.iter().filter(move |sign| sign.kind == kind)
    }

    /// The signs of the racers themselves, at each hop.
    fn racer_signs(&self, kind: StepKind) -> impl Iterator<Item = &Sign> {
        self.all(kind).filter(|sign| sign.period != Period::Over && self.marks.contains(&sign.mark))
    }

    /// Applies the four rules for a hold on `host`. Returns the verdict, and the host that it is about.
    fn by_hold(&self, host: usize) -> (Overlap, usize) {
        if self.has_seen(OverlapSign::RivalIsAnswered) {
            return (Overlap::Met, host);
        }
        if self.has_seen(OverlapSign::HeldConnectionIsUsed) {
            return (Overlap::BehindHold, host);
        }
        let is_blocked = self.has_seen(OverlapSign::HostIsAsked) && !self.has_seen(OverlapSign::HostTransfers);
        let queue =
            self.all(StepKind::ReadsRequest).find(|it| it.period == Period::Together && self.queues(it.process));
        let queuing = queue.map(|read| read.process.0).filter(|_| self.is_rival_stuck());
        match self.late_reader(host).or(is_blocked.then_some(host)).or(queuing) {
            Some(serial) => (Overlap::OneAtATime, serial),
            None => (Overlap::Met, host),
        }
    }

    /// The host that has read the rival only after the hold.
    fn late_reader(&self, held: usize) -> Option<usize> {
        let during_hold =
            |kind, mark| self.all(kind).filter(|it| it.period == Period::Together && it.mark == mark).count();
        let has_waited = |read: &&Sign| {
            let was_unread =
                during_hold(StepKind::SendsRequest, read.mark) > during_hold(StepKind::ReadsRequest, read.mark);
            // A proxy may keep the rival until the worker is free.
            let is_racer_at_held_host = read.process.0 == held && self.marks.contains(&read.mark);
            was_unread || is_racer_at_held_host
        };
        let mut late = self.all(StepKind::ReadsRequest).filter(|read| read.period == Period::Released);
        late.find(has_waited).map(|read| read.process.0)
    }

    fn queues(&self, process: Process) -> bool {
        let threads = |kind| self.all(kind).filter(move |sign| sign.process == process).map(|sign| sign.thread);
        let workers: BTreeSet<u32> = threads(StepKind::Responds).collect();
        let has_answered_both = threads(StepKind::Responds).count() > 1;
        has_answered_both && workers.len() == 1 && !threads(StepKind::ReadsRequest).any(|it| workers.contains(&it))
    }

    /// Applies the rule for a race without a hold. A request is *open* from when a worker reads it until it responds.
    fn by_timing(&self) -> (Overlap, usize) {
        let readers: BTreeSet<Process> = self.racer_signs(StepKind::ReadsRequest).map(|sign| sign.process).collect();
        let proxies: BTreeSet<Process> = self.racer_signs(StepKind::SendsRequest).map(|sign| sign.process).collect();
        let workers = if readers.is_subset(&proxies) { readers } else { &readers - &proxies };
        let Some(&worker @ (host, _)) = workers.first() else { return (Overlap::Apart, self.front) };
        if workers.len() == 1 && self.queues(worker) {
            return (Overlap::OneAtATime, host);
        }
        let (mut open, mut reads_by_thread) = (BTreeSet::new(), BTreeMap::new());
        for sign in self.signs.iter().filter(|sign| sign.period != Period::Over && workers.contains(&sign.process)) {
            if sign.kind == StepKind::Responds {
                open.remove(&(sign.process, sign.descriptor));
            } else if sign.kind == StepKind::ReadsRequest && self.marks.contains(&sign.mark) {
                open.insert((sign.process, sign.descriptor));
                *reads_by_thread.entry((sign.process, sign.thread)).or_insert(0) += 1;
            }
            if open.len() > 1 {
                return (Overlap::Met, host);
            }
        }
        (if reads_by_thread.values().any(|reads| *reads > 1) { Overlap::OneAtATime } else { Overlap::Apart }, host)
    }
}
