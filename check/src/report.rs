//! The report on a log: its verdict as data for programs, and as text for people.

use std::{collections::BTreeMap, fmt, sync::Arc};

use dacapo_core::{
    Event, EventType, Key, Position, WallTime, bookkeeping::is_bookkeeping, calendar::rfc3339_millis,
    readable::readable, recorded::Answered, store::Query,
};
use dacapo_picture::{
    detail::{Breach, Ending},
    words::{clipped, count, grouped, span},
};
use dacapo_service::invariants::{Lookup, Rule, RuleTally};
use serde::Serialize;

use crate::{Error, Snapshot, Source, State, history::Inquiry};

/// At most this many violated ids of each declaration are reported, and as many stuck ones.
const IDS_MAX: usize = 10;
/// At most this many unjudged ids of each declaration are printed.
const NOT_JUDGED_MAX: usize = 3;
/// At most this many ids are named for each cause.
const IDS_PER_CAUSE_MAX: usize = 4;
const EVENTS_MAX: usize = 12;
/// This many of a key's newest events are searched for those that came after a stuck id's last event.
const LATER_EVENTS_MAX: usize = 6;
const DATA_CHARS_MAX: usize = 100;
const STATE_CHARS_MAX: usize = 300;
const UNWATCHED_CHARS_MAX: usize = 400;
const LINE_CHARS_MAX: usize = 100;

/// What a check has found. It is displayed as `dacapo check` prints it.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The result.
    pub verdict: Verdict,
    /// The last event that was judged.
    pub position: Position,
    /// The time as of which ids are stuck.
    pub now: WallTime,
    /// One for each workflow and invariant.
    pub rows: Vec<Row>,
    /// The ten oldest violated ids of each row, and its ten oldest stuck ones.
    pub problems: Vec<Problem>,
    /// All violated ids, by row, the oldest first.
    pub violated: Vec<ListedId>,
    /// All stuck ids, in that order.
    pub stuck: Vec<ListedId>,
    /// All ids that are not judged, in that order.
    pub not_judged: Vec<ListedId>,
    /// When the latest event of each type happened, if a workflow or an invariant names it.
    pub last_events: BTreeMap<EventType, WallTime>,
    /// What has judged less than it seems to, such as a type that is not in the log.
    pub warnings: Vec<String>,
    /// The types that nothing looks at.
    pub unwatched: Vec<String>,
    /// A line for each cause of stuck ids.
    #[serde(skip)]
    causes: Vec<String>,
    #[serde(skip)]
    mistakes: Vec<String>,
    #[serde(skip)]
    acceptances: Vec<String>,
    /// Why a violation may have gone unseen.
    #[serde(skip)]
    blind_spot: Option<String>,
}

/// An entry in one of the report's complete lists of ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ListedId {
    /// The name of the workflow or invariant.
    pub invariant: String,
    /// The id.
    pub id: String,
    /// The event that has violated it, after which it is stuck, or from which it is not judged.
    pub position: Position,
    /// Why it is not judged, or why it may be accused wrongly.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The result of a check. The first that applies counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Verdict {
    /// An id is violated or stuck, and no mistake of `by` can be the cause.
    Violated,
    /// A function of an invariant has failed.
    Mistake,
    /// A workflow or an invariant has judged no id, reads a field that no event has had, or keeps a value outside its state.
    /// Or a monitor in Rust is behind the log.
    Inconclusive,
    /// All hold.
    Passed,
}

/// The ids of one workflow or invariant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Row {
    /// Its name.
    pub name: String,
    /// All that were judged.
    pub ids: u64,
    /// Those that are unsatisfied, and still in time.
    pub open: u64,
    /// Those that have been unsatisfied for longer than `within`.
    pub stuck: u64,
    /// Those with a violation.
    pub violated: u64,
    /// Those that were stuck, and have recovered.
    pub late: u64,
    /// Those that would be violated or stuck, but are accepted.
    pub accepted: u64,
    /// Those that are not judged from one of their events on. One that was violated before that counts there too.
    pub not_judged: u64,
    /// Those of them for which a function has read a forgotten value. For the others, one has failed.
    pub forgotten: u64,
    /// The reasons of its acceptances.
    pub reasons: Vec<String>,
    /// The first failure of its functions.
    pub mistake: Option<String>,
    /// One for each of its rules.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<RuleRow>,
}

/// The events or requests of one rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RuleRow {
    /// Its route, its type or its enum.
    pub name: String,
    /// Those that it has judged.
    pub judged: u64,
    /// Those on which it has no verdict. The warnings say why.
    pub skipped: u64,
}

