//! `dacapo replay`: repeats one run, from its seed, its bug id or the file of its plan.

use std::{cell::RefCell, fs, path::Path, sync::Arc, time::Duration};

use anyhow::Context as _;
use clap::ValueEnum as _;
use dacapo_backends::clock::SystemClock;
use dacapo_core::planted::Bug;
use dacapo_harness::{
    BugBase, Tester,
    bugbase::saver::{FailureSaver, Shrinking},
    campaign::{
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
    logs::{Logged, logged},
    report::Telling,
    secrets::masked_flags,
};
use dacapo_sim::{
    End, Engine, Plan, RunOptions,
    bugbase::{self, KnownBug},
    recorder::Keep,
};

use super::{
    CampaignInfo,
    alarm::Alarm,
    arguments::ReplayArguments,
    commands::{program, quote, run_flags},
    conclusion::{Outputs, report},
    explore::RunStart,
    picture,
    repeat::PortedPlan,
    review::Review,
    saved_run::SavedRun,
};
use crate::{
    bugs::{self, fix_check, saved_check::SavedCheck},
    diagnose::old_plan::{self, Choice},
    exit::{Exit, Usage},
    programs::Attended,
    provenance::Provenance,
    seed::Seed,
    stopwatch::Stopwatch,
    subject::Subject,
    terminal::{Terminal, strong},
    view::{self, record},
    work_directory::WorkDirectory,
};

/// How many records before the step of `--until` are printed, unless `--trace` asks for all.
const RECORDS_BEFORE_UNTIL: usize = 20;

/// How often a run reports its progress.
const PULSE_EVERY: Duration = Duration::from_secs(10);

/// Runs the plan once, and reports it like a campaign of one seed.
pub(crate) fn run(terminal: &Terminal, arguments: &ReplayArguments) -> anyhow::Result<Exit> {
    let (subject, named) = arguments.plan.find(terminal)?;
    let engine = arguments.plan.engine(&subject, &named);
    // `known` is the saved bug, if the argument names one.
    let (known, fixed_property) = (named.known.clone(), named.fixed_property.clone());
    let runner = subject.runner()?;
    let saved = if arguments.as_found { named.plan } else { named.smallest() };
    let Choice { plan, has_tried_others } = old_plan::choose(terminal, &*runner, saved, known.as_ref(), engine);
    let plan = cut_plan(arguments, plan)?;
    plan.check(runner.scenario()).map_err(|error| Usage::error(error.to_string()))?;
    if arguments.hold.is_some() && !subject.is_programs() {
        return Err(Usage::error("--hold is for programs, and this run has none; stop it with --until STEP"));
    }
    // `attended` wraps the runner for `--hold`. Once the user has *entered* the held run, its result proves nothing.
    let attended = Attended::new(&*runner, arguments.hold.as_deref(), &arguments.action).map_err(Usage::error)?;
    let provenance = Provenance::here();
    let bug = plan.bug.map(Bug::name);
    announce(terminal, &subject, &plan, engine, &provenance, &arguments.plan.bugs)?;
    let is_uncut = arguments.without_fault.is_empty() && arguments.without_operation.is_empty();
    let known = known.map(|bug| (changes_since(arguments, &subject, &bug), bug));
    let is_as_reported = is_uncut && arguments.until.is_none() && !arguments.plan.run.changes_scenario();
    // `elsewhere` is set for the plan of a report, which may have been found on another machine.
    let elsewhere = PortedPlan::of(Path::new(&arguments.plan.what), &subject).filter(|_| is_as_reported);
    let differences =
        known.as_ref().map(|(changes, _)| &changes.inputs).or(elsewhere.as_ref().map(|it| &it.differences));
    if let Some(differences) = differences.filter(|it| !it.is_empty()) {
        terminal.aside(format_args!("note: not all is as when it was found: {differences}"));
    }
    // The run with which this one is compared at the end, if it is meant to be the same.
    let saved_run = match &known {
        _ if !is_uncut || arguments.until.is_some() => None,
        Some((changes, bug)) if engine == bug.engine => SavedRun::of_bug(bug, changes, &plan),
        None if is_as_reported => SavedRun::in_report(Path::new(&arguments.plan.what), &subject, &plan),
        _ => None,
    };
    let check_repeats = |result: &SeedResult| match &elsewhere {
        Some(ported) if !attended.was_entered() => ported.check(runner.scenario(), &plan, result.violated()),
        _ => Ok(()),
    };
    // A plan from which something was left out is an experiment, and a saved bug is already known. Neither is saved.
    let saver = FailureSaver::new(&arguments.plan.bugs, Shrinking::None, Arc::new(SystemClock::default()), 1);
    let saver = RefCell::new((is_uncut && known.is_none()).then_some(saver));
    let alarm =
        Alarm { terminal, subject: &subject, scenario: runner.scenario(), provenance: &provenance, junit: None };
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
    let options = tester.watching(run_options(arguments, &subject, engine));
    let can_attribute = arguments.until.is_none() && !subject.is_programs();
    let telling = if can_attribute { Telling::Attributed } else { Telling::Story };
    let examination = Examination { twice: arguments.verify, telling, seen: &on_seen, ..Examination::PLAIN };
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
        if arguments.trace.is_some() {
            terminal.note("the run was left before its end, so it has no trace; replay it without --hold");
        }
        // The code is that of the user's command, as with `docker exec`, so it is not an `Exit`.
        std::process::exit(code.into());
    }
    if let (Err(_), Subject::Programs(programs)) = (&ran, &subject) {
        terminal.aside(programs.date_line());
    }
    let ran = ran.map_err(|error| match elsewhere.as_ref().and_then(PortedPlan::obstacles) {
        Some(obstacles) => Usage::error(format!("{error}\nNot all is as where it was found: {obstacles}")),
        None => Usage::error(error.to_string()),
    })?;
    let wall_s = watch.elapsed().as_secs_f64();
    show_records(terminal, arguments, &ran, &logs)?;
    check_repeats(&ran.result)?;
    let ran_partly = ran.outcome.end == End::Stopped;
    if let (Some(until), false) = (arguments.until, ran_partly) {
        terminal.note(format_args!("the run ended at step {}, before step {until}", ran.result.records));
    }
    report_second_run(terminal, arguments, &ran);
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
        let check = check.or(fixed_property.as_deref().map(|property| SavedCheck::of_regression(property, &subject)));
        let is_hidden = known.as_ref().is_some_and(|(changes, _)| changes.only_revision_differs());
        let hidden = is_hidden.then(|| format!("its old plans pass, but {}", fix_check::UNCHANGED_CODE));
        tally.gaps.extend(check.and_then(|check| check.why_gone(&plan, &ran.outcome)).or(hidden));
    }
    // A pass of another run than the saved one shows no fix, so it is a gap.
    let is_strict = arguments.plan.strict || super::project::is_strict(&subject)?;
    let is_gap = is_strict && tally.failed.is_empty();
    tally.gaps.extend(other_run.take_if(|_| is_gap).map(|other_run| other_run.to_string()));
    let as_drawn = is_uncut && arguments.plan.what.parse::<Seed>().is_ok();
    // A single plan is not judged by its coverage.
    let verdict = Verdict::of(&Goal::default(), &Extent::default(), &tally, ended);
    tally.tested = tester.take();
    tally.tested.routes.conclude(plan.seed, tally.failed.first().and_then(SeedResult::failed));
    tally.operations = tally.tested.operations();
    let info = CampaignInfo {
        subject: &subject,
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
        verbose: arguments.verbose,
        is_replay: true,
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
        if let Some(missed) = fix_check::missed_fault(&ran.outcome, bug.small.is_some() && !arguments.as_found) {
            terminal.sentence(format_args!("{}: {missed}", strong("warning")));
        }
        if !changes.env_differs() {
            terminal.note("trying other timings; only `dacapo bugs rerun` saves what they show");
        }
        terminal.sentence(fix_check::quick_verdict(terminal, &subject, &*runner, &bug, &plan, &changes)?);
    }
    if arguments.view {
        let path = Path::new(record::DIRECTORY).join(format!("replay-{}", plan.seed));
        let command = format!("{} {}", program(), replay_command(arguments, &subject, &plan));
        record::record(&path, picture::of_seed(&plan, engine, &info, command, Vec::new())?)?;
        view::show_run(terminal, &path)?;
    }
    Ok(exit)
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
            "{} seed {}, {}, profile {}, {}: {} operations, {} faults{}",
            strong("replay"),
            plan.seed,
            masked_flags(&plan.scenario),
            plan.profile,
            subject.engine_words(engine),
            plan.operation_count(),
            plan.faults.len(),
            bug.map(|bug| format!(", with the planted bug {bug}")).unwrap_or_default(),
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

