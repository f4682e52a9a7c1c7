//! Builds the lines that say what was run and checked. A campaign prints a few of them, a replay more, and `--stats` all.

use dacapo_harness::{
    basics::text::within,
    campaigns::{end::CampaignEnd, result::SeedResult, tally::Tally, tested::TrialKind, verdict::Conclusion},
};
use dacapo_picture::words::{count, grouped, list_some};
use dacapo_properties::of_programs;
use dacapo_terminal::span;

use super::{LINE_CHARS, Sources};
use crate::{
    report::{campaign::Detail, passage::Passage},
    running::CampaignInfo,
};

pub(super) fn build(sources: &Sources<'_>, detail: Detail) -> Passage {
    let Sources { tally, info, .. } = sources;
    let out = Passage::default();
    add_declared_invariants(&out, tally, detail);
    if tally.failed.is_empty() {
        add_checked_invariants(&out, sources, detail);
        add_unjudged(&out, tally, detail);
    }
    if detail == Detail::Stats {
        add_all_counters(&out, tally);
    }
    let mut runs = format!("{} in {}, {}", grouped(tally.seeds), span(info.wall_s), summarise_results(tally, info));
    if detail == Detail::Brief && tally.failed.is_empty() && !info.subject.has_test() {
        runs.extend(["; fingerprint ", &tally.fingerprint.to_string()]);
    }
    out.status(&format!("{}s", info.subject.run_noun()), runs);
    if detail == Detail::Stats {
        add_simulated_time(&out, tally, info);
    }
    // After a failure, coverage does not matter.
    if tally.failed.is_empty() {
        add_coverage(&out, sources, detail);
    }
    tally.tested.print_incidents_within(&out, (detail != Detail::Stats).then_some(LINE_CHARS));
    out
}

/// Returns how many routes were tested, and how many there are.
pub(super) fn routes_tested(tally: &Tally) -> (u64, u64) {
    let rows = || tally.tested.routes.rows();
    (rows().filter(|row| row.untested().is_none()).count() as u64, rows().count() as u64)
}

fn summarise_results(tally: &Tally, info: &CampaignInfo<'_>) -> String {
    let failed = tally.failed.len() as u64;
    let not_passed = tally.seeds - tally.passed();
    match (not_passed, tally.seeds) {
        (0, _) if info.ended == CampaignEnd::StepReached => "not to its end".to_owned(),
        (0, _) if info.ended == CampaignEnd::Interrupted => "then interrupted".to_owned(),
        (0, _) if info.verdict.conclusion() != Conclusion::Passed => "none failed".to_owned(),
        (0, 1) => "passed".to_owned(),
        (0, _) => "all passed".to_owned(),
        _ => {
            let undecided = tally.failed.iter().filter_map(SeedResult::undecided).count() as u64;
            // `tally.failed` also holds undecided runs, and saved bugs that fail again.
            let others = [
                (failed - undecided - tally.saved_failing, "failed"),
                (undecided, "undecided"),
                (tally.cut_short.seeds(), "stopped at an accepted finding"),
            ];
            let others = others.into_iter().filter(|(seeds, _)| *seeds > 0);
            let all = [(tally.passed(), "passed")].into_iter().chain(others);
            all.map(|(seeds, how)| format!("{} {how}", grouped(seeds))).collect::<Vec<_>>().join(", ")
        }
    }
}

fn add_coverage(out: &Passage, sources: &Sources<'_>, detail: Detail) {
    let Sources { tally, info, .. } = *sources;
    if info.subject.has_test() && detail == Detail::Brief {
        add_trial_totals(out, tally);
    } else {
        add_totals(out, sources);
        if info.subject.is_programs() {
            add_checked_built_ins(out, sources, detail);
        }
    }
    if detail == Detail::Stats {
        let reached = info.expected.iter().filter(|mark| tally.reached(mark.name)).count();
        out.status("coverage", format_args!("{reached} of {} marks reached", info.expected.len()));
    }
    match info.ended {
        CampaignEnd::SeedsDone | CampaignEnd::FirstFailure | CampaignEnd::Interrupted | CampaignEnd::Incomplete => {}
        ended => out.status("stopped", ended.words()),
    }
    if is_unoptimised() {
        out.status("build", "unoptimised, and slow; the fast one is `cargo run --release -- sim`");
    }
    if detail == Detail::Brief {
        if !info.subject.is_example() {
            tally.tested.print_reach(out);
        }
    } else {
        tally.tested.print_answers(out);
        let profile = if info.subject.has_test() { String::new() } else { format!(", profile {}", info.profile) };
        out.status("code", format_args!("{}{profile}", info.provenance.short()));
        out.status("fingerprint", tally.fingerprint);
    }
}

