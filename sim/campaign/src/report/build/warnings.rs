//! Builds the entries of findings that fail nothing: warnings, and findings that are accepted, fixed or undecided.
//!
//! A warning with a story has an entry for each route. Any other warning is shown once, with a list of its further routes.

use dacapo_core::finding::Verdict;
use dacapo_harness::{
    Engine,
    campaigns::tested::Warning,
    findings::finding::State,
    plans::secrets::masked_flags,
    runs::judging::{policy::Enforcement, properties::enforcement_of},
};
use dacapo_terminal::shell::program;

use super::Sources;
use crate::{
    bugs::state::QuietFinding,
    output::failed_seeds::SeedRun,
    report::{Entry, Level, Wording},
    running::CampaignInfo,
};

pub(super) fn entries(&Sources { tally, info, .. }: &Sources<'_>) -> Vec<Entry> {
    let mut entries = Vec::new();
    for alike in tally.tested.warnings().chunk_by(share_an_entry) {
        entries.push(of_warning(&alike[0], &alike[1..], info));
    }
    entries.extend(of_parked(&tally.tested.parked(), &info.subject.runs(tally.seeds)));
    // A replay or a failed campaign ends too early to say that something never happens.
    if !info.is_replay && tally.failed.is_empty() {
        for sentence in info.verdict.doubts() {
            entries.push(Entry::new(Level::Warning, "in_vain", &Wording::verbatim(sentence)));
        }
    }
    for sentence in &info.review.warnings {
        entries.push(Entry::new(Level::Warning, "earlier_findings", &Wording::verbatim(sentence)));
    }
    entries.extend(info.review.quiet.iter().map(settled));
    // For a test, the accepted findings are already in `info.review`.
    if !info.subject.has_test() {
        for (finding, sentence) in tally.cut_short.by_finding().into_keys().zip(tally.cut_short.sentences()) {
            entries.push(accepted(&finding.property, &sentence));
        }
    }
    entries
}

pub(crate) fn settled(QuietFinding { identity, state, bug, reason }: &QuietFinding) -> Entry {
    Entry {
        about: identity.route.clone(),
        identity: Some(identity.clone()),
        state: Some(*state),
        id: bug.clone(),
        ..Entry::new(Level::Settled, &identity.property, &Wording::verbatim(reason))
    }
}

pub(super) fn accepted(property: &str, sentence: &str) -> Entry {
    Entry { state: Some(State::Accepted), ..Entry::new(Level::Settled, property, &Wording::verbatim(sentence)) }
}

pub(super) fn of_parked(keys: &[String], runs: &str) -> Option<Entry> {
    const ADVICE: &str = "do not switch `retry_parked` off, or ask a system that may be down with a call. The simulator \
                          retries a parked key; in production it waits for `dacapo retry`";
    if keys.is_empty() {
        return None;
    }
    let text = format!("production would have left keys parked in {runs}\n  {}", keys.join("\n  "));
    Some(Entry { advice: Some(ADVICE), ..Entry::new(Level::Warning, "parked_keys", &Wording::verbatim(&text)) })
}

fn share_an_entry(one: &Warning, next: &Warning) -> bool {
    let is_plain = |warning: &Warning| warning.about.is_some() && warning.diagnosis.is_none();
    one.property == next.property && is_plain(one) && is_plain(next)
}

fn of_warning(warning: &Warning, others: &[Warning], info: &CampaignInfo<'_>) -> Entry {
    let mut entry = Entry::new(Level::Warning, &warning.property, &Wording::about(&warning.property, &warning.text));
    entry.about.clone_from(&warning.about);
    entry.diagnosis = warning.diagnosis.clone().unwrap_or_default();
    entry.advice = advice(warning);
    if !others.is_empty() {
        let locations: Vec<String> = others.iter().map(location).collect();
        entry.details.push(Wording::verbatim(&format!("  also {}", locations.join(", "))));
    }
    if let Some(seed) = warning.trial
        && !info.is_replay
    {
        let CampaignInfo { subject, profile, bug, .. } = *info;
        let flags = SeedRun { seed, subject, profile, engine: Engine::Event, bug }.flags().concat();
        entry.repeat_command = Some(format!("{} replay {seed}{}", program(), masked_flags(&flags)));
    }
    entry
}

/// Describes where a warning occurred, such as `POST /orders in trial 3`.
fn location(warning: &Warning) -> String {
    let trial = warning.trial.map_or_default(|trial| format!(" in trial {trial}"));
    format!("{}{trial}", warning.about.as_deref().unwrap_or_default())
}

/// Returns what to do about a warning, unless its own text says that.
fn advice(warning: &Warning) -> Option<&'static str> {
    if enforcement_of(&warning.property) == Enforcement::WithCheck {
        return Some("to fail there and get a report, demand the property with --check NAME");
    }
    Some(match Verdict::named(&warning.property)? {
        Verdict::CallInDoubt => "if the provider takes an idempotency key, repeat the call with the same one",
        Verdict::ForgetsAtRestart => "if that data must outlast a restart, keep it in a database",
        Verdict::MendedByRetry => "if clients may not retry, make the request's writes in one transaction",
        Verdict::ReplicasDiffer => "before you run a second replica, move that state into a shared store",
        Verdict::RefusesWithError => "if the request is to be refused, respond with a 4xx",
        _ => return None,
    })
}
