//! Tells the library that is preloaded into a program how the simulated Linux behaves. Also triggers the faults that wait
//! for particular system calls of the program.

use std::io;

use dacapo_core::{
    digest::digest_of,
    hooks::{self, Identity},
};
use dacapo_harness::{Trigger, plans::plan::Linux};
use dacapo_preload::{
    linux::{Point, Rules},
    shared_page::ORIGIN_NS,
};

use super::{Run, SECOND_NS, US_NS};
use crate::swarm::POINTS;

/// The least that the monotonic clock shows when a machine starts its programs after a reboot.
pub(super) const BOOT_NS: i64 = 5 * SECOND_NS as i64;

/// The reboots of a host's machine.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Reboots {
    count: u64,
    uptime_lost_ns: i64,
}

impl Run<'_> {
    /// The rules for the next incarnation of host `n`.
    pub(super) fn rules(&self, n: usize) -> Rules {
        let mut rules = Rules::default();
        let Some(spec) = self.specs.get(n) else { return rules };
        let user = spec.user.filter(|_| !self.preparing.is_compiling);
        rules.has_terminal = spec.is_client;
        // In an image, a program without a user of its own has the user id and group id of root.
        rules.user = user.or(spec.root.as_ref().map(|_| [0; 2]));
        rules.has_quirks = self.request.has_quirks();
        rules.clock_moves = true;
        rules.extra_hosts = spec.extra_hosts.len();
        rules.hides_time_zone = spec.root.is_none();
        rules.stamps_mapped_files = self.branching.whole.is_some();
        if !rules.has_quirks {
            return rules;
        }
        let unvaried = Linux::default();
        let linux = self.details.linux.as_ref().unwrap_or(&unvaried);
        rules.has_strict_folders = self.details.strict_folders;
        rules.says_variations = linux.is_recorded();
        rules.switch_every = linux.switch_every;
        rules.switch_ns = u64::from(linux.switch_us) * US_NS;
        rules.file_call_ns = u64::from(linux.file_call_us) * US_NS;
        rules.short_permille = linux.pieces_permille;
        rules.seed = digest_of(self.request.plan.seed, &("linux", &spec.machine));
        rules.reboots = self.hosts[n].reboots.count;
        rules.uptime_lost_ns = self.hosts[n].reboots.uptime_lost_ns;
        rules
    }

    /// Gives a machine a new boot id, and sets its monotonic clock back to `uptime_ns`.
    pub(super) fn reboot(&mut self, machine: &str, uptime_ns: i64) {
        let now_us = self.plan_us();
        for (host, _) in self.hosts.iter_mut().zip(self.specs).filter(|(_, spec)| spec.machine == machine) {
            let ahead_ns = self.faults.clocks(&host.name, now_us).monotonic_us * US_NS as i64;
            let shown_ns = (ORIGIN_NS + self.now_ns) as i64 + ahead_ns;
            host.reboots = Reboots { count: host.reboots.count + 1, uptime_lost_ns: shown_ns - uptime_ns };
        }
    }

    /// Before a host's turn, tells it after how many calls of each kind it must stop, because a fault waits there.
    pub(super) fn set_stop_points(&self, n: usize) {
        let Some(process) = self.hosts[n].process.as_ref().filter(|_| self.watches_calls()) else { return };
        for (point, reached) in Point::ALL.into_iter().zip(self.hosts[n].reached) {
            let remaining = self.request.plan.faults.iter().filter_map(|fault| match &fault.trigger {
                Trigger::On { host, point: name, nth, .. }
                    if *host == self.names[n] && name == POINTS[point as usize] =>
                {
                    nth.checked_sub(reached).filter(|remaining| *remaining > 0)
                }
                _ => None,
            });
            // In a trial, each write, sync and rename of a program is a *moment*, at which a crash can be aimed.
            let is_moment = self.stops_at_moments() && n < self.specs.len() && POINTS[point as usize] != "call";
            // 0 means that it never stops there.
            process.page.life().stops_at(point, if is_moment { 1 } else { remaining.min().unwrap_or(0) });
        }
    }

    /// After a host's turn, begins the faults that waited for the calls that it has made.
    pub(super) fn trigger_at_calls(&mut self, n: usize) -> io::Result<()> {
        let Some(process) = self.hosts[n].process.as_ref().filter(|_| self.watches_calls()) else { return Ok(()) };
        let (life, now_us) = (process.page.life(), self.plan_us());
        let mut begun = Vec::new();
        // Clear each stop, and take how often its point was reached in this turn.
        let reached = Point::ALL.map(|point| {
            life.stops_at(point, 0);
            life.take_reached(point)
        });
        for ((name, times), sum) in POINTS.into_iter().zip(reached).zip(&mut self.hosts[n].reached) {
            *sum += times;
            let point = hooks::Point { name, identity: Identity::Sequence(*sum) };
            begun.extend(self.faults.reach_times(&self.names[n], point, times, now_us));
        }
        let cause = self.probe.as_ref().and_then(|probe| probe.journal.last_event(n));
        // Report each call of this turn with its number among all of its kind.
        for ((name, times), sum) in POINTS.into_iter().zip(reached).zip(self.hosts[n].reached) {
            (sum - times + 1..=sum).try_for_each(|nth| self.report_moment(n, name, nth, cause))?;
        }
        self.begin_aimed(begun)
    }

    fn watches_calls(&self) -> bool {
        if self.request.is_test_run() {
            return self.is_trying();
        }
        self.origin_ns.is_some() && self.faults.waits_for_points()
    }
}