fn run_options(arguments: &ReplayArguments, subject: &Subject, engine: Engine) -> RunOptions {
    let keep = match (&arguments.trace, arguments.until) {
        (Some(_), _) => Keep::All,
        (None, Some(_)) => Keep::Last(RECORDS_BEFORE_UNTIL),
        // What programs log is in their records.
        (None, None) if subject.is_programs() => Keep::All,
        (None, None) => Keep::None,
    };
    RunOptions { engine, keep, until: arguments.until, ..RunOptions::default() }
}

/// Finds what has changed since the bug was found. The arguments name the bug by its id or its file.
fn changes_since(arguments: &ReplayArguments, subject: &Subject, bug: &KnownBug) -> fix_check::Changes {
    let what = &arguments.plan.what;
    let file = if bugbase::is_id(what) { BugBase::at(&arguments.plan.bugs).path(bug) } else { what.into() };
    fix_check::Changes::detect(subject, bug, &file)
}

fn report_second_run(terminal: &Terminal, arguments: &ReplayArguments, ran: &FinishedRun) {
    let is_unequal = matches!(ran.result.failure, Some(SeedFailure::Differs(_) | SeedFailure::Harness(_)));
    if let Some(warning) = ran.result.calls_differ() {
        // For a plan that passes, the warning is already in the summary.
        warning.lines().filter(|_| ran.result.failure.is_some()).for_each(|line| terminal.note(line));
    } else if arguments.verify && !is_unequal {
        terminal.note("the plan ran twice, and both runs are equal");
    }
}

