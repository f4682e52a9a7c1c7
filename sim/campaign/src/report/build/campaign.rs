//! Builds the `Campaign` part of a report: figures, properties and routes.

use std::collections::BTreeMap;

use dacapo_harness::{
    campaigns::tested::{RouteRow, TrialKind},
    plans::secrets::masked_flags,
    runs::judging::ledger::{Ledger, State},
};
use dacapo_picture::words::{grouped, says_more};
use dacapo_terminal::{exit::Exit, span};

use super::{Sources, counts};
use crate::{
    catalogue,
    report::{
        LabelledLines, Wording,
        campaign::{Campaign, Detail, KINDS, Kind, Property, Route},
        json::{AcceptedFinding, FailedSeed, Totals},
    },
    running::learned,
};

/// The labels of the learned lines that report something as ignored, each with the heading under which it is shown.
const IGNORED_LABELS: [(&str, &str); 5] = [
    ("noise", "Not compared, since baseline runs differ"),
    ("times", "Compared only as null or not"),
    ("ignored", "Ignored as you asked"),
    ("bookkeeping", "Taken for bookkeeping"),
    ("note", "Note"),
];

pub(super) fn build(sources: &Sources<'_>) -> Campaign {
    let Sources { tally, info, .. } = *sources;
    let (subject, routes) = (info.subject, &tally.tested.routes);
    let kind = if subject.has_test() {
        Kind::Trials
    } else if subject.is_programs() {
        Kind::Programs
    } else {
        Kind::Services
    };
    let detail = if info.verbose {
        Detail::Stats
    } else if info.is_replay {
        Detail::Full
    } else {
        Detail::Brief
    };
    let missing_marks = info.expected.iter().filter(|mark| !tally.reached(mark.name));
    let mut campaign = Campaign {
        subject: masked_flags(&subject.to_string()),
        kind,
        profile: info.profile.to_owned(),
        planted_bug: info.bug.map(str::to_owned),
        began: info.began.map(str::to_owned),
        provenance: Some(info.provenance.clone()),
        fingerprint: tally.fingerprint.to_string(),
        wall_s: info.wall_s,
        has_seed_pages: sources.has_directory,
        detail,
        counts: counts::build(sources, detail),
        figures: figures(sources),
        properties: properties(sources),
        faults: tally.faults.clone(),
        expected_marks: info.expected.len(),
        missing_marks: missing_marks.map(|mark| (mark.name, mark.risk)).collect(),
        routes: routes.rows().map(route).collect(),
        ledger: routes.ledger().cloned().map(reword_reasons),
        totals: Some(totals(sources)),
        ..Campaign::default()
    };
    routes.print_table(&campaign.route_table);
    tally.tested.print_answers(&campaign.responses);
    if kind == Kind::Trials {
        add_learned(&mut campaign, sources);
    }
    campaign
}

fn figures(&Sources { tally, info, .. }: &Sources<'_>) -> LabelledLines {
    let has_test = info.subject.has_test();
    let mut figures =
        vec![(if has_test { "Trials" } else { "Seeds" }, grouped(tally.seeds)), ("Passed", grouped(tally.passed()))];
    if has_test {
        let (tested, all) = counts::routes_tested(tally);
        figures.push(("Routes tested", format!("{tested} of {all}")));
    } else {
        figures.push(("Operations", grouped(tally.operations)));
        figures.push(("Faults", grouped(tally.faults.values().sum())));
        figures.push(("Simulated", span(tally.simulated_us as f64 / 1e6)));
    }
    figures.push(("Took", span(info.wall_s)));
    figures
}

fn properties(sources: &Sources<'_>) -> Vec<Property> {
    let Sources { tally, info, .. } = *sources;
    let own = info.subject.scenario().map_or_default(|scenario| scenario.properties());
    let known = catalogue::properties();
    // Later sentences replace earlier ones: first the catalogue's, then the scenario's, then those of violations.
    let mut sentences: BTreeMap<&str, &str> = known.iter().map(|item| (&*item.name, &*item.sentence)).collect();
    sentences.extend(own.iter().map(|property| (property.name(), property.sentence())));

    let mut by_name: BTreeMap<&str, Property> = BTreeMap::new();
    for (name, checks) in sources.check_counts() {
        by_name.entry(name).or_default().checks = Some(checks);
    }
    for violated in tally.failed.iter().filter_map(|result| result.violated()) {
        by_name.entry(&violated.property).or_default().violations += 1;
        sentences.insert(&violated.property, &violated.sentence);
    }
    // A declared invariant shows its figures in place of a sentence.
    for row in tally.tested.invariants.rows() {
        let property = by_name.entry(&row.name).or_default();
        property.sentence = Some(Wording::verbatim(&row.figures()));
    }
    // A failed run may have broken more properties than the one for which it has failed.
    for result in &tally.failed {
        for (name, property) in by_name.iter_mut().filter(|(name, _)| result.failed() != Some(**name)) {
            property.is_also_violated |= result.also_violated.iter().any(|(other, _)| other == name);
        }
    }
    // `cut_short` has the runs that accepted findings have stopped, and a sentence for each such finding.
    let stopped = tally.cut_short.sentences_about(info.subject.run_noun());
    for (finding, sentence) in tally.cut_short.by_finding().into_keys().zip(stopped) {
        by_name.entry(&finding.property).or_default().accepted.push((finding.reason.clone(), sentence));
    }

    let mut properties = Vec::new();
    for (name, property) in by_name {
        let sentence = sentences.get(name).filter(|it| says_more(it, name)).map(|it| Wording::about(name, it));
        let sentence = property.sentence.clone().or(sentence);
        properties.push(Property { name: name.to_owned(), sentence, ..property });
    }
    let is_built_in = |name: &str| sentences.contains_key(name) && own.iter().all(|property| property.name() != name);
    // Violated properties come first, and then the user's own.
    properties.sort_by_key(|property| (property.violations == 0, is_built_in(&property.name)));
    properties
}

