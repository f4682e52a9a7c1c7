//! `dacapo replay`: repeats one run, from its seed, its bug id or the file of its plan.

use std::{
    cell::RefCell,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::Context as _;
use dacapo_backends::clock::SystemClock;
use dacapo_core::{digest::digest_of, planted::Bug};
use dacapo_harness::{
    End, Engine, Plan, RunOptions, Tester,
    campaigns::{
        detailed::DetailedRuns,
        end::CampaignEnd,
        examination::Examination,
        extent::Extent,
        goal::Goal,
        pulse::Pulse,
        result::{FinishedRun, SeedFailure, SeedResult},
        tally::Tally,
        verdict::Verdict,
    },
    findings::report::Thoroughness,
    plans::secrets::masked_flags,
    runs::{
        logs::{Logged, logged},
        recorder::Keep,
    },
};
use dacapo_picture::{run::Run, words::count};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    stopwatch::Stopwatch,
    strong,
};

use super::{
    CampaignInfo,
    alarm::Alarm,
    conclusion::{Outputs, report},
};
use crate::{
    bugs::{
        base::{
            self as bugbase, BugBase, KnownBug,
            saver::{FailureSaver, Shrinking},
        },
        fix_check,
        old_plan::{self, Choice},
        review::Review,
        saved_check::SavedCheck,
        saved_run::SavedRun,
    },
    output::{
        picture,
        provenance::Provenance,
        record::{self, Recording},
        repeat::PortedPlan,
        work_directory::{RunStart, WorkDirectory},
    },
    seed::Seed,
    subject::{Subject, programs::Attended},
};

/// How many records before the step of `--until` are printed, unless `--trace` asks for all.
const RECORDS_BEFORE_UNTIL: usize = 20;

/// How often a run reports its progress.
const PULSE_EVERY: Duration = Duration::from_secs(10);

/// A plan, and how to replay it.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Replay<'a> {
    /// What is simulated.
    pub subject: Subject,
    /// The plan, as it was drawn or saved.
    pub plan: Plan,
    /// The engine that runs it.
    pub engine: Engine,
    /// How the user has named it: by a seed, the id of a bug, or a file.
    pub name: &'a str,
    /// The saved bug, if the plan is of one.
    pub bug: Option<KnownBug>,
    /// The property that a regression has once violated.
    pub fixed_property: Option<String>,
    /// Whether the plan is the bug's original, and not its smallest.
    pub as_found: bool,
    /// Whether flags have changed the scenario that the plan names.
    pub has_other_scenario: bool,
    /// The faults to leave out.
    pub without_fault: &'a [u32],
    /// The operations to leave out.
    pub without_operation: &'a [u64],
    /// The step at which the run stops.
    pub until: Option<u64>,
    /// Where to hold the run, and what to do then instead of asking.
    pub hold: (Option<&'a str>, &'a [String]),
    /// The file for all records, or `-` to print them.
    pub trace: Option<&'a str>,
    /// Whether to run the plan twice.
    pub verify: bool,
    /// Whether a pass in another run than the saved one is inconclusive.
    pub strict: bool,
    /// Whether to print every counter.
    pub verbose: bool,
    /// The directory in which failures are saved.
    pub bugs: &'a Path,
    /// If the run is to be recorded: the command that repeats it.
    pub record_as: Option<String>,
    /// The version of the command.
    pub version: &'static str,
}

