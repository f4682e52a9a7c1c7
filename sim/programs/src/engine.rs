//! Runs plans: sends each to a supervisor process, and judges the records that come back.

mod branches;
mod bytecode;
mod databases;
mod fixtures;
pub(crate) mod masking;
mod outcome;
mod preparing;
mod replicas;
mod single_start;
mod test_runs;

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, BufRead, BufReader},
    os::unix::net::UnixStream,
    sync::{Arc, Mutex, OnceLock, PoisonError},
};

use dacapo_core::{
    Timestamp,
    trace::{InProgram, Record, What},
};
use dacapo_harness::{
    Plan, RunOptions,
    runs::{
        engine::phases,
        recorder::{Keep, Recorder},
        run::calls::Calls,
        snapshot_use::SnapshotUse,
    },
};
use dacapo_properties::{Judge, Moment, Scenario, of_programs::folds::Folds};

pub(crate) use self::branches::Branches;
use crate::{
    assertions::Assertions,
    attendance::Attendance,
    fork_server::{ForkServer, ForkServerError},
    hold::Attendant,
    observe::story::Observer,
    prepared::Variant,
    refusals::Refusals,
    run_request::{Audit, Ending, Exit, Line, Listener, RunRequest, SecondStart, Task, can_lose_power, fold_report},
    script::{REST_US, Script, ScriptRun, SendMode, trunk, with_seed_of_trial},
    supervisor::supervise,
    system::SystemSpec,
    tables::fixtures::{Dump, RawReading},
};

/// Runs the programs of a scenario.
pub(crate) struct Engine<S> {
    pub(crate) scenario: S,
    pub(crate) system: SystemSpec,
    /// The idle fork servers.
    idle_servers: Mutex<Vec<ForkServer>>,
    /// The result of the preparation steps for each variant, or their error. They run before the variant's first run.
    prepared: Mutex<BTreeMap<Variant, Result<preparing::PreparedBase, String>>>,
    fixtures: Arc<fixtures::FixtureCache>,
    bytecode: Arc<bytecode::BytecodeCache>,
    pub(crate) branches: Arc<Branches>,
    /// The attendance of the runs that the engine makes for comparison. It is set once somebody attends a plan.
    comparison_attendance: OnceLock<Attendance>,
}

/// The consumers of the lines that a supervisor sends.
struct Receivers<'a, 'l> {
    recorder: &'a mut Recorder,
    calls: &'a mut Calls,
    folds: Option<&'a mut Folds>,
    listener: Option<Listener<'l>>,
    attendant: Option<&'a Attendant>,
}

impl<S: Scenario> Engine<S> {
    /// Starts the first fork server.
    pub(crate) fn start(scenario: S, system: SystemSpec) -> Result<Self, ForkServerError> {
        let idle_servers = Mutex::new(vec![ForkServer::start(supervise)?]);
        let (prepared, fixtures, bytecode, branches, comparison_attendance) = Default::default();
        Ok(Self { scenario, system, idle_servers, prepared, fixtures, bytecode, branches, comparison_attendance })
    }

    /// Makes this engine share the snapshots, fixtures and bytecode of another engine for the same system.
    pub(crate) fn sharing<T>(self, other: &Engine<T>) -> Self {
        Self {
            branches: Arc::clone(&other.branches),
            fixtures: Arc::clone(&other.fixtures),
            bytecode: Arc::clone(&other.bytecode),
            ..self
        }
    }

    /// Makes the runs for comparison continue at each breakpoint, which the user has set for the attended run. They never hold.
    pub(crate) fn skip_breakpoints(&self, attendant: &Attendant) {
        let skipping = || Attendance { hold: None, typed: Some(Vec::new()), ..attendant.attendance };
        self.comparison_attendance.get_or_init(skipping);
    }

    fn idle_servers(&self) -> std::sync::MutexGuard<'_, Vec<ForkServer>> {
        self.idle_servers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn build_request(&self, plan: Plan, options: &RunOptions) -> RunRequest {
        let (mut system, preparation) = self.starting_state(&plan);
        if let Some((service, count)) = plan.trial().and_then(|trial| trial.replicas.as_ref()) {
            system.set_replicas(service, *count);
        }
        let plan = with_seed_of_trial(plan);
        let trial_to_play = plan.trial().filter(|it| !it.tried.is_empty());
        let script = trial_to_play.map(|it| Script::of(it, SendMode::AsTried, REST_US));
        RunRequest {
            inspections: phases::inspections(&self.scenario, &plan),
            branch: options.branch.map(|branch| (branch.after_step, branch.seed)),
            attendance: self.comparison_attendance.get().cloned(),
            bytecode: self.bytecode(&plan),
            can_lose_power: can_lose_power(&plan),
            ..RunRequest::plain(plan, system, preparation, script.map_or(Task::Workload, Task::Play))
        }
    }

