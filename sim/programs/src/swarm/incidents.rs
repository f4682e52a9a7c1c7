//! Faults that are aimed: at a link that carries traffic, at a message on its way, and at the recovery from the fault before.

use std::ops::Range;

use dacapo_core::NodeName;
use dacapo_harness::{
    Family, Fault, Harm, Trigger, cast,
    fault::points::{self, Message},
};

use super::{MS, drawing::Drawing, hosts::Link};

/// Kinds of faults, each with how often it is drawn among these.
type Weights = [(Family, u64)];

const OF_LINKS: &Weights = &[
    (Family::Reset, 5),
    (Family::Hold, 4),
    (Family::HalfOpen, 2),
    (Family::Partition, 2),
    (Family::PartitionOneWay, 1),
    (Family::Pause, 2),
    (Family::PacketLoss, 1),
];

const RESTARTS: &Weights = &[(Family::CrashInstance, 3), (Family::PowerCut, 2), (Family::GracefulRestart, 1)];

/// Outages of which callers hear nothing.
const SILENT: &Weights =
    &[(Family::PowerCut, 3), (Family::Partition, 3), (Family::Isolate, 1), (Family::HalfOpen, 1), (Family::Pause, 1)];

/// Outages that close connections, and refuse new ones.
const LOUD: &Weights = &[(Family::CrashInstance, 1), (Family::GracefulRestart, 1)];

/// What meets a caller that connects again.
const AT_RECOVERY: &Weights =
    &[(Family::Reset, 4), (Family::Hold, 2), (Family::HalfOpen, 1), (Family::Refuse, 2), (Family::Lookup, 1)];

/// What changes the timing of a run, and breaks no connection.
const BACKGROUND: &Weights = &[
    (Family::SlowPair, 3),
    (Family::Delay, 2),
    (Family::SlowDisk, 1),
    (Family::ClockStep, 1),
    (Family::ClockOffset, 1),
    (Family::ClockDrift, 1),
];

/// The most faults of a run that has few.
const FEW_MAX: usize = 3;

/// A request is a few messages in a row, such as the statements of a transaction. So is a handshake.
const MESSAGES_MAX: u64 = 4;

/// How many of 1,000 links are between two servers. What tests a caller's patience is mostly wasted on a client.
const INNER_OFTEN: u32 = 750;
const INNER_MOSTLY: u32 = 900;

/// The faults of a plan so far.
pub(super) struct Incidents<'a> {
    drawing: Drawing<'a>,
    faults: Vec<Fault>,
}

impl<'a> Incidents<'a> {
    pub(super) fn new(drawing: Drawing<'a>) -> Self {
        Self { drawing, faults: Vec::new() }
    }

    pub(super) fn into_faults(self) -> Vec<Fault> {
        self.faults
    }

    /// One to three faults, of which the first is a restart.
    pub(super) fn few(&mut self) {
        let (mut link, family, at_us) = (self.link(INNER_OFTEN), self.kind(RESTARTS), self.at_us());
        // Its caller is a program too, and may have a disk of its own.
        if self.drawing.cast.servers().contains(&link.caller) && self.chance(350) {
            link = Link { caller: link.server, server: link.caller };
        }
        let first = self.add(family, &link, at_us, None);
        self.faults.extend(self.drawing.aimed(&first).filter(|_| self.drawing.stream.chance(700)));
        if self.chance(600) {
            self.at_recovery(&first, &link);
        }
        if self.faults.len() < FEW_MAX && self.chance(500) {
            self.background();
        }
    }

    /// So many faults of links, and often one at the recovery from each. Often a link flaps before them.
    pub(super) fn of_links(&mut self, count: u64) {
        let (run_ms, flaps) = (self.drawing.settings.duration_us / MS, self.chance(700));
        // On a link that is held, there would be no connection to reset.
        let first_ms = if flaps { run_ms * 4 / 10 } else { run_ms / 50 };
        if flaps {
            let (link, middle_ms) = (self.link(INNER_MOSTLY), first_ms / 2);
            let Link { caller: a, server: b } = link.clone();
            if self.drawing.cast.servers().contains(&a) {
                let slow = Harm::Lookup { host: a.clone(), extra_us: self.drawing.ms(50, 400), fails: false };
                self.flapping(&link, (Family::Lookup, slow), run_ms / 50..middle_ms);
            }
            let slow = Harm::SlowPair { a, b, extra_us: self.drawing.ms(30, 200) };
            self.flapping(&link, (Family::SlowPair, slow), middle_ms..first_ms);
        }
        for _ in 0..count {
            let (link, family) = (self.link(INNER_OFTEN), self.kind(OF_LINKS));
            let at_us = self.drawing.ms(first_ms, run_ms / 10 * 7);
            let fault = self.add(family, &link, at_us, None);
            if self.chance(500) {
                self.at_recovery(&fault, &link);
            }
        }
        if self.chance(500) {
            self.background();
        }
    }

