//! Draws targeted faults: at a link that carries traffic, at a message in flight, or at the recovery from the previous fault.

use std::ops::Range;

use dacapo_core::NodeName;
use dacapo_harness::{
    Family, Fault, Harm, Trigger,
    basics::cast,
    plans::fault::points::{self, Message},
};

use super::{MS, drawing::Drawing, hosts::Link};

/// Kinds of faults, each with its relative weight in a draw.
type Weights = [(Family, u64)];

const LINK_FAULTS: &Weights = &[
    (Family::Reset, 5),
    (Family::Hold, 4),
    (Family::HalfOpen, 2),
    (Family::Partition, 2),
    (Family::PartitionOneWay, 1),
    (Family::Pause, 2),
    (Family::PacketLoss, 1),
];

const RESTARTS: &Weights = &[(Family::CrashInstance, 3), (Family::PowerCut, 2), (Family::GracefulRestart, 1)];

/// Outages that callers are not notified of.
const SILENT: &Weights =
    &[(Family::PowerCut, 3), (Family::Partition, 3), (Family::Isolate, 1), (Family::HalfOpen, 1), (Family::Pause, 1)];

/// Outages that close connections, and refuse new ones.
const LOUD: &Weights = &[(Family::CrashInstance, 1), (Family::GracefulRestart, 1)];

/// Faults that hit a caller while it reconnects.
const AT_RECOVERY: &Weights =
    &[(Family::Reset, 4), (Family::Hold, 2), (Family::HalfOpen, 1), (Family::Refuse, 2), (Family::Lookup, 1)];

/// Faults that change the timing of a run, and break no connection.
const BACKGROUND: &Weights = &[
    (Family::SlowPair, 3),
    (Family::Delay, 2),
    (Family::SlowDisk, 1),
    (Family::ClockStep, 1),
    (Family::ClockOffset, 1),
    (Family::ClockDrift, 1),
];

/// The maximum number of faults in a run with few faults.
const FEW_MAX: usize = 3;

/// A request is a few messages in a row, such as the statements of a transaction. So is a handshake.
const MESSAGES_MAX: u64 = 4;

