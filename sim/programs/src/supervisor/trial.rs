//! Runs a recorded test or one of its trials: forwards the test's `localhost` ports, and tracks the request under test
//! (the *tried* request). A *moment* is a point in that request's handling at which a trial can inject a fault.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use dacapo_core::{
    hooks::{self, Identity},
    trace::{InProgram, What},
};
use dacapo_harness::basics::{cast::simulator::simulator, intern::intern};
use dacapo_preload::shared_page::{ControlMessage, SHORT};

use super::{Run, host, process::Code};
use crate::{
    customers::Player,
    observe::access_set::EventId,
    run_request::{Ending, Line, Packet, Task},
    script::{ANSWER, IDLE, MESSAGE, Moment, Script, Stage},
};

/// At most this many moments of one request are reported.
pub(super) const MOMENTS_MAX: usize = 2_000;

/// What the tried request has done so far.
#[derive(Debug, Default)]
pub(super) struct TrialProgress {
    stage: Option<Stage>,
    /// The hosts that the request has reached, directly or through others.
    reached: BTreeSet<usize>,
    /// How many messages were sent since the request began, by `[sender, receiver]`.
    messages: BTreeMap<[usize; 2], u64>,
    /// The points that hosts have reached in this turn, as (host, name of the point, its occurrence number, causing event).
    pending_points: Vec<(usize, &'static str, u64, Option<EventId>)>,
    reported: usize,
    /// The moments are reported at the end of the run, together with the accesses.
    pub(super) is_traced: bool,
}

impl Run<'_> {
    pub(super) fn start_player(&mut self, script: Script) -> io::Result<()> {
        let trial = self.details.trial.clone().unwrap_or_default();
        let (route, is_race, untested) = (trial.route.clone(), trial.kind().is_race(), trial.untested.clone());
        self.record(&simulator(), What::Program(InProgram::Trial { route, is_race, untested }))?;
        let player = Player::of(self.request, trial);
        self.launch(self.customers(), Code::Function(Vec::new(), Box::new(move || player.run(script))))
    }

    /// Ends the run when its script has finished, or its test takes too long.
    pub(super) fn end_if_finished_or_late(&mut self) {
        let is_late = self.now_ns >= self.until_ns;
        let is_played = self.hosts[self.customers()].process.is_none();
        if is_played && self.watches_idle_programs() {
            return;
        }
        match self.request.task {
            Task::Play(_) if is_played => self.end(Ending::Done),
            Task::Record if is_late => {
                self.end(Ending::TestFailed("it still runs after two simulated hours".to_owned()));
            }
            _ if is_late => {
                self.end(Ending::BeyondLimits("the trial takes too long; use a test that waits less".to_owned()));
            }
            _ => {}
        }
    }

    /// Redirects the test's connection to `localhost` to the service that publishes the port, or else to one that listens on it.
    pub(super) fn forward_localhost(&self, n: usize, notice: &mut ControlMessage) {
        let listens =
            |n: usize, is_own| self.network.ports(n).any(|(port, is_open)| port == notice.port && (is_open || is_own));
        let is_test = self.specs.get(n).is_some_and(|it| it.is_test);
        let is_localhost = matches!(notice.address >> 24, 0 | 127);
        if !is_test || !is_localhost || listens(n, true) {
            return;
        }
        let published = |n: usize| Some((n, self.specs[n].port_behind(notice.port as u16)?.into()));
        let listening = |n: usize| listens(n, false).then_some((n, notice.port));
        // The services are the hosts before the test. `SHORT` is the address family IPv4.
        if let Some((to, port)) = (0..n).find_map(published).or_else(|| (0..n).find_map(listening)) {
            (notice.address, notice.port, notice.families) = (host::address(to), port, SHORT);
        }
    }

    pub(super) fn reach_stage(&mut self, stage: Stage) {
        self.tried.stage = Some(stage);
        if stage == Stage::Sent {
            self.network.sent.get_or_insert_default();
        } else {
            let point = if stage == Stage::Answered { ANSWER } else { IDLE };
            self.tried.pending_points.extend((0..self.specs.len()).map(|n| (n, point, 1, None)));
        }
    }

    /// Whether the calls of programs count as moments of the tried request.
    pub(super) fn is_trying(&self) -> bool {
        matches!(self.tried.stage, Some(Stage::Sent | Stage::Answered))
    }

    /// Whether a turn ends at each moment. With a probe this holds in every run, so a trial equals its baseline up to its crash.
    pub(super) fn stops_at_moments(&self) -> bool {
        self.reports_moments() || (self.is_trying() && self.probe.is_some())
    }

    /// Whether each moment is reported, as it is in a baseline.
    fn reports_moments(&self) -> bool {
        self.is_trying() && self.request.plan.faults.is_empty() && self.tried.reported < MOMENTS_MAX
    }

    /// Tracks which hosts the request reaches. A message between two programs is a moment of its sender.
    pub(super) fn count_message(&mut self, packet: &Packet, cause: Option<EventId>) {
        let (from, to) = (packet.hosts[packet.way], packet.hosts[1 - packet.way]);
        let (is_from_program, is_to_program) = (from < self.specs.len(), to < self.specs.len());
        if !self.is_trying() || packet.bytes.is_empty() || from == to || !is_to_program {
            return;
        }
        if !is_from_program || self.tried.reached.contains(&from) {
            self.tried.reached.insert(to);
        }
        if is_from_program {
            let nth = *self.tried.messages.entry([from, to]).and_modify(|nth| *nth += 1).or_insert(1);
            self.tried.pending_points.push((from, intern(&format!("{MESSAGE}{}", self.names[to])), nth, cause));
        }
    }

    pub(super) fn report_moment(&mut self, n: usize, point: &str, nth: u64, cause: Option<EventId>) -> io::Result<()> {
        if !self.reports_moments() || point == ANSWER {
            return Ok(());
        }
        let is_late = self.tried.stage != Some(Stage::Sent);
        let moment = Moment { host: self.names[n].clone(), point: point.to_owned(), nth, is_late };
        if let Some(probe) = self.probe.as_mut().filter(|_| self.tried.is_traced) {
            probe.journal.add_moment(n, moment, cause);
        } else if self.tried.reached.contains(&n) {
            self.tried.reported += 1;
            self.report(&Line::Moment(moment))?;
        }
        Ok(())
    }

    /// After a turn, begins any fault that waits for a message of that turn, or for a stage of the request.
    pub(super) fn trigger_in_trial(&mut self) -> io::Result<()> {
        for (n, name, nth, cause) in std::mem::take(&mut self.tried.pending_points) {
            self.report_moment(n, name, nth, cause)?;
            let (point, now_us) = (hooks::Point { name, identity: Identity::Sequence(nth) }, self.plan_us());
            let begun = self.faults.reach_times(&self.names[n], point, 1, now_us);
            self.begin_aimed(begun)?;
        }
        Ok(())
    }
}