/// Runs the plan once, and reports it like a campaign of one seed. Also returns the directory of its recording, if there is one.
pub fn run(terminal: &Terminal, replay: &Replay<'_>) -> anyhow::Result<(Exit, Option<PathBuf>)> {
    let Replay { ref subject, ref fixed_property, engine, .. } = *replay;
    let (runner, saved, known) = (subject.runner()?, replay.plan.clone(), replay.bug.clone());
    let Choice { plan, has_tried_others } = old_plan::choose(terminal, &*runner, saved, known.as_ref(), engine);
    let plan = cut_plan(replay, plan)?;
    plan.check(runner.scenario()).map_err(|error| Usage::error(error.to_string()))?;
    if replay.hold.0.is_some() && !subject.is_programs() {
        return Err(Usage::error("--hold is for programs, and this run has none; stop it with --until STEP"));
    }
    // `attended` wraps the runner for `--hold`. Once the user has *entered* the held run, its result proves nothing.
    let attended = Attended::new(&*runner, replay.hold.0, replay.hold.1).map_err(Usage::error)?;
    let provenance = Provenance::here();
    let bug = plan.bug.map(Bug::name);
    announce(terminal, subject, &plan, engine, &provenance, replay.bugs)?;
    let is_uncut = replay.without_fault.is_empty() && replay.without_operation.is_empty();
    let known = known.map(|bug| (changes_since(replay, subject, &bug), bug));
    let is_as_reported = is_uncut && replay.until.is_none() && !replay.has_other_scenario;
    // `elsewhere` is set for the plan of a report, which may have been found on another machine.
    let elsewhere = PortedPlan::of(Path::new(replay.name), subject).filter(|_| is_as_reported);
    let differences =
        known.as_ref().map(|(changes, _)| &changes.inputs).or(elsewhere.as_ref().map(|it| &it.differences));
    if let Some(differences) = differences.filter(|it| !it.is_empty()) {
        terminal.aside(format_args!("note: not all is as when it was found: {differences}"));
    }
    // The run with which this one is compared at the end, if it is meant to be the same.
    let saved_run = match &known {
        _ if !is_uncut || replay.until.is_some() => None,
        Some((changes, bug)) if engine == bug.engine => SavedRun::of_bug(bug, changes, &plan),
        None if is_as_reported => SavedRun::in_report(Path::new(replay.name), subject, &plan),
        _ => None,
    };
    let check_repeats = |result: &SeedResult| match &elsewhere {
        Some(ported) if !attended.was_entered() => ported.check(runner.scenario(), &plan, result.violated()),
        _ => Ok(()),
    };
    // A plan from which something was left out is an experiment, and a saved bug is already known. Neither is saved.
    let saver = FailureSaver::new(replay.bugs, Shrinking::None, Arc::new(SystemClock::default()), 1);
    let saver = RefCell::new((is_uncut && known.is_none()).then_some(saver));
    let alarm = Alarm { terminal, subject, scenario: runner.scenario(), provenance: &provenance, junit: None };
    let on_seen = |result: &SeedResult| {
        // A debugger may have changed the run.
        saver.borrow_mut().take_if(|_| attended.was_entered());
        if check_repeats(result).is_ok() {
            alarm.raise(saver.borrow_mut().as_mut(), result);
        }
    };
    let watch = Stopwatch::start();
    let tester = Tester::of(runner.scenario());
    tester.prepare_for(&plan);
    let options = tester.watching(run_options(replay, subject, engine));
    let can_attribute = replay.until.is_none() && !subject.is_programs();
    let telling = if can_attribute { Thoroughness::Attributed } else { Thoroughness::Story };
    let examination = Examination { twice: replay.verify, telling, seen: &on_seen, ..Examination::PLAIN };
    let run = |options: &RunOptions| logged(|| examination.run(&attended, &plan, options));
    let noun = if plan.has_trial() { "trial" } else { "seed" };
    let on_pulse = |pulse: Pulse| {
        if !attended.was_entered() {
            terminal.note(pulse.sentence_about(noun));
        }
    };
    let (ran, logs) = Pulse::during(plan.seed, &options, (PULSE_EVERY, &on_pulse), run);
    if let Some(code) = attended.left() {
        drop(runner);
        if replay.trace.is_some() {
            terminal.note("the run was left before its end, so it has no trace; replay it without --hold");
        }
        // The code is that of the user's command, as with `docker exec`, so it is not an `Exit`.
        std::process::exit(code.into());
    }
    if let (Err(_), Subject::Programs(programs)) = (&ran, subject) {
        terminal.aside(programs.date_line());
    }
    let ran = ran.map_err(|error| match elsewhere.as_ref().and_then(PortedPlan::obstacles) {
        Some(obstacles) => Usage::error(format!("{error}\nNot all is as where it was found: {obstacles}")),
        None => Usage::error(error.to_string()),
    })?;
    let wall_s = watch.elapsed().as_secs_f64();
    show_records(terminal, replay, &ran, &logs)?;
    check_repeats(&ran.result)?;
    let ran_partly = ran.outcome.end == End::Stopped;
    if let (Some(until), false) = (replay.until, ran_partly) {
        terminal.note(format_args!("the run ended at step {}, before step {until}", ran.result.records));
    }
    report_second_run(terminal, replay, &ran);
    let ended = if ran_partly { CampaignEnd::StepReached } else { CampaignEnd::SeedsDone };
    // `other_run` says how this run differs from the saved one, if it does.
    let mut other_run =
        if attended.was_entered() { None } else { saved_run.and_then(|saved| saved.compare(&ran.result)) };
    if let Some(other_run) = &other_run {
        terminal.object("other_run", other_run);
    }
    let mut tally = Tally::default();
    tally.add(ran.result);
    if is_uncut && ran.outcome.end == End::Passed {
        let check = known.as_ref().map(|(_, bug)| SavedCheck::of_bug(bug));
        let check = check.or(fixed_property.as_deref().map(|property| SavedCheck::of_regression(property, subject)));
        let is_hidden = known.as_ref().is_some_and(|(changes, _)| changes.only_revision_differs());
        let hidden = is_hidden.then(|| format!("its old plans pass, but {}", fix_check::UNCHANGED_CODE));
        tally.gaps.extend(check.and_then(|check| check.why_gone(&plan, &ran.outcome)).or(hidden));
    }
    // A pass of another run than the saved one shows no fix, so it is a gap.
    let is_strict = replay.strict || crate::subject::project::is_strict(subject)?;
    let is_gap = is_strict && tally.failed.is_empty();
    tally.gaps.extend(other_run.take_if(|_| is_gap).map(|other_run| other_run.to_string()));
    let as_drawn = is_uncut && replay.name.parse::<Seed>().is_ok();
    // A single plan is not judged by its coverage.
    let verdict = Verdict::of(&Goal::default(), &Extent::default(), &tally, ended);
    tally.tested = tester.take();
    tally.tested.routes.conclude(plan.seed, tally.failed.first().and_then(SeedResult::failed));
    tally.operations = tally.tested.operations();
    let info = CampaignInfo {
        subject,
        profile: &plan.profile,
        engines: engine.into(),
        ended,
        bug,
        expected: &[],
        review: &Review::default(),
        cut: None,
        incomplete: None,
        began: None,
        runs_directory: Path::new(record::DIRECTORY),
        detailed: &DetailedRuns::default(),
        as_drawn,
        verbose: replay.verbose,
        is_replay: true,
        version: replay.version,
        wall_s,
        provenance: &provenance,
        verdict,
    };
    let exit = Exit::from(info.verdict.conclusion());
    report(terminal, saver.borrow_mut().as_mut(), &tally, &info, Outputs::default())?;
    if let Some(other_run) = &other_run {
        terminal.sentence(format_args!("{}: {other_run}", strong("warning")));
    }
    let has_passed = is_uncut && exit == Exit::Passed && !ran_partly && !attended.was_entered();
    if let Some((changes, bug)) = known.filter(|_| has_passed && !has_tried_others && !terminal.is_json()) {
        if let Some(missed) = fix_check::missed_fault(&ran.outcome, bug.small.is_some() && !replay.as_found) {
            terminal.sentence(format_args!("{}: {missed}", strong("warning")));
        }
        if !changes.env_differs() {
            terminal.note("trying other timings; only `dacapo bugs rerun` saves what they show");
        }
        terminal.sentence(fix_check::quick_verdict(terminal, subject, &*runner, &bug, &plan, &changes)?);
    }
    let Some(command) = replay.record_as.clone() else { return Ok((exit, None)) };
    let needed = tally.failed.first().and_then(SeedResult::violated).map_or_default(picture::fault_needs);
    let recording = picture::of_seed(&plan, engine, &info, command, needed)?;
    Ok((exit, Some(save_recording(replay, recording)?)))
}

