//! The summary of a campaign for people: a few status lines, then the verdict. `--stats` adds every counter.

use dacapo_harness::{
    campaign::{end::CampaignEnd, result::SeedResult, tally::Tally, verdict::Conclusion},
    report::{warn, warn_of_parked, warn_of_suspicious},
};
use dacapo_properties::{Promise, of_programs};

use super::{summary::CampaignInfo, trials};
use crate::terminal::{Terminal, bad, count, good, grouped, span, strong};

/// Prints what was run and checked.
pub(crate) fn write_counts(terminal: &Terminal, tally: &Tally, info: &CampaignInfo<'_>) {
    if info.verbose {
        every_counter(terminal, tally);
    }
    let failed = tally.failed.len() as u64;
    let outcome = match (tally.seeds - tally.passed(), tally.seeds) {
        (0, _) if info.ended == CampaignEnd::StepReached => "not to its end".to_owned(),
        (0, _) if info.ended == CampaignEnd::Interrupted => "then interrupted".to_owned(),
        (0, _) if info.verdict.conclusion != Conclusion::Passed => "none failed".to_owned(),
        (0, 1) => "passed".to_owned(),
        (0, _) => "all passed".to_owned(),
        _ => {
            let undecided = tally.failed.iter().filter_map(SeedResult::undecided).count() as u64;
            let others = [
                (failed - undecided - tally.saved_failing, "failed"),
                (undecided, "undecided"),
                (tally.cut_short.seeds(), "stopped at an accepted finding"),
            ];
            let others = others.into_iter().filter(|(seeds, _)| *seeds > 0);
            let all = [(tally.passed(), "passed")].into_iter().chain(others);
            all.map(|(seeds, how)| format!("{} {how}", grouped(seeds))).collect::<Vec<_>>().join(", ")
        }
    };
    let label = format!("{}s", info.subject.run_noun());
    terminal.status(&label, format_args!("{} in {}, {outcome}", grouped(tally.seeds), span(info.wall_s)));
    // Those of a test stand below its findings.
    for sentence in tally.cut_short.sentences().into_iter().filter(|_| !info.subject.has_test()) {
        terminal.status("accepted", sentence);
    }
    if info.verbose {
        simulated(terminal, tally, info);
    }
    // After a failure, coverage does not matter.
    if failed == 0 {
        tested(terminal, tally, info);
        if tally.tested.routes.is_empty() {
            write_warnings(terminal, tally, info);
        }
    }
}

/// Prints the table of a recorded test. Its campaign goes on after a finding, so its warnings count beside those.
pub(crate) fn write_routes(terminal: &Terminal, tally: &Tally, info: &CampaignInfo<'_>) {
    let routes = &tally.tested.routes;
    if routes.is_empty() {
        return;
    }
    if info.verbose || info.is_replay || tally.failed.iter().all(|result| result.violated().is_none()) {
        routes.print(terminal);
        return write_warnings(terminal, tally, info);
    }
    // Beside violations a warning has one line. The page has it in full.
    routes.print_table(terminal);
    routes.print_warnings_briefly(terminal);
    for warning in [info.verdict.warnings(), &tally.tested.parked(), &tally.tested.suspicious()].concat() {
        let mut lines = warning.lines();
        let heading = lines.next().unwrap_or_default();
        let first = lines.next().map(|instance| format!(" ({})", instance.trim())).unwrap_or_default();
        terminal.item(format_args!("{}: {heading}{first}", strong("WARNING")));
    }
}

fn write_warnings(terminal: &Terminal, tally: &Tally, info: &CampaignInfo<'_>) {
    let seeds = info.subject.runs(tally.seeds);
    let exempt = if info.subject.has_test() { "" } else { "bus:untested(…)" };
    warn(terminal, &seeds, info.verdict.warnings(), exempt, "--strict, the campaign");
    warn_of_parked(terminal, &seeds, &tally.tested.parked());
    warn_of_suspicious(terminal, &seeds, &tally.tested.suspicious(), "--check NAME");
}