    /// Runs the plan without its faults, and returns how a program exits with an error there, if one does.
    fn exit_without_faults(&self, plan: &Plan) -> Result<Option<Exit>, ForkServerError> {
        let mut faultless = Plan { faults: Vec::new(), ..plan.clone() };
        faultless.details.ready_within_us = Some(plan.ready_within().as_micros() as u64);
        if let Some(trial) = &mut faultless.details.trial {
            trial.aim = None;
        }
        let run = self.run_unjudged(&self.build_request(faultless, &RunOptions::default()), None)?;
        Ok(if let Some(Ending::Exited(exit)) = run.ending { Some(exit) } else { None })
    }

    /// Runs a request without keeping or judging its records.
    fn run_unjudged(&self, request: &RunRequest, listener: Option<Listener<'_>>) -> Result<Run, ForkServerError> {
        let recorder = &mut Recorder::new(Judge::without_bus(Vec::new()), Keep::None, None, None);
        self.execute(
            request,
            Receivers { recorder, calls: &mut Calls::default(), folds: None, listener, attendant: None },
        )
    }

    /// Runs a request, from a snapshot if possible, and passes each record to the recorder. The recorder may stop it early.
    fn execute(&self, request: &RunRequest, mut receivers: Receivers<'_, '_>) -> Result<Run, ForkServerError> {
        if trunk::shared_start(request).is_some() {
            let read = |lines: &mut dyn BufRead| self.read_lines(request, lines, None, &mut receivers);
            let (branch, snapshots) = self.branches.run_seed(request, read);
            let run = branch.unwrap_or_else(|| self.run_cold(request, &mut receivers))?;
            return Ok(Run { snapshots, ..run });
        }
        if let Some((lines, receipt)) = self.branches.run(request) {
            let mut run = self.read_lines(request, &mut lines.as_bytes(), None, &mut receivers)?;
            run.evidence.receipt = receipt;
            self.finish_readings(&request.plan, &mut run);
            return Ok(run);
        }
        self.run_cold(request, &mut receivers)
    }

    fn run_cold(&self, request: &RunRequest, receivers: &mut Receivers<'_, '_>) -> Result<Run, ForkServerError> {
        let server = self.idle_servers().pop();
        let server = server.map_or_else(|| ForkServer::start(supervise), Ok)?;
        let mut socket = server.begin_run()?;
        request.send(&mut socket.stream)?;
        let console = request.attendance.as_ref().map(|_| socket.stream.try_clone()).transpose()?;
        let mut run = self.read_lines(request, &mut BufReader::new(socket), console.as_ref(), receivers)?;
        drop(console);
        self.idle_servers().push(server);
        self.finish_readings(&request.plan, &mut run);
        Ok(run)
    }

