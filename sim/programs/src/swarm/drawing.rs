//! Draws one fault of a given kind, at a random time and between random hosts.

use dacapo_core::{NodeName, ServiceName};
use dacapo_harness::{
    Family, Fault, Harm, Settings, Trigger,
    basics::{cast, draw::Stream},
};

use super::{MS, POINTS, USUAL_RUN_US, hosts::FaultTargets, is_outage};

/// How many of 1,000 crashes, pauses and wrong clocks hit a client. Few do, because the servers are under test.
const CLIENT_PERMILLE: u32 = 100;

/// Added to the id of a fault to get the id of its copy that is triggered by a system call.
pub(super) const AIMED_ID: u32 = 50;

pub(super) struct Drawing<'a> {
    pub(super) stream: Stream,
    pub(super) cast: &'a FaultTargets,
    pub(super) settings: &'a Settings,
}

impl Drawing<'_> {
    /// Any time but the very beginning and end.
    pub(super) fn at_us(&mut self) -> u64 {
        let duration_us = self.settings.duration_us;
        self.stream.between(duration_us / 50, duration_us / 10 * 9) / MS * MS
    }

    pub(super) fn ms(&mut self, low: u64, high: u64) -> u64 {
        self.stream.between(low, high) * MS
    }

    pub(super) fn instance(&mut self) -> NodeName {
        self.stream.pick(&self.cast.servers()).clone()
    }

    fn instance_or_client(&mut self) -> NodeName {
        if !self.cast.clients.is_empty() && self.stream.chance(CLIENT_PERMILLE) {
            return self.stream.pick(&self.cast.clients).clone();
        }
        self.instance()
    }

    fn service(&mut self) -> (ServiceName, usize) {
        self.stream.pick(&self.cast.programs.services).clone()
    }

    /// Two hosts that may talk to each other: two programs, or a customer and a program.
    pub(super) fn pair(&mut self) -> (NodeName, NodeName) {
        let b = self.instance();
        let others: Vec<NodeName> = self.cast.servers().into_iter().filter(|other| *other != b).collect();
        let a = if others.is_empty() || self.stream.chance(400) {
            self.stream.pick(&self.cast.callers).clone()
        } else {
            self.stream.pick(&others).clone()
        };
        (a, b)
    }

    fn sides(&mut self) -> (Vec<NodeName>, Vec<NodeName>) {
        let (mut a, mut b) = (Vec::new(), Vec::new());
        for host in self.cast.servers().into_iter().chain(self.cast.callers.clone()) {
            if self.stream.chance(500) { a.push(host) } else { b.push(host) }
        }
        if a.is_empty() {
            a.extend(b.pop());
        }
        if b.is_empty() {
            b.extend(a.pop());
        }
        (a, b)
    }

    /// Often returns a copy of a kill or power cut that waits for a system call. The original stays, as that call may never come.
    pub(super) fn aimed_copy(&mut self, fault: &Fault) -> Option<Fault> {
        let (Harm::Crash { host, .. } | Harm::PowerCut { host, .. }) = &fault.what else { return None };
        let [call, write, sync, rename] = POINTS;
        let point = *self.stream.pick(&[write, write, sync, rename, call]);
        // The number of calls in a run is unknown, so each order of magnitude is equally likely.
        let per_second = if point == call { 1_000 } else { 20 };
        let bits = (self.settings.duration_us / (1_000 * MS) * per_second).max(16).ilog2();
        let most = 1 << self.stream.between(2, bits.into());
        let (point, nth) = (point.to_owned(), self.stream.between(1, most));
        let trigger = Trigger::On { host: host.clone(), point, identity: None, nth };
        self.stream.chance(700).then(|| Fault { id: fault.id + AIMED_ID, trigger, ..fault.clone() })
    }

    /// Some outages of a long run last for up to a quarter of it, so that default time-outs and fail-overs are reached.
    pub(super) fn lengthened(&mut self, mut fault: Fault) -> Fault {
        let is_restart = matches!(fault.what, Harm::Leave { .. });
        let may_grow = is_outage(&fault.what) && !is_restart && self.settings.duration_us > USUAL_RUN_US;
        if may_grow && self.stream.chance(500) {
            let (least_ms, most_ms) = (fault.duration_us / MS, self.settings.duration_us / 4 / MS);
            fault.duration_us = self.ms(least_ms, most_ms.max(least_ms));
        }
        fault
    }

    /// Draws a fault of this kind. Returns its start time, its duration (both in microseconds), and its effect.
    pub(super) fn fault(&mut self, family: Family) -> (u64, u64, Harm) {
        let at = self.at_us();
        match family {
            Family::Delay => (at, self.ms(200, 3_000), Harm::Delay { extra_us: self.ms(1, 100) }),
            Family::SlowPair => {
                let (a, b) = self.pair();
                (0, self.settings.duration_us, Harm::SlowPair { a, b, extra_us: self.ms(5, 100) })
            }
            Family::Partition => {
                let (a, b) = self.sides();
                (at, self.ms(200, 2_000), Harm::Partition { a, b })
            }
            Family::PartitionOneWay => {
                let (from, to) = self.sides();
                (at, self.ms(200, 2_000), Harm::PartitionOneWay { from, to })
            }
            Family::Hold => {
                let (a, b) = self.pair();
                (at, self.ms(50, 1_500), Harm::Hold { a, b })
            }
            Family::Reset => {
                let (a, b) = self.pair();
                (at, 0, Harm::Reset { a, b })
            }
            Family::HalfOpen => {
                let (unaware, other) = self.pair();
                (at, self.ms(200, 3_000), Harm::HalfOpen { unaware, other })
            }
            Family::Refuse => {
                let (host, hang) = (self.instance(), self.stream.chance(500));
                (at, self.ms(200, 2_000), Harm::Refuse { host, hang })
            }
            Family::CrashInstance => {
                let (host, silent) = (self.instance_or_client(), self.stream.chance(500));
                (at, self.ms(1, 3_000), Harm::Crash { host, silent })
            }
            Family::CrashBus => {
                (at, self.ms(1, 3_000), Harm::Crash { host: cast::bus(), silent: self.stream.chance(500) })
            }
            Family::CrashLoop => {
                let (host, down_us, up_us) = (self.instance(), self.ms(20, 400), self.ms(20, 600));
                (at, self.ms(500, 2_500), Harm::CrashLoop { host, down_us, up_us })
            }
            Family::CrashSeveral => {
                let hosts = self.cast.servers();
                (at, self.ms(1, 1_500), Harm::CrashSeveral { hosts, silent: self.stream.chance(500) })
            }
            Family::Pause => (at, self.ms(100, 3_000), Harm::Pause { host: self.instance_or_client() }),
            Family::GracefulRestart => (at, self.ms(50, 800), Harm::Leave { host: self.instance() }),
            Family::RollingRestart => {
                let ((service, instances), each_us) = (self.service(), self.ms(100, 800));
                let hosts: Vec<NodeName> = (0..instances).map(|n| cast::instance(&service, n)).collect();
                (at, each_us * hosts.len() as u64, Harm::RollingRestart { hosts, each_us })
            }
            Family::ClockOffset => {
                let size = self.ms(11, 288_000) as i64;
                let offset_us = if self.stream.chance(500) { size } else { -size };
                (at, self.ms(200, 6_000), Harm::ClockOffset { host: self.instance_or_client(), offset_us })
            }
            Family::ClockDrift => {
                let size = self.stream.between(100, 100_000) as i64;
                let ppm = if self.stream.chance(500) { size } else { -size };
                (at, self.ms(500, 6_000), Harm::ClockDrift { host: self.instance(), ppm })
            }
            Family::ClockStep => {
                let size = self.ms(11, 288_000) as i64;
                let wall_us = if self.stream.chance(500) { size } else { -size };
                // Linux never steps the monotonic clock.
                (at, 0, Harm::ClockStep { host: self.instance_or_client(), wall_us, monotonic_us: 0 })
            }
            Family::PacketLoss => {
                let ((a, b), share_permille) = (self.pair(), self.stream.between(20, 300) as u32);
                (at, self.ms(200, 3_000), Harm::PacketLoss { a, b, share_permille })
            }
            Family::PowerCut | Family::SectorNoise | Family::UnorderedNames => {
                let host = self.instance();
                let what =
                    Harm::PowerCut { host, written_permille: 375, torn_permille: 250, entries_lost_permille: 500 };
                (at, self.ms(1, 1_500), what)
            }
            Family::SlowDisk => {
                let (write_us, sync_us) = (self.stream.between(0, 400), self.ms(0, 30));
                let (stalls_permille, stall_us) = (self.stream.between(0, 100) as u32, self.ms(50, 500));
                (at, self.ms(200, 3_000), Harm::SlowDisk { write_us, sync_us, stalls_permille, stall_us })
            }
            Family::DiskFull => {
                (at, self.ms(200, 2_000), Harm::DiskFull { room_bytes: self.stream.between(0, 32) * 1_024 })
            }
            Family::FsyncFails => {
                (at, self.ms(50, 1_000), Harm::FsyncFails { share_permille: *self.stream.pick(&[20, 200, 1_000]) })
            }
            Family::ReadError => {
                (at, self.ms(300, 3_000), Harm::ReadError { share_permille: *self.stream.pick(&[5, 50, 300]) })
            }
            Family::Lookup => {
                let (host, extra_us, fails) = (self.instance(), self.ms(50, 3_000), self.stream.chance(500));
                (at, self.ms(200, 3_000), Harm::Lookup { host, extra_us, fails })
            }
            Family::Isolate => (at, self.ms(200, 2_000), Harm::Isolate { host: self.instance() }),
            _ => unreachable!("programs can meet {family}, so it needs an arm in `Drawing::fault`"),
        }
    }
}
