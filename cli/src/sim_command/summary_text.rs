//! The summary of a campaign for people: a few status lines, then the verdict. `--stats` adds every counter.

use dacapo_harness::{
    campaign::{end::CampaignEnd, result::SeedResult, tally::Tally, verdict::Conclusion},
    report::warn,
};

use super::summary::CampaignInfo;
use crate::{
    programs, scenarios,
    terminal::{Terminal, bad, count, good, grouped, span, strong},
};

/// Prints what was run and checked.
pub(crate) fn write_counts(terminal: &Terminal, tally: &Tally, info: &CampaignInfo<'_>) {
    if info.verbose {
        every_counter(terminal, tally);
    }
    let failed = tally.failed.len() as u64;
    let outcome = match (failed, tally.seeds) {
        (0, _) if info.ended == CampaignEnd::StepReached => "not to its end".to_owned(),
        (0, 1) => "passed".to_owned(),
        (0, _) => "all passed".to_owned(),
        _ => format!("{} passed, {} failed", grouped(tally.seeds - failed), grouped(failed)),
    };
    terminal.status("seeds", format_args!("{} in {}, {outcome}", grouped(tally.seeds), span(info.wall_s)));
    if info.verbose {
        simulated(terminal, tally, info);
    }
    // After a failure, coverage does not matter.
    if failed == 0 {
        tested(terminal, tally, info);
        let advice = "If that is meant, name it in `bus:untested(…)`. With --strict, the campaign fails instead.";
        warn(terminal, &count(tally.seeds, "seed", "seeds"), info.verdict.warnings(), advice);
    }
}

fn simulated(terminal: &Terminal, tally: &Tally, info: &CampaignInfo<'_>) {
    let simulated_s = tally.simulated_us as f64 / 1e6;
    // Programs have no log.
    let events = Some(count(tally.events, "event", "events")).filter(|_| programs::flags(info.scenario).is_none());
    terminal.status(
        "simulated",
        format_args!(
            "{} ({}x real time){}",
            span(simulated_s),
            grouped((simulated_s / info.wall_s.max(0.001)).round() as u64),
            events.map_or_else(String::new, |events| format!(": {events}")),
        ),
    );
}

/// The first few of a list, and how many more there are.
pub(super) fn some_of(items: impl ExactSizeIterator<Item = String>) -> String {
    const SHOWN_MAX: usize = 8;
    let more = items.len().saturating_sub(SHOWN_MAX);
    let shown = items.take(SHOWN_MAX).collect::<Vec<_>>().join(", ");
    if more == 0 { shown } else { format!("{shown} and {more} more") }
}

/// Prints the last line: whether it passed. `seen` is what the property saw, if there is just one bug.
pub(crate) fn write_verdict(terminal: &Terminal, tally: &Tally, seen: Option<&str>, info: &CampaignInfo<'_>) {
    if !tally.failed.is_empty() {
        let named = |result: &SeedResult| format!("{} ({})", result.seed, result.failed().unwrap_or_default());
        let noun = if tally.failed.len() == 1 { "seed" } else { "seeds" };
        let seen = seen.map(|seen| format!(": {seen}")).unwrap_or_default();
        terminal.sentence(format_args!("{}: {noun} {}{seen}", bad("failed"), some_of(tally.failed.iter().map(named))));
        return;
    }
    let verdict = match info.verdict.conclusion {
        // The rest of the run may fail.
        Conclusion::Passed if info.ended == CampaignEnd::StepReached => {
            format!("{}: every property held until then", strong("stopped"))
        }
        Conclusion::Passed if tally.is_part => format!(
            "{}: every property held in the {} of this partition; `dacapo bugs merge` judges the campaign",
            good("passed"),
            count(tally.seeds, "seed", "seeds")
        ),
        Conclusion::Passed => {
            format!("{}: every property held in {}", good("passed"), count(tally.seeds, "seed", "seeds"))
        }
        Conclusion::Inconclusive if tally.seeds == 0 && tally.gaps.is_empty() => {
            format!("{}: no seed was completed; run it for longer", bad("inconclusive"))
        }
        Conclusion::Inconclusive => match &info.verdict.untested[..] {
            [] => format!("{}: not everything that can happen did happen; run more seeds", bad("inconclusive")),
            [first, others @ ..] => {
                let others = if others.is_empty() { String::new() } else { format!(" ({} more)", others.len()) };
                format!("{}: every property held, but {first}{others}", bad("inconclusive"))
            }
        },
        Conclusion::Interrupted => format!("{}: every property held until then", strong("interrupted")),
        _ => return,
    };
    terminal.sentence(verdict);
}