impl RuleRow {
    pub(crate) fn new((rule, tally): (&Rule, &RuleTally)) -> Self {
        Self { name: rule.name.clone(), judged: tally.judged, skipped: tally.skipped_count() }
    }
}

/// A violated or stuck id.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Problem {
    /// The name of the workflow or invariant.
    pub invariant: String,
    /// The id.
    pub id: String,
    /// Whether the id is stuck. If not, it is violated.
    pub is_stuck: bool,
    /// When it was violated, or became unsatisfied.
    pub since: WallTime,
    /// What is wrong.
    pub message: String,
    /// The line that has objected.
    pub line: String,
    /// The positions of up to 100 of its events. A violation is the last.
    pub positions: Vec<Position>,
    /// The last twelve of those events.
    pub events: Vec<Arc<Event>>,
    /// If the id is stuck and is also a key: the key's newest events after `events`. They often show why it is stuck.
    pub later_events: Vec<Arc<Event>>,
    /// If a rule has objected: the states that it has read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub read: Vec<Lookup>,
    /// If it is stuck: why, in words for people, such as `behind shelf-mug, parked in stock`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
}

impl Problem {
    /// A violation as a simulated run has recorded it. `positions` is empty if the last of them is not the event to blame.
    #[doc(hidden)]
    pub fn of_run(invariant: &str, breach: Breach, since: WallTime) -> Self {
        let Breach { id, message, line, positions, ending, .. } = breach;
        let positions = if ending == Ending::Precedes { Vec::new() } else { positions };
        let (invariant, is_stuck) = (invariant.to_owned(), ending == Ending::Stuck);
        let (events, later_events, read, cause) = Default::default();
        Self { invariant, id, is_stuck, since, message, line, positions, events, later_events, read, cause }
    }

    /// Reads what belongs in `later_events`.
    fn read_later_events(&self, source: &mut Source) -> Result<Vec<Arc<Event>>, Error> {
        let (true, Ok(key), Some(last)) = (self.is_stuck, Key::new(self.id.as_str()), self.positions.last()) else {
            return Ok(Vec::new());
        };
        let newest = Query { key: Some(key), newest_first: true, limit: LATER_EVENTS_MAX, ..Query::default() };
        let mut events = source.query(&newest)?.events;
        events.retain(|event| event.position > *last && !is_bookkeeping(&event.event_type));
        events.sort_by_key(|event| event.position);
        Ok(events)
    }
}

impl Report {
    /// Whether everything has judged some id, and none is violated or stuck.
    pub fn has_passed(&self) -> bool {
        self.verdict == Verdict::Passed
    }

    /// The comments that would accept all violated and stuck ids.
    #[doc(hidden)]
    pub fn acceptances(&self) -> Vec<String> {
        self.acceptances.clone()
    }

    pub(crate) fn build(snapshot: &Snapshot<'_>, source: &mut Source, behind: u64) -> Result<Self, Error> {
        let (rows, mistakes, mut problems) = (snapshot.rows()?, snapshot.mistakes(), Vec::new());
        for state in [State::Violated, State::Stuck] {
            for declaration in 0..rows.len() {
                problems.extend(snapshot.problems(declaration, state, 0, IDS_MAX)?);
            }
        }
        for problem in &mut problems {
            problem.later_events = problem.read_later_events(source)?;
            let Problem { positions, events, .. } = problem;
            for position in &positions[positions.len().saturating_sub(EVENTS_MAX)..] {
                events.extend(source.event_at(*position)?);
            }
        }
        let (mut violated, mut stuck, mut not_judged) = (Vec::new(), Vec::new(), Vec::new());
        for declaration in 0..rows.len() {
            violated.extend(snapshot.list_ids(declaration, State::Violated)?);
            stuck.extend(snapshot.list_ids(declaration, State::Stuck)?);
            not_judged.extend(snapshot.not_judged(declaration, 0, usize::MAX)?);
        }
        let blind_spot =
            if behind > 0 { Some("the monitor is behind the log".to_owned()) } else { snapshot.blind_spot() };
        // An id with a `reason` may be accused wrongly, so it proves nothing.
        let verdict = if violated.iter().chain(&stuck).any(|it| it.reason.is_none()) {
            Verdict::Violated
        } else if !mistakes.is_empty() {
            Verdict::Mistake
        } else if blind_spot.is_some() {
            Verdict::Inconclusive
        } else {
            Verdict::Passed
        };
        let mut warnings = snapshot.warnings();
        if behind > 0 {
            let newest = count(behind, "event", "events");
            warnings.push(format!("the monitor has not judged the last {newest}; see whether it runs"));
        }
        let mut causes = Vec::new();
        // The verdict does not depend on the causes, so a failure to find them is only reported.
        if !stuck.is_empty() {
            match source.inquire(snapshot.now, |inquiry| find_causes(inquiry, snapshot, &mut problems)) {
                Ok(lines) => causes = lines,
                Err(error) => causes.push(format!("cannot tell: {error}")),
            }
        }
        Ok(Self {
            verdict,
            position: snapshot.position(),
            now: snapshot.now,
            rows,
            problems,
            violated,
            stuck,
            not_judged,
            last_events: snapshot.last_events(),
            warnings,
            unwatched: snapshot.unwatched(),
            causes,
            mistakes,
            acceptances: snapshot.acceptances()?.1,
            blind_spot,
        })
    }