fn route(row: RouteRow<'_>) -> Route {
    let shortfall = if row.was_raced() { "partly raced" } else { "not raced" };
    Route {
        name: row.name.to_owned(),
        trials: KINDS.into_iter().filter_map(|(kind, ..)| Some((kind, row.trials(kind)?))).collect(),
        is_tested: row.untested().is_none(),
        shortfall: row.not_raced().is_some().then_some(shortfall),
        has_warning: row.has_warning(),
    }
}

fn reword_reasons(mut ledger: Ledger) -> Ledger {
    for entry in ledger.requests.entries.iter_mut().chain(&mut ledger.rivals.entries) {
        if let State::LeftOut(reason) = &mut entry.state {
            reason.why = Wording::of_trials(&reason.why).to_string();
        }
    }
    ledger
}

/// Adds the kinds of trials that no route has had, and the learned lines that do not become entries.
fn add_learned(campaign: &mut Campaign, sources: &Sources<'_>) {
    for (kind, name, _) in KINDS {
        if campaign.routes.iter().all(|route| !route.trials.contains_key(&kind)) {
            campaign.ignored.push((name.to_owned(), Wording::verbatim(why_none(kind, sources.info.cut.is_some()))));
        }
    }
    for (label, line) in sources.learned {
        if let Some((_, meaning)) = IGNORED_LABELS.iter().find(|(known, _)| known == label) {
            campaign.ignored.push(((*meaning).to_owned(), Wording::of_trials(line)));
        } else if learned::untested_prefix(label).is_none() {
            let (label, line) = learned::for_display(label, line);
            campaign.learned.push((label.to_owned(), Wording::of_trials(&line)));
        }
    }
}

/// Explains why a campaign may have run no trial of this kind. `is_cut` means that the campaign ended early.
const fn why_none(kind: TrialKind, is_cut: bool) -> &'static str {
    match kind {
        _ if is_cut => "none was run before the campaign ended",
        TrialKind::Hold => "no tried request has a statement or call at which it can be paused",
        TrialKind::Strike => "the chosen faults allow none, or no request has an effect that can be seen",
        TrialKind::Provider => "no request calls a mock with `stands_in_for`, or the chosen faults lack `reset`",
        TrialKind::Webhook => "no request looks like a webhook; --test-webhook names their routes",
        TrialKind::Circumstance => "--profile calm or --faults leaves them out, or no request could be tried",
        _ => "no request could be tried",
    }
}

fn totals(&Sources { tally, info, .. }: &Sources<'_>) -> Totals {
    let exit = Exit::from(info.verdict.conclusion());
    let failed = tally.failed.iter().map(|result| FailedSeed {
        seed: result.seed,
        property: result.failed().unwrap_or_default().to_owned(),
        saved: result.is_saved,
        also_violated: result.also_violated.clone(),
    });
    let accepted = tally.cut_short.by_finding().into_iter();
    Totals {
        passed: exit == Exit::Passed,
        seeds: tally.seeds,
        failed: failed.collect(),
        fingerprint: tally.fingerprint.to_string(),
        simulated_s: tally.simulated_us as f64 / 1e6,
        wall_s: (info.wall_s * 1e3).round() / 1e3,
        exit: exit as u8,
        scenario: info.subject.clone(),
        profile: info.profile.to_owned(),
        engine: info.engines,
        engines: tally.engines.clone(),
        ended: info.ended,
        shapes: tally.shapes.count() as u64,
        bug: info.bug.map(str::to_owned),
        events: tally.events,
        records: tally.records,
        marks_missing: tally.missing(info.expected).into_iter().map(str::to_owned).collect(),
        untested: info.verdict.untested().to_vec(),
        provenance: info.provenance.clone(),
        warnings: info.verdict.warnings().to_vec(),
        parked: tally.tested.parked(),
        suspicious: tally.tested.suspicious(),
        traffic: serde_json::json!(tally.tested.traffic()),
        accepted: accepted.map(|(finding, seeds)| AcceptedFinding { finding: finding.clone(), seeds }).collect(),
        trials: tally.tested.routes.clone(),
        finding_warnings: info.review.warnings.clone(),
        invariants: tally.tested.invariants.rows().to_vec(),
        lies: tally.tested.invariants.lies().clone(),
        unwatched: tally.tested.invariants.unwatched().into_iter().map(str::to_owned).collect(),
        cut_short: info.cut.clone(),
    }
}
