//! Carries plans out: sends them to a supervisor, and judges the records that come back.

mod branches;
mod calm;
mod databases;
mod fixtures;
pub(crate) mod masking;
mod preparing;
mod single_start;
mod trial;

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, BufRead, BufReader},
    os::unix::net::UnixStream,
    sync::{Arc, Mutex, OnceLock, PoisonError},
};

use dacapo_core::{
    Limits, Timestamp,
    digest::digest_of,
    trace::{InProgram, Record, What},
};
use dacapo_harness::{
    Outcome, Plan, PlanError, Profile, RunOptions, Runner,
    engine::{Carried, phases},
    recorder::{Keep, Recorder},
    verify::Calls,
};
use dacapo_properties::{Judge, Moment, Scenario, Violation, of_programs::folds::Folds};

pub(crate) use self::branches::{Branches, Receipt};
use crate::{
    assertions::Assertions,
    detail::Observer,
    fork_server::{ForkServer, ForkServerError},
    hold,
    prepared::Variant,
    protocols::secrets::masked,
    refusals::Refusals,
    run_request::{Audit, Ending, Exit, Line, RunRequest, SecondStart, Task, can_lose_power, fold_report},
    runner::{EVERYTHING_ENDS, KEEPS_RUNNING, STARTS_AGAIN},
    script::{REST_US, Script, Way, trunk},
    supervisor::supervise,
    swarm,
    system::SystemSpec,
    tables::fixtures::{Dump, RawReading},
    trials::{Runs, runs::Observed},
};

/// Runs the programs of a scenario.
pub(crate) struct Engine<S> {
    pub(crate) scenario: S,
    system: SystemSpec,
    /// Processes that wait for a run.
    servers: Mutex<Vec<ForkServer>>,
    /// The result of the steps of preparation, or why there is none. They run before the first run of each variant.
    prepared: Mutex<BTreeMap<Variant, Result<preparing::Basis, String>>>,
    fixtures: Arc<fixtures::KeptFixtures>,
    pub(crate) branches: Arc<Branches>,
    /// How many cases and requests the hooks of a running test have told.
    pub(crate) recorded: Mutex<(usize, usize)>,
    /// Makes the calm runs that trials are compared with.
    runs: OnceLock<Result<Arc<Runs>, String>>,
}

impl<S: Scenario> Engine<S> {
    /// Starts the process in which runs are made.
    pub(crate) fn start(scenario: S, system: SystemSpec) -> Result<Self, ForkServerError> {
        let servers = Mutex::new(vec![ForkServer::start(supervise)?]);
        Ok(Self {
            scenario,
            system,
            servers,
            prepared: Mutex::default(),
            fixtures: Arc::default(),
            branches: Arc::default(),
            recorded: Mutex::default(),
            runs: OnceLock::new(),
        })
    }

    fn servers(&self) -> std::sync::MutexGuard<'_, Vec<ForkServer>> {
        self.servers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn request(&self, plan: Plan, options: &RunOptions) -> RunRequest {
        let (system, preparation) = self.beginning(&plan);
        let trial = plan.details().trial;
        let plan = Plan { seed: trial.as_ref().map_or(plan.seed, |trial| trial.seed), ..plan };
        let script = trial.filter(|trial| !trial.tried.is_empty()).map(|it| Script::of(&it, Way::AsTried, REST_US));
        RunRequest {
            inspections: phases::inspections(&self.scenario, &plan),
            branch: options.branch.map(|branch| (branch.after_step, branch.seed)),
            attendance: hold::of_comparison(),
            can_lose_power: can_lose_power(&plan),
            ..RunRequest::plain(plan, system, preparation, script.map_or(Task::Workload, Task::Play))
        }
    }

    /// How a program ends with an error if the plan has no faults; none if none does.
    fn exit_without_faults(&self, plan: &Plan) -> Result<Option<Exit>, ForkServerError> {
        let mut details = plan.details();
        details.ready_within_us = Some(plan.ready_within().as_micros() as u64);
        if let Some(trial) = &mut details.trial {
            trial.aim = None;
        }
        let mut calm = Plan { faults: Vec::new(), ..plan.clone() };
        calm.set_details(&details);
        let run =
            self.carry_out(&self.request(calm, &RunOptions::default()), &mut unjudged(), &mut Calls::default(), None)?;
        Ok(if let Some(Ending::Exited(exit)) = run.ending { Some(exit) } else { None })
    }