    fn write_not_judged(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for row_ids in self.not_judged.chunk_by(|one, next| one.invariant == next.invariant) {
            for ListedId { invariant, id, position, reason } in row_ids.iter().take(NOT_JUDGED_MAX) {
                let reason = reason.as_deref().unwrap_or_default();
                writeln!(
                    f,
                    "NOT JUDGED {}",
                    one_line(&format!("{invariant}: {id}, from position {position}: {reason}"))
                )?;
            }
            if let more @ 1.. = row_ids.len().saturating_sub(NOT_JUDGED_MAX) {
                writeln!(f, "… and {}", count(more as u64, "newer id", "newer ids"))?;
            }
            writeln!(f)?;
        }
        Ok(())
    }

    /// Writes when each type last occurred. The oldest comes first, since that type may have been renamed.
    fn write_last_events(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut types = Vec::from_iter(&self.last_events);
        types.sort_by_key(|(_, time)| **time);
        let mut line = "last came:".to_owned();
        for (index, (name, time)) in types.iter().enumerate() {
            let comma = if index + 1 < types.len() { "," } else { "" };
            let part = format!(" {} {} ago{comma}", readable(name.as_str()), age(self.now.0.saturating_sub(time.0)));
            if index > 0 && line.len() + part.len() > LINE_CHARS_MAX {
                writeln!(f, "{}", std::mem::replace(&mut line, " ".to_owned()))?;
            }
            line += &part;
        }
        if types.is_empty() { Ok(()) } else { writeln!(f, "{line}") }
    }
}

/// Gives each stuck problem its cause. Returns a line for each cause of all stuck ids.
fn find_causes(
    inquiry: &mut Inquiry<'_>,
    snapshot: &Snapshot<'_>,
    problems: &mut [Problem],
) -> Result<Vec<String>, Error> {
    for problem in problems.iter_mut().filter(|problem| problem.is_stuck) {
        problem.cause = inquiry.cause_of(snapshot, &problem.id)?.map(|wait| wait.words(&problem.id));
    }
    let (attention, mut lines) = (inquiry.attention(Some(snapshot))?, Vec::new());
    for cause in attention.causes.iter().filter(|cause| !cause.ids.is_empty()) {
        let (named, others) = cause.ids.split_at(cause.ids.len().min(IDS_PER_CAUSE_MAX));
        let more = if others.is_empty() { "" } else { ", …" };
        lines.push(format!("{}: {} ({}{more})", attention.share_of(cause), cause.words(), named.join(", ")));
    }
    lines.extend(attention.note());
    Ok(lines)
}

