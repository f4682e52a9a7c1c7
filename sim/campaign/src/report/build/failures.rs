//! Builds the entries of failed runs, with what was saved of them and the commands to investigate them.

use dacapo_core::finding::{Diagnosis, Finding};
use dacapo_harness::{
    Plan,
    campaigns::{
        end::CampaignEnd,
        result::{SeedFailure, SeedResult},
    },
    findings::{
        acceptance::Acceptance,
        finding::{Identity, Occurrence, State},
        report::{Violated, minimality::Minimality},
    },
};
use dacapo_picture::words::list_some;
use dacapo_terminal::shell::{program, quote};

use super::Sources;
use crate::{
    output::{commands::replay_of_seed, host_logs, repeat},
    report::{Entry, LabelledLines, Level, Violation, Wording},
    running::{CampaignInfo, conclusion::SavedFailure},
    subject::accepted,
};

/// How a recorded story introduces the output of a program, such as the exception behind a 500.
const OUTPUT_PREFIX: &str = "prints: ";

const NOT_YOURS: &str = "This is a bug in Dacapo or a problem of this machine. It says nothing about your services.";

pub(super) fn entries(sources: &Sources<'_>) -> Vec<Entry> {
    sources.found.iter().filter_map(|(result, saved)| entry(result, saved.as_ref(), sources)).collect()
}

/// Builds the entry of a saved bug that `bugs rerun` has seen again. `explained` is a run that shows the bug.
pub(crate) fn still_failing(id: &str, identity: &Identity, explained: Option<&SeedResult>) -> Entry {
    let full = explained.and_then(|result| Some(of_run(result, result.violated()?)));
    let entry =
        full.unwrap_or_else(|| Entry::new(Level::Violation, &identity.property, &Wording::verbatim("it still fails")));
    Entry { about: identity.route.clone(), id: Some(id.to_owned()), state: Some(State::Known), ..entry }
}

/// Builds the entry of a finding that `bugs rerun` has seen, and that is not saved.
pub(crate) fn new_finding(occurrence: &Occurrence) -> Entry {
    let property = &occurrence.identity.property;
    Entry {
        diagnosis: occurrence.finding.as_ref().map_or_default(Diagnosis::of),
        advice: Some("it is new; run `dacapo sim`, which explains and saves it"),
        ..Entry::new(Level::Violation, property, &Wording::of_occurrence(occurrence))
    }
}

fn entry(result: &SeedResult, saved: Option<&SavedFailure>, sources: &Sources<'_>) -> Option<Entry> {
    let info = sources.info;
    let run = format!("{} {}", info.subject.run_noun(), result.seed);
    let (level, text, flag) = match result.failure.as_ref()? {
        SeedFailure::Violated(violated) => return Some(of_violation(result, violated, saved, sources)),
        SeedFailure::Differs(how) => {
            (Level::Error, format!("NOT DETERMINISTIC: two runs of {run} differ\n{how}"), " --verify")
        }
        SeedFailure::Harness(why) => (Level::Error, format!("SIMULATOR ERROR at {run}: {why}\n{NOT_YOURS}"), ""),
        SeedFailure::Unusable(why) => (Level::Error, format!("CANNOT RUN {run}: {why}"), ""),
        SeedFailure::Undecided(why) => (Level::Undecided, format!("UNDECIDED at {run}: {why}"), " --trace"),
    };
    let repeat_command = repeat_by_seed(result, info).map(|command| command + flag);
    Some(Entry { repeat_command, ..Entry::new(level, result.failed()?, &Wording::verbatim(&text)) })
}

/// Builds the entry of a violation from what this one run shows, without anything that was saved.
fn of_run(result: &SeedResult, violated: &Violated) -> Entry {
    let finding = result.finding();
    let message = match &finding {
        Some(finding) => Wording::of_finding(finding),
        None => Wording::about(&violated.property, &violated.message),
    };
    let mut entry =
        Entry { diagnosis: result.diagnosis(), ..Entry::new(Level::Violation, &violated.property, &message) };
    if let Ok(plan) = Plan::from_json(&violated.plan) {
        entry.violation = Some(Box::new(Violation {
            plan,
            violated: violated.clone(),
            brief_story: result.brief_story(),
            gist: finding.as_ref().map_or_default(gist),
            finding,
            unshrunk: None,
            bug: None,
            seeds: Vec::new(),
            regression: None,
            picture: None,
            other_failure: None,
            facts: Vec::new(),
            further_facts: Vec::new(),
            commands: Vec::new(),
            repeat_elsewhere: None,
            shrink_command: None,
            acceptance: Vec::new(),
        }));
    }
    entry
}

