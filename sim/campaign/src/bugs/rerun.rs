//! `dacapo bugs rerun`: checks whether saved bugs still fail.
//!
//! Each finding of trials is judged separately. If its plan shows a different finding, new trials decide, as if it had passed.

use dacapo_core::{finding::Diagnosis, readable::readable};
use dacapo_harness::{
    Plan, RunOptions, Runner,
    campaigns::examination::Examination,
    findings::{
        acceptance::Acceptance,
        finding::{Identity, Occurrence, State},
        neighbours::Nearby,
    },
    runs::engine::phases::BEYOND_LIMITS,
};
use dacapo_picture::words::count;
use dacapo_terminal::{
    Terminal, bad,
    exit::{Exit, Usage},
    good, strong,
};
use serde::Serialize;

use super::{
    base::{BugBase, KnownBug, standing::Standing},
    find_bug, fix_check,
    recheck::{Recheck, Rechecker},
    rerun_report::{NewFindings, RerunReport},
    save,
    saved_check::SavedCheck,
};
use crate::{
    report::{Outcome, Wording},
    subject::{Subject, accepted},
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
    /// It violates nothing, but the property is no longer judged.
    Unjudged {
        /// Which property that is, and what to do.
        message: String,
    },
    /// It violates nothing.
    PassesNow,
}

impl RerunResult {
    /// Whether this result counts as the bug failing. A trial that hits a limit (its request is refused, for example) leaves the
    /// verdict to new trials. So does a different finding, unless the same value is wrong in it.
    fn is_failure(&self, saved: &Identity, is_trial: bool) -> bool {
        match self {
            Self::PassesNow | Self::Unjudged { .. } => false,
            Self::FailsOtherwise { now, .. } => !is_trial || saved.shares_place(&now.identity),
            Self::StillFails { .. } | Self::FailsNearby { .. } => true,
        }
    }

    fn other_finding(&self) -> Option<&Occurrence> {
        match self {
            Self::FailsOtherwise { property, now, .. } if property != BEYOND_LIMITS => Some(now),
            _ => None,
        }
    }