/// The command that repeats this replay.
fn replay_command(arguments: &ReplayArguments, subject: &Subject, plan: &Plan) -> String {
    let given = &arguments.plan;
    let mut command = format!("replay {}{}", quote(&given.what), bugs::bugs_flag(&given.bugs));
    if given.what.parse::<Seed>().is_ok() {
        command.push_str(&run_flags(subject, &plan.profile).concat());
    } else if let Ok(Some(own)) = given.run.own_subject() {
        command.push_str(&own.own_flags());
    } else if given.run.changes_scenario() {
        command.push_str(&subject.own_flags());
    }
    let mut flag = |name: &str, value: &str| command.extend([" --", name, " ", quote(value).as_str()]);
    if let Some(engine) = given.engine.and_then(|engine| engine.to_possible_value()) {
        flag("engine", engine.get_name());
    }
    if let Some(bug) = &given.bug {
        flag("bug", bug);
    }
    for fault in &arguments.without_fault {
        flag("without-fault", &fault.to_string());
    }
    for operation in &arguments.without_operation {
        flag("without-operation", &operation.to_string());
    }
    if given.strict {
        command.push_str(" --strict");
    }
    if arguments.as_found {
        command.push_str(" --as-found");
    }
    command
}

/// Returns the plan without the faults and operations that the flags leave out.
fn cut_plan(arguments: &ReplayArguments, mut plan: Plan) -> anyhow::Result<Plan> {
    for id in &arguments.without_fault {
        let ids: Vec<u32> = plan.faults.iter().map(|fault| fault.id).collect();
        require_in_plan("fault", id, &ids)?;
        plan = plan.without_fault(*id);
    }
    for id in &arguments.without_operation {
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
fn show_records(
    terminal: &Terminal,
    arguments: &ReplayArguments,
    ran: &FinishedRun,
    logs: &Logged,
) -> anyhow::Result<()> {
    let (records, detail) = (&ran.outcome.records, ran.detail());
    let shows_records = arguments.trace.as_deref().map_or(arguments.until.is_some(), |path| path == "-");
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
    match arguments.trace.as_deref() {
        None | Some("-") => {}
        Some(path) => {
            let lines = detail.trace(records);
            fs::write(path, lines).with_context(|| format!("cannot write the trace to {path}"))?;
            terminal.note(format_args!("wrote {} records to {path}", records.len()));
        }
    }
    Ok(())
}