fn add_trial_totals(out: &Passage, tally: &Tally) {
    let routes = &tally.tested.routes;
    let (tested, all) = routes_tested(tally);
    let raced = routes.rows().filter(|row| row.untested().is_none() && row.was_raced()).count();
    let [_, faults] = routes.totals();
    let circumstances =
        routes.rows().filter_map(|row| row.trials(TrialKind::Circumstance)).map(|(run, _failed)| run).sum();
    out.status(
        "tested",
        format_args!(
            "{tested} of {} ({raced} in races), {}, {}",
            count(all, "route", "routes"),
            count(faults, "fault", "faults"),
            count(circumstances, "circumstance", "circumstances"),
        ),
    );
}

fn add_totals(out: &Passage, sources: &Sources<'_>) {
    let (tally, checks) = (sources.tally, sources.check_counts());
    let kinds = tally.faults.values().filter(|begun| **begun > 0).count() as u64;
    let checked = checks.values().filter(|checks| **checks > 0).count();
    out.status(
        "tested",
        format_args!(
            "{}, {} of {}, {checked} of {} properties",
            count(tally.operations, "operation", "operations"),
            count(tally.faults.values().sum(), "fault", "faults"),
            count(kinds, "kind", "kinds"),
            checks.len(),
        ),
    );
}

/// Adds a row for each workflow, and for each invariant that is declared with a table.
fn add_declared_invariants(out: &Passage, tally: &Tally, detail: Detail) {
    let coverage = &tally.tested.invariants;
    let mut lines = coverage.table();
    if detail == Detail::Brief && !tally.failed.is_empty() {
        let rows = coverage.rows().iter().zip(lines);
        lines = rows.filter(|(row, _)| row.violated > 0).map(|(_, line)| line).collect();
    }
    add_lines(out, "invariants", &lines);
    if detail == Detail::Stats {
        add_lines(out, "rules", &coverage.table_of_rules());
    }
}

fn add_unjudged(out: &Passage, tally: &Tally, detail: Detail) {
    let coverage = &tally.tested.invariants;
    let idle = coverage.idle_rules();
    let untried = tally.tested.untried_routes();
    if detail == Detail::Stats {
        return add_lines(out, "unjudged", &coverage.all_unjudged(&untried));
    }
    if !idle.is_empty() {
        out.status("never ran", within(LINE_CHARS, &idle));
    }
    add_lines(out, "unjudged", &coverage.unjudged(&untried, &coverage.unwatched(), LINE_CHARS, ", and --stats"));
}

/// Adds `lines`, with the label only on the first.
fn add_lines(out: &Passage, label: &str, lines: &[String]) {
    for (index, line) in lines.iter().enumerate() {
        out.status(if index == 0 { label } else { "" }, line);
    }
}

/// Lists the user's other properties that were checked at least once.
fn add_checked_invariants(out: &Passage, sources: &Sources<'_>, detail: Detail) {
    /// Two lines, with room for a break between names.
    const CHARS_MAX: usize = 140;
    let mut names = sources.user_properties();
    names.retain(|name| sources.tally.checks.get(*name).is_some_and(|checks| *checks > 0));
    let rows = sources.tally.tested.invariants.rows();
    names.retain(|name| rows.iter().all(|row| row.name != *name));
    let label = if rows.is_empty() { "invariants" } else { "also held" };
    if detail != Detail::Brief {
        add_list(out, label, names.into_iter().map(str::to_owned));
    } else if !names.is_empty() {
        out.status(label, within(CHARS_MAX, &names));
    }
}