    /// Reads and dispatches the lines of a supervisor. A person who controls the run replies over `console`.
    fn read_lines(
        &self,
        request: &RunRequest,
        lines: &mut dyn BufRead,
        console: Option<&UnixStream>,
        Receivers { recorder, calls, folds, listener, attendant }: &mut Receivers<'_, '_>,
    ) -> Result<Run, ForkServerError> {
        let mut run = Run::default();
        let (hosts, plan) = (&request.system.hosts, &request.plan);
        let mut observer =
            (request.audit == Audit::Detail).then(|| Observer::new(hosts, plan, masking::given_secrets(hosts, plan)));
        let mut reports = crate::sources::invocations::Invocations::default();
        let mut line = String::new();
        // The exit of the same plan without faults, if it has one. That run is made once, when it is first needed.
        let mut without_faults = None;
        let secrets = match request.task {
            Task::Record => masking::given_secrets(&request.system.hosts, &request.plan),
            _ => request.plan.trial().map_or_default(|trial| trial.secrets.clone()),
        };
        let keeps_output = matches!(&request.task, Task::Play(script) if script.is_traced());
        // Set if the run has a trunk, the part that runs share through snapshots. A trunk lacks the details of the trial.
        let beyond_trunk = trunk::split(request).and_then(|_| request.plan.trial());
        let mut forward = |line| listener.as_mut().map_or(Ok(()), |listener| listener(line));
        while !recorder.is_closed() {
            line.clear();
            if lines.read_line(&mut line)? == 0 {
                return Err(ForkServerError::Ended);
            }
            match Line::decode(&line).map_err(io::Error::from)? {
                Line::Record(Record { step, at, node, mut what }) => {
                    if let Some(trial) = beyond_trunk {
                        trunk::complete(&mut what, trial);
                    }
                    if request.is_test_run() {
                        run.evidence.observe(Moment { step: recorder.step() + 1, at }, &mut what, &secrets);
                    }
                    if keeps_output {
                        run.evidence.output.feed(at.0, &node, &what);
                    }
                    if let (Task::Record, What::Said { .. }) = (&request.task, &what) {
                        let output = Record { step, at, node: node.clone(), what: what.clone() };
                        forward(Line::Record(output)).map_err(io::Error::other)?;
                    }
                    run.now_us = at.0;
                    run.count(&what, node.as_str());
                    calls.checkpoint();
                    let violation = match &what {
                        What::Program(InProgram::Assertion(assertion)) if !request.prepares() => {
                            run.assertions.observe(&node, recorder.step() + 1, assertion)
                        }
                        _ => None,
                    };
                    if let Some(observer) = &mut observer {
                        observer.record(recorder.step() + 1, at, &node, &what);
                    }
                    recorder.record(at, &node, what);
                    if let Some(violation) = violation {
                        recorder.accuse(violation);
                    }
                }
                // A program reports a handler or a decision. `host` is an index into `hosts`.
                Line::Step(at_us, host, text) => {
                    reports.on_line(recorder.step(), Timestamp(at_us), &hosts[host].name, &text);
                }
                Line::Fold(at_us, host, text) => {
                    if observer.is_some() {
                        reports.on_line(recorder.step(), Timestamp(at_us), &hosts[host].name, &text);
                    }
                    let Some(folds) = folds else { continue };
                    let (host, report) = (&request.system.hosts[host], fold_report(&text).map_err(io::Error::from)?);
                    let now = Moment { step: recorder.step() + 1, at: Timestamp(at_us) };
                    if let Some((what, violation)) = folds.see(recorder.known(), &host.service, &host.name, now, report)
                    {
                        run.now_us = at_us;
                        calls.checkpoint();
                        recorder.record(now.at, &host.name, what);
                        recorder.accuse(violation);
                    }
                }
                // While a test is recorded, this goes to the listener instead.
                Line::Uncompiled(program, path) if !matches!(request.task, Task::Record) => {
                    crate::prepared::warn_of_uncompiled(&program, &path);
                }
                Line::Release { host, is_former } => {
                    run.replaced_instances += u64::from(!is_former);
                    if let Some(folds) = folds {
                        folds.set_release(&hosts[host].name, is_former);
                    }
                }
                Line::Advice(sentence) => crate::prepared::announce_once(&sentence),
                Line::Refused(sentence) => run.refusals.add_suspect(sentence),
                line @ (Line::Packet(..)
                | Line::Activity(_)
                | Line::Hook(..)
                | Line::Uncompiled(..)
                | Line::Rows(_)
                | Line::NoteOnRows(_)
                | Line::Store(..)
                | Line::ServiceDisk(_)) => {
                    if let Err(reason) = forward(line) {
                        run.ending = Some(Ending::Unusable(reason));
                        break;
                    }
                }
                Line::Probed(probed) => run.evidence.add_report(probed),
                Line::Hosts(reports) => run.evidence.hosts = reports,
                Line::ReadModelBegun => run.read_models += 1,
                Line::FaultBegun => run.evidence.fault_step = Some(recorder.step()),
                Line::Response(mut response) => {
                    if let Some(trial) = beyond_trunk {
                        trunk::mask(&mut response.line, trial);
                        trunk::mask(&mut response.sent, trial);
                    }
                    run.evidence.responses.push(response);
                }
                Line::Moment(moment) => run.evidence.moments.push(moment),
                Line::Seen(at_us, observation) => {
                    if let Some(observer) = &mut observer {
                        observer.observe(at_us, observation);
                    }
                }
                Line::Tables(raw) => run.raw_readings.push(raw),
                Line::Report(report) => run.evidence.reports.push(report),
                Line::Fixtures(dump) => run.fixtures = Some(dump),
                Line::SecondStart(found) => run.second_start = Some(found),
                Line::Unloaded(id, reason) => drop(run.evidence.unloaded.insert(id, reason)),
                Line::Stop(stop) => {
                    let (attendant, socket) = attendant.zip(console).ok_or(ForkServerError::Ended)?;
                    attendant.handle_stop(stop, socket)?;
                }
                Line::Frozen(_) | Line::BranchPoint(_) => unreachable!("it is in no transcript"),
                Line::Calls(hash) => calls.add(hash),
                Line::Call(at_us, host, text) => calls.list(Timestamp(at_us), host, text),
                // A trunk runs without `allows_exits`, so it still reports exits. They are ignored here.
                Line::End(_, Ending::Exited(_)) if request.allows_exits => {}
                Line::End(at_us, ending) => {
                    // Most runs have some fault. A fault does not excuse an exit that also happens without faults.
                    if let Ending::Exited(exit @ Exit { after_fault: true, .. }) = &ending {
                        if without_faults.is_none() {
                            without_faults = Some(self.exit_without_faults(&request.plan)?);
                        }
                        let exits_without_faults =
                            without_faults.iter().flatten().any(|other| is_same_exit(exit, other));
                        if !exits_without_faults {
                            continue;
                        }
                    }
                    calls.checkpoint();
                    run.now_us = at_us;
                    run.ending = Some(ending);
                    break;
                }
            }
        }
        if let Some(observer) = observer {
            let mut detail = observer.finish();
            detail.invocations = reports.invocations;
            calls.set_detail(detail);
        }
        Ok(run)
    }
}

