//! Builds the last line of a report, which is also the heading of the HTML page and of GitHub's summary.
//!
//! It says that every property held only if there is no warning. A pass names what was not tested, and counts the warnings.

use dacapo_harness::campaigns::{end::CampaignEnd, result::SeedResult, verdict::Conclusion};
use dacapo_picture::words::{count, grouped, list_some};

use super::Sources;
use crate::{
    report::{Entry, Level, Outcome, pluralise},
    running::trials,
};

pub(super) fn build(sources: &Sources<'_>, entries: &[Entry]) -> Outcome {
    let Sources { tally, info, .. } = *sources;
    let has_passed = info.verdict.conclusion() == Conclusion::Passed;
    let (word, mut reason) =
        if tally.failed.is_empty() { without_failure(sources, entries) } else { with_failure(sources, entries) };
    let mut untested = info.verdict.missed_faults().to_vec();
    if has_passed && !tally.is_part {
        untested.extend(tally.tested.routes.not_tested());
    }
    if !untested.is_empty() {
        reason.extend(["; not tested: ", &untested.join(", ")]);
    }
    if let Some(cut) = &info.cut {
        reason.extend(["; ", cut]);
    }
    if tally.failed.is_empty() && lacks_invariants(sources) {
        reason.push_str("; you have declared no invariant");
    }
    if has_passed {
        reason.push_str(&warnings_suffix(entries));
    }
    Outcome { exit: info.verdict.conclusion().into(), word, reason }
}

/// Without an invariant, nothing judges what services decide. A test is compared with its baselines instead.
fn lacks_invariants(sources: &Sources<'_>) -> bool {
    let subject = sources.info.subject;
    let is_of_services = !subject.is_programs() || (subject.is_programs_on_bus() && !subject.has_test());
    is_of_services && !sources.info.is_replay && sources.user_properties().is_empty()
}

/// Returns the phrase for a campaign without violations, which is weaker if there are warnings.
pub(super) fn pass_phrase(entries: &[Entry]) -> &'static str {
    if entries.iter().any(|entry| entry.level.is_warning()) { "no violation" } else { "every property held" }
}

/// Returns a suffix such as `; 2 warnings`, which is empty if there are none.
pub(super) fn warnings_suffix(entries: &[Entry]) -> String {
    match entries.iter().filter(|entry| entry.level.is_warning()).count() {
        0 => String::new(),
        warnings => format!("; {}", count(warnings as u64, "warning", "warnings")),
    }
}

/// Returns the verdict's word and its reason, as `without_failure` does.
fn with_failure(&Sources { tally, info, .. }: &Sources<'_>, entries: &[Entry]) -> (&'static str, String) {
    let run = info.subject.run_noun();
    if info.verdict.conclusion() == Conclusion::Inconclusive {
        let noun = pluralise(tally.failed.len(), run);
        let seeds = list_some(tally.failed.iter().map(|result| result.seed.to_string()));
        return ("inconclusive", format!("{noun} {seeds} met a limit of the simulator or of a check"));
    }
    let failed: Vec<&SeedResult> = tally.failed.iter().filter(|result| result.ends_campaign()).collect();
    // If every failure is the finding of a trial, the findings are named in place of the runs.
    let labels: Option<Vec<_>> = failed.iter().map(|result| trials::finding_label(result)).collect();
    if let Some(mut findings) = labels {
        findings.sort();
        findings.dedup();
        return ("failed", list_some(findings.into_iter()));
    }
    let failures: Vec<&Entry> =
        entries.iter().filter(|entry| matches!(entry.level, Level::Violation | Level::Error)).collect();
    match failures[..] {
        [only] if only.level == Level::Violation => {
            ("failed", format!("{}: {}", failed_plans(&failed, run), only.summary))
        }
        _ => ("failed", failed_plans(&failed, run)),
    }
}

/// Names the seeds and the saved plans that have failed. The seed of a saved plan may pass today.
fn failed_plans(failed: &[&SeedResult], run: &str) -> String {
    let (mut seeds, mut saved, mut parts) = (Vec::new(), Vec::new(), Vec::new());
    for result in failed {
        let property = result.failed().unwrap_or_default();
        if result.is_saved {
            saved.push(property.to_owned());
        } else {
            seeds.push(format!("{} ({property})", result.seed));
        }
    }
    if !seeds.is_empty() {
        let noun = pluralise(seeds.len(), run);
        parts.push(format!("{noun} {}", list_some(seeds.into_iter())));
    }
    if !saved.is_empty() {
        let plans = count(saved.len() as u64, "saved plan", "saved plans");
        parts.push(format!("{plans} ({})", list_some(saved.into_iter())));
    }
    parts.join(" and ")
}

fn without_failure(&Sources { tally, info, .. }: &Sources<'_>, entries: &[Entry]) -> (&'static str, String) {
    let seeds = info.subject.runs(tally.passed());
    let clean = pass_phrase(entries);
    // If accepted findings have stopped some runs, a campaign that has not passed cannot say that every property held.
    let (held, cut_short) = match tally.cut_short.seeds() {
        0 => (clean, String::new()),
        more => ("nothing new was found", format!("; {} more stopped at an accepted finding", grouped(more))),
    };
    match info.verdict.conclusion() {
        // The rest of the run may fail.
        Conclusion::Passed if info.ended == CampaignEnd::StepReached => ("stopped", format!("{clean} until then")),
        Conclusion::Passed if tally.is_part => (
            "passed",
            format!("{clean} in the {seeds} of this partition{cut_short}; `dacapo bugs merge` judges the campaign"),
        ),
        Conclusion::Passed => ("passed", format!("{clean} in {seeds}{cut_short}")),
        Conclusion::Interrupted => ("interrupted", format!("{held} until then")),
        _ if tally.seeds == 0 && tally.gaps.is_empty() => {
            ("inconclusive", format!("no {} was completed; run it for longer", info.subject.run_noun()))
        }
        _ => match info.verdict.untested() {
            [] => ("inconclusive", "not everything that can happen did happen; run more seeds".to_owned()),
            [first, others @ ..] => {
                let others = if others.is_empty() { String::new() } else { format!(" ({} more)", others.len()) };
                let first = first.lines().next().unwrap_or_default();
                ("inconclusive", format!("{held}, but {first}{others}"))
            }
        },
    }
}

#[cfg(test)]
mod tests {
    use dacapo_harness::Engine;

    use super::*;

    #[test]
    fn a_warning_is_counted_and_no_claim_is_made_beside_it() {
        let entries = [Level::NotTested, Level::Warning, Level::Gap].map(|level| Entry::saying(level, ""));
        let line = |entries: &[Entry]| pass_phrase(entries).to_owned() + &warnings_suffix(entries);
        assert_eq!([line(&entries[..1]), line(&entries)], ["every property held", "no violation; 2 warnings"]);
    }

    #[test]
    fn a_saved_plan_is_not_named_by_its_seed() {
        let [drawn, mut saved] = [3, 7].map(|seed| SeedResult::harness(seed, Engine::Event, String::new()));
        saved.is_saved = true;
        assert_eq!(failed_plans(&[&drawn], "seed"), "seed 3 (harness)");
        assert_eq!(failed_plans(&[&saved, &drawn], "seed"), "seed 3 (harness) and 1 saved plan (harness)");
    }
}