    /// For a while a caller is slow to connect, and its connections are reset again and again. So each step of connecting is
    /// met, also one in which nothing is sent.
    fn flapping(&mut self, link: &Link, (family, slow): (Family, Harm), span_ms: Range<u64>) {
        let (start_us, end_us) = (span_ms.start * MS, span_ms.end * MS);
        self.push(family, Trigger::At { us: start_us }, end_us - start_us, slow);
        for _ in 0..self.drawing.stream.between(3, 7) {
            let (us, (_, reset)) = (self.drawing.ms(span_ms.start, span_ms.end), self.harm(Family::Reset, link));
            self.push(Family::Reset, Trigger::At { us }, 0, reset);
        }
    }

    /// An outage of this length that begins by that time.
    pub(super) fn one_outage(&mut self, latest_us: u64, length_us: u64) {
        let (link, kinds) = (self.link(INNER_MOSTLY), *self.drawing.stream.pick(&[SILENT, LOUD]));
        let at_us = self.drawing.ms(latest_us / 20 / MS, latest_us / MS);
        self.outage(kinds, &link, at_us, length_us);
    }

    /// A silent outage of a server, and then a loud one. The second does not free a caller that is stuck since the first: the
    /// server no longer knows that connection.
    pub(super) fn two_outages(&mut self, latest_us: u64, [first_us, second_us]: [u64; 2], between_us: u64) {
        let (link, at_us) = (self.link(INNER_MOSTLY), self.drawing.ms(latest_us / 20 / MS, latest_us / MS));
        self.outage(SILENT, &link, at_us, first_us);
        self.outage(LOUD, &link, at_us + first_us + between_us, second_us);
    }

    fn outage(&mut self, kinds: &Weights, link: &Link, at_us: u64, length_us: u64) {
        let family = self.kind(kinds);
        let outage = self.add(family, link, at_us, Some(length_us));
        if self.chance(300) {
            self.at_recovery(&outage, link);
        }
    }

    /// Often the wall clock of a server jumps, which costs a run nothing. It does so after that server's last restart, since a
    /// restart would heal a program that waits for its clock. A run with few faults keeps to their number.
    pub(super) fn clock_step(&mut self) {
        if self.faults.len() == FEW_MAX || !self.chance(750) {
            return;
        }
        let (server, (_, _, mut what)) = (self.drawing.instance(), self.drawing.fault(Family::ClockStep));
        let back_us = self.faults.iter().filter(|it| stops(it, &server)).map(over_us).max().unwrap_or_default();
        let latest_ms = self.drawing.settings.duration_us / MS / 20 * 19;
        let us = self.drawing.ms((back_us / MS).min(latest_ms), latest_ms);
        if let Harm::ClockStep { host, .. } = &mut what {
            *host = server;
        }
        self.push(Family::ClockStep, Trigger::At { us }, 0, what);
    }

    fn chance(&mut self, permille: u32) -> bool {
        self.drawing.stream.chance(permille)
    }

    fn kind(&mut self, weights: &Weights) -> Family {
        let all: Vec<Family> = weights.iter().flat_map(|(family, weight)| (0..*weight).map(|_| *family)).collect();
        *self.drawing.stream.pick(&all)
    }

    /// A time at which customers still send requests.
    fn at_us(&mut self) -> u64 {
        let run_ms = self.drawing.settings.duration_us / MS;
        self.drawing.ms(run_ms / 50, run_ms / 10 * 7)
    }

    /// Now and then it is any pair, since a program may have the name of its server in its code.
    fn link(&mut self, inner_permille: u32) -> Link {
        let cast = self.drawing.cast;
        let is_inner = !cast.inner_links.is_empty() && (cast.outer_links.is_empty() || self.chance(inner_permille));
        let known = if is_inner { &cast.inner_links } else { &cast.outer_links };
        if known.is_empty() || self.chance((1_000 - inner_permille) / 2) {
            let (caller, server) = self.drawing.pair();
            return Link { caller, server };
        }
        self.drawing.stream.pick(known).clone()
    }

    fn background(&mut self) {
        let family = self.kind(BACKGROUND);
        let (us, duration_us, mut what) = self.drawing.fault(family);
        if let Harm::SlowPair { a, b, .. } = &mut what {
            Link { caller: *a, server: *b } = self.link(INNER_OFTEN);
        }
        self.push(family, Trigger::At { us }, duration_us, what);
    }