fn simulated(terminal: &Terminal, tally: &Tally, info: &CampaignInfo<'_>) {
    let simulated_s = tally.simulated_us as f64 / 1e6;
    let has_log = !info.subject.is_programs() || info.subject.is_programs_on_bus();
    let events = has_log.then(|| count(tally.events, "event", "events"));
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
pub(crate) fn some_of(items: impl ExactSizeIterator<Item = String>) -> String {
    const SHOWN_MAX: usize = 8;
    let more = items.len().saturating_sub(SHOWN_MAX);
    let shown = items.take(SHOWN_MAX).collect::<Vec<_>>().join(", ");
    if more == 0 { shown } else { format!("{shown} and {more} more") }
}

/// Prints the last line: whether it passed. `seen` is what the property saw, if there is just one bug.
pub(crate) fn write_verdict(terminal: &Terminal, tally: &Tally, seen: Option<&str>, info: &CampaignInfo<'_>) {
    let cut = info.cut.as_ref().map(|cut| format!("; {cut}")).unwrap_or_default();
    terminal.sentence(verdict(tally, seen, info) + &cut);
}

fn verdict(tally: &Tally, seen: Option<&str>, info: &CampaignInfo<'_>) -> String {
    if let Some((word, why)) = without_failure(tally, info) {
        let style = match word {
            "passed" => good,
            "inconclusive" => bad,
            _ => strong,
        };
        return format!("{}: {why}", style(word));
    }
    let is_undecided = info.verdict.conclusion == Conclusion::Inconclusive;
    let failed: Vec<&SeedResult> =
        tally.failed.iter().filter(|result| is_undecided || result.ends_campaign()).collect();
    if is_undecided {
        let noun = noun_for(failed.len(), info.subject.run_noun());
        let seeds = some_of(failed.iter().map(|result| result.seed.to_string()));
        return format!("{}: {noun} {seeds} met a limit of the simulator or of a check", bad("inconclusive"));
    }
    if let Some(mut findings) = failed.iter().map(|result| trials::finding(result)).collect::<Option<Vec<_>>>() {
        findings.sort();
        findings.dedup();
        return format!("{}: {}", bad("failed"), some_of(findings.into_iter()));
    }
    let seen = seen.and_then(|seen| seen.lines().next()).map(|seen| format!(": {seen}")).unwrap_or_default();
    format!("{}: {}{seen}", bad("failed"), failed_plans(&failed, info.subject.run_noun()))
}

/// The word for a run, in the singular or the plural.
pub(super) fn noun_for(number: usize, run: &str) -> String {
    if number == 1 { run.to_owned() } else { format!("{run}s") }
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
        let noun = noun_for(seeds.len(), run);
        parts.push(format!("{noun} {}", some_of(seeds.into_iter())));
    }
    if !saved.is_empty() {
        let plans = count(saved.len() as u64, "saved plan", "saved plans");
        parts.push(format!("{plans} ({})", some_of(saved.into_iter())));
    }
    parts.join(" and ")
}

/// The verdict in a word, and its reason; none if a seed has failed.
pub(super) fn without_failure(tally: &Tally, info: &CampaignInfo<'_>) -> Option<(&'static str, String)> {
    let seeds = info.subject.runs(tally.passed());
    let lenient = tally.tested.lenient_findings();
    let clean = if lenient.is_some() { "no violation" } else { "every property held" };
    let (held, cut_short) = match tally.cut_short.seeds() {
        0 => (clean, String::new()),
        more => ("nothing new was found", format!("; {} more stopped at an accepted finding", grouped(more))),
    };
    Some(match info.verdict.conclusion {
        _ if !tally.failed.is_empty() => return None,
        // The rest of the run may fail.
        Conclusion::Passed if info.ended == CampaignEnd::StepReached => ("stopped", format!("{clean} until then")),
        Conclusion::Passed if tally.is_part => (
            "passed",
            format!("{clean} in the {seeds} of this partition{cut_short}; `dacapo bugs merge` judges the campaign"),
        ),
        Conclusion::Passed => {
            let but = lenient.map(|it| format!(", but {it}")).unwrap_or_default();
            let gaps = tally.tested.routes.not_tested().map(|it| format!("; not tested: {it}")).unwrap_or_default();
            ("passed", format!("{clean} in {seeds}{but}{cut_short}{gaps}"))
        }
        Conclusion::Interrupted => ("interrupted", format!("{held} until then")),
        _ if tally.seeds == 0 && tally.gaps.is_empty() => {
            ("inconclusive", format!("no {} was completed; run it for longer", info.subject.run_noun()))
        }
        _ => match &info.verdict.untested[..] {
            [] => ("inconclusive", "not everything that can happen did happen; run more seeds".to_owned()),
            [first, others @ ..] => {
                let others = if others.is_empty() { String::new() } else { format!(" ({} more)", others.len()) };
                let first = first.lines().next().unwrap_or_default();
                ("inconclusive", format!("{held}, but {first}{others}"))
            }
        },
    })
}

fn write_totals(terminal: &Terminal, tally: &Tally, info: &CampaignInfo<'_>) {
    let kinds = tally.faults.values().filter(|begun| **begun > 0).count() as u64;
    let faults = tally.faults.values().sum();
    let built_in = info.subject.built_in_properties().len();
    let checked = built_in + tally.checks.values().filter(|checks| **checks > 0).count();
    terminal.status(
        "tested",
        format_args!(
            "{}, {} of {}, {checked} of {} properties",
            count(tally.operations, "operation", "operations"),
            count(faults, "fault", "faults"),
            count(kinds, "kind", "kinds"),
            built_in + tally.checks.len(),
        ),
    );
}

/// The properties for which no run had anything to check.
fn never_checked(tally: &Tally) -> Vec<&str> {
    tally.checks.iter().filter(|(_, checks)| **checks == 0).map(|(name, _)| name.as_str()).collect()
}