fn tested(terminal: &Terminal, tally: &Tally, info: &CampaignInfo<'_>) {
    let kinds = tally.faults.values().filter(|begun| **begun > 0).count() as u64;
    let faults = tally.faults.values().sum();
    let checked = tally.checks.values().filter(|checks| **checks > 0).count();
    terminal.status(
        "tested",
        format_args!(
            "{}, {} of {}, {checked} of {} properties",
            count(tally.operations, "operation", "operations"),
            count(faults, "fault", "faults"),
            count(kinds, "kind", "kinds"),
            tally.checks.len(),
        ),
    );
    // Authors look for their own properties first.
    let own = scenarios::named(info.scenario).map(|scenario| scenario.properties()).unwrap_or_default();
    let own = own.iter().map(|property| property.name()).filter(|name| tally.checks.get(*name).is_some_and(|n| *n > 0));
    listed(terminal, "among them", own.map(str::to_owned));
    if info.verbose {
        let reached = info.expected.iter().filter(|mark| tally.reached(mark.name)).count();
        terminal.status("coverage", format_args!("{reached} of {} marks reached", info.expected.len()));
    }
    for (index, untested) in info.verdict.untested.iter().filter(|it| !tally.gaps.contains(it)).enumerate() {
        terminal.status(if index == 0 { "untested" } else { "" }, untested);
    }
    match info.ended {
        CampaignEnd::SeedsDone | CampaignEnd::FirstFailure | CampaignEnd::Interrupted | CampaignEnd::Incomplete => {}
        ended => terminal.status("stopped", ended.words()),
    }
    terminal.status("code", format_args!("{}, profile {}", info.provenance.short(), info.profile));
    terminal.status("fingerprint", tally.fingerprint);
}

fn every_counter(terminal: &Terminal, tally: &Tally) {
    for (label, counts) in [("faults", &tally.faults), ("checks", &tally.checks)] {
        pairs(terminal, label, counts.iter().map(|(name, n)| (name.as_str(), *n)));
    }
    let never: Vec<&str> = tally.checks.iter().filter(|(_, checks)| **checks == 0).map(|(name, _)| &**name).collect();
    if !never.is_empty() {
        terminal.status("unchecked", never.join(", "));
    }
    pairs(terminal, "marks", tally.marks.counts());
    pairs(terminal, "engines", tally.engines.iter().map(|(name, seeds)| (*name, *seeds)));
    terminal.status(
        "trace",
        format_args!(
            "{}, {}",
            count(tally.records, "record", "records"),
            count(tally.shapes.len() as u64, "distinct state shape", "distinct state shapes")
        ),
    );
    terminal.line("");
}

/// `name count` pairs, several on a line; what never happened is left out.
fn pairs<'a>(terminal: &Terminal, label: &str, items: impl Iterator<Item = (&'a str, u64)>) {
    listed(terminal, label, items.filter(|(_, n)| *n > 0).map(|(name, n)| format!("{name} {}", grouped(n))));
}

/// Items, several on a line.
fn listed(terminal: &Terminal, label: &str, items: impl Iterator<Item = String>) {
    const WIDTH: usize = 65;
    let mut label = label;
    let mut line = String::new();
    let mut flush = |line: &mut String| {
        if !line.is_empty() {
            terminal.status(label, &line);
            label = "";
            line.clear();
        }
    };
    for item in items {
        if line.len() + item.len() > WIDTH {
            flush(&mut line);
        }
        if !line.is_empty() {
            line.push_str(" · ");
        }
        line.push_str(&item);
    }
    flush(&mut line);
}
