//! `dacapo bugs rerun`: whether saved bugs still fail.

use dacapo_core::readable::readable;
use dacapo_harness::{
    Runner,
    bugbase::standing::Standing,
    campaign::examination::Examination,
    engine::phases::BEYOND_LIMITS,
    finding::{Occurrence, State},
    neighbours::Nearby,
    simulation::Acceptance,
};
use dacapo_sim::{BugBase, Plan, RunOptions, bugbase::KnownBug};
use serde::Serialize;

use super::{
    RerunArguments, mended, named,
    recheck::{Rechecked, Rechecker},
    save,
};
use crate::{
    exit::{Exit, Usage},
    sim_command::accepted,
    subject::Subject,
    terminal::{Terminal, bad, count, good, strong},
};

/// The result of a plan that is run again.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "snake_case", tag = "state")]
enum RerunResult {
    /// It violates the same property.
    StillFails {
        /// What the property says.
        message: String,
        #[serde(skip)]
        now: Occurrence,
    },
    /// It violates another property.
    FailsOtherwise {
        /// Which one.
        property: String,
        /// What the property says.
        message: String,
        #[serde(skip)]
        now: Occurrence,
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
    /// A trial that meets a limit, as when its request is refused now, leaves the verdict to new trials.
    fn is_failure(&self, is_trial: bool) -> bool {
        match self {
            Self::PassesNow => false,
            Self::FailsOtherwise { property, .. } => !(is_trial && property == BEYOND_LIMITS),
            Self::StillFails { .. } | Self::FailsNearby { .. } => true,
        }
    }

    fn words(&self) -> String {
        match self {
            Self::StillFails { now, .. } => format!("{}: {}", bad("still fails"), now.seen()),
            Self::FailsOtherwise { property, message, .. } if property == BEYOND_LIMITS => {
                format!("{}: {message}", bad("undecided"))
            }
            Self::FailsOtherwise { property, now, .. } => {
                format!("{} {property}: {}", bad("now violates"), now.seen())
            }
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
    #[serde(flatten)]
    standing: Standing,
    warning: Option<String>,
}

/// What a bug means for the exit code.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Passes,
    Accepted,
    Undecided,
    Fails,
}

/// Runs bugs again.
pub(super) fn run(terminal: &Terminal, base: &BugBase, arguments: &RerunArguments) -> anyhow::Result<Exit> {
    let (bugs, unreadable) = if arguments.ids.is_empty() {
        let contents = base.contents()?;
        (contents.bugs, contents.unreadable)
    } else {
        (arguments.ids.iter().map(|id| named(base, id)).collect::<anyhow::Result<_>>()?, Vec::new())
    };
    // A bug that cannot be read or run does not keep the others from being told.
    let mut rechecker = Rechecker::default();
    let results: Vec<_> = bugs.iter().map(|bug| one(terminal, base, bug, &mut rechecker)).collect();
    let endings = results.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
    if !unreadable.is_empty() {
        return Err(Usage::error(unreadable.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")));
    }
    let [failing, undecided, accepted] = [Ending::Fails, Ending::Undecided, Ending::Accepted]
        .map(|wanted| endings.iter().filter(|it| **it == wanted).count());
    let bugs = count(bugs.len() as u64, "bug", "bugs");
    if failing == 0 && undecided > 0 {
        terminal.line(format_args!("{}: {undecided} of {bugs} stayed undecided", bad("inconclusive")));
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

/// Runs the plans of a bug, prints what they show, and saves its state.
fn one(terminal: &Terminal, base: &BugBase, bug: &KnownBug, rechecker: &mut Rechecker) -> anyhow::Result<Ending> {
    let subject = Subject::named(&bug.scenario)?;
    let (runner, is_trial) = (subject.runner()?, bug.plan.has_trial());
    let changes = mended::Changes::of(&subject, bug, &base.path(bug));
    let saved = base.occurrence(bug);
    let rerun = |plan| rerun(&*runner, bug, &saved, plan);
    let (mut found, warning) = rerun(&bug.plan)?;
    let (mut small, of_small) = bug.small.as_ref().map(|small| rerun(&small.plan)).transpose()?.unzip();
    let warning = of_small.unwrap_or(warning).filter(|_| !is_trial);
    let fails = small.iter().chain([&found]).any(|result| result.is_failure(is_trial));
    let accepted = if fails { acceptance(&subject, &*runner, bug)? } else { None };
    if let RerunResult::StillFails { now, .. } = &found
        && saved.identity.has_moved(&now.identity)
    {
        save::renew(base, bug.clone(), &subject, &bug.plan, now);
    }
    let decision = match &accepted {
        Some(acceptance) => Decision::quiet(Standing::new(State::Accepted, &acceptance.reason)),
        None if fails => {
            Decision::failing(None, if changes.inputs.is_empty() { String::new() } else { changes.to_string() })
        }
        None if is_trial && !changes.is_other_setting() => match rechecker.check(terminal, bug, &saved.identity)? {
            Rechecked::Fails(now, plan) => {
                save::renew(base, bug.clone(), &subject, &plan, &now);
                let seen = readable(&now.seen()).to_string();
                let words = format!("{}: a new trial shows it, and is its plan now: {seen}", bad("not fixed"));
                Decision::failing(Some(now.message), words)
            }
            Rechecked::Quiet(standing) if standing.state == State::Accepted => Decision::quiet(standing),
            // The test may no longer send the very request that has failed.
            Rechecked::Quiet(standing) => Some(Decision::by_timings(&subject, &*runner, bug, &changes)?)
                .filter(|nearby| nearby.ending == Ending::Fails)
                .unwrap_or_else(|| Decision::quiet(standing)),
        },
        None => Decision::by_timings(&subject, &*runner, bug, &changes)?,
    };
    let Decision { standing, ending, words, nearby } = decision;
    if let Some(message) = nearby {
        *small.as_mut().unwrap_or(&mut found) = RerunResult::FailsNearby { message };
    }
    standing.save_in(&base.path(bug));
    terminal.line(format_args!("{}  {}", strong(&bug.id), saved.identity));
    terminal.item(format_args!("  original plan  {}", found.words()));
    if let Some(small) = &small {
        terminal.item(format_args!("  smallest plan  {}", small.words()));
    }
    if !words.is_empty() {
        terminal.item(format_args!("  {words}"));
    }
    if let Some(warning) = &warning {
        terminal.item(format_args!("  {}: {warning}", strong("warning")));
    }
    let (changes, differences) = (changes.summary, changes.inputs.all());
    let (id, property) = (&bug.id, &bug.property);
    terminal
        .object("rerun", &RerunLine { id, property, found, small, changes, differences, accepted, standing, warning });
    Ok(ending)
}

/// What a bug comes to.
struct Decision {
    standing: Standing,
    ending: Ending,
    words: String,
    /// The message of another plan that shows it.
    nearby: Option<String>,
}

impl Decision {
    fn failing(nearby: Option<String>, words: String) -> Self {
        Self { standing: Standing::new(State::Known, ""), ending: Ending::Fails, words, nearby }
    }

    fn quiet(standing: Standing) -> Self {
        let (ending, word) = match standing.state {
            State::Fixed => (Ending::Passes, good("fixed")),
            State::Accepted => (Ending::Accepted, "accepted".to_owned()),
            other => (Ending::Undecided, bad(other.word())),
        };
        let words = format!("{word}: {}", readable(&standing.reason));
        Self { standing, ending, words, nearby: None }
    }

    fn by_timings(
        subject: &Subject,
        runner: &dyn Runner,
        bug: &KnownBug,
        changes: &mended::Changes,
    ) -> anyhow::Result<Self> {
        let nearby = mended::nearby(runner, bug, bug.smallest(), changes);
        let words = mended::verdict(subject, &nearby, bug, changes)?;
        let (state, ending) = match nearby {
            Nearby::Fails { message, .. } => return Ok(Self::failing(Some(message), words)),
            Nearby::Passes(_) if changes.is_other_setting() => (State::Undecided, Ending::Undecided),
            Nearby::Passes(_) if changes.is_any => (State::Fixed, Ending::Passes),
            Nearby::Passes(_) => (State::Undecided, Ending::Passes),
        };
        Ok(Self { standing: Standing::new(state, format!("it passes; {changes}")), ending, words, nearby: None })
    }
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

/// Also returns the warning of a plan that passes without reaching its fault.
fn rerun(
    runner: &dyn Runner,
    bug: &KnownBug,
    saved: &Occurrence,
    plan: &Plan,
) -> anyhow::Result<(RerunResult, Option<String>)> {
    let options = RunOptions { engine: bug.engine, ..RunOptions::default() };
    let (outcome, now) =
        Occurrence::in_run(runner, plan, &options).map_err(|error| Usage::error(format!("{}: {error}", bug.id)))?;
    let warning = mended::missed_fault(&outcome, bug.small.is_some()).filter(|_| outcome.passed());
    let result = match now {
        None => RerunResult::PassesNow,
        Some(now) if bug.recurs(saved, runner.scenario(), plan, &now) => {
            RerunResult::StillFails { message: now.message.clone(), now }
        }
        Some(now) => {
            RerunResult::FailsOtherwise { property: now.identity.property.clone(), message: now.message.clone(), now }
        }
    };
    Ok((result, warning))
}
