//! Decides when a program is ready, and what it means if the program exits by itself.
//!
//! An incarnation is *up* when it listens. One that customers do not call over HTTP need not listen, and is up after a second.
//! The exit of an incarnation that is up is reported to the engine, which judges it. An earlier exit is a *failed start*. It
//! counts only if nothing else explains it: no fault is active, and no other program is starting. Three that count end the run.

use std::{collections::BTreeSet, io};

use dacapo_core::trace::{InProgram, What};

use super::{
    Run, SECOND_NS, US_NS,
    effort::{WAIT_MAX, WORK_MAX},
    hidden, host,
    output::LastOutput,
    process::End,
    relapses::Relapses,
};
use crate::{
    run_request::{Ending, Exit, Line, RunRequest},
    system::{HostSpec, Presence, Restart},
};

/// A process that has exited by itself is restarted after this delay.
pub(super) const RESTART_NS: u64 = SECOND_NS / 10;

/// The delays after failed starts that count. One more failure is final. A lock of the previous process may have to expire.
const RETRIES_NS: [u64; 2] = [SECOND_NS, 15 * SECOND_NS];

/// The longest delay after a failed start that does not count.
const RETRY_MAX_NS: u64 = 5 * SECOND_NS;

/// After this many error exits during which no customer gets a response, the restart delay doubles each time.
const QUICK_RESTARTS: u32 = 20;

/// For this long, a program that does not listen may still be starting.
const STARTING_NS: u64 = 60 * SECOND_NS;

/// A program that has failed to start for this long without a fault is taken as unable to start, whatever the others do.
const FAILING_MAX_NS: u64 = 2 * STARTING_NS;

/// What is known about the starts of a host.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct Start {
    /// Customers call it, or it has a readiness probe, so the plan's clock does not start before it is up.
    is_awaited: bool,
    /// It is called over HTTP.
    must_listen: bool,
    pub(super) awaits_probe: bool,
    /// Its health check has not succeeded yet.
    pub(super) awaits_health: bool,
    /// It has not yet reported that its set-up is complete.
    pub(super) awaits_setup: bool,
    /// Its health check is granted no time beyond this.
    pub(super) grants_end_ns: Option<u64>,
    /// It has ended with 0 and is not started again, or it is a client that the plan leaves out.
    pub(super) is_done: bool,
    /// It has ended with an error and is not started again.
    pub(super) is_dead: bool,
    /// When its latest incarnation began.
    pub(super) began_ns: u64,
    is_up: bool,
    was_up: bool,
    has_listened: bool,
    pub(super) has_spoken_http: bool,
    /// Some incarnation has exited by itself.
    pub(super) has_exited: bool,
    /// Error exits since a customer last got a response.
    exits_since_response: u32,
    /// Error exits while a fault was active, since a fault last ended.
    pub(super) exits_in_fault: u32,
    /// A customer has got a response, from any host.
    has_seen_response: bool,
    /// A fault has stopped it before any start had failed.
    pub(super) was_stopped: bool,
    pub(super) relapses: Relapses,
    /// A fault was active during its latest incarnation.
    is_excused: bool,
    /// Its first panic or abort.
    pub(super) panic: Option<String>,
    failing: Option<Failing>,
}

/// Failed starts in a row.
#[derive(Debug, Default)]
struct Failing {
    /// How the last one ended.
    how: String,
    /// What it wrote then. A further try may have begun since, and have written nothing yet.
    output: LastOutput,
    /// The last one has not been counted yet.
    is_new: bool,
    /// The number of failed starts that no fault excuses.
    tries: u32,
    /// The number of those during which no other program was starting.
    counted: usize,
    /// Since when no fault has excused them.
    since_ns: u64,
}

