//! `dacapo replay`: repeats one run, from its seed, its bug id or the file of its plan.

use std::{fs, path::Path};

use anyhow::Context as _;
use clap::ValueEnum as _;
use dacapo_core::{
    planted::Bug,
    trace::{self, Record},
};
use dacapo_harness::{
    bugbase::saver::{FailureSaver, Shrinking},
    campaign::{
        end::CampaignEnd,
        result::{SeedFailure, run_plan},
        tally::Tally,
        verdict::Verdict,
    },
    logs::{Logged, logged},
    report::Telling,
};
use dacapo_sim::{End, Engine, Plan, RunOptions, bugbase::KnownBug, recorder::Keep};

use super::{
    explore::Begun,
    failure::{program, word},
    picture,
    report::report,
    summary::CampaignInfo,
};
use crate::{
    arguments::ReplayArguments,
    bugs::{self, mended},
    diagnose::plan_argument::{self, PlanArgument},
    exit::{Exit, Usage},
    programs,
    provenance::Provenance,
    scenarios,
    seed::Seed,
    stopwatch::Stopwatch,
    terminal::{Terminal, strong},
    view::{self, record},
    work_directory::WorkDirectory,
};

/// Records printed before the step of `--until`, unless `--trace` asks for all.
const RECORDS_BEFORE_UNTIL: usize = 20;

/// Replays.
pub(crate) fn run(terminal: &Terminal, arguments: &ReplayArguments) -> anyhow::Result<Exit> {
    let (plan, engine, known) = plan_of(arguments)?;
    let runner = scenarios::runner(&plan.scenario)?;
    plan.check(runner.scenario()).map_err(|error| Usage::error(error.to_string()))?;
    let provenance = Provenance::here();
    let bug = plan.bug.map(Bug::name);
    terminal.note(format_args!(
        "{} seed {}, {}, profile {}, {}: {} operations, {} faults{}",
        strong("replay"),
        plan.seed,
        plan.scenario,
        plan.profile,
        scenarios::engine_words(&plan.scenario, engine),
        plan.operations.len(),
        plan.faults.len(),
        bug.map(|bug| format!(", with the planted bug {bug}")).unwrap_or_default(),
    ));
    let mut directory = WorkDirectory::open()?;
    directory.record_start(&Begun {
        seed: Seed(plan.seed),
        scenario: &plan.scenario,
        profile: &plan.profile,
        bug,
        commit: &provenance.commit,
    })?;
    let keep = match (&arguments.trace, arguments.until) {
        (Some(_), _) => Keep::All,
        (None, Some(_)) => Keep::Last(RECORDS_BEFORE_UNTIL),
        // What programs log is in their records.
        (None, None) if crate::programs::flags(&plan.scenario).is_some() => Keep::All,
        (None, None) => Keep::None,
    };
    let watch = Stopwatch::start();
    let options = RunOptions { engine, keep, until: arguments.until, ..RunOptions::default() };
    let telling = if arguments.until.is_none() { Telling::Attributed } else { Telling::Story };
    let (ran, logs) = logged(|| run_plan(&*runner, &plan, arguments.verify, telling, &options));
    let ran = ran?;
    let wall_s = watch.elapsed().as_secs_f64();
    show_records(terminal, arguments, &ran.outcome.records, &logs)?;
    let ran_partly = ran.outcome.end == End::Stopped;
    if let (Some(until), false) = (arguments.until, ran_partly) {
        terminal.note(format_args!("the run ended at step {}, before step {until}", ran.result.records));
    }
    if arguments.verify && !matches!(ran.result.failure, Some(SeedFailure::Differs(_) | SeedFailure::Harness(_))) {
        terminal.note("the plan ran twice, and both runs are equal");
    }
    let ended = if ran_partly { CampaignEnd::StepReached } else { CampaignEnd::SeedsDone };
    let mut tally = Tally::default();
    tally.add(ran.result);
    let whole = arguments.without_fault.is_empty() && arguments.without_operation.is_empty();
    let as_drawn = whole && arguments.what.parse::<Seed>().is_ok();
    let info = CampaignInfo {
        scenario: &plan.scenario,
        profile: &plan.profile,
        engines: engine.into(),
        ended,
        bug,
        expected: &[],
        as_drawn,
        verbose: arguments.verbose,
        wall_s,
        provenance: &provenance,
        verdict: Verdict::of_campaign(&tally, ended, &[], false),
    };
    let exit = Exit::from(info.verdict.conclusion);
    // A plan from which something was left out is an experiment, and a saved bug is known: neither is saved again.
    let mut saver = FailureSaver::new(&arguments.bugs, Shrinking::None);
    report(terminal, (whole && known.is_none()).then_some(&mut saver), &tally, &info, None)?;
    if let Some(bug) = known.filter(|_| whole && exit == Exit::Passed && !ran_partly && !terminal.is_json()) {
        terminal.sentence(mended::verdict(&mended::nearby(&*runner, &bug, &plan), &bug)?);
    }
    if arguments.view {
        let path = Path::new(record::DIRECTORY).join(format!("replay-{}", plan.seed));
        let again = format!("{} {}", program(), typed(arguments));
        record::record(&path, picture::of_seed(&plan, engine, &info, again, Vec::new()))?;
        view::show_run(terminal, &path)?;
    }
    Ok(exit)
}

