//! `dacapo bugs rerun`: whether saved bugs still fail.

use dacapo_harness::{
    Runner, campaign::examination::Examination, engine::phases::BEYOND_LIMITS, neighbours::Nearby,
    simulation::Acceptance,
};
use dacapo_sim::{BugBase, Plan, RunOptions, bugbase::KnownBug};
use serde::Serialize;

use super::{RerunArguments, all, mended, named};
use crate::{
    exit::{Exit, Usage},
    sim_command::accepted,
    subject::Subject,
    terminal::{Terminal, bad, count, good, strong},
};

/// The result of a plan that is run again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case", tag = "state")]
enum RerunResult {
    /// It violates the same property.
    StillFails {
        /// What the property says.
        message: String,
    },
    /// It violates another property.
    FailsOtherwise {
        /// Which one.
        property: String,
        /// What the property says.
        message: String,
    },
    /// It violates nothing, but the same plan with other timings violates the same property.
    FailsNearby {
        /// What the property says.
        message: String,
    },
    /// It violates nothing.
    PassesNow,
}

impl RerunResult {
    fn words(&self) -> String {
        match self {
            Self::StillFails { message } => format!("{}: {message}", bad("still fails")),
            Self::FailsOtherwise { property, message } if property == BEYOND_LIMITS => {
                format!("{}: {message}", bad("undecided"))
            }
            Self::FailsOtherwise { property, message } => format!("{} {property}: {message}", bad("now violates")),
            Self::FailsNearby { .. } => "passes with this timing".to_owned(),
            Self::PassesNow => good("passes now"),
        }
    }
}

/// The output of `--json` for a bug.
#[derive(Serialize)]
struct RerunLine<'a> {
    id: &'a str,
    property: &'a str,
    found: RerunResult,
    small: Option<RerunResult>,
    changes: &'static str,
    /// The inputs that differ.
    differences: Vec<String>,
    accepted: Option<Acceptance>,
}

/// What a bug comes to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    Passes,
    Accepted,
    Undecided,
    Fails,
}

/// Runs bugs again.
pub(super) fn run(terminal: &Terminal, base: &BugBase, arguments: &RerunArguments) -> anyhow::Result<Exit> {
    let bugs = if arguments.ids.is_empty() {
        all(terminal, base)?
    } else {
        arguments.ids.iter().map(|id| named(base, id)).collect::<anyhow::Result<_>>()?
    };
    // A bug that cannot be run does not keep the others from being told.
    let results: Vec<_> = bugs.iter().map(|bug| one(terminal, base, bug)).collect();
    let standings = results.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
    let [failing, undecided, accepted] = [Standing::Fails, Standing::Undecided, Standing::Accepted]
        .map(|wanted| standings.iter().filter(|it| **it == wanted).count());
    let bugs = count(bugs.len() as u64, "bug", "bugs");
    if failing == 0 && undecided > 0 {
        terminal.line(format_args!("{}: {undecided} of {bugs} ran with other variables", bad("inconclusive")));
        return Ok(Exit::Inconclusive);
    }
    if failing == 0 {
        let verdict = match accepted {
            0 => format!("none of {bugs} still fails"),
            _ => format!("only accepted bugs still fail: {accepted} of {bugs}"),
        };
        terminal.line(format_args!("{}: {verdict}", good("passed")));
        return Ok(Exit::Passed);
    }
    terminal.line(format_args!(
        "{}: {failing} of {bugs} still {}",
        bad("failed"),
        if failing == 1 { "fails" } else { "fail" }
    ));
    Ok(Exit::Violated)
}

/// Runs the plans of a bug, and prints what they show.
fn one(terminal: &Terminal, base: &BugBase, bug: &KnownBug) -> anyhow::Result<Standing> {
    let subject = Subject::named(&bug.scenario)?;
    let runner = subject.runner()?;
    let changes = mended::Changes::of(&subject, bug, &base.path(bug));
    let mut found = rerun(&*runner, bug, &bug.plan)?;
    let mut small = bug.small.as_ref().map(|small| rerun(&*runner, bug, &small.plan)).transpose()?;
    let passes = found == RerunResult::PassesNow && small.as_ref().is_none_or(|it| *it == RerunResult::PassesNow);
    let nearby = passes.then(|| mended::nearby(&*runner, bug, bug.smallest(), &changes));
    if let Some(Nearby::Fails { message, .. }) = &nearby {
        *small.as_mut().unwrap_or(&mut found) = RerunResult::FailsNearby { message: message.clone() };
    }
    terminal.line(format_args!("{}  {}", strong(&bug.id), bug.property));
    terminal.item(format_args!("  original plan  {}", found.words()));
    if let Some(small) = &small {
        terminal.item(format_args!("  smallest plan  {}", small.words()));
    }
    if let Some(nearby) = &nearby {
        terminal.item(format_args!("  {}", mended::verdict(&subject, nearby, bug, &changes)?));
    } else if !changes.inputs.is_empty() {
        terminal.item(format_args!("  {changes}"));
    }
    let accepted = if passes { None } else { acceptance(&subject, &*runner, bug)? };
    let standing = match (&accepted, nearby) {
        (Some(finding), _) => {
            terminal.item(format_args!("  accepted: {}", finding.reason));
            Standing::Accepted
        }
        (None, Some(Nearby::Passes(_))) if changes.is_other_setting() => Standing::Undecided,
        (None, Some(Nearby::Passes(_))) => Standing::Passes,
        _ => Standing::Fails,
    };
    let (changes, differences) = (changes.summary, changes.inputs.all());
    terminal.object(
        "rerun",
        &RerunLine { id: &bug.id, property: &bug.property, found, small, changes, differences, accepted },
    );
    Ok(standing)
}

/// The accepted finding that a bug is, if a campaign would fail with neither of its plans.
fn acceptance(subject: &Subject, runner: &dyn Runner, bug: &KnownBug) -> anyhow::Result<Option<Acceptance>> {
    let (accepted, mut met) = (&accepted::of(subject)?, None);
    let options = RunOptions { engine: bug.engine, ..RunOptions::default() };
    for plan in bug.small.iter().map(|small| &small.plan).chain([&bug.plan]).filter(|_| !accepted.is_empty()) {
        let result = Examination { accepted, ..Examination::PLAIN }.run(runner, plan, &options)?.result;
        if result.failure.is_some() {
            return Ok(None);
        }
        met = met.or(result.accepted);
    }
    Ok(met)
}

fn rerun(runner: &dyn Runner, bug: &KnownBug, plan: &Plan) -> anyhow::Result<RerunResult> {
    let options = RunOptions { engine: bug.engine, ..RunOptions::default() };
    let outcome = runner.run(plan, &options).map_err(|error| Usage::error(format!("{}: {error}", bug.id)))?;
    Ok(match outcome.violation {
        None => RerunResult::PassesNow,
        Some(violation) if bug.is_like(runner.scenario(), plan, violation.property, &violation.message) => {
            RerunResult::StillFails { message: violation.message }
        }
        Some(violation) => {
            RerunResult::FailsOtherwise { property: violation.property.to_owned(), message: violation.message }
        }
    })
}
