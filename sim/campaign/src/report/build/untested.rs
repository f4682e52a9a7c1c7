//! Builds the entries for what a campaign has not tested.
//!
//! A failed campaign of seeds has no such entries, because it stops early. The campaign of a test continues, and has them.

use std::collections::BTreeMap;

use dacapo_harness::{basics::text::within, campaigns::tested::Routes};
use dacapo_picture::words::list_some;
use dacapo_properties::of_programs;

use super::{LINE_CHARS, Sources};
use crate::{
    report::{Entry, Level, Wording, campaign::KINDS},
    running::learned,
};

/// The kind of most entries here. The terminal shows an entry's kind as its label.
const NOT_TESTED: &str = "not_tested";

const EXTEND_WORKLOAD: &str = "run more seeds, or extend the workload. If that is meant, name it in `bus:untested(…)`";
pub(super) const EXTEND_CHECK: &str =
    "run more seeds, or extend the workload. If that is meant, name it in `.untested([…])`";
const ADD_A_READ: &str =
    "let the test read what the route writes; if that does not matter, list it under `reads` in `x-dacapo.test`";

pub(super) fn entries(sources: &Sources<'_>) -> Vec<Entry> {
    let Sources { tally, info, .. } = *sources;
    let has_test = info.subject.has_test();
    if !has_test && !tally.failed.is_empty() {
        return Vec::new();
    }
    let mut entries = of_routes(&tally.tested.routes);
    for (label, line) in sources.learned {
        if let Some(lead) = learned::untested_prefix(label) {
            entries.push(Entry::new(Level::NotTested, NOT_TESTED, &Wording::of_trials(&format!("{lead}{line}"))));
        }
    }
    entries.extend(info.incomplete.iter().map(|sentence| untested_entry("incomplete", sentence)));
    entries.extend(info.verdict.untested().iter().map(|sentence| untested_entry(NOT_TESTED, sentence)));
    // A trial checks only the properties of its kind.
    if !has_test {
        entries.extend(of_properties(sources));
    }
    entries.extend(gaps(info.verdict.warnings(), if has_test { None } else { Some(EXTEND_WORKLOAD) }));
    merge_same_cause(entries)
}

/// Merges two entries with one cause: the verdict's, which counts the routes that could not race, and the one that names
/// those routes. The latter is kept, with the level and the remedy of the former.
fn merge_same_cause(entries: Vec<Entry>) -> Vec<Entry> {
    let mut merged: Vec<Entry> = Vec::new();
    for entry in entries {
        if entry.about.is_none()
            && let Some((_, cause)) = entry.summary.split_once(", since ")
            && let Some(of_routes) = merged.iter_mut().find(|it| it.about.is_some() && it.summary.ends_with(cause))
        {
            (of_routes.level, of_routes.details) = (entry.level, entry.details);
        } else {
            merged.push(entry);
        }
    }
    merged
}

/// Builds an entry for each warning of a verdict. `advice` goes to the last one that has no advice after a semicolon.
pub(super) fn gaps(sentences: &[String], advice: Option<&'static str>) -> Vec<Entry> {
    let mut entries: Vec<Entry> =
        sentences.iter().map(|text| Entry::new(Level::Gap, NOT_TESTED, &Wording::verbatim(text))).collect();
    if let Some(last) = sentences.iter().rposition(|sentence| !sentence.contains("; ")) {
        entries[last].advice = advice;
    }
    entries
}

fn untested_entry(kind: &str, sentence: &str) -> Entry {
    Entry::new(Level::NotTested, kind, &Wording::verbatim(sentence))
}

/// Builds an entry for each reason, which lists the routes that were not tested for that reason.
fn of_routes(routes: &Routes) -> Vec<Entry> {
    // The names of the routes, by reason and advice.
    let mut by_reason: BTreeMap<(String, Option<&'static str>), Vec<String>> = BTreeMap::new();
    for row in routes.rows() {
        if let Some(why) = row.untested() {
            // A route that has had trials is untested only if none could see its effect.
            let had_trials = KINDS.iter().any(|(kind, ..)| row.trials(*kind).is_some());
            by_reason.entry((why.to_owned(), had_trials.then_some(ADD_A_READ))).or_default().push(row.name.to_owned());
        } else if let Some(why) = row.not_raced() {
            by_reason.entry((why, None)).or_default().push(row.name.to_owned());
        }
    }
    for (names, why) in routes.omissions() {
        // Pairs of requests are mostly left out for the same reason as their route, so an existing reason is reused.
        let known = by_reason.keys().find(|(known, _)| known.contains(why)).cloned();
        let all = by_reason.entry(known.unwrap_or_else(|| (why.to_owned(), None))).or_default();
        for name in names.split(", ").map(str::to_owned) {
            if !all.contains(&name) {
                all.push(name);
            }
        }
    }
    let mut entries = Vec::new();
    for ((why, advice), names) in by_reason {
        let names = list_some(names.into_iter());
        let text = Wording::of_trials(&format!("{names}: {why}"));
        entries.push(Entry { about: Some(names), advice, ..Entry::new(Level::NotTested, NOT_TESTED, &text) });
    }
    entries
}

/// Builds the entries for properties that were never checked, because their situation never arose.
fn of_properties(sources: &Sources<'_>) -> Vec<Entry> {
    const NOTHING: &str = "nothing to check for ";
    let checks = sources.check_counts();
    let mut entries = Vec::new();
    // Two guarantees of the bus can be checked only if programs report their folds.
    let fold_promises = if sources.info.subject.is_programs_on_bus() { of_programs::UNSEEN } else { &[] };
    let fold_checks: Vec<&str> = fold_promises.iter().map(|promise| promise.name).collect();
    let is_unchecked = |name: &&str| checks.get(name).is_none_or(|checks| *checks == 0);

    let invariants = sources.user_properties();
    let never_checked = checks.keys().copied().filter(is_unchecked);
    let (own, mut built_in): (Vec<&str>, Vec<&str>) = never_checked.partition(|name| invariants.contains(name));
    built_in.retain(|name| !fold_checks.contains(name));
    if !own.is_empty() {
        entries.push(untested_entry("unchecked", &format!("{NOTHING}{}", own.join(", "))));
    }

    let both = fold_checks.join(" and ");
    let no_folds = sources.tally.tested.without_folds().join(", ");
    let unchecked_folds: Vec<&str> = fold_checks.into_iter().filter(is_unchecked).collect();
    let are_both_unchecked = unchecked_folds.len() > 1;
    if are_both_unchecked {
        entries.push(untested_entry("not_judged", &format!("{both}, since no program has reported a fold")));
    } else if !no_folds.is_empty() {
        entries.push(untested_entry("not_judged", &format!("{both} for {no_folds}, which reported no fold")));
    }
    // If only one is unchecked, folds were reported, so it is listed like any other built-in property.
    if let [name] = unchecked_folds[..] {
        built_in.insert(0, name);
    }
    if !built_in.is_empty() {
        let one_line = Some(format!("{NOTHING}{}", within(LINE_CHARS - NOTHING.len(), &built_in)));
        entries.push(Entry { one_line, ..untested_entry("unchecked", &format!("{NOTHING}{}", built_in.join(", "))) });
    }
    entries
}