/// Records a run under the name of its bug or seed. What is left out of the plan is part of the name, so that it is a further run.
fn save_recording(replay: &Replay<'_>, mut recording: Recording<'_>) -> anyhow::Result<PathBuf> {
    let mut id = format!("replay-{}", replay.plan.seed);
    if let Some(bug) = &replay.bug {
        let (ending, words) = if replay.as_found { ("-as-found", ", original plan") } else { ("", ", replayed") };
        (id, recording.name) = (format!("replay-{}{ending}", bug.id), format!("{}{words}", bug.id));
    }
    let faults = replay.without_fault.iter().map(|fault| format!("fault #{fault}"));
    let operations = replay.without_operation.iter().map(|operation| format!("operation #{operation}"));
    let left_out = faults.chain(operations).collect::<Vec<_>>().join(", ");
    let runs = Path::new(record::DIRECTORY);
    if !left_out.is_empty() {
        if Run::is_at(&runs.join(&id)) {
            recording.beside.push(("whole plan".to_owned(), id.clone()));
        }
        recording.name = format!("{} without {left_out}", recording.name);
        // The list may be longer than the name of a file.
        id = format!("{id}-without-{:08x}", digest_of(0, &left_out) >> 32);
    }
    let path = runs.join(id);
    record::record(&path, recording)?;
    Ok(path)
}