    /// A fault of a link or its server. Mostly it waits for a request or a response after that time. An outage of a given length
    /// does not, since the run must outlast it.
    fn add(&mut self, family: Family, link: &Link, at_us: u64, length_us: Option<u64>) -> Fault {
        let trigger = if length_us.is_none() && self.chance(750) {
            let nth = *self.drawing.stream.pick(&[1, 1, 2, 3, MESSAGES_MAX]);
            self.message(link, at_us, nth)
        } else {
            Trigger::At { us: at_us }
        };
        let (duration_us, what) = self.harm(family, link);
        let is_of_bus = matches!(&what, Harm::Crash { host, .. } if *host == cast::bus());
        let family = if is_of_bus && self.drawing.cast.has_bus { Family::CrashBus } else { family };
        let mut fault = Fault { id: self.id(family), family, trigger, duration_us, what };
        match (length_us, &mut fault.what) {
            // An outage that is to be silent is a power cut.
            (Some(length_us), Harm::Crash { silent, .. }) => (fault.duration_us, *silent) = (length_us, false),
            (Some(length_us), _) => fault.duration_us = length_us,
            (None, _) => fault = self.drawing.grown(fault),
        }
        self.faults.push(fault.clone());
        fault
    }

    /// A fault that meets the first steps after another: the new connection, or the start of the server.
    fn at_recovery(&mut self, before: &Fault, link: &Link) {
        let over_us = over_us(before);
        if stops(before, &link.server) && self.chance(200) {
            let (family, soon_ms) = (self.kind(RESTARTS), 1 << self.drawing.stream.between(2, 9));
            let (us, (duration_us, what)) = (over_us + self.drawing.ms(1, soon_ms), self.harm(family, link));
            return self.push(family, Trigger::At { us }, duration_us, what);
        }
        let (family, later) = (self.kind(AT_RECOVERY), self.drawing.stream.between(1, MESSAGES_MAX));
        let (duration_us, what) = self.harm(family, link);
        // These two meet the attempt to connect, before any message.
        if matches!(family, Family::Refuse | Family::Lookup) {
            return self.push(family, before.trigger.clone(), before.duration_us + duration_us, what);
        }
        let mut trigger = before.trigger.clone();
        match &mut trigger {
            Trigger::On { nth, .. } if before.duration_us == 0 => *nth += later,
            _ => trigger = self.message(link, over_us, later),
        }
        self.push(family, trigger, duration_us, what);
    }

    /// The n-th request or response on a link after that time.
    fn message(&mut self, link: &Link, after_us: u64, nth: u64) -> Trigger {
        let Link { caller, server } = link.clone();
        let (host, to) = if self.chance(500) { (caller, server) } else { (server, caller) };
        Trigger::On { host, point: Message { to, after_us }.to_string(), identity: None, nth }
    }

    /// What a kind does to a link or its server, and for how long.
    fn harm(&mut self, family: Family, link: &Link) -> (u64, Harm) {
        let (_, mut duration_us, mut what) = self.drawing.fault(family);
        let Link { caller, server } = link.clone();
        let alone = |host: &NodeName| vec![host.clone()];
        match &mut what {
            Harm::Reset { a, b }
            | Harm::Hold { a, b }
            | Harm::PacketLoss { a, b, .. }
            | Harm::HalfOpen { unaware: a, other: b } => (*a, *b) = (caller, server),
            Harm::Partition { a, b } => (*a, *b) = (alone(&caller), alone(&server)),
            Harm::PartitionOneWay { from, to } => (*from, *to) = (alone(&server), alone(&caller)),
            Harm::Lookup { host, .. } if self.drawing.cast.servers().contains(&caller) => *host = caller,
            Harm::Isolate { host }
            | Harm::Refuse { host, .. }
            | Harm::Crash { host, .. }
            | Harm::PowerCut { host, .. }
            | Harm::Pause { host }
            | Harm::Leave { host } => *host = server,
            _ => {}
        }
        // Time-outs of requests are mostly between one and five seconds.
        if matches!(family, Family::Hold | Family::Partition | Family::PartitionOneWay | Family::Pause) {
            duration_us = duration_us.max(self.drawing.ms(0, 6_000).min(self.drawing.settings.duration_us / 2));
        }
        (duration_us, what)
    }

    /// Ids count within each kind, as for all drawn faults.
    fn id(&self, family: Family) -> u32 {
        family as u32 * 100 + 1 + self.faults.iter().filter(|it| it.family == family).count() as u32
    }

    fn push(&mut self, family: Family, trigger: Trigger, duration_us: u64, what: Harm) {
        self.faults.push(Fault { id: self.id(family), family, trigger, duration_us, what });
    }
}

/// The earliest time at which a fault is over.
pub(super) fn over_us(fault: &Fault) -> u64 {
    points::earliest_us(&fault.trigger) + fault.duration_us
}

/// Whether a fault ends the program of this server.
pub(super) fn stops(fault: &Fault, server: &NodeName) -> bool {
    fault.what.takes_down(server) || matches!(&fault.what, Harm::Leave { host } if host == server)
}