/// Whether two exits are equal except for digits, such as times and ids.
fn is_same_exit(one: &Exit, other: &Exit) -> bool {
    let words = |exit: &Exit| exit.said.replace(|letter: char| letter.is_ascii_digit(), "");
    (&one.service, one.code, words(one)) == (&other.service, other.code, words(other))
}

/// A program that exits more often than this is the likely reason why requests get no response.
const FREQUENT_EXITS: u64 = 5;

/// What is known of a run besides its records.
#[derive(Debug, Default)]
pub(crate) struct Run {
    pub(crate) now_us: u64,
    pub(crate) ending: Option<Ending>,
    /// Operations that have begun and not ended.
    in_flight: BTreeMap<u64, InFlight>,
    ended: BTreeSet<u64>,
    succeeded: u64,
    refused: u64,
    skipped: u64,
    events: u64,
    /// The number of incarnations of a new release that have started in a rolling update.
    replaced_instances: u64,
    /// For each host, how often it has exited with an error, and the description of its last exit.
    exits: BTreeMap<String, (u64, String)>,
    pub(crate) refusals: Refusals,
    assertions: Assertions,
    folds: Folds,
    /// How many read models have begun.
    read_models: u64,
    pub(crate) evidence: ScriptRun,
    raw_readings: Vec<RawReading>,
    fixtures: Option<Dump>,
    second_start: Option<SecondStart>,
    snapshots: SnapshotUse,
}

#[derive(Debug, Default)]
struct InFlight {
    request: String,
    attempts: u32,
    /// The error of the last attempt that has ended.
    error: Option<String>,
}

impl Run {
    fn count(&mut self, what: &What, node: &str) {
        match what {
            What::OperationSent { operation, attempt, method, path, .. } => {
                let open = self.in_flight.entry(*operation).or_default();
                open.request = format!("{method} {path}");
                open.attempts = *attempt;
            }
            What::OperationUnknown { operation, error, .. } => {
                self.in_flight.entry(*operation).or_default().error = error.lines().next().map(str::to_owned);
            }
            What::OperationAnswered { operation, status, .. } => {
                self.in_flight.remove(operation);
                self.ended.insert(*operation);
                if (200..300).contains(status) { self.succeeded += 1 } else { self.refused += 1 }
            }
            What::OperationSkipped { operation, .. } => {
                self.ended.insert(*operation);
                self.skipped += 1;
            }
            What::CommitDurable { commit } => self.events += commit.events.len() as u64,
            What::Program(exit @ InProgram::Exited { .. }) => {
                let (times, how) = self.exits.entry(node.to_owned()).or_default();
                *times += 1;
                *how = exit.to_string();
            }
            _ => {}
        }
    }

    /// Returns why a run ended before it reported the result that it was started for.
    fn end_reason(&self) -> String {
        match &self.ending {
            Some(Ending::Unusable(why) | Ending::Broken(why)) => why.clone(),
            _ => "it does not keep running".to_owned(),
        }
    }

    /// Describes why not all operations have ended. `locks` says which hosts wait for which locks.
    fn describe_stuck(&self, request: &RunRequest, locks: &str) -> String {
        let crashing =
            self.exits.iter().filter(|(_, (times, _))| *times > FREQUENT_EXITS).max_by_key(|(_, (times, _))| times);
        let crashing = crashing.map(|(host, (times, how))| format!("{host} has ended {times} times, and {how}"));
        // The last error is quoted, so that it does not affect which kind of failure this counts as.
        let open = self.in_flight.iter().next().map(|(id, InFlight { request, attempts, error })| {
            let last = error.as_ref().map_or_default(|error| format!(" (the last: {error:?})"));
            format!("operation {id} has no answer after {attempts} attempts at {request}{last}")
        });
        let all = request.plan.operations.iter().chain(&request.inspections).map(|operation| operation.id);
        let untried =
            || all.clone().find(|id| !self.ended.contains(id)).map(|id| format!("operation {id} was never tried"));
        let locks = Some(locks.to_owned()).filter(|locks| !locks.is_empty());
        crashing.into_iter().chain(open.or_else(untried)).chain(locks).collect::<Vec<_>>().join("; ")
    }
}