/// Formats an age that is given in microseconds.
fn age(us: u64) -> String {
    const DAY_US: u64 = 86_400_000_000;
    if us >= 2 * DAY_US { format!("{} days", grouped(us / DAY_US)) } else { span(us) }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for problem in &self.problems {
            writeln!(f, "{problem}")?;
        }
        let violated: u64 = self.rows.iter().map(|row| row.violated).sum();
        let stuck: u64 = self.rows.iter().map(|row| row.stuck).sum();
        let omitted = violated + stuck - self.problems.len() as u64;
        if omitted > 0 {
            writeln!(f, "… and {}\n", count(omitted, "newer id", "newer ids"))?;
        }
        if !self.causes.is_empty() {
            writeln!(f, "why ids are stuck:")?;
            for cause in &self.causes {
                writeln!(f, "  {}", one_line(cause))?;
            }
            writeln!(f)?;
        }
        self.write_not_judged(f)?;
        let width = self.rows.iter().map(|row| row.name.chars().count()).max().unwrap_or(0);
        for row in &self.rows {
            writeln!(f, "{:<width$}  {row}", readable(&row.name))?;
        }
        self.write_last_events(f)?;
        for (label, sentences) in [("warning", &self.warnings), ("error", &self.mistakes)] {
            for sentence in sentences {
                writeln!(f, "{label}: {}", one_line(sentence))?;
            }
        }
        if !self.unwatched.is_empty() {
            writeln!(
                f,
                "no invariant looks at {}",
                one_line(&clipped(&self.unwatched.join(", "), UNWATCHED_CHARS_MAX))
            )?;
        }
        match self.verdict {
            Verdict::Violated => {
                write!(f, "FAILED: {} violated and {} stuck", grouped(violated), grouped(stuck))?;
                let broken = self.rows.iter().filter(|row| row.violated + row.stuck > 0).count();
                if broken > 1 {
                    write!(f, ", summed over {broken} invariants")?;
                }
            }
            Verdict::Mistake if violated + stuck > 0 => {
                let accused = count(violated + stuck, "id is", "ids are");
                write!(f, "NOT JUDGED: an invariant has a mistake, which may be why {accused} violated or stuck")?;
            }
            Verdict::Mistake => f.write_str("NOT JUDGED: an invariant has a mistake")?,
            Verdict::Inconclusive => {
                write!(f, "INCONCLUSIVE: {}", one_line(self.blind_spot.as_deref().unwrap_or_default()))?;
            }
            Verdict::Passed => f.write_str("passed: no id is violated or stuck")?,
        }
        if !self.not_judged.is_empty() {
            write!(f, "; {} not judged", count(self.not_judged.len() as u64, "id is", "ids are"))?;
        }
        write!(f, " ({}, as of {})", count(self.position.0, "event", "events"), rfc3339_millis(self.now))
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} judged", count(self.ids, "id", "ids"))?;
        if !self.rules.is_empty() {
            let verdicts = count(self.rules.iter().map(|rule| rule.judged).sum(), "verdict", "verdicts");
            write!(f, ", {verdicts} of {}", count(self.rules.len() as u64, "rule", "rules"))?;
        }
        let figures = [
            (self.rules.iter().map(|rule| rule.skipped).sum(), "skipped"),
            (self.violated, "violated"),
            (self.stuck, "stuck"),
            (self.open, "open"),
            (self.late, "late"),
            (self.forgotten, "forgotten and not judged"),
            (self.not_judged - self.forgotten, "not judged for a mistake"),
            (self.accepted, "accepted"),
        ];
        for (number, words) in figures.into_iter().filter(|(number, _)| *number > 0) {
            write!(f, ", {} {words}", grouped(number))?;
        }
        if self.accepted > 0 {
            write!(f, " ({})", one_line(&self.reasons.join("; ")))?;
        }
        Ok(())
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { invariant, id, message, line, .. } = self;
        let (state, when) = if self.is_stuck { ("STUCK", "open since") } else { ("VIOLATED", "at") };
        writeln!(f, "{state} {}", one_line(&format!("{invariant}: {id}: {message}")))?;
        writeln!(f, "  {when} {}, by {}", rfc3339_millis(self.since), one_line(line))?;
        if let Some(cause) = &self.cause {
            writeln!(f, "  cause: {}", one_line(cause))?;
        }
        if !self.events.is_empty() && self.events.len() < self.positions.len() {
            writeln!(f, "  … earlier events")?;
        }
        write_events(f, &self.events)?;
        for Lookup { id, state, .. } in &self.read {
            let state =
                state.as_ref().map_or("it has no event".to_owned(), |it| clipped(&it.to_string(), STATE_CHARS_MAX));
            writeln!(f, "  the rule reads {}", one_line(&format!("{id}: {state}")))?;
        }
        if !self.later_events.is_empty() {
            writeln!(f, "  later on its key:")?;
        }
        write_events(f, &self.later_events)
    }
}

fn write_events(f: &mut fmt::Formatter<'_>, events: &[Arc<Event>]) -> fmt::Result {
    for event in events {
        let Event { position, event_type, key, version, data, .. } = &**event;
        let data = if data.as_str() == "null" { String::new() } else { clipped(data.as_str(), DATA_CHARS_MAX) };
        let what = one_line(&match Answered::of(event) {
            Some(Answered { status, request: Some(request), .. }) => {
                format!("{} gets {status}", clipped(&request.to_string(), 2 * DATA_CHARS_MAX))
            }
            _ => format!("{event_type} on {key}@{version} {data}").trim_end().to_owned(),
        });
        writeln!(f, "  {:>8}  {}  {what}", position.0, rfc3339_millis(event.happened()))?;
    }
    Ok(())
}

/// A user's text must neither steer the terminal nor look like a line of the report.
fn one_line(text: &str) -> String {
    readable(&text.replace('\n', " ")).into_owned()
}