/// Prints what is about to run, and records it in the work directory.
fn announce(
    terminal: &Terminal,
    subject: &Subject,
    plan: &Plan,
    engine: Engine,
    provenance: &Provenance,
    bugs: &Path,
) -> anyhow::Result<()> {
    let bug = plan.bug.map(Bug::name);
    if let Some(trial) = plan.trial() {
        let route = dacapo_core::readable::readable(&trial.route);
        terminal.note(format_args!(
            "{} trial {}, {}: {route}",
            strong("replay"),
            plan.seed,
            masked_flags(&plan.scenario)
        ));
    } else {
        terminal.note(format_args!(
            "{} seed {}, {}, profile {}, {}: {}, {}{}",
            strong("replay"),
            plan.seed,
            masked_flags(&plan.scenario),
            plan.profile,
            subject.engine_words(engine),
            count(plan.operation_count(), "operation", "operations"),
            count(plan.faults.len() as u64, "fault", "faults"),
            bug.map_or_default(|bug| format!(", with the planted bug {bug}")),
        ));
    }
    let mut directory = WorkDirectory::open(bugs)?;
    directory.record_start(&RunStart {
        seed: Seed(plan.seed),
        scenario: subject,
        profile: &plan.profile,
        bug,
        commit: &provenance.commit,
    })?;
    Ok(())
}

fn run_options(replay: &Replay<'_>, subject: &Subject, engine: Engine) -> RunOptions {
    let keep = match (replay.trace, replay.until) {
        (Some(_), _) => Keep::All,
        (None, Some(_)) => Keep::Last(RECORDS_BEFORE_UNTIL),
        // What programs log is in their records.
        (None, None) if subject.is_programs() => Keep::All,
        (None, None) => Keep::None,
    };
    RunOptions { engine, keep, until: replay.until, ..RunOptions::default() }
}

/// Finds what has changed since the bug was found. The arguments name the bug by its id or its file.
fn changes_since(replay: &Replay<'_>, subject: &Subject, bug: &KnownBug) -> fix_check::Changes {
    let what = replay.name;
    let file = if bugbase::is_id(what) { BugBase::at(replay.bugs).path(bug) } else { what.into() };
    fix_check::Changes::detect(subject, bug, &file)
}

fn report_second_run(terminal: &Terminal, replay: &Replay<'_>, ran: &FinishedRun) {
    let is_unequal = matches!(ran.result.failure, Some(SeedFailure::Differs(_) | SeedFailure::Harness(_)));
    if let Some(warning) = ran.result.calls_differ() {
        // For a plan that passes, the warning is already in the summary.
        warning.lines().filter(|_| ran.result.failure.is_some()).for_each(|line| terminal.note(line));
    } else if replay.verify && !is_unequal {
        terminal.note("the plan ran twice, and both runs are equal");
    }
}

/// Returns the plan without the faults and operations that the flags leave out.
fn cut_plan(replay: &Replay<'_>, mut plan: Plan) -> anyhow::Result<Plan> {
    for id in replay.without_fault {
        let ids: Vec<u32> = plan.faults.iter().map(|fault| fault.id).collect();
        require_in_plan("fault", id, &ids)?;
        plan = plan.without_fault(*id);
    }
    for id in replay.without_operation {
        let trial = plan.trial().cloned().unwrap_or_default();
        // A trial's other requests count as operations, but those that it tries cannot be left out.
        let of_trial = trial.requests.iter().filter(|it| !trial.tried.contains(&it.id)).map(|it| it.id.into());
        let ids: Vec<u64> = plan.operations.iter().map(|operation| operation.id).chain(of_trial).collect();
        require_in_plan("operation", id, &ids)?;
        plan = plan.without_operation(*id);
    }
    Ok(plan)
}

fn require_in_plan<T: PartialEq + ToString>(what: &str, id: &T, ids: &[T]) -> anyhow::Result<()> {
    if ids.contains(id) {
        return Ok(());
    }
    let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
    Err(Usage::error(format!("the plan has no {what} {}; it has: {}", id.to_string(), ids.join(", "))))
}

/// Prints what handlers have logged, interleaved with the records if those are wanted. With `--trace FILE`, writes the file.
fn show_records(terminal: &Terminal, replay: &Replay<'_>, ran: &FinishedRun, logs: &Logged) -> anyhow::Result<()> {
    let (records, detail) = (&ran.outcome.records, ran.detail());
    let shows_records = replay.trace.map_or(replay.until.is_some(), |path| path == "-");
    for (line, record) in logs.among(records, shows_records) {
        terminal.item(&line);
        let Some(record) = record.filter(|_| shows_records) else {
            terminal.object("log", &line);
            continue;
        };
        terminal.object("record", record);
        for (line, action) in detail.lines_after(record.step) {
            terminal.item(&line);
            terminal.object("detail", action);
        }
    }
    if let Some(backtrace) = &logs.backtrace {
        terminal.note(format_args!("stack backtrace:\n{backtrace}"));
    }
    match replay.trace {
        None | Some("-") => {}
        Some(path) => {
            let lines = detail.trace(records);
            fs::write(path, lines).with_context(|| format!("cannot write the trace to {path}"))?;
            terminal.note(format_args!("wrote {} records to {path}", records.len()));
        }
    }
    Ok(())
}
