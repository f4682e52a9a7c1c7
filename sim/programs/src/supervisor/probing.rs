//! Feeds packets and calls to the [`Probe`] of a trial's run, and reports its results to the engine at the end.
//! The probe works out which data each request accesses, and at which moments a trial could interrupt the request.

use std::io;

use dacapo_harness::Harm;
use dacapo_preload::observed::steps::{ReportedCalls, StepCall, StepKind};

use super::{Run, trial::MOMENTS_MAX};
use crate::{
    observe::{
        access_set::{EventId, Probe, Program, QUIET_NS, Race, Sieve},
        protocols::conversation::Pipelines,
    },
    run_request::{Bytecode, Ending, Line, Packet, ProbeReport, Task},
    script::{Move, Part},
    system::HostSpec,
};

/// The index in `Part::Tried` of the second request of a race.
const RIVAL: usize = 1;

impl Run<'_> {
    /// Gives the run of a trial its probe, before any program starts. The run that only compiles bytecode needs none.
    pub(super) fn begin_probe(&mut self) {
        let plays_script = matches!(self.request.task, Task::Play(_));
        let only_compiles = matches!(self.request.bytecode, Bytecode::Collect(_));
        let Some(trial) = self.details.trial.as_ref().filter(|_| plays_script && !only_compiles) else { return };
        let program = |spec: &HostSpec| Program {
            name: spec.name.clone(),
            service: spec.service.clone(),
            is_provider: !spec.network.public_names.is_empty(),
            is_server: spec.is_bus,
        };
        let probe = self.probe.insert(Probe::new(self.specs.iter().map(program).collect(), true));
        if trial.pipelines_end_at_sync {
            probe.pipelines = Pipelines::EndAtSync;
        }
        self.network.sent.get_or_insert_default();
        // A trunk is the beginning that several runs share. It reads everything, since any of its branches may need that.
        let is_trunk = self.branching.whole.is_some();
        if !is_trunk {
            self.configure_probe();
        }
    }

    /// Configures the probe for what the script needs.
    pub(super) fn configure_probe(&mut self) {
        let (Task::Play(script), Some(probe)) = (&self.request.task, &mut self.probe) else { return };
        self.tried.is_traced = script.0.iter().any(|step| matches!(step, Move::Trace));
        self.aim_state = super::aim_state::AimState::of(script);
        let is_race = |step: &Move| matches!(step, Move::Meet(_) | Move::Together([(Part::Tried(_), _), _], _));
        probe.race = script.0.iter().any(is_race).then(Race::default);
        let leaps = script.0.iter().any(|step| matches!(step, Move::Pass(_)));
        probe.journal.keeps_periodic = script.0.iter().any(|step| matches!(step, Move::KeepHabits));
        probe.journal.keeps_stacks = script.0.iter().any(|step| matches!(step, Move::ReadStacks));
        probe.reads_all = leaps || self.tried.is_traced || self.aim_state.is_some();
        for process in self.hosts.iter().filter_map(|host| host.process.as_ref()) {
            process.page.life().report_steps(ReportedCalls::Nothing);
        }
    }

    /// The probe, with its clock set to the current time.
    pub(super) fn probe(&mut self) -> Option<&mut Probe> {
        let probe = self.probe.as_mut()?;
        probe.journal.now_ns = self.now_ns;
        Some(probe)
    }

    pub(super) fn race(&mut self) -> Option<&mut Race> {
        self.probe.as_mut()?.race.as_mut()
    }

    /// Tells the race that one of its two requests is sent, and makes all hosts but providers report their requests.
    fn racer_is_sent(&mut self) {
        let Some(Probe { race: Some(race), journal, .. }) = &mut self.probe else { return };
        race.on_racer_sent();
        let own = self.hosts.iter().zip(&journal.programs).filter(|(_, program)| !program.is_provider);
        for process in own.filter_map(|(host, _)| host.process.as_ref()) {
            process.page.life().report_requests();
        }
    }

    /// Before a host's turn, sets which of its calls it must report to the probe.
    pub(super) fn set_step_reporting(&self, n: usize) {
        let Some(Probe { journal, reads_all: true, .. }) = &self.probe else { return };
        let Some((program, process)) = journal.programs.get(n).zip(self.hosts[n].process.as_ref()) else { return };
        // A server that customers call directly (a *front*) is an application all the same.
        let is_only_server = program.is_server && !journal.fronts.contains(&n);
        process.page.life().report_steps(if program.is_provider || is_only_server {
            ReportedCalls::Nothing
        } else if journal.counts_steps() {
            ReportedCalls::Steps
        } else {
            ReportedCalls::Files
        });
    }

    pub(super) fn probe_call(&mut self, n: usize, bytes: &[u8]) -> io::Result<()> {
        let Some(call) = StepCall::decode(bytes) else { return Ok(()) };
        if let Some(watch) = &mut self.second_start {
            watch.observe_call(n, &call);
        }
        let Some(probe) = self.probe() else { return Ok(()) };
        if call.kind == StepKind::Held {
            return self.on_thread_held(n, call.thread);
        }
        if let Some(race) = &mut probe.race {
            race.on_call(n, &call);
        }
        if !call.kind.is_of_request() {
            probe.on_file_call(n, &call);
        }
        Ok(())
    }

    /// Returns the event that the packet belongs to.
    pub(super) fn probe_packet(&mut self, packet: &Packet) -> io::Result<Option<EventId>> {
        let event = self.probe().and_then(|probe| probe.on_packet(packet));
        self.track_packet_in_wait(packet);
        self.aim_at_packet(packet, event)?;
        Ok(event)
    }

    pub(super) fn on_request_sent(&mut self, part: Part, id: u32) {
        if let Some(probe) = self.probe() {
            probe.journal.begin_request(part, id);
        }
        if matches!(part, Part::Tried(_)) {
            self.racer_is_sent();
        }
        self.leaps.end();
        self.aim_at_request(part);
        self.switch_lockstep(part);
    }

    pub(super) fn on_request_answered(&mut self, part: Part, id: u32) {
        if let Some(probe) = self.probe() {
            probe.journal.end_request(part);
        }
        if let (Some(race), Part::Tried(place)) = (self.race(), part) {
            race.on_racer_answered(place == RIVAL);
            self.hand_over_locks(false);
        }
        if part == Part::Tried(RIVAL) {
            self.on_rival_answered(id);
        }
    }

    /// Tells the probe that a fault begins, which may leave the outcome of calls unknown.
    pub(super) fn probe_fault(&mut self, fault: u32) {
        let Some((probe, fault)) = self.probe.as_mut().zip(self.faults.fault(fault)) else { return };
        if probe.journal.counts_steps() {
            let targets = fault.what.hosts();
            let hosts: Vec<usize> = (0..self.specs.len()).filter(|n| targets.contains(&&self.names[*n])).collect();
            let kills = !matches!(fault.what, Harm::Reset { .. });
            probe.calls.record_fault(&hosts, kills);
        }
    }

    /// Called once the script has ended. Returns whether the run continues, to observe what the programs do when idle.
    pub(super) fn watches_idle_programs(&mut self) -> bool {
        let Some(Probe { journal, .. }) = self.probe.as_mut().filter(|_| self.tried.is_traced) else { return false };
        if journal.ended_ns.is_none() {
            journal.ended_ns = Some(self.now_ns);
            self.until_ns = if journal.has_late_events() { journal.quiet_since_ns + QUIET_NS } else { self.now_ns };
        }
        self.now_ns < self.until_ns
    }

    /// Reports the probe's results. What has happened after the end of the script does not affect the run's ending.
    pub(super) fn end_probe(&mut self, ending: Ending) -> io::Result<Ending> {
        let Some(mut probe) = self.probe.take() else { return Ok(ending) };
        // Mark the databases explicitly: their traffic may be encrypted from its first byte, or use a Unix socket.
        if self.tried.is_traced {
            for host in self.database_hosts() {
                probe.journal.programs[host].is_server = true;
                probe.journal.sql_servers.insert(host);
            }
        }
        self.report_hosts(&probe)?;
        let sieve = Sieve::of(&probe.journal);
        let hit = self.aim_state.as_ref().and_then(|it| it.hit(&sieve));
        let moments_max = if probe.journal.keeps_periodic { usize::MAX } else { MOMENTS_MAX };
        let waited = std::mem::take(&mut self.leaps.waited);
        let (accesses, moments) = if self.tried.is_traced { sieve.finish(moments_max) } else { Default::default() };
        let frames = sieve.frames();
        // Whether the step that the trial aims at was held or failed. `None` if it aims at none.
        let is_hit = self.aim_state.as_ref().map(|_| hit.as_ref().is_some_and(|hit| !hit.is_given_up));
        let encounter = probe.race.as_ref().map(|race| race.finish(is_hit));
        let calls = probe.calls.finish(&self.network.arrived_bytes);
        self.report(&Line::Probed(ProbeReport {
            waited,
            accesses,
            frames,
            moments,
            calls,
            hit,
            encounter,
            gaps: probe.journal.gaps,
        }))?;
        Ok(if probe.journal.ended_ns.is_some() { Ending::Done } else { ending })
    }
}
