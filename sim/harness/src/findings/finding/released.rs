//! Writes and parses the text format in which released versions store findings. No other module parses a finding's text.
//!
//! The text is parsed where no [`Finding`] is available: in the `differs` of acceptances; in the bugs, regressions and journals of
//! earlier releases; and in functions that are given only a message.

use std::collections::BTreeSet;

use dacapo_core::{
    finding::{Finding, Line, LineKind, Location, Severity, Verdict, as_text},
    trace::InProgram,
};
use dacapo_picture::story::lines_of;
use serde::{Deserialize, Deserializer};

use super::Place;
use crate::{
    findings::report::Violated,
    plans::plan::{Plan, Trial},
};

pub(super) const LAST_LINE: &str = "\nDiffers: ";
const BETWEEN_VALUES: &str = " · ";
const BETWEEN_PLACES: &str = " = ";

/// A location as stored in a journal: structured, or as text.
#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum StoredPlace {
    Typed(Location),
    Words(String),
}

impl From<StoredPlace> for Place {
    fn from(stored: StoredPlace) -> Self {
        match stored {
            StoredPlace::Typed(location) => Self(location),
            StoredPlace::Words(text) => Self(location(&text)),
        }
    }
}

/// The message of a finding's violation.
pub fn message(finding: &Finding) -> String {
    let values: BTreeSet<BTreeSet<Place>> =
        finding.differs.iter().map(|value| value.iter().cloned().map(Place).collect()).collect();
    format!("{finding}{}", last_line(&values))
}

/// The record in which users' taps and properties see a finding. Dacapo itself reads the record that follows it.
pub fn in_words(finding: &Finding) -> InProgram {
    let heading = finding.story.iter().position(|line| line.kind == LineKind::DifferencesHeading);
    let (done, difference) = finding.story.split_at(heading.unwrap_or_default());
    let warning = (finding.severity != Severity::Violation).then(|| warning_of(finding));
    InProgram::Compared { warning, text: finding.to_string(), done: as_text(done), difference: as_text(difference) }
}

/// The last line of the message of a violation with these wrong values.
pub(crate) fn last_line(values: &BTreeSet<BTreeSet<Place>>) -> String {
    let in_words = |places: &BTreeSet<Place>| places.iter().map(|place| place.0.to_string()).collect();
    let sorted: BTreeSet<BTreeSet<String>> = values.iter().map(in_words).collect();
    let texts: Vec<String> = sorted.into_iter().map(|places| Vec::from_iter(places).join(BETWEEN_PLACES)).collect();
    if texts.is_empty() { String::new() } else { [LAST_LINE, &texts.join(BETWEEN_VALUES)].concat() }
}

/// The message of a violation without the line that names what differs.
pub fn told(message: &str) -> &str {
    message.rsplit_once(LAST_LINE).map_or(message, |(before, _)| before)
}

/// The summary in a message, if the message is about a finding of this route.
pub(crate) fn summary<'a>(message: &'a str, route: &str) -> Option<&'a str> {
    Some(told(message).strip_prefix(route)?.trim_start())
}

/// Parses the finding in a message. The result has no story.
pub(super) fn finding(trial: &Trial, property: &str, message: &str) -> Option<Finding> {
    let (verdict, summary) = (Verdict::named(property)?, summary(message, &trial.route)?);
    let mut differs = Vec::new();
    if let Some((_, line)) = message.rsplit_once(LAST_LINE) {
        for value in line.split(BETWEEN_VALUES) {
            differs.push(value.split(BETWEEN_PLACES).map(location).collect());
        }
    }
    let mut finding = Finding::new(verdict, Severity::Violation, &trial.route, trial.kind(), differs);
    summary.clone_into(&mut finding.summary);
    Some(finding)
}

/// The finding of a violation in this plan, with its story.
pub(crate) fn finding_with_story(plan: &Plan, violated: &Violated) -> Option<Finding> {
    let mut finding = finding(plan.trial()?, &violated.property, &violated.message)?;
    finding.story = lines_of(&violated.told, true);
    for line in &mut finding.story {
        // A difference that begins with a backtick is a row. If the message does not quote it, it is one of the further rows.
        if line.kind == LineKind::Difference && line.text.starts_with('`') && !violated.message.contains(&line.text) {
            line.kind = LineKind::FurtherRow;
        }
    }
    Some(finding)
}

/// The story of a violation whose journal has only its text.
pub(crate) fn story_in_text(violated: &Violated) -> Vec<Line> {
    lines_of(&violated.told, false)
}

/// Reads the story of a seed's result. A journal up to 0.8.0 has only the text of the brief form.
pub(crate) fn story<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Line>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum StoredStory {
        Lines(Vec<Line>),
        BriefText(Vec<String>),
    }
    Ok(match StoredStory::deserialize(deserializer)? {
        StoredStory::Lines(lines) => lines,
        StoredStory::BriefText(texts) => {
            let mut lines = lines_of(&texts, false);
            for line in &mut lines {
                line.brief = Some(line.text.clone());
            }
            lines
        }
    })
}

/// Parses a location such as `likes of GET /stats`. A field alone stands for that field in the responses of any route.
pub(super) fn location(text: &str) -> Location {
    // A route may name its service, as `GET /stats of api` does.
    let mut splits = text.rmatch_indices(" of ").map(|(at, of)| (&text[..at], &text[at + of.len()..]));
    let before_route = splits.find(|(_, source)| begins_with_route(source));
    // Without a route, the text may be `<column> of table <table>`. Otherwise it is `<field> of <source>`.
    if let (None, Some((column, table))) = (before_route, text.rsplit_once(" of table ")) {
        return Location::in_table(Some(column), table);
    }
    let (field, source) = before_route.or_else(|| text.rsplit_once(" of ")).unwrap_or((text, ""));
    match (field, source.rsplit_once(" to ")) {
        (Location::CALLS, Some((route, provider))) => Location::of_calls(route, provider),
        (Location::STATUS, _) => Location::of_status(source),
        _ => Location::in_response(field, source),
    }
}

fn begins_with_route(text: &str) -> bool {
    text.split_once(" /").is_some_and(|(method, _)| method.bytes().all(|letter| letter.is_ascii_uppercase()))
}

/// Finds `votes` in `was sent twice at once; GET /club: votes is 1, but 2`. Trials of revision 0 name no locations.
pub(super) fn quoted_field(summary: &str) -> Option<&str> {
    let (_, clause) = summary.split_once("; ")?.1.split_once(": ")?;
    let (field, rest) = clause.split_once(' ')?;
    (rest.starts_with("is ") || rest.starts_with("has ")).then_some(field)
}

/// Parses the verdict in the heading of a warning.
pub(crate) fn warned_of(heading: &str) -> Option<Verdict> {
    Verdict::named(heading.split_once([':', ' '])?.0)
}

/// The heading of a finding that is no violation, and the route or host that it is about.
pub(crate) fn warning_of(finding: &Finding) -> (String, String) {
    let (property, sentence) = finding.verdict.words();
    let between = match finding.verdict {
        _ if finding.severity == Severity::Gap && !finding.verdict.is_blind() => " is in doubt: ",
        Verdict::TwiceAsOnce | Verdict::InAnyOrder => " does not hold for what looks like a webhook: ",
        _ => ": ",
    };
    ([property, between, sentence].concat(), finding.host.as_ref().unwrap_or(&finding.route).clone())
}