/// Builds the complete entry of a violation. Its story is that of the smallest known plan.
fn of_violation(
    result: &SeedResult,
    violated: &Violated,
    saved: Option<&SavedFailure>,
    sources: &Sources<'_>,
) -> Entry {
    let info = sources.info;
    let smallest = saved.and_then(|saved| saved.small.as_ref()).unwrap_or(result);
    let mut entry = of_run(smallest, smallest.violated().unwrap_or(violated));
    let by_seed = repeat_by_seed(result, info);
    entry.repeat_command = saved.map(|saved| bug_command("replay", saved)).or_else(|| by_seed.clone());
    let Some(violation) = &mut entry.violation else { return entry };

    // The id is better than the seed for a trial, whose seed records the test anew, and for a saved plan, whose seed may
    // draw another plan by now.
    let needs_id = violation.plan.has_trial() || result.is_saved;
    let first_command = if needs_id { entry.repeat_command.clone() } else { by_seed };
    violation.commands.extend(first_command.map(|command| ("repeat", command)));
    if let Some(saved) = saved {
        entry.about.clone_from(&saved.identity.route);
        entry.identity = Some(saved.identity.clone());
        entry.state = Some(saved.state);
        entry.id = Some(saved.added.bug.id.clone());
        add_saved_details(violation, result, saved, sources);
    }
    let is_shrunk = violation.unshrunk.is_some();
    let also_broken = result.also_violated.iter().map(|(name, message)| ("also broken", format!("{name}: {message}")));
    violation.facts.splice(..0, also_broken);
    if !result.left_out.is_empty() {
        let note = "this happens without the faults of the accepted finding that the run met first";
        violation.facts.push(("note", note.to_owned()));
    }
    if is_shrunk && info.as_drawn && !needs_id {
        let note = "the seed itself runs the unshrunk plan, and may tell another story";
        violation.further_facts.push(("note", note.to_owned()));
    }
    violation.further_facts.push(("code", describe_code(result, info)));
    violation.acceptance = if let Some(of_all_seeds) = entry.identity.as_ref().and_then(Acceptance::of_finding) {
        accepted::lines(info.subject, &of_all_seeds)
    } else {
        let is_minimal = matches!(violation.unshrunk, Some((_, Minimality::Minimal)));
        let may_name_fault = is_minimal && info.ended != CampaignEnd::Interrupted;
        accepted::advice(info.subject, result, is_shrunk.then_some(smallest), may_name_fault).unwrap_or_default()
    };
    entry
}

fn add_saved_details(violation: &mut Violation, result: &SeedResult, saved: &SavedFailure, sources: &Sources<'_>) {
    let bug = &saved.added.bug;
    let subject = sources.info.subject;
    let is_trial = violation.plan.has_trial();
    // `small` is the shrunk version: a run in `saved`, and a plan in `bug`.
    if saved.small.is_some() {
        violation.unshrunk = result.violated().cloned().zip(bug.small.as_ref().map(|small| small.minimality));
    }
    if !result.is_saved {
        violation.seeds.push(result.seed);
    }
    violation.seeds.extend(&saved.again);
    violation.bug = Some(bug.clone());
    violation.regression.clone_from(&saved.regression);
    violation.picture.clone_from(&saved.picture);
    violation.other_failure = saved.other_bug.as_ref().map(|other| (other.bug.message.clone(), other.bug.id.clone()));
    violation.repeat_elsewhere = sources.has_directory.then(|| repeat::command("replay", bug, subject));
    violation.shrink_command = Some(bug_command("shrink", saved));
    violation.facts = saved_facts(saved, is_trial);

    violation.commands.push(match bug.small {
        Some(_) => ("trace", bug_command("replay", saved) + " --trace"),
        None => ("shrink", bug_command("shrink", saved)),
    });
    if subject.is_programs() {
        violation.commands.push(("debug", bug_command("replay", saved) + " --hold"));
    }
    // A trial already names the moment of its fault, so it needs no `blame`.
    if !is_trial {
        violation.commands.push(("explain", bug_command("blame", saved)));
    }
    if let Some((_, run)) = &saved.picture {
        violation.commands.push(("view", format!("{} view {}", program(), quote(run.display()))));
    }
}

fn saved_facts(
    SavedFailure { added, state, again: other_seeds, picture, .. }: &SavedFailure,
    is_trial: bool,
) -> LabelledLines {
    let mut facts = Vec::new();
    let is_repeated = *state == State::Known && added.bug.count > 1;
    let times = if is_repeated { format!("found {} times", added.bug.count) } else { state.word().to_owned() };
    facts.push(("saved", format!("{} ({times}) in {}", added.bug.id, added.path.display())));
    if is_repeated {
        facts.push(("state", format!("{}: an earlier run has found it too", state.word())));
    }
    if !other_seeds.is_empty() {
        facts.push((
            if is_trial { "also trials" } else { "other seeds" },
            list_some(other_seeds.iter().map(u64::to_string)),
        ));
    }
    if let Some((page, _)) = picture {
        let history = page.with_extension("history.json");
        if history.is_file() {
            facts.push(("history", history.display().to_string()));
        }
        facts.extend(host_logs::pattern(page).map(|logs| ("logs", logs)));
    }
    facts
}

fn gist(finding: &Finding) -> Vec<Wording> {
    let mut lines = Vec::new();
    if let Some(difference) = finding.story.iter().find(|line| line.comparison.is_some()) {
        lines.push(Wording::of_trials(&difference.to_string()));
    }
    if let Some((_, output)) = finding.story.iter().rev().find_map(|line| line.text.split_once(OUTPUT_PREFIX)) {
        lines.push(Wording::verbatim(&format!("  {OUTPUT_PREFIX}{output}")));
    }
    lines
}

fn bug_command(verb: &str, saved: &SavedFailure) -> String {
    format!("{} {verb} {}{}", program(), saved.added.bug.id, saved.bugs_flag)
}

/// Returns the command that replays the seed, unless the plan that ran is not the one that the seed draws.
fn repeat_by_seed(result: &SeedResult, info: &CampaignInfo<'_>) -> Option<String> {
    info.as_drawn.then(|| format!("{} {}", program(), replay_of_seed(result, info)))
}

fn describe_code(result: &SeedResult, info: &CampaignInfo<'_>) -> String {
    if info.subject.has_test() {
        return format!("{}, fingerprint {:016x}", info.provenance.short(), result.fingerprint);
    }
    let engine = info.subject.engine_words(result.engine);
    format!("{}, profile {}, {engine}, fingerprint {:016x}", info.provenance.short(), info.profile, result.fingerprint)
}