fn tested(terminal: &Terminal, tally: &Tally, info: &CampaignInfo<'_>) {
    // The table of routes says what the trials of a test have done.
    let is_brief = info.subject.has_test() && !info.is_replay && !info.verbose;
    if !is_brief {
        write_totals(terminal, tally, info);
    }
    let built_in = info.subject.built_in_properties().len();
    // Authors look for their own properties first.
    let own = info.subject.scenario().map(|scenario| scenario.properties()).unwrap_or_default();
    let own: Vec<&str> = own.iter().map(|property| property.name()).collect();
    let has_bus = info.subject.is_programs_on_bus();
    let names = |all: &[&Promise]| all.iter().filter(|_| has_bus).map(|it| it.name).collect::<Vec<_>>();
    let of_states = names(of_programs::UNSEEN);
    let of_bus = [names(of_programs::PROMISES), of_states.clone()].concat();
    // Programs name their assertions only while they run.
    let is_asserted = |name: &&str| built_in > 0 && !own.contains(name) && !of_bus.contains(name);
    let asserted = tally.checks.keys().map(String::as_str).filter(is_asserted);
    let was_checked = |name: &&str| tally.checks.get(*name).is_some_and(|checks| *checks > 0);
    let label = if is_brief { "checked for" } else { "among them" };
    listed(terminal, label, own.iter().copied().chain(asserted).filter(was_checked).map(str::to_owned));
    listed(terminal, "of the bus", of_bus.iter().copied().filter(was_checked).map(str::to_owned));
    let mut never = never_checked(tally);
    never.retain(|name| !of_states.contains(name));
    if !never.is_empty() && !info.verbose {
        let names = some_of(never.into_iter().map(str::to_owned));
        terminal.status("unchecked", format_args!("no run had anything to check for {names}"));
    }
    let (both, silent) = (of_states.join(" and "), tally.tested.without_folds().join(", "));
    let unchecked: Vec<&str> = of_states.into_iter().filter(|name| !was_checked(name)).collect();
    if unchecked.len() > 1 {
        terminal.status("not judged", format_args!("{both}, since no program has reported a fold"));
    } else if !silent.is_empty() {
        terminal.status("not judged", format_args!("{both} for {silent}, which reported no fold"));
    }
    if let [name] = unchecked[..] {
        terminal.status("not judged", format_args!("{name}, since no state was folded twice"));
    }
    tally.tested.print_answers(terminal);
    tally.tested.print_incidents(terminal);
    if info.verbose {
        let reached = info.expected.iter().filter(|mark| tally.reached(mark.name)).count();
        terminal.status("coverage", format_args!("{reached} of {} marks reached", info.expected.len()));
    }
    let untested = info.verdict.untested.iter().filter(|it| !tally.gaps.contains(it));
    for (index, untested) in untested.flat_map(|it| it.lines()).enumerate() {
        terminal.status(if index == 0 { "untested" } else { "" }, untested);
    }
    match info.ended {
        CampaignEnd::SeedsDone | CampaignEnd::FirstFailure | CampaignEnd::Interrupted | CampaignEnd::Incomplete => {}
        ended => terminal.status("stopped", ended.words()),
    }
    if !is_brief || info.provenance.is_known() {
        terminal.status("code", code(info));
    }
    if is_unoptimised() {
        terminal.status("build", "unoptimised, and slow; the fast one is `cargo run --release -- sim`");
    }
    if !is_brief {
        terminal.status("fingerprint", tally.fingerprint);
    }
}

/// The commit, and the profile if faults were drawn from one.
pub(super) fn code(info: &CampaignInfo<'_>) -> String {
    let commit = info.provenance.short();
    if info.subject.has_test() { commit.to_string() } else { format!("{commit}, profile {}", info.profile) }
}

/// Cargo names the folder of a binary after its profile. Only a build script could learn more.
fn is_unoptimised() -> bool {
    let binary = std::env::current_exe().unwrap_or_default();
    binary.parent().is_some_and(|folder| folder.ends_with("debug") || folder.ends_with("quick"))
}

fn every_counter(terminal: &Terminal, tally: &Tally) {
    for (label, counts) in [("faults", &tally.faults), ("checks", &tally.checks)] {
        pairs(terminal, label, counts.iter().map(|(name, n)| (name.as_str(), *n)));
    }
    let never = never_checked(tally);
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

#[cfg(test)]
mod tests {
    use dacapo_harness::Engine;

    use super::*;

    #[test]
    fn a_saved_plan_is_not_named_by_its_seed() {
        let [drawn, mut saved] = [3, 7].map(|seed| SeedResult::harness(seed, Engine::Event, String::new()));
        saved.is_saved = true;
        assert_eq!(failed_plans(&[&drawn], "seed"), "seed 3 (harness)");
        assert_eq!(failed_plans(&[&saved, &drawn], "seed"), "seed 3 (harness) and 1 saved plan (harness)");
    }
}
