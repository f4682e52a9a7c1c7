//! The verdict on a log, for programs and in words.

use std::{fmt, sync::Arc};

use dacapo_core::{
    Event, Key, Position, WallTime,
    bookkeeping::is_bookkeeping,
    calendar::rfc3339_millis,
    readable::readable,
    store::{Query, QueryPage},
};
use dacapo_picture::words::{clipped, count, grouped};
use dacapo_service::invariants::happened;
use serde::Serialize;

use crate::{Error, Snapshot, Source, State, rules::accepting};

/// So many violated ids of each declaration are told, and as many stuck ones.
const IDS_MAX: usize = 10;
const EVENTS_MAX: usize = 12;
/// So many of a key's newest events are searched for those that came after a stuck id's last one.
const LATER_EVENTS_MAX: usize = 6;
const DATA_CHARS_MAX: usize = 100;
const UNWATCHED_CHARS_MAX: usize = 400;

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
    /// What has judged less than it seems to, such as a type that is not in the log.
    pub warnings: Vec<String>,
    /// The types that nothing looks at.
    pub unwatched: Vec<String>,
    #[serde(skip)]
    mistakes: Vec<String>,
    #[serde(skip)]
    last_accepted_at: WallTime,
}

/// The result of a check. The first that applies counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Verdict {
    /// An id is violated or stuck.
    Violated,
    /// A function of an invariant has failed.
    Mistake,
    /// A workflow or an invariant has judged no id, or keeps a value outside its state.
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
    /// Those that are not judged, since one of their values is forgotten.
    pub forgotten: u64,
    /// The reasons of its acceptances.
    pub reasons: Vec<String>,
    /// Why it has stopped judging.
    pub mistake: Option<String>,
}

/// A violated or stuck id.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Problem {
    /// The name of the workflow or invariant.
    pub invariant: String,
    /// The id.
    pub id: String,
    /// Otherwise it is violated.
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
    /// If it is stuck and a key: the newest events of that key which came after those. They often show why it is stuck.
    pub later_events: Vec<Arc<Event>>,
}

impl Problem {
    /// Reads what belongs in `later_events`.
    #[doc(hidden)]
    pub fn read_later_events<E>(&self, ask: impl FnOnce(&Query) -> Result<QueryPage, E>) -> Result<Vec<Arc<Event>>, E> {
        let (true, Ok(key), Some(last)) = (self.is_stuck, Key::new(self.id.as_str()), self.positions.last()) else {
            return Ok(Vec::new());
        };
        let newest = Query { key: Some(key), newest_first: true, limit: LATER_EVENTS_MAX, ..Query::default() };
        let mut events = ask(&newest)?.events;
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
        let broken = self.rows.iter().filter(|row| row.violated + row.stuck > 0);
        broken.map(|row| accepting(&row.name, self.position, self.now.max(self.last_accepted_at))).collect()
    }

    pub(crate) fn of(snapshot: &Snapshot<'_>, source: &mut Source) -> Result<Self, Error> {
        let (rows, mistakes, mut problems) = (snapshot.rows()?, snapshot.mistakes(), Vec::new());
        for state in [State::Violated, State::Stuck] {
            for declaration in 0..rows.len() {
                problems.extend(snapshot.problems(declaration, state, 0, IDS_MAX)?);
            }
        }
        for problem in &mut problems {
            problem.later_events = problem.read_later_events(|query| source.query(query))?;
            let Problem { positions, events, .. } = problem;
            for position in &positions[positions.len().saturating_sub(EVENTS_MAX)..] {
                events.extend(source.at(*position)?);
            }
        }
        let keeps_variable = !snapshot.lost_variables().is_empty();
        let verdict = if !problems.is_empty() {
            Verdict::Violated
        } else if !mistakes.is_empty() {
            Verdict::Mistake
        } else if keeps_variable || rows.is_empty() || rows.iter().any(|row| row.ids == 0) {
            Verdict::Inconclusive
        } else {
            Verdict::Passed
        };
        let (position, now, last_accepted_at) = (snapshot.position(), snapshot.now, snapshot.head.accepted_at);
        let (warnings, unwatched) = (snapshot.warnings(), snapshot.unwatched());
        Ok(Self { verdict, position, now, rows, problems, warnings, unwatched, mistakes, last_accepted_at })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for problem in &self.problems {
            writeln!(f, "{problem}")?;
        }
        let violated: u64 = self.rows.iter().map(|row| row.violated).sum();
        let stuck: u64 = self.rows.iter().map(|row| row.stuck).sum();
        let untold = violated + stuck - self.problems.len() as u64;
        if untold > 0 {
            writeln!(f, "… and {}\n", count(untold, "newer id", "newer ids"))?;
        }
        let width = self.rows.iter().map(|row| row.name.chars().count()).max().unwrap_or(0);
        for row in &self.rows {
            writeln!(f, "{:<width$}  {row}", readable(&row.name))?;
        }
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
                if let broken @ 2.. = self.rows.iter().filter(|row| row.violated + row.stuck > 0).count() {
                    write!(f, ", summed over {broken} invariants")?;
                }
            }
            Verdict::Mistake => f.write_str("NOT JUDGED: an invariant has a mistake")?,
            Verdict::Inconclusive if self.rows.iter().map(|row| row.ids).min() > Some(0) => {
                f.write_str("INCONCLUSIVE: an invariant keeps a value outside its state")?;
            }
            Verdict::Inconclusive => f.write_str("INCONCLUSIVE: an invariant has judged no id")?,
            Verdict::Passed => f.write_str("passed: no id is violated or stuck")?,
        }
        write!(f, " ({}, as of {})", count(self.position.0, "event", "events"), rfc3339_millis(self.now))
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} judged", count(self.ids, "id", "ids"))?;
        let figures = [
            (self.violated, "violated"),
            (self.stuck, "stuck"),
            (self.open, "open"),
            (self.late, "late"),
            (self.forgotten, "forgotten and not judged"),
            (self.accepted, "accepted"),
        ];
        for (number, words) in figures.into_iter().filter(|(number, _)| *number > 0) {
            write!(f, ", {} {words}", grouped(number))?;
        }
        if self.accepted > 0 {
            write!(f, " ({})", one_line(&self.reasons.join("; ")))?;
        }
        if self.mistake.is_some() { f.write_str(", then stopped") } else { Ok(()) }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { invariant, id, message, line, .. } = self;
        let (state, when) = if self.is_stuck { ("STUCK", "open since") } else { ("VIOLATED", "at") };
        writeln!(f, "{state} {}", one_line(&format!("{invariant}: {id}: {message}")))?;
        writeln!(f, "  {when} {}, by {}", rfc3339_millis(self.since), one_line(line))?;
        if (1..self.positions.len()).contains(&self.events.len()) {
            writeln!(f, "  … earlier events")?;
        }
        write_events(f, &self.events)?;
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
        let what = one_line(format!("{event_type} on {key}@{version} {data}").trim_end());
        writeln!(f, "  {:>8}  {}  {what}", position.0, rfc3339_millis(happened(event)))?;
    }
    Ok(())
}

/// A user's text must neither steer the terminal nor look like a line of the report.
fn one_line(text: &str) -> String {
    readable(&text.replace('\n', " ")).into_owned()
}