impl Start {
    pub(super) fn new(request: &RunRequest, spec: &HostSpec) -> Self {
        let is_called = request.plan.operations.iter().chain(&request.inspections).any(|it| it.service == spec.service);
        let is_tried =
            request.plan.trial().is_some_and(|trial| trial.requests.iter().any(|it| it.service == spec.service));
        let is_published_to_test = request.is_test_run() && !spec.published.is_empty();
        let is_shared = request.plan.details.shared_start.as_ref().is_some_and(|it| it.awaited.contains(&spec.service));
        let is_called = is_called || is_shared || is_tried || spec.is_bus || is_published_to_test;
        let is_left_out = spec.is_client && !request.plan.details.clients.contains_key(&spec.name);
        Self {
            awaits_health: spec.health.is_some() && !spec.is_client,
            awaits_setup: spec.awaits_setup && !spec.is_client,
            is_done: is_left_out || spec.presence == Presence::Absent || crate::prepared::has_completed(request, spec),
            is_awaited: is_called || spec.probe.is_some(),
            must_listen: (is_called && request.system.client.is_none()) || spec.probe.is_some(),
            awaits_probe: spec.probe.is_some(),
            ..Self::default()
        }
    }

    /// Records that a new incarnation begins.
    pub(super) fn on_start(&mut self, now_ns: u64) {
        (self.began_ns, self.is_up, self.is_excused) = (now_ns, false, false);
    }

    /// Records that a fault has stopped the program.
    pub(super) fn on_stop(&mut self) {
        self.was_stopped |= self.failing.is_none();
        (self.is_up, self.relapses) = (false, Relapses::default());
    }

    /// Records that a customer has got a response.
    pub(super) fn on_response(&mut self) {
        (self.exits_since_response, self.has_seen_response) = (0, true);
    }

    /// Whether its last start has failed, and no later one is up yet.
    pub(super) fn is_failing(&self) -> bool {
        self.failing.is_some()
    }

    /// Whether the start of the plan's clock still waits for this host.
    pub(super) fn is_awaited(&self) -> bool {
        (self.is_awaited && !self.is_up) || (!self.is_done && (self.awaits_health || self.awaits_setup))
    }

    /// How many milestones of its start the host has reached. The number never falls.
    pub(super) fn milestones(&self) -> usize {
        [self.was_up, !self.awaits_health, !self.awaits_setup, self.is_done].into_iter().map(usize::from).sum()
    }

    /// Whether it is as ready as it will get.
    pub(super) fn is_settled(&self) -> bool {
        self.is_up || self.is_done || self.is_dead
    }
}

