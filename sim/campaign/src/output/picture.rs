//! The picture of a failure: a recording of the run, and an HTML page that contains all of it.
//!
//! The page shows the run of the smallest plan that is known, since it is the easiest to read. The viewer links it with
//! the run of the original plan.

use std::path::{Path, PathBuf};

use dacapo_harness::{
    Engine, Minimality, Plan,
    campaigns::result::SeedResult,
    findings::report::{Thoroughness, Violated},
};
use dacapo_picture::run::Run;
use dacapo_terminal::{
    Terminal,
    shell::{program, quote},
};

use super::{commands::replay_of_seed, repeat};
use crate::{
    bugs::base::{KnownBug, Small},
    output::record::{self, Recording},
    running::CampaignInfo,
};

/// Records and draws a saved bug. Returns the page, and the directory of the run that it shows. `bugs` is the flag `--bugs`
/// for printed commands, or empty.
pub(crate) fn of_bug(
    terminal: &Terminal,
    violated: &Violated,
    bug: &KnownBug,
    bugs: &str,
    info: &CampaignInfo<'_>,
) -> anyhow::Result<(PathBuf, PathBuf)> {
    let runs = info.runs_directory;
    let small_id = format!("{}-small", bug.id);
    let command = |verb: &str| format!("{} {verb} {}{bugs}", program(), bug.id);
    let commands = |flag: &str| further_commands(info, &|verb| command(verb) + flag);
    // The bug may have been found again by another plan that shrinks to the same one.
    let is_original = Plan::from_json(&violated.plan)? == bug.plan;
    let original = Recording {
        name: if bug.small.is_none() && info.subject.has_test() {
            bug.id.clone()
        } else {
            format!("{}, original plan", bug.id)
        },
        run: info.detailed_run(&bug.plan, bug.engine, Thoroughness::OneRun)?,
        subject: info.subject,
        provenance: info.provenance,
        replay: format!("{} --as-found", command("replay")),
        commands: commands(" --as-found"),
        needed: if is_original { fault_needs(violated) } else { Vec::new() },
        beside: bug.small.iter().map(|_| ("smallest plan".to_owned(), small_id.clone())).collect(),
    };
    let mut path = runs.join(&bug.id);
    let mut run = record::record(&path, original)?;
    if let Some(Small { minimality, plan }) = &bug.small {
        let is_minimal = *minimality == Minimality::Minimal;
        path = runs.join(&small_id);
        let small = Recording {
            name: bug.id.clone(),
            run: info.detailed_run(plan, bug.engine, Thoroughness::Story)?,
            subject: info.subject,
            provenance: info.provenance,
            replay: command("replay"),
            commands: commands(""),
            // A minimal plan needs each of its faults. Of any other plan, that is not known.
            needed: plan.faults.iter().filter(|_| is_minimal).map(|fault| (fault.id, true)).collect(),
            beside: vec![("original plan".to_owned(), bug.id.clone())],
        };
        run = record::record(&path, small)?;
    }
    let page = record::write_page(&run, runs.join(format!("{}.html", bug.id)))?;
    let shown = |path: &Path| path.display().to_string();
    terminal.object("picture", &serde_json::json!({ "page": shown(&page), "run": shown(&path) }));
    Ok((page, path))
}

/// For `--report`: the page of a bug's recorded run, with commands that work wherever the report is.
pub(super) fn of_bug_in_report(
    directory: &Path,
    bug: &KnownBug,
    run: &Path,
    info: &CampaignInfo<'_>,
) -> anyhow::Result<()> {
    let mut run = Run::open(run)?;
    let command = |verb: &str| repeat::command(verb, bug, info.subject);
    run.manifest.replay = command("replay");
    run.manifest.commands = vec![("repeat this run".to_owned(), command("replay"))];
    run.manifest.commands.extend(further_commands(info, &command));
    record::write_page(&run, directory.join(format!("{}.html", bug.id))).map(drop)
}

/// Returns further commands for a run, as `(description, command)`. `command` builds the command line for a subcommand.
fn further_commands(info: &CampaignInfo<'_>, command: &dyn Fn(&str) -> String) -> Vec<(String, String)> {
    let hold = info.subject.is_programs().then(|| ("step into it".to_owned(), command("replay") + " --hold"));
    // A trial already names the moment of its fault, so it needs no `blame`.
    let blame = (!info.subject.has_test()).then(|| ("find the step that decided it".to_owned(), command("blame")));
    hold.into_iter().chain(blame).collect()
}

/// For `--report`: the recording and the page of a failure, in that directory.
pub(super) fn of_report(
    directory: &Path,
    result: &SeedResult,
    violated: &Violated,
    bug: Option<&KnownBug>,
    info: &CampaignInfo<'_>,
) -> anyhow::Result<()> {
    let name = format!("seed-{}", result.seed);
    let plan = Plan::from_json(&violated.plan)?;
    let replay = if info.as_drawn {
        format!("{} {}", program(), replay_of_seed(result, info))
    } else {
        let plan = directory.join(format!("plan-{}.json", result.seed));
        format!("{} replay {}", program(), quote(plan.display()))
    };
    let mut recording = of_seed(&plan, result.engine, info, replay, fault_needs(violated))?;
    if let Some(bug) = bug {
        recording
            .commands
            .push(("repeat its bug on any machine".to_owned(), repeat::command("replay", bug, info.subject)));
    }
    let run = record::record(&directory.join(&name), recording)?;
    record::write_page(&run, directory.join(format!("{name}.html")))?;
    Ok(())
}

/// Prepares the recording of the plan that was generated from a seed.
pub(crate) fn of_seed<'a>(
    plan: &Plan,
    engine: Engine,
    info: &CampaignInfo<'a>,
    replay: String,
    needed: Vec<(u32, bool)>,
) -> anyhow::Result<Recording<'a>> {
    Ok(Recording {
        name: format!("{} {}", info.subject.run_noun(), plan.seed),
        run: info.detailed_run(
            plan,
            engine,
            if info.is_replay { Thoroughness::Story } else { Thoroughness::OneRun },
        )?,
        subject: info.subject,
        provenance: info.provenance,
        replay,
        commands: Vec::new(),
        needed,
        beside: Vec::new(),
    })
}

/// Returns `(fault id, whether the violation needs it)` for each fault for which that is known.
pub(crate) fn fault_needs(violated: &Violated) -> Vec<(u32, bool)> {
    violated.faults.iter().filter_map(|line| line.needed.map(|needed| (line.fault, needed))).collect()
}
