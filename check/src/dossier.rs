//! A *dossier* is all that the cache knows of one id: one record for each declaration that has judged it.
//!
//! * An id keeps its first violation that is not accepted. It stays violated, and is not also counted as stuck.
//! * An id that is not judged keeps an earlier violation. Without one, it has no other state.
//! * A case is violated if any declaration objects to its id during that case.
//! * *Stuck* is never stored. It means *open* for longer than `within`, and so depends on the time of the query.

use std::collections::BTreeMap;

use dacapo_core::{EventId, Position, WallTime};
use dacapo_picture::words::clipped;
use dacapo_service::invariants::{Case, Cases, Entry, Lookup, NotJudged};
use rusqlite::Connection;
use serde::{Deserialize, Serialize};

use crate::{Error, Rules, cache};

pub(crate) const MESSAGE_CHARS_MAX: usize = 400;

/// An id's *trail* holds the positions of its first event and of its newest ones, at most this many in total.
pub(crate) const TRAIL_MAX: usize = 100;

/// The state of an id or a case, the worst first.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum State {
    Violated,
    Stuck,
    Open,
    /// It may wait for ever.
    Waiting,
    Accepted,
    NotJudged,
    Satisfied,
}

impl State {
    pub const ALL: [Self; 7] =
        [Self::Violated, Self::Stuck, Self::Open, Self::Waiting, Self::Accepted, Self::NotJudged, Self::Satisfied];

    pub fn is_problem(self) -> bool {
        matches!(self, Self::Violated | Self::Stuck)
    }

    /// The number that stands for this state in the cache's tables.
    pub(crate) fn db_code(self) -> i64 {
        (if self == Self::Stuck { Self::Open } else { self }) as i64
    }
}

#[doc(hidden)]
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Dossier {
    /// The records, by the index of their declaration.
    pub records: BTreeMap<usize, Box<Record>>,
}

/// What one declaration knows of an id.
#[doc(hidden)]
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    pub entry: Entry,
    pub events: u64,
    pub trail: Vec<Position>,
    #[serde(skip_serializing_if = "Cases::is_empty")]
    pub cases: Cases,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) violation: Option<Violation>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_accepted_violation: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Violation {
    pub(crate) message: String,
    pub(crate) line: Option<String>,
    pub(crate) time: WallTime,
    pub(crate) position: Position,
    pub(crate) event: EventId,
    /// The id's events up to that one.
    pub(crate) trail: Vec<Position>,
    /// The states that a rule has read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) read: Vec<Lookup>,
}

impl Dossier {
    pub(crate) fn read(cache: &Connection, id: &str) -> Result<Option<Self>, Error> {
        cache::query_json(cache, "SELECT json FROM dossiers WHERE id = ?", [id])
    }
}

impl Record {
    /// The first event that is not judged, and why.
    pub fn not_judged(&self) -> Option<(Position, String)> {
        self.entry.not_judged.as_ref().map(|why| (why.position, describe(why)))
    }

    pub(crate) fn add_event(&mut self, position: Position) {
        if self.trail.len() == TRAIL_MAX {
            self.trail.remove(1);
        }
        self.trail.push(position);
        self.events += 1;
    }

    /// Returns the id's stored state (never `Stuck`), and since when the id has been in that state.
    pub(crate) fn stored_state(&self, rules: &Rules, declaration: usize) -> (State, WallTime) {
        match &self.violation {
            Some(violation) => (State::Violated, violation.time),
            None => self.state_at_rest(rules, declaration),
        }
    }

    /// Returns the stored state of the case at `index`, and since when the case has been in that state.
    pub(crate) fn case_state(&self, rules: &Rules, declaration: usize, index: usize) -> (State, WallTime) {
        let case = &self.cases.list()[index];
        let is_current = self.cases.is_open(index) || index + 1 == self.cases.list().len();
        if case.is_violated || !is_current {
            return ended_case_state(case);
        }
        let (state, since) = self.state_at_rest(rules, declaration);
        (state, since.max(case.began))
    }

    /// The state apart from violations. `unsatisfied` says why the id may not stay as it is, and `cases` lists its open ones.
    fn state_at_rest(&self, rules: &Rules, declaration: usize) -> (State, WallTime) {
        let entry = &self.entry;
        let state = match &entry.unsatisfied {
            _ if entry.not_judged.is_some() => State::NotJudged,
            Some(_) if rules.accepts_stuck(declaration, entry) => State::Accepted,
            Some(unsatisfied) => return (State::Open, unsatisfied.since),
            None if self.has_accepted_violation => State::Accepted,
            None if entry.cases.is_empty() => State::Satisfied,
            None => State::Waiting,
        };
        (state, entry.time)
    }
}

pub(crate) fn ended_case_state(case: &Case) -> (State, WallTime) {
    (if case.is_violated { State::Violated } else { State::Satisfied }, case.time)
}

pub(crate) fn describe(why: &NotJudged) -> String {
    let message = clipped(&why.message, MESSAGE_CHARS_MAX);
    why.line.as_ref().map_or_else(|| message.clone(), |line| format!("{line}: {message}"))
}