impl Run<'_> {
    /// Handles the exit of a program, whether by itself or after its stop signal.
    pub(super) fn handle_exit(&mut self, n: usize, end: &End) -> io::Result<()> {
        let (name, spec) = (self.names[n].clone(), &self.specs[n]);
        self.hosts[n].starts_ns = self.now_ns + RESTART_NS;
        if self.hosts[n].is_stop_requested() {
            self.starts[n].on_stop();
            return Ok(());
        }
        if self.is_daemon(n) {
            self.end(Ending::Unusable(format!(
                "{name} goes to the background, but a host ends with its first process, as a container does; let it stay in \
                 the foreground\n  Its command: {}\n{}",
                spec.code,
                self.hosts[n].output.excerpt()
            )));
            return Ok(());
        }
        let is_excused = self.is_assertion_excused(n);
        if is_excused {
            self.starts[n].panic = None;
        }
        if is_excused || matches!(end, End::Code(1..)) {
            self.judge_exit(n)?;
        }
        // The program may have been up for its second without any check since, if nothing else has happened.
        self.starts[n].is_up |= self.has_lived_long_enough(n);
        let (cause, start) = (self.hosts[n].output.likely_cause(), &mut self.starts[n]);
        let was_up = std::mem::take(&mut start.is_up);
        start.has_exited = true;
        start.was_up |= was_up;
        // An excused signal gets a shell's exit code. Any other is kept as a panic, which `check_starts` reports, and has no code.
        let code = match end {
            End::Code(code) => *code,
            End::Signal(signal) if is_excused => 128 + signal,
            End::Signal(_) => {
                start.panic.get_or_insert_with(|| host::describe(end));
                0
            }
            End::Hung(_) | End::Strayed => {
                self.end(Ending::BeyondLimits(format!("{name}: {}", beyond_limits(end))));
                return Ok(());
            }
        };
        let restart = spec.restart;
        // A program that customers call, and that exits before it listens, is retried so that the error can say so.
        let is_success = code == 0 && start.panic.is_none();
        start.is_done = is_success && restart != Restart::Always && (was_up || !start.must_listen);
        start.is_dead = code != 0 && restart == Restart::Never;
        if start.is_done || start.is_dead {
            start.failing = None;
            self.hosts[n].starts_ns = u64::MAX;
            return self.handle_final_exit(n, code, was_up, cause);
        }
        if was_up {
            start.failing = None;
        } else if start.must_listen || (code != 0 && !spec.may_exit) {
            let failing = start.failing.get_or_insert_with(|| Failing { since_ns: self.now_ns, ..Failing::default() });
            (failing.how, failing.is_new) = (host::describe(end), true);
            failing.output.clone_from(&self.hosts[n].output);
        }
        if code == 0 {
            start.relapses = Relapses::default();
            return Ok(());
        }
        if was_up {
            start.exits_since_response += 1;
            let wait_ns = RESTART_NS << start.exits_since_response.saturating_sub(QUICK_RESTARTS).min(8);
            self.hosts[n].starts_ns = self.now_ns + wait_ns.min(RETRY_MAX_NS);
            self.count_relapse(n, code, &cause);
        }
        self.back_off(n);
        self.record_error_exit(n, code, was_up, cause)
    }

    /// Handles the exit of a program that is not restarted.
    fn handle_final_exit(&mut self, n: usize, code: i32, was_up: bool, cause: String) -> io::Result<()> {
        if code == 0 {
            self.record_progress();
            return Ok(());
        }
        if !self.starts[n].was_up && !self.has_had_fault {
            self.end(Ending::Unusable(format!(
                "{} cannot start: it ended with code {code} before it was ready, and has `restart: no`\n  Its command: {}\n{}",
                self.names[n],
                self.specs[n].code,
                self.hosts[n].output.excerpt()
            )));
        }
        self.record_error_exit(n, code, was_up, cause)
    }

    /// Records an error exit. The engine judges it if the program was up.
    fn record_error_exit(&mut self, n: usize, code: i32, was_up: bool, said: String) -> io::Result<()> {
        let (name, spec) = (self.names[n].clone(), &self.specs[n]);
        self.record(&name, What::Program(InProgram::Exited { code, said: said.clone() }))?;
        if was_up && !spec.may_exit && self.starts[n].panic.is_none() && self.ending.is_none() {
            let exit = Exit { host: name, service: spec.service.clone(), code, said, after_fault: self.has_had_fault };
            self.report(&Line::End(self.plan_us(), Ending::Exited(exit)))?;
        }
        Ok(())
    }

    /// Whether a server that has just exited has left its work to background processes, before any customer got a response.
    fn is_daemon(&self, n: usize) -> bool {
        let start = &self.starts[n];
        self.hosts[n].has_left_orphans
            // If it has stayed in the foreground before, it is not a daemon: something that its start script launched has failed.
            && !(start.was_up && start.was_stopped)
            && (start.is_awaited || start.has_listened)
            && !(start.has_seen_response || self.specs[n].may_exit)
    }

    /// Checks all programs after their turns: which are up now, and which cannot start.
    pub(super) fn check_starts(&mut self) {
        let is_fault_on = self.faults.active().next().is_some();
        for n in 0..self.starts.len() {
            if self.hosts[n].process.is_some() && !self.starts[n].is_up {
                self.starts[n].is_excused |= is_fault_on;
                self.check_if_up(n);
            }
            if self.starts[n].panic.is_some() && self.outlives_hosts() {
                self.starts[n].panic = None;
            }
            let start = &self.starts[n];
            // A program that panics at every first start "cannot start". If a retry gets further, the panic is still reported.
            let may_never_start = start.must_listen && start.is_failing() && !start.was_up && !self.has_had_fault;
            if let Some(panic) = start.panic.clone().filter(|_| !may_never_start && !self.is_assertion_excused(n)) {
                self.end(Ending::Panicked(self.names[n].clone(), panic));
            }
        }
        (0..self.starts.len()).for_each(|n| self.count_failure(n, is_fault_on));
        if self.are_starts_hopeless() {
            if self.outlives_hosts() { self.give_up_starts() } else { self.end(self.cannot_start()) }
        }
    }

    /// Whether all failing hosts have used up their retries, or one has failed for too long. Faults earn time to recover first.
    fn are_starts_hopeless(&self) -> bool {
        let mut failing = self.starts.iter().filter_map(|start| start.failing.as_ref()).peekable();
        let allowed_ns = if self.has_had_fault { self.request.system.recovery_us * US_NS } else { 0 };
        let has_had_time = failing.peek().is_some_and(|first| self.now_ns >= first.since_ns + allowed_ns);
        let has_no_retries = |it: &Failing| it.counted > RETRIES_NS.len();
        let has_failed_too_long = |it: &Failing| self.now_ns > it.since_ns + FAILING_MAX_NS;
        has_had_time && (failing.clone().all(has_no_retries) || failing.any(has_failed_too_long))
    }

    /// The hosts that cannot start stay down, and nothing waits for them.
    fn give_up_starts(&mut self) {
        for (host, start) in self.hosts.iter_mut().zip(&mut self.starts) {
            if host.process.is_none() && start.failing.take().is_some() {
                (start.is_done, start.is_awaited, host.starts_ns) = (true, false, u64::MAX);
            }
        }
    }

    fn check_if_up(&mut self, n: usize) {
        let listens = self.listens(n);
        if !listens && !self.has_lived_long_enough(n) {
            return;
        }
        let start = &mut self.starts[n];
        (start.is_up, start.was_up) = (true, true);
        start.has_listened |= listens;
        if start.failing.take().is_some() {
            self.record_progress();
        }
        // If it listens now, others may have waited for it, so they are retried soon.
        for (host, start) in self.hosts.iter_mut().zip(&mut self.starts).filter(|_| listens) {
            if let Some(failing) = &mut start.failing {
                failing.counted = 0;
                host.starts_ns = host.starts_ns.min(self.now_ns + RESTART_NS);
            }
        }
    }

    /// Whether a host listens where it is expected to.
    fn listens(&self, n: usize) -> bool {
        let (start, wanted) = (&self.starts[n], self.specs[n].port.map(u32::from));
        let mut ports = self.network.ports(n);
        if start.must_listen {
            !start.awaits_probe && ports.any(|(port, is_open)| is_open && wanted.is_none_or(|wanted| wanted == port))
        } else {
            ports.any(|(port, _)| wanted.is_none_or(|wanted| wanted == port))
                || self.network.receives_datagrams(n, wanted)
        }
    }

    fn has_lived_long_enough(&self, n: usize) -> bool {
        self.assumed_up_ns(n).is_some_and(|enough_ns| self.now_ns >= enough_ns)
    }

    fn assumed_up_ns(&self, n: usize) -> Option<u64> {
        let start = &self.starts[n];
        self.origin_ns.filter(|_| !start.must_listen).map(|origin_ns| start.began_ns.max(origin_ns) + SECOND_NS)
    }

    /// When a program that is not up yet will count as up, only because it has run for long enough.
    pub(super) fn counts_as_up_ns(&self, n: usize) -> Option<u64> {
        self.assumed_up_ns(n).filter(|_| self.hosts[n].process.is_some() && !self.starts[n].is_up)
    }

    /// Counts the latest failed start of host `n`, unless something explains it, and sets when the host is retried.
    fn count_failure(&mut self, n: usize, is_fault_on: bool) {
        if !self.starts[n].is_failing() {
            return;
        }
        let is_starting = |other: usize| {
            let start = &self.starts[other];
            // A program that has never listened has been starting since the run began, apart from the time of health checks.
            let since_ns = if start.has_listened { start.began_ns } else { self.granted.sum_ns };
            // One that fails itself helps nobody. If it does come up, the others get their tries again.
            other != n
                && !start.is_failing()
                && !self.clients.contains_key(&other)
                && self.hosts[other].process.is_some()
                && !self.listens(other)
                && self.now_ns < since_ns + STARTING_NS
        };
        let is_held = self.is_start_held_by_check();
        let is_another_starting = is_held || (0..self.starts.len()).any(is_starting);
        let Start { failing: Some(failing), is_excused, .. } = &mut self.starts[n] else { return };
        if is_fault_on || is_held {
            failing.since_ns = self.now_ns;
        }
        if !std::mem::take(&mut failing.is_new) || is_fault_on || *is_excused {
            return;
        }
        failing.tries += 1;
        let wait_ns = if is_another_starting {
            (RESTART_NS << (failing.tries - 1).min(8)).min(RETRY_MAX_NS)
        } else {
            failing.counted += 1;
            RETRIES_NS.get(failing.counted - 1).copied().unwrap_or(RETRY_MAX_NS)
        };
        self.hosts[n].starts_ns = self.now_ns + wait_ns;
    }

    /// The ending that describes the programs that cannot start.
    fn cannot_start(&self) -> Ending {
        let failing = (0..self.starts.len()).filter_map(|n| Some((n, self.starts[n].failing.as_ref()?)));
        // Hosts that fail to start `again` after they have run, and those that fail at their `first` start. The latter go first.
        let (again, first): (Vec<_>, Vec<_>) =
            failing.partition(|(n, _)| self.starts[*n].was_up || self.starts[*n].was_stopped);
        if let (true, Some((n, Failing { how, tries, output, .. }))) = (first.is_empty(), again.first()) {
            let cause = Some(output.likely_cause()).filter(|cause| !cause.is_empty());
            let cause = cause.map_or_default(|cause| format!(": {cause}"));
            return Ending::DoesNotRestart(format!(
                "{} does not start again; {tries} times {how}{cause}",
                self.names[*n]
            ));
        }
        let mut services = BTreeSet::new();
        let lines = first.into_iter().filter(|(n, _)| services.insert(&self.specs[*n].service));
        Ending::Unusable(
            lines.map(|(n, failing)| self.describe_failed_start(n, failing)).collect::<Vec<_>>().join("\n"),
        )
    }

    fn describe_failed_start(&self, n: usize, Failing { how, tries, output, .. }: &Failing) -> String {
        let spec = &self.specs[n];
        let mut text = format!(
            "{} cannot start: {how} before it was ready, in {tries} tries\n  Its command: {}\n{}\n  It starts in {}, and sees \
             only the variables that it is given.",
            spec.name,
            self.command_of(n),
            output.excerpt(),
            spec.directory.as_deref().unwrap_or("/".as_ref()).display(),
        );
        if spec.first_start.is_prepared {
            text += " It has run on this disk before; `first_start: each_run` under its `x-dacapo` prevents that.";
        }
        text.extend(hidden::first_named_by(spec).map(|sentence| format!("\n  {sentence}.")));
        text
    }

    /// The error message for a program that listens at another port or address than customers call, if there is one.
    pub(super) fn listens_elsewhere(&self) -> Option<String> {
        let never = (0..self.starts.len()).filter(|n| self.starts[*n].must_listen && !self.starts[*n].was_up);
        never.filter(|n| !self.listens(*n)).find_map(|n| {
            let (name, ports) = (&self.names[n], self.network.ports(n).collect::<Vec<_>>());
            let wanted = self.specs[n].port.map(u32::from);
            let (port, is_open) = ports.iter().find(|(port, _)| Some(*port) == wanted).or(ports.first())?;
            Some(match wanted.filter(|_| *is_open) {
                Some(wanted) => format!("{name} listens at port {port}, but customers ask at {wanted}; correct --port, or `.port(…)`"),
                None => format!("{name} listens at port {port} only for its own host, so no customer reaches it; let it listen on 0.0.0.0"),
            })
        })
    }
}

fn beyond_limits(end: &End) -> String {
    let how = host::describe(end);
    if let End::Hung(location) = end {
        let location = location.as_ref().map_or_default(|location| format!(", in {location}"));
        format!(
            "{how}{location}; that is an endless loop, a thread that counts while it spins for another, or more than the {} s \
             of work that the simulator allows between two waits",
            WORK_MAX.as_secs()
        )
    } else {
        format!(
            "{how} after {} s; it uses a call that is not simulated, or this machine is overloaded",
            WAIT_MAX.as_secs()
        )
    }
}