    /// Sends the request, and gives each record to the recorder, which may have seen enough before the end.
    fn carry_out(
        &self,
        request: &RunRequest,
        recorder: &mut Recorder,
        calls: &mut Calls,
        folds: Option<&mut Folds>,
    ) -> Result<Run, ForkServerError> {
        if let Some((lines, receipt)) = self.branches.run(request) {
            let mut run = self.follow(request, &mut lines.as_bytes(), None, recorder, calls, folds)?;
            run.observed.played.receipt = receipt;
            self.finish_readings(&request.plan, &mut run);
            return Ok(run);
        }
        let server = self.servers().pop();
        let server = server.map_or_else(|| ForkServer::start(supervise), Ok)?;
        let mut socket = server.begin()?;
        request.send(&mut socket.stream)?;
        let console = request.attendance.as_ref().map(|_| socket.stream.try_clone()).transpose()?;
        let mut run = self.follow(request, &mut BufReader::new(socket), console.as_ref(), recorder, calls, folds)?;
        drop(console);
        self.servers().push(server);
        self.finish_readings(&request.plan, &mut run);
        Ok(run)
    }

    /// Takes the lines of a supervisor. A person who attends the run answers it over `console`.
    fn follow(
        &self,
        request: &RunRequest,
        lines: &mut dyn BufRead,
        console: Option<&UnixStream>,
        recorder: &mut Recorder,
        calls: &mut Calls,
        mut folds: Option<&mut Folds>,
    ) -> Result<Run, ForkServerError> {
        let mut run = Run::default();
        let mut observer = (request.audit == Audit::Detail).then(|| Observer::new(request));
        let (mut line, mut without_faults) = (String::new(), None);
        let secrets = match request.task {
            crate::run_request::Task::Record => masking::given_secrets(&request.system.hosts, &request.plan),
            _ => request.plan.details().trial.unwrap_or_default().secrets,
        };
        let beyond_trunk = trunk::split(request).and_then(|_| request.plan.details().trial);
        while !recorder.is_closed() {
            line.clear();
            if lines.read_line(&mut line)? == 0 {
                return Err(ForkServerError::Ended);
            }
            match Line::decode(&line).map_err(io::Error::from)? {
                Line::Record(Record { at, node, mut what, .. }) => {
                    if let Some(trial) = &beyond_trunk {
                        trunk::complete(&mut what, trial);
                    }
                    if request.is_of_test() {
                        run.observed.see(request, Moment { step: recorder.step() + 1, at }, &node, &mut what, &secrets);
                    }
                    run.now_us = at.0;
                    run.count(&what, node.as_str());
                    calls.checkpoint();
                    let violation = match &what {
                        What::Program(InProgram::Assertion(assertion)) if !request.prepares() => {
                            run.assertions.see(&node, recorder.step() + 1, assertion)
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
                Line::Fold(at_us, host, text) => {
                    let Some(folds) = &mut folds else { continue };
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
                Line::Uncompiled(program, path) => crate::prepared::warn_of_uncompiled(&program, &path),
                Line::Refused(sentence) => run.refusals.suspect(sentence),
                Line::Packet(at_us, packet) => {
                    if let Err(why) = run.observed.recording.take(at_us, &packet, &request.system.hosts) {
                        run.ending = Some(Ending::Unusable(why));
                        break;
                    }
                }
                Line::Hook(at_us, line) => self.take_event(&mut run.observed, at_us, &line),
                Line::Probed(probed) => run.observed.take(probed),
                Line::Struck => run.observed.played.struck = Some(recorder.step()),
                Line::Heard(mut heard) => {
                    if let Some(trial) = &beyond_trunk {
                        trunk::mask(&mut heard.line, trial);
                        trunk::mask(&mut heard.sent, trial);
                    }
                    run.observed.played.heard.push(heard);
                }
                Line::Moment(moment) => run.observed.played.moments.push(moment),
                Line::Seen(at_us, seen) => {
                    if let Some(observer) = &mut observer {
                        observer.see(at_us, seen);
                    }
                }
                Line::Tables(raw) => run.raw_readings.push(raw),
                Line::Fixtures(dump) => run.fixtures = Some(dump),
                Line::SecondStart(found) => run.second_start = Some(found),
                Line::Rows(tables) => run.observed.recording.take_rows(tables),
                Line::NoteOnRows(text) => run.observed.recording.take_note(text),
                Line::Unloaded(id, why) => drop(run.observed.played.unloaded.insert(id, why)),
                Line::ServiceDisk(disk) => run.observed.service_disk = Some(disk),
                Line::Stop(stop) => hold::answer(stop, console.ok_or(ForkServerError::Ended)?)?,
                Line::Frozen(_) | Line::BranchPoint(_) => unreachable!("it is in no transcript"),
                Line::Calls(hash) => calls.add(hash),
                Line::Call(at_us, host, text) => calls.list(Timestamp(at_us), host, text),
                // A trunk does not know that.
                Line::End(_, Ending::Exited(_)) if request.allows_exits => {}
                Line::End(at_us, ending) => {
                    // Most runs have some fault. It excuses no exit that happens without it, too.
                    if let Ending::Exited(exit @ Exit { after_fault: true, .. }) = &ending {
                        if without_faults.is_none() {
                            without_faults = Some(self.exit_without_faults(&request.plan)?);
                        }
                        if !without_faults.iter().flatten().any(|other| is_alike(exit, other)) {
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
            calls.set_detail(observer.finish());
        }
        Ok(run)
    }
}

/// A recorder that keeps and judges nothing.
fn unjudged() -> Recorder {
    Recorder::new(Judge::without_bus(Vec::new()), Keep::None, None, None)
}

/// Whether two exits are the same but for numbers, such as times and ids.
fn is_alike(one: &Exit, other: &Exit) -> bool {
    let words = |exit: &Exit| exit.said.replace(|letter: char| letter.is_ascii_digit(), "");
    (&one.service, one.code, words(one)) == (&other.service, other.code, words(other))
}

/// A program that ends more often is the likely reason why nothing is answered.
const EXITS_OFTEN: u64 = 5;

/// What is known of a run besides its records.
#[derive(Debug, Default)]
struct Run {
    /// What differs from calm runs, if it is a trial.
    differing: Vec<dacapo_picture::detail::meaning::Differing>,
    now_us: u64,
    ending: Option<Ending>,
    /// Operations that have begun and not ended.
    open: BTreeMap<u64, Open>,
    ended: BTreeSet<u64>,
    succeeded: u64,
    refused: u64,
    skipped: u64,
    events: u64,
    /// How often each host has ended with an error, and how it did so last.
    exits: BTreeMap<String, (u64, String)>,
    refusals: Refusals,
    assertions: Assertions,
    observed: Observed,
    raw_readings: Vec<RawReading>,
    fixtures: Option<Dump>,
    second_start: Option<SecondStart>,
}

#[derive(Debug, Default)]
struct Open {
    request: String,
    attempts: u32,
    /// What became of the last attempt that has ended.
    error: Option<String>,
}

impl Run {
    fn count(&mut self, what: &What, node: &str) {
        match what {
            What::OperationSent { operation, attempt, method, path, .. } => {
                let open = self.open.entry(*operation).or_default();
                (open.request, open.attempts) = (format!("{method} {path}"), *attempt);
            }
            What::OperationUnknown { operation, error, .. } => {
                self.open.entry(*operation).or_default().error = error.lines().next().map(str::to_owned);
            }
            What::OperationAnswered { operation, status, .. } => {
                self.open.remove(operation);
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
                (*times, *how) = (*times + 1, exit.to_string());
            }
            _ => {}
        }
    }

    /// Why a run has ended before it has told what it was made for.
    fn why_it_ended(&self) -> String {
        match &self.ending {
            Some(Ending::Unusable(why) | Ending::Broken(why)) => why.clone(),
            _ => "it does not keep running".to_owned(),
        }
    }

    /// Why not everything has ended; `locks` says which hosts wait for what.
    fn stuck(&self, request: &RunRequest, locks: &str) -> String {
        let often =
            self.exits.iter().filter(|(_, (times, _))| *times > EXITS_OFTEN).max_by_key(|(_, (times, _))| times);
        let often = often.map(|(host, (times, how))| format!("{host} has ended {times} times, and {how}"));
        // Within quotation marks, what the last attempt met makes no other kind of failure.
        let open = self.open.iter().next().map(|(id, Open { request, attempts, error })| {
            let last = error.as_ref().map(|error| format!(" (the last: {error:?})")).unwrap_or_default();
            format!("operation {id} has no answer after {attempts} attempts at {request}{last}")
        });
        let all = request.plan.operations.iter().chain(&request.inspections).map(|operation| operation.id);
        let never =
            || all.clone().find(|id| !self.ended.contains(id)).map(|id| format!("operation {id} was never tried"));
        let locks = Some(locks.to_owned()).filter(|locks| !locks.is_empty());
        often.into_iter().chain(open.or_else(never)).chain(locks).collect::<Vec<_>>().join("; ")
    }
}

impl<S: Scenario> Runner for Engine<S> {
    fn scenario(&self) -> &dyn Scenario {
        &self.scenario
    }

    fn draw_plan(&self, seed: u64, profile: &Profile) -> Plan {
        swarm::draw(&self.scenario, &self.system.hosts, seed, profile).unwrap_or_else(|mistake| panic!("{mistake}"))
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        self.judged(plan, options, Audit::None, &mut Calls::default())
    }

    fn run_audited(&self, plan: &Plan, options: &RunOptions, calls: &mut Calls) -> Result<Outcome, PlanError> {
        let audit = if calls.wants_detail() { Audit::Detail } else { Audit::Hash };
        self.judged(plan, options, if calls.wants_list() { Audit::List } else { audit }, calls)
    }
}

impl<S: Scenario> Engine<S> {
    /// Carries a plan out and judges it.
    fn judged(&self, plan: &Plan, options: &RunOptions, audit: Audit, calls: &mut Calls) -> Result<Outcome, PlanError> {
        let were_trusted = self.branches.are_trusted();
        let outcome = self.judged_once(plan, options, audit, calls);
        if were_trusted == self.branches.are_trusted() {
            return outcome;
        }
        // The verdict may rest on a wrong branch. The calls are those of a cold run, if anybody wants them.
        self.judged_once(plan, options, Audit::None, &mut Calls::default())
    }

    fn judged_once(
        &self,
        plan: &Plan,
        options: &RunOptions,
        audit: Audit,
        calls: &mut Calls,
    ) -> Result<Outcome, PlanError> {
        plan.check(&self.scenario)?;
        self.prepare(plan)?;
        let mut request = RunRequest { audit, attendance: hold::of_plan(), ..self.request(plan.clone(), options) };
        self.expect_confirmation(plan, &mut request.task);
        let judge = match (self.scenario.has_programs_on_bus(), plan.bug) {
            (true, _) => {
                // Trials may have strict folders in any campaign.
                let details = plan.details();
                let is_strict = details.trial.map_or(details.strict_folders, |trial| trial.is_strict);
                let properties = dacapo_properties::of_programs::ticks::added_to(self.scenario.properties(), is_strict);
                Judge::of_programs(&Limits::default(), properties)
            }
            (false, None) => Judge::without_bus(self.scenario.properties()),
            (false, Some(bug)) => {
                return Err(PlanError::Malformed(format!(
                    "{bug} is a bug of the bus, and there is none; add --with-bus"
                )));
            }
        };
        let mut recorder =
            Recorder::new(judge, options.keep, options.until, options.tamper.clone()).tapped_by(options.tap.clone());
        let mut folds = Folds::default();
        let run = self.carry_out(&request, &mut recorder, calls, Some(&mut folds));
        let mut run =
            run.unwrap_or_else(|error| Run { ending: Some(Ending::Broken(error.to_string())), ..Run::default() });
        let trial = plan.details().trial;
        let compared = trial.as_ref().map(|trial| self.compare(plan, trial, &mut run, &mut recorder));
        if let Some(trial) = trial
            .as_ref()
            .filter(|_| matches!(run.ending, Some(Ending::Done | Ending::DoesNotRestart(_) | Ending::Panicked(..))))
        {
            self.clear_usual_refusals(plan, trial, &mut run.refusals);
        }
        let (mut panicked, mut stuck) = (false, false);
        let violation =
            |(property, sentence), step, message| Violation { property, sentence, step, message, steps: Vec::new() };
        let step = recorder.step();
        match &run.ending {
            None => {}
            Some(Ending::Done) => recorder.finish(),
            Some(Ending::Panicked(node, how)) => {
                panicked = true;
                recorder.accuse(phases::panicked(step, format!("{node}: {how}")));
            }
            Some(Ending::Exited(Exit { host, code, said, .. })) => {
                let said = if said.is_empty() { String::new() } else { format!(": {said}") };
                recorder.accuse(violation(
                    KEEPS_RUNNING,
                    step,
                    format!("{host} ended by itself with code {code}{said}"),
                ));
            }
            Some(Ending::Asserted(how)) => recorder.accuse(violation(KEEPS_RUNNING, step, how.clone())),
            Some(Ending::DoesNotRestart(how)) => recorder.accuse(violation(STARTS_AGAIN, step, how.clone())),
            Some(Ending::Stuck(locks)) => {
                recorder.finish();
                stuck = true;
                recorder.accuse(violation(EVERYTHING_ENDS, 0, run.stuck(&request, locks)));
            }
            Some(Ending::Unusable(why) | Ending::TestFailed(why)) => match run.refusals.excuse(why) {
                Some(excuse) => recorder.accuse(phases::beyond_limits(step, excuse)),
                None => return Err(PlanError::Malformed(why.clone())),
            },
            Some(Ending::Broken(why)) => {
                recorder.accuse(phases::beyond_limits(step, format!("the simulator has failed: {why}")));
            }
            Some(Ending::BeyondLimits(why)) => {
                recorder.accuse(phases::beyond_limits(step, format!("at {}, {why}", Timestamp(run.now_us))));
            }
        }
        let mut recorded = recorder.into_parts();
        if let Some((trial, violation)) = trial.as_ref().zip(recorded.violation.as_ref()) {
            self.branches.confirm(&[digest_of(0, &(&trial.route, violation.property))], &run.observed.played.receipt);
        }
        // A checker lacks its last read because the client is stuck, and that is what to tell.
        if let (Some(Ending::Stuck(locks)), Some(undecided)) = (&run.ending, recorded.violation.as_deref_mut())
            && undecided.property == phases::BEYOND_LIMITS
        {
            *undecided = violation(EVERYTHING_ENDS, 0, run.stuck(&request, locks));
        }
        recorded.judged.extend(run.assertions.into_judged().chain(folds.judged()).chain(compared.unwrap_or_default()));
        if let Some((trial, violation)) = trial.zip(recorded.violation.as_deref_mut())
            && !violation.message.starts_with(&trial.route)
        {
            violation.message = masked(&violation.message, &trial.secrets);
        }
        if let Some(violation) = recorded.violation.as_deref_mut().filter(|it| it.property != phases::BEYOND_LIMITS)
            && let Some(excuse) = run.refusals.excuse(&format!("{}: {}", violation.property, violation.message))
        {
            *violation = phases::beyond_limits(violation.step, excuse);
        }
        masking::mask_run(&mut recorded, &self.system.hosts, plan);
        calls.set_differing(run.differing);
        let carried = Carried {
            recorded,
            simulated_us: run.now_us,
            events: run.events,
            operations: (run.succeeded, run.refused, run.skipped),
            panicked,
            stuck,
        };
        Outcome::judged(plan, carried, options).unless_mistaken()
    }
}