/// How many of 1,000 drawn links are between two servers. A fault that tests time-outs is mostly wasted on a client.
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

    /// Adds one to three faults, of which the first is a restart.
    pub(super) fn add_few(&mut self) {
        let (mut link, family, at_us) = (self.link(INNER_OFTEN), self.draw_kind(RESTARTS), self.at_us());
        // Sometimes restart the caller instead. It is a program too, and may have a disk of its own.
        if self.drawing.cast.servers().contains(&link.caller) && self.chance(350) {
            link = Link { caller: link.server, server: link.caller };
        }
        let first = self.add(family, &link, at_us, None);
        self.faults.extend(self.drawing.aimed_copy(&first).filter(|_| self.drawing.stream.chance(700)));
        if self.chance(600) {
            self.add_at_recovery(&first, &link);
        }
        if self.faults.len() < FEW_MAX && self.chance(500) {
            self.add_background();
        }
    }

    /// Adds `count` link faults, each often followed by a fault during its recovery. Often a link flaps before them.
    pub(super) fn add_link_faults(&mut self, count: u64) {
        let (run_ms, flaps) = (self.drawing.settings.duration_us / MS, self.chance(700));
        // They begin after the flapping, because a held link would have no connection to reset.
        let first_ms = if flaps { run_ms * 4 / 10 } else { run_ms / 50 };
        if flaps {
            let (link, middle_ms) = (self.link(INNER_MOSTLY), first_ms / 2);
            let Link { caller: a, server: b } = link.clone();
            if self.drawing.cast.servers().contains(&a) {
                let slow = Harm::Lookup { host: a.clone(), extra_us: self.drawing.ms(50, 400), fails: false };
                self.add_flapping(&link, (Family::Lookup, slow), run_ms / 50..middle_ms);
            }
            let slow = Harm::SlowPair { a, b, extra_us: self.drawing.ms(30, 200) };
            self.add_flapping(&link, (Family::SlowPair, slow), middle_ms..first_ms);
        }
        for _ in 0..count {
            let (link, family) = (self.link(INNER_OFTEN), self.draw_kind(LINK_FAULTS));
            let at_us = self.drawing.ms(first_ms, run_ms / 10 * 7);
            let fault = self.add(family, &link, at_us, None);
            if self.chance(500) {
                self.add_at_recovery(&fault, &link);
            }
        }
        if self.chance(500) {
            self.add_background();
        }
    }

    /// For a while, makes a caller slow to connect and resets its connections again and again. So each step of connecting is
    /// hit, even one in which nothing is sent.
    fn add_flapping(&mut self, link: &Link, (family, slow): (Family, Harm), span_ms: Range<u64>) {
        let (start_us, end_us) = (span_ms.start * MS, span_ms.end * MS);
        self.push(family, Trigger::At { us: start_us }, end_us - start_us, slow);
        for _ in 0..self.drawing.stream.between(3, 7) {
            let us = self.drawing.ms(span_ms.start, span_ms.end);
            let (_, reset) = self.harm(Family::Reset, link);
            self.push(Family::Reset, Trigger::At { us }, 0, reset);
        }
    }

    /// Adds an outage of `length_us` that begins by `latest_us`.
    pub(super) fn one_outage(&mut self, latest_us: u64, length_us: u64) {
        let (link, kinds) = (self.link(INNER_MOSTLY), *self.drawing.stream.pick(&[SILENT, LOUD]));
        let at_us = self.drawing.ms(latest_us / 20 / MS, latest_us / MS);
        self.outage(kinds, &link, at_us, length_us);
    }

    /// Adds a silent outage of a server, then a loud one. The second does not free a caller that is stuck since the first: the
    /// server no longer knows that connection.
    pub(super) fn two_outages(&mut self, latest_us: u64, [first_us, second_us]: [u64; 2], between_us: u64) {
        let (link, at_us) = (self.link(INNER_MOSTLY), self.drawing.ms(latest_us / 20 / MS, latest_us / MS));
        self.outage(SILENT, &link, at_us, first_us);
        self.outage(LOUD, &link, at_us + first_us + between_us, second_us);
    }

    fn outage(&mut self, kinds: &Weights, link: &Link, at_us: u64, length_us: u64) {
        let family = self.draw_kind(kinds);
        let outage = self.add(family, link, at_us, Some(length_us));
        if self.chance(300) {
            self.add_at_recovery(&outage, link);
        }
    }

    /// Often adds a jump of a server's wall clock, which takes no time. It comes after that server's last restart, since a
    /// restart would heal a program that waits for its clock. A run with few faults stays within `FEW_MAX`.
    pub(super) fn clock_step(&mut self) {
        if self.faults.len() == FEW_MAX || !self.chance(750) {
            return;
        }
        let server = self.drawing.instance();
        let (_, _, mut what) = self.drawing.fault(Family::ClockStep);
        let back_us = self.faults.iter().filter(|it| stops(it, &server)).map(end_us).max().unwrap_or_default();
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

    fn draw_kind(&mut self, weights: &Weights) -> Family {
        let all: Vec<Family> = weights.iter().flat_map(|(family, weight)| (0..*weight).map(|_| *family)).collect();
        *self.drawing.stream.pick(&all)
    }

    /// A time at which customers still send requests.
    fn at_us(&mut self) -> u64 {
        let run_ms = self.drawing.settings.duration_us / MS;
        self.drawing.ms(run_ms / 50, run_ms / 10 * 7)
    }

    /// Draws a link. Occasionally it is any pair of hosts, since a program may have the name of its server in its code.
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

    fn add_background(&mut self) {
        let family = self.draw_kind(BACKGROUND);
        let (us, duration_us, mut what) = self.drawing.fault(family);
        if let Harm::SlowPair { a, b, .. } = &mut what {
            Link { caller: *a, server: *b } = self.link(INNER_OFTEN);
        }
        self.push(family, Trigger::At { us }, duration_us, what);
    }

    /// Adds a fault of a link or its server. Usually it waits for a request or a response after `at_us`. An outage of a given
    /// length does not, since the run must outlast it.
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
            // A crash of a given length is loud. Silent outages are drawn as power cuts instead.
            (Some(length_us), Harm::Crash { silent, .. }) => (fault.duration_us, *silent) = (length_us, false),
            (Some(length_us), _) => fault.duration_us = length_us,
            (None, _) => fault = self.drawing.lengthened(fault),
        }
        self.faults.push(fault.clone());
        fault
    }

    /// Adds a fault that hits the first steps of the recovery from `previous`: the new connection, or the start of the server.
    fn add_at_recovery(&mut self, previous: &Fault, link: &Link) {
        let over_us = end_us(previous);
        if stops(previous, &link.server) && self.chance(200) {
            let family = self.draw_kind(RESTARTS);
            let soon_ms = 1 << self.drawing.stream.between(2, 9);
            let us = over_us + self.drawing.ms(1, soon_ms);
            let (duration_us, what) = self.harm(family, link);
            return self.push(family, Trigger::At { us }, duration_us, what);
        }
        let (family, later) = (self.draw_kind(AT_RECOVERY), self.drawing.stream.between(1, MESSAGES_MAX));
        let (duration_us, what) = self.harm(family, link);
        // These two hit the attempt to connect, before any message.
        if matches!(family, Family::Refuse | Family::Lookup) {
            return self.push(family, previous.trigger.clone(), previous.duration_us + duration_us, what);
        }
        let mut trigger = previous.trigger.clone();
        // After an instant fault at a message, the count of messages goes on. Otherwise it begins when `previous` is over.
        match &mut trigger {
            Trigger::On { nth, .. } if previous.duration_us == 0 => *nth += later,
            _ => trigger = self.message(link, over_us, later),
        }
        self.push(family, trigger, duration_us, what);
    }

    /// A trigger at the `nth` request or response on a link after `after_us`.
    fn message(&mut self, link: &Link, after_us: u64, nth: u64) -> Trigger {
        let Link { caller, server } = link.clone();
        let (host, to) = if self.chance(500) { (caller, server) } else { (server, caller) };
        Trigger::On { host, point: Message { to, after_us }.to_string(), identity: None, nth }
    }

    /// Draws the duration and the effect of a fault of this kind, aimed at a link or its server.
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
pub(super) fn end_us(fault: &Fault) -> u64 {
    points::earliest_us(&fault.trigger) + fault.duration_us
}

/// Whether a fault ends the program of this server.
pub(super) fn stops(fault: &Fault, server: &NodeName) -> bool {
    fault.what.takes_down(server) || matches!(&fault.what, Harm::Leave { host } if host == server)
}