    fn describe(&self) -> String {
        match self {
            Self::StillFails { now, .. } => {
                format!("{}: {}", bad("still fails"), Wording::of_occurrence(now))
            }
            Self::FailsOtherwise { property, message, .. } if property == BEYOND_LIMITS => {
                format!("{}: {message}", bad("undecided"))
            }
            Self::FailsOtherwise { property, now, .. } if now.finding.is_some() => {
                format!("shows another finding ({property}): {}", Wording::of_occurrence(now))
            }
            Self::FailsOtherwise { property, now, .. } => {
                format!("{} {property}: {}", bad("now violates"), Wording::of_occurrence(now))
            }
            Self::FailsNearby { .. } => "passes with this timing".to_owned(),
            Self::Unjudged { .. } => "is not judged".to_owned(),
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
    #[serde(skip_serializing_if = "Option::is_none")]
    diagnosis: Option<Diagnosis>,
}

impl RerunLine<'_> {
    /// `summary` describes the decision on the bug.
    fn print(&self, terminal: &Terminal, identity: &Identity, summary: String) {
        terminal.line(format_args!("{}  {identity}", strong(self.id)));
        let mut lines = vec![format!("original plan  {}", self.found.describe())];
        lines.extend(self.small.as_ref().map(|small| format!("smallest plan  {}", small.describe())));
        lines.extend(Some(summary).filter(|summary| !summary.is_empty()));
        if let Some(Diagnosis { title, suspects, .. }) = &self.diagnosis {
            lines.extend(title.as_ref().map(strong));
            lines.extend(suspects.iter().map(|it| format!("look at {it}: {}", it.source.text.trim())));
        }
        lines.extend(self.warning.as_ref().map(|warning| format!("{}: {warning}", strong("warning"))));
        for line in lines {
            terminal.item(format_args!("  {line}"));
        }
        terminal.object("rerun", self);
    }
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
pub fn run(terminal: &Terminal, base: &BugBase, ids: &[String]) -> anyhow::Result<Exit> {
    let (bugs, unreadable) = if ids.is_empty() {
        let contents = base.contents()?;
        (contents.bugs, contents.unreadable)
    } else {
        (ids.iter().map(|id| find_bug(base, id)).collect::<anyhow::Result<_>>()?, Vec::new())
    };
    // A bug that cannot be read or run does not prevent the others from being reported.
    let (mut rechecker, mut report) = (Rechecker::default(), RerunReport::default());
    let results: Vec<_> = bugs.iter().map(|bug| rerun_bug(terminal, base, bug, &mut rechecker, &mut report)).collect();
    let endings = results.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
    if !unreadable.is_empty() {
        return Err(Usage::error(unreadable.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")));
    }
    let (exit, word, reason) = verdict(&endings, report.print_new(terminal, base, rechecker.violations()));
    report.publish(terminal, Outcome { exit, word, reason });
    Ok(exit)
}

/// Returns the exit code, its word, and the reason.
fn verdict(endings: &[Ending], new: NewFindings) -> (Exit, &'static str, String) {
    let [failing, undecided, accepted] = [Ending::Fails, Ending::Undecided, Ending::Accepted]
        .map(|wanted| endings.iter().filter(|it| **it == wanted).count());
    let bugs = count(endings.len() as u64, "bug", "bugs");
    if failing > 0 {
        let fail = if failing == 1 { "fails" } else { "fail" };
        (Exit::Violated, "failed", format!("{failing} of {bugs} still {fail}"))
    } else if new.total > 0 {
        let (exit, word) =
            if new.is_in_saved_plan { (Exit::Violated, "failed") } else { (Exit::Inconclusive, "inconclusive") };
        let new = count(new.total, "new finding", "new findings");
        (exit, word, format!("the trials of {bugs} show {new}; run `dacapo sim` for a report"))
    } else if undecided > 0 {
        (Exit::Inconclusive, "inconclusive", format!("{undecided} of {bugs} stayed undecided"))
    } else if accepted > 0 {
        (Exit::Passed, "passed", format!("only accepted bugs still fail: {accepted} of {bugs}"))
    } else {
        (Exit::Passed, "passed", format!("{bugs} rerun, and none still fails"))
    }
}

/// Runs the plans of a bug, prints what they show, and saves its state.
fn rerun_bug(
    terminal: &Terminal,
    base: &BugBase,
    bug: &KnownBug,
    rechecker: &mut Rechecker,
    report: &mut RerunReport,
) -> anyhow::Result<Ending> {
    let subject = Subject::parse(&bug.scenario)?;
    let (runner, is_trial) = (subject.runner()?, bug.plan.has_trial());
    let changes = fix_check::Changes::detect(&subject, bug, &base.path(bug));
    let saved = base.occurrence(bug);
    let rerun = |plan| rerun_plan(&*runner, bug, &saved, plan);
    // `found` is the result of the original plan, and `small` that of the shrunk one, whose warning takes precedence.
    let (mut found, found_warning) = rerun(&bug.plan)?;
    let (mut small, small_warning) = bug.small.as_ref().map(|small| rerun(&small.plan)).transpose()?.unzip();
    let warning = small_warning.unwrap_or(found_warning).filter(|_| !is_trial);
    // Each result with its plan, the shrunk one first.
    let results = || small.iter().map(|small| (small, bug.smallest())).chain([(&found, &bug.plan)]);
    let failing = results().find(|(result, _)| result.is_failure(&saved.identity, is_trial)).map(|(_, plan)| plan);
    let others: Vec<&Occurrence> = results().filter_map(|(result, _)| result.other_finding()).collect();
    let mut accepted =
        if failing.is_some() || !others.is_empty() { find_acceptance(&subject, &*runner, bug)? } else { None };
    // Whether the bug may still be there, behind another finding.
    let is_hidden = others.iter().any(|other| !other.rules_out(&saved.identity));
    if failing.is_none() && accepted.is_none() {
        report.others.extend(others.into_iter().cloned());
    }
    // An acceptance of another finding says nothing about this bug, unless that finding hides it.
    if failing.is_none() && !is_hidden {
        accepted = None;
    }
    if let RerunResult::StillFails { now, .. } = &found
        && saved.identity.has_moved(&now.identity)
    {
        save::renew(base, bug.clone(), &subject, &bug.plan, now);
    }
    let decision = match (&accepted, failing, &found) {
        (Some(acceptance), ..) => Decision::passing(Standing::new(State::Accepted, &acceptance.reason)),
        (_, Some(plan), _) => {
            Decision::failing(plan, None, if changes.inputs.is_empty() { String::new() } else { changes.to_string() })
        }
        (.., RerunResult::Unjudged { message }) => Decision::passing(Standing::new(State::Undecided, message)),
        // Its plans pass. That proves nothing for a trial, so new trials decide.
        _ if is_trial && !changes.env_differs() => match rechecker.check(terminal, bug, &saved.identity)? {
            Recheck::Reproduced(now, plan) => {
                save::renew(base, bug.clone(), &subject, &plan, &now);
                let seen = Wording::of_occurrence(&now);
                let summary = format!("{}: a new trial shows it, and is its plan now: {seen}", bad("not fixed"));
                Decision::failing(&plan, Some(now.message), summary)
            }
            Recheck::NotReproduced(standing) if standing.state == State::Accepted => Decision::passing(standing),
            Recheck::NotReproduced(_) if is_hidden => {
                Decision::passing(Standing::new(State::Undecided, "the other finding may hide it; settle that first"))
            }
            // The test may no longer send the very request that has failed.
            Recheck::NotReproduced(standing) => {
                let by_timings = Decision::by_timings(terminal, &subject, &*runner, bug, &changes)?;
                if by_timings.ending == Ending::Fails { by_timings } else { Decision::passing(standing) }
            }
        },
        _ => Decision::by_timings(terminal, &subject, &*runner, bug, &changes)?,
    };
    let Decision { standing, ending, summary, nearby, plan } = decision;
    if let Some(message) = nearby {
        // That is shown as the result of the smallest plan.
        *small.as_mut().unwrap_or(&mut found) = RerunResult::FailsNearby { message };
    }
    standing.save_in(&base.path(bug));
    let diagnosis = if ending == Ending::Fails {
        let to_explain = if is_trial || terminal.is_in_github() { plan.as_ref() } else { None };
        report.add_failing(&*runner, bug, &saved.identity, to_explain)
    } else {
        report.add_passing(bug, &saved.identity, &standing);
        None
    };
    let (changes, differences) = (changes.summary, changes.inputs.all());
    let (id, property) = (&bug.id, &bug.property);
    let line = RerunLine { id, property, found, small, changes, differences, accepted, standing, warning, diagnosis };
    line.print(terminal, &saved.identity, summary);
    Ok(ending)
}

/// The decision on one bug.
struct Decision {
    standing: Standing,
    ending: Ending,
    summary: String,
    /// The violation's message, if the bug shows only with another timing or in a new trial.
    nearby: Option<String>,
    /// A plan that shows the bug.
    plan: Option<Plan>,
}

impl Decision {
    fn failing(plan: &Plan, nearby: Option<String>, summary: String) -> Self {
        Self {
            standing: Standing::new(State::Known, ""),
            ending: Ending::Fails,
            summary,
            nearby,
            plan: Some(plan.clone()),
        }
    }

    fn passing(standing: Standing) -> Self {
        let (ending, word) = match standing.state {
            State::Fixed => (Ending::Passes, good("fixed")),
            State::Accepted => (Ending::Accepted, "accepted".to_owned()),
            other => (Ending::Undecided, bad(other.word())),
        };
        let summary = format!("{word}: {}", readable(&standing.reason));
        Self { standing, ending, summary, nearby: None, plan: None }
    }

    /// Decides a bug whose plans pass by running the smallest with other timings.
    fn by_timings(
        terminal: &Terminal,
        subject: &Subject,
        runner: &dyn Runner,
        bug: &KnownBug,
        changes: &fix_check::Changes,
    ) -> anyhow::Result<Self> {
        let nearby = fix_check::try_all_timings(terminal, runner, bug, bug.smallest(), changes);
        let summary = fix_check::verdict(subject, &nearby, bug, changes)?;
        let (state, ending) = match nearby {
            Nearby::Fails { plan, message, .. } => return Ok(Self::failing(&plan, Some(message), summary)),
            Nearby::Passes(_) if changes.env_differs() || changes.only_revision_differs() => {
                (State::Undecided, Ending::Undecided)
            }
            Nearby::Passes(_) if changes.may_fix => (State::Fixed, Ending::Passes),
            // Nothing has changed that could have fixed it.
            Nearby::Passes(_) => (State::Undecided, Ending::Passes),
        };
        Ok(Self {
            standing: Standing::new(state, format!("it passes; {changes}")),
            ending,
            summary,
            nearby: None,
            plan: None,
        })
    }
}

/// The acceptance that covers a bug, if neither of its plans would fail a campaign.
fn find_acceptance(subject: &Subject, runner: &dyn Runner, bug: &KnownBug) -> anyhow::Result<Option<Acceptance>> {
    let accepted = &accepted::read_all(subject)?;
    if accepted.is_empty() {
        return Ok(None);
    }
    let mut met = None;
    let options = RunOptions { engine: bug.engine, ..RunOptions::default() };
    for plan in bug.small.iter().map(|small| &small.plan).chain([&bug.plan]) {
        let result = Examination { accepted, ..Examination::PLAIN }.run(runner, plan, &options)?.result;
        if result.failure.is_some() {
            return Ok(None);
        }
        met = met.or(result.accepted);
    }
    Ok(met)
}

/// Runs one plan of a bug. Also returns a warning if the plan passes without reaching its fault.
fn rerun_plan(
    runner: &dyn Runner,
    bug: &KnownBug,
    saved: &Occurrence,
    plan: &Plan,
) -> anyhow::Result<(RerunResult, Option<String>)> {
    let options = RunOptions { engine: bug.engine, ..RunOptions::default() };
    let (outcome, now) =
        Occurrence::in_run(runner, plan, &options).map_err(|error| Usage::error(format!("{}: {error}", bug.id)))?;
    let warning = fix_check::missed_fault(&outcome, bug.small.is_some()).filter(|_| outcome.passed());
    if let Some(message) = SavedCheck::of_bug(bug).why_gone(plan, &outcome) {
        return Ok((RerunResult::Unjudged { message }, None));
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_finding_fails_in_a_saved_plan_and_is_inconclusive_in_a_new_trial() {
        let exit = |is_in_saved_plan| verdict(&[Ending::Passes], NewFindings { total: 1, is_in_saved_plan }).0;
        assert_eq!([true, false].map(exit), [Exit::Violated, Exit::Inconclusive]);
    }
}