/// The command that repeats this replay.
fn typed(arguments: &ReplayArguments) -> String {
    let mut command = format!("replay {}{}", word(&arguments.what), bugs::flag(&arguments.bugs));
    let mut flag = |name: &str, value: &str| command.extend([" --", name, " ", word(value).as_str()]);
    let defaults = [("scenario", &arguments.scenario, "bank"), ("profile", &arguments.profile, "swarm")];
    for (name, value, default) in defaults {
        if value != default {
            flag(name, value);
        }
    }
    if let Some(engine) = arguments.engine.and_then(|engine| engine.to_possible_value()) {
        flag("engine", engine.get_name());
    }
    if let Some(bug) = &arguments.bug {
        flag("bug", bug);
    }
    for fault in &arguments.without_fault {
        flag("without-fault", &fault.to_string());
    }
    for operation in &arguments.without_operation {
        flag("without-operation", &operation.to_string());
    }
    if arguments.as_found {
        command.push_str(" --as-found");
    }
    if let Some(programs) = arguments.programs.name() {
        command.push_str(&programs::scenario_flag(&programs));
    }
    command
}

/// The plan without what is to be left out; its engine; the saved bug that it belongs to.
fn plan_of(arguments: &ReplayArguments) -> anyhow::Result<(Plan, Engine, Option<KnownBug>)> {
    let subject = plan_argument::find(&PlanArgument {
        what: &arguments.what,
        scenario: &arguments.scenario,
        profile: &arguments.profile,
        bug: arguments.bug.as_deref(),
        bugs: &arguments.bugs,
        programs: arguments.programs.name(),
    })?;
    let engine = arguments.engine.map_or_else(|| subject.engine(), |name| name.of(subject.plan.seed));
    let engine = scenarios::engine(&subject.plan.scenario, engine.for_plan(&subject.plan));
    let known = subject.known.clone();
    let mut plan = if arguments.as_found { subject.plan } else { subject.smallest() };
    for id in &arguments.without_fault {
        let ids: Vec<u32> = plan.faults.iter().map(|fault| fault.id).collect();
        is_in_plan("fault", id, &ids)?;
        plan = plan.without_fault(*id);
    }
    for id in &arguments.without_operation {
        let ids: Vec<u64> = plan.operations.iter().map(|operation| operation.id).collect();
        is_in_plan("operation", id, &ids)?;
        plan = plan.without_operation(*id);
    }
    Ok((plan, engine, known))
}

fn is_in_plan<T: PartialEq + ToString>(what: &str, id: &T, ids: &[T]) -> anyhow::Result<()> {
    if ids.contains(id) {
        return Ok(());
    }
    let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
    Err(Usage::error(format!("the plan has no {what} {}; it has: {}", id.to_string(), ids.join(", "))))
}

/// Prints what handlers have logged, among the records, or writes these into the file of `--trace`.
fn show_records(
    terminal: &Terminal,
    arguments: &ReplayArguments,
    records: &[Record],
    logs: &Logged,
) -> anyhow::Result<()> {
    let all = arguments.trace.as_deref().map_or(arguments.until.is_some(), |path| path == "-");
    for (line, record) in logs.among(records, all) {
        terminal.item(&line);
        match record.filter(|_| all) {
            Some(record) => terminal.object("record", record),
            None => terminal.object("log", &line),
        }
    }
    if let Some(backtrace) = &logs.backtrace {
        terminal.note(format_args!("stack backtrace:\n{backtrace}"));
    }
    match arguments.trace.as_deref() {
        None | Some("-") => {}
        Some(path) => {
            let mut lines = String::new();
            for record in records {
                lines.push_str(&trace::encode(record));
                lines.push('\n');
            }
            fs::write(path, lines).with_context(|| format!("cannot write the trace to {path}"))?;
            terminal.note(format_args!("wrote {} records to {path}", records.len()));
        }
    }
    Ok(())
}
