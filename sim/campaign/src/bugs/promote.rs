//! `dacapo bugs promote`: a fixed bug becomes a regression, a file that campaigns and tests replay.
//!
//! A regression names a coverage mark that its plan must still reach: otherwise a later change could make the test pass
//! without testing anything.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::Context as _;
use dacapo_core::readable::readable;
use dacapo_harness::{
    Outcome, Plan, RunOptions,
    findings::{
        finding::{Occurrence, State},
        neighbours::Nearby,
    },
    runs::marks::{Needs, marks},
};
use dacapo_terminal::{
    Terminal, bad,
    exit::{Exit, Usage},
    good,
};

use super::{
    base::{BugBase, KnownBug, Regression},
    find_bug, fix_check,
    recheck::{Recheck, Rechecker},
    saved_check::SavedCheck,
};
use crate::{report::Wording, subject::Subject};

const FIX_FIRST: &str = "only a fixed bug can be promoted: fix it first";

/// Promotes a bug.
pub fn run(
    terminal: &Terminal,
    base: &BugBase,
    id: &str,
    story: Option<&str>,
    mark: Option<&String>,
    to: &Path,
) -> anyhow::Result<Exit> {
    let bug = find_bug(base, id)?;
    if let Some(planted) = bug.plan.bug {
        return Err(Usage::error(format!(
            "{} is a planted bug ({planted}), which is never fixed; promote a real one",
            bug.id
        )));
    }
    let subject = Subject::parse(&bug.scenario)?;
    let runner = subject.runner()?;
    let options = RunOptions { engine: bug.engine, ..RunOptions::default() };
    let plan = bug.smallest();
    let (outcome, violation) =
        Occurrence::in_run(&*runner, plan, &options).map_err(|error| Usage::error(format!("{}: {error}", bug.id)))?;
    if let Some(why) = SavedCheck::of_bug(&bug).why_gone(plan, &outcome) {
        terminal.aside(format_args!("{}: {why}", bad("undecided")));
        return Ok(Exit::Inconclusive);
    }
    if let Some(violation) = &violation {
        terminal.note(format_args!(
            "{} still breaks {}: {}",
            bug.id,
            violation.identity.property,
            Wording::of_occurrence(violation)
        ));
        terminal.note(FIX_FIRST);
        return Ok(Exit::Violated);
    }
    let changes = fix_check::Changes::detect(&subject, &bug, &base.path(&bug));
    if changes.env_differs() {
        terminal.aside(changes.undecided());
        return Ok(Exit::Inconclusive);
    }
    // A shrunk plan of another revision may miss a bug that its original still shows.
    if let Some(original) = bug.original_of(plan).filter(|_| changes.is_other_revision)
        && let Ok((_, Some(now))) = Occurrence::in_run(&*runner, original, &options)
        && fix_check::is_same_bug(&bug, &now.identity)
    {
        terminal.note(format_args!("the original plan of {} still fails: {}", bug.id, Wording::of_occurrence(&now)));
        terminal.note(FIX_FIRST);
        return Ok(Exit::Violated);
    }
    let nearby = fix_check::try_all_timings(terminal, &*runner, &bug, plan, &changes);
    if let Nearby::Fails { .. } = nearby {
        terminal.aside(fix_check::verdict(&subject, &nearby, &bug, &changes)?);
        terminal.note(FIX_FIRST);
        return Ok(Exit::Violated);
    }
    if changes.only_revision_differs() && !plan.has_trial() {
        terminal.aside(fix_check::verdict(&subject, &nearby, &bug, &changes)?);
        return Ok(Exit::Inconclusive);
    }
    if plan.has_trial() && is_found_again(terminal, base, &bug)? {
        terminal.note(FIX_FIRST);
        return Ok(Exit::Violated);
    }
    let reached: BTreeMap<&str, u64> = outcome.reached.counts().filter(|(_, count)| *count > 0).collect();
    let mark = match mark {
        Some(mark) if reached.contains_key(mark.as_str()) => mark.clone(),
        Some(mark) => {
            let reached: Vec<&str> = reached.into_keys().collect();
            return Err(Usage::error(format!(
                "the plan does not reach the mark {mark:?}; it reaches: {}",
                reached.join(", ")
            )));
        }
        // A trial needs no mark, since it reports by itself when it no longer tests anything.
        None if plan.has_trial() => String::new(),
        None => rarest_mark(&outcome, plan).ok_or_else(|| {
            Usage::error("the plan reaches no coverage mark, so a test could not notice when it stops testing anything")
        })?,
    };
    let regression = Regression {
        story: story.unwrap_or(&bug.message).to_owned(),
        fixed: dacapo_core::RELEASE.to_owned(),
        property: bug.property.clone(),
        mark: mark.clone(),
        engine: bug.engine,
        finding: base.occurrence(&bug).finding,
        plan: plan.clone(),
    };
    let path = to.join(format!("{}-{}.json", bug.property, bug.id));
    fs::create_dir_all(to)
        .and_then(|()| fs::write(&path, serde_json::to_string_pretty(&regression)? + "\n"))
        .with_context(|| format!("cannot write the regression {}", path.display()))?;
    let suffix = if mark.is_empty() { String::new() } else { format!(" with the mark {mark:?}") };
    terminal.line(format_args!("{} {}{suffix}", good("promoted to"), path.display()));
    if subject.is_programs() {
        terminal.aside(dacapo_terminal::secrets::commit_notice(plan));
    }
    terminal.object("promoted", &serde_json::json!({ "id": bug.id, "file": path.display().to_string(), "mark": mark }));
    Ok(Exit::Passed)
}

/// Whether new trials of its route still show a bug. If they cannot tell, its plan is still worth keeping.
fn is_found_again(terminal: &Terminal, base: &BugBase, bug: &KnownBug) -> anyhow::Result<bool> {
    match Rechecker::default().check(terminal, bug, &base.occurrence(bug).identity)? {
        Recheck::Reproduced(now, _) => {
            terminal.aside(format_args!("a new trial still shows {}: {}", bug.id, Wording::of_occurrence(&now)));
            Ok(true)
        }
        Recheck::NotReproduced(standing) => {
            terminal.aside(format_args!("{}: {}", standing.state.word(), readable(&standing.reason)));
            standing.save_in(&base.path(bug));
            // An accepted finding still occurs.
            Ok(standing.state == State::Accepted)
        }
    }
}

/// The most specific mark: one that not every campaign reaches, and of these the one that was reached least often.
fn rarest_mark(outcome: &Outcome, plan: &Plan) -> Option<String> {
    let marks = marks();
    // A special mark needs a kind of fault that this plan has.
    let is_special = |name: &str| {
        marks.iter().any(|mark| match mark.needs {
            Needs::OneOf(families) => {
                mark.name == name && plan.faults.iter().any(|fault| families.contains(&fault.family))
            }
            _ => false,
        })
    };
    let reached = outcome.reached.counts().filter(|(_, count)| *count > 0);
    reached.min_by_key(|(name, count)| (!is_special(name), *count, (*name).to_owned())).map(|(name, _)| name.to_owned())
}