/// Lists the built-in properties that were checked at least once, which depends on what can be observed of the programs.
fn add_checked_built_ins(out: &Passage, sources: &Sources<'_>, detail: Detail) {
    let invariants = sources.user_properties();
    // All guarantees of the bus, including those that need programs to report their folds.
    let promises = [of_programs::UNSEEN, of_programs::PROMISES].concat();
    let (mut of_bus, mut others) = (Vec::new(), Vec::new());
    for (name, _) in sources.tally.checks.iter().filter(|(_, checks)| **checks > 0) {
        if promises.iter().any(|promise| promise.name == name) {
            of_bus.push(name.as_str());
        } else if !invariants.contains(&name.as_str()) {
            others.push(name.as_str());
        }
    }
    if detail != Detail::Brief {
        add_list(out, "among them", others.into_iter().map(str::to_owned));
        return add_list(out, "of the bus", of_bus.into_iter().map(str::to_owned));
    }
    if !others.is_empty() {
        out.status("among them", list_some(others.into_iter().map(str::to_owned)));
    }
    if !of_bus.is_empty() {
        out.status("of the bus", promises_in_one_line(&of_bus));
    }
}

/// Names the guarantees of the bus that handlers rely on, and counts the others.
fn promises_in_one_line(names: &[&str]) -> String {
    const OF_HANDLERS: [&str; 4] = ["no_duplicate_processing", "rebuild_equals_live", "lane_order", "completes_once"];
    let named: Vec<&str> = OF_HANDLERS.into_iter().filter(|name| names.contains(name)).collect();
    match names.len() - named.len() {
        0 => named.join(", "),
        all if named.is_empty() => count(all as u64, "promise", "promises"),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

fn add_simulated_time(out: &Passage, tally: &Tally, info: &CampaignInfo<'_>) {
    let simulated_s = tally.simulated_us as f64 / 1e6;
    let has_log = !info.subject.is_programs() || info.subject.is_programs_on_bus();
    let events = has_log.then(|| count(tally.events, "event", "events"));
    out.status(
        "simulated",
        format_args!(
            "{} ({}x real time){}",
            span(simulated_s),
            grouped((simulated_s / info.wall_s.max(0.001)).round() as u64),
            events.map_or_else(String::new, |events| format!(": {events}")),
        ),
    );
}

/// Guesses the build profile from the binary's folder, which Cargo names after it. Only a build script could know more.
fn is_unoptimised() -> bool {
    let binary = std::env::current_exe().unwrap_or_default();
    binary.parent().is_some_and(|folder| folder.ends_with("debug") || folder.ends_with("quick"))
}

fn add_all_counters(out: &Passage, tally: &Tally) {
    for (label, counts) in [("faults", &tally.faults), ("checks", &tally.checks)] {
        add_counts(out, label, counts.iter().map(|(name, n)| (name.as_str(), *n)));
    }
    add_counts(out, "marks", tally.marks.counts());
    add_counts(out, "engines", tally.engines.iter().map(|(name, seeds)| (*name, *seeds)));
    out.status(
        "trace",
        format_args!(
            "{}, {}",
            count(tally.records, "record", "records"),
            count(tally.shapes.count() as u64, "distinct state shape", "distinct state shapes")
        ),
    );
}

/// Adds `name count` pairs, several per line. Those with a count of zero are left out.
fn add_counts<'a>(out: &Passage, label: &str, items: impl Iterator<Item = (&'a str, u64)>) {
    add_list(out, label, items.filter(|(_, n)| *n > 0).map(|(name, n)| format!("{name} {}", grouped(n))));
}

/// Adds the items, wrapped so that several share a line.
fn add_list(out: &Passage, label: &str, items: impl Iterator<Item = String>) {
    const WIDTH: usize = 65;
    let mut label = label;
    let mut line = String::new();
    let mut flush = |line: &mut String| {
        if !line.is_empty() {
            out.status(label, &line);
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
