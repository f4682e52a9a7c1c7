//! One moment of a cache: its sums, its violated and stuck ids, and what has judged nothing.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{
    EventType, Position, WallTime,
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
};
use dacapo_picture::words::span;
use dacapo_service::invariants::{Path, Reading};
use rusqlite::{Connection, Transaction};

use crate::{Dossier, Error, Problem, Record, Row, Rules, State, Step, cache::Head};

/// A declaration is slow if its turns take so long on average, and so long together.
const SLOW_TURN_US: u64 = 1_000;
const SLOW_TOTAL_US: u64 = 1_000_000;

const OF_STATE: &str = "FROM problems WHERE declaration = ? AND state = ? AND since >= ? AND since < ?";

#[doc(hidden)]
pub struct Snapshot<'a> {
    pub rules: Arc<Rules>,
    /// The time as of which ids are stuck.
    pub now: WallTime,
    pub(crate) cache: Transaction<'a>,
    pub(crate) head: Head,
}

impl<'a> Snapshot<'a> {
    pub(crate) fn of(cache: &'a Connection, rules: Arc<Rules>, step: &Step) -> Result<Self, Error> {
        let cache = cache.unchecked_transaction()?;
        let head = Head::read(&cache)?.filter(|head| head.rules == rules.digest).unwrap_or_else(|| Head::new(&rules));
        // The fold may have begun again since that step.
        let now = if head.position < step.position { head.happened } else { step.as_of };
        Ok(Self { rules, now, cache, head })
    }

    pub fn position(&self) -> Position {
        self.head.position
    }

    /// When the latest event happened.
    pub fn last_time(&self) -> WallTime {
        self.head.latest
    }

    pub fn rows(&self) -> Result<Vec<Row>, Error> {
        let mut rows = Vec::new();
        for (place, (declaration, tally)) in self.rules.list().iter().zip(&self.head.tallies).enumerate() {
            rows.push(Row {
                name: declaration.name.clone(),
                ids: tally.ids,
                open: self.count(place, State::Open)?,
                stuck: self.count(place, State::Stuck)?,
                violated: self.count(place, State::Violated)?,
                late: tally.late,
                accepted: tally.accepted,
                forgotten: tally.forgotten,
                reasons: self.rules.reasons(place),
                mistake: tally.mistake.clone(),
            });
        }
        Ok(rows)
    }

    /// The violated or the stuck ids of a declaration, the oldest first.
    pub fn problems(
        &self,
        declaration: usize,
        state: State,
        skipped: u64,
        limit: usize,
    ) -> Result<Vec<Problem>, Error> {
        let sql = format!("SELECT id {OF_STATE} ORDER BY since, position, id LIMIT {limit} OFFSET {skipped}");
        let (mut ids, mut problems) = (self.cache.prepare(&sql)?, Vec::new());
        for id in ids.query_map(self.bounds(declaration, state), |row| row.get::<_, String>(0))? {
            problems.extend(self.problem(declaration, &id?)?);
        }
        Ok(problems)
    }

    /// Some ids that this event has violated, or that are stuck after it.
    pub fn problems_at(&self, position: Position, limit: usize) -> Result<Vec<Problem>, Error> {
        let mut found = self.cache.prepare_cached("SELECT declaration, id FROM problems WHERE position = ? LIMIT ?")?;
        let (mut rows, mut problems) = (found.query([position.0 as i64, limit as i64])?, Vec::new());
        while let Some(row) = rows.next()? {
            problems.extend(self.problem(row.get::<_, i64>(0)? as usize, &row.get::<_, String>(1)?)?);
        }
        Ok(problems)
    }

    /// What is wrong with an id, if anything is.
    pub fn problem(&self, declaration: usize, id: &str) -> Result<Option<Problem>, Error> {
        let Some(record) = self.dossier(id)?.and_then(|mut it| it.records.remove(&declaration)) else {
            return Ok(None);
        };
        let (state, since) = self.standing(declaration, &record);
        let (message, line, positions) = match (record.violation, record.entry.unsatisfied) {
            (Some(violation), _) => (violation.message, violation.line, violation.trail),
            (None, Some(unsatisfied)) if state == State::Stuck => (unsatisfied.message, unsatisfied.line, record.trail),
            _ => return Ok(None),
        };
        let declared = &self.rules.list()[declaration];
        let (invariant, line) = (declared.name.clone(), line.unwrap_or_else(|| declared.line.clone()));
        let (id, is_stuck) = (id.to_owned(), state == State::Stuck);
        let (events, later_events) = (Vec::new(), Vec::new());
        Ok(Some(Problem { invariant, id, is_stuck, since, message, line, positions, events, later_events }))
    }

    pub fn dossier(&self, id: &str) -> Result<Option<Dossier>, Error> {
        if self.is_empty() { Ok(None) } else { Dossier::read(&self.cache, id) }
    }

    /// The state of an id, and since when it has had that.
    pub fn standing(&self, declaration: usize, record: &Record) -> (State, WallTime) {
        self.by_now(declaration, record.standing(&self.rules, declaration))
    }

    /// The path and the state of the newest case of an id.
    pub fn newest_case<'r>(&self, declaration: usize, record: &'r Record) -> Option<(&'r Path, State)> {
        let index = record.cases.list().len().checked_sub(1)?;
        let (state, _) = self.by_now(declaration, record.standing_of_case(&self.rules, declaration, index));
        Some((&record.cases.list()[index].path, state))
    }

    /// Names the declarations that a mistake has stopped.
    pub fn mistakes(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for (declaration, tally) in self.rules.list().iter().zip(&self.head.tallies) {
            if let Some(mistake) = &tally.mistake {
                sentences.push(format!("`{}` has a mistake, and judges no further event: {mistake}", declaration.name));
            }
        }
        sentences
    }

    /// Names what has judged less than it seems to, and what is slow.
    pub fn warnings(&self) -> Vec<String> {
        let real: BTreeSet<String> = self.types_of_services().map(EventType::to_string).collect();
        let mut sentences = Vec::new();
        if real.is_empty() {
            sentences.push("the log has no event of a service or a publisher yet".to_owned());
        }
        for (declaration, tally) in self.rules.list().iter().zip(&self.head.tallies) {
            let name = &declaration.name;
            if tally.mistake.is_some() || real.is_empty() {
                continue;
            }
            if tally.ids == 0 {
                sentences.push(format!("`{name}` has judged no id"));
            }
            for missing in declaration.types.difference(&tally.types) {
                sentences.push(if self.head.types.contains(missing) {
                    format!("`{name}` has seen no {missing}, since `by` gave none of them an id")
                } else {
                    format!(
                        "`{name}` names {missing}, which is not in the log{}",
                        Reading::hint(missing.as_str(), &real)
                    )
                });
            }
            if declaration.demands_rest() && declaration.within.is_none() {
                sentences.push(format!("`{name}` has no `within`, so none of its ids is ever stuck"));
            }
        }
        sentences.extend(self.slow());
        sentences.extend(self.head.reading.slips());
        sentences.extend(self.lost_variables());
        for name in &self.rules.not_run {
            sentences.push(format!("`{name}` is judged only in simulations; write it as a workflow, or with a table"));
        }
        sentences
    }

    /// Names the variables that declarations change. The cache does not have them, so no verdict can be trusted.
    pub fn lost_variables(&self) -> Vec<String> {
        self.head.reading.copies()
    }

    /// Names the slow declarations.
    pub fn slow(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for (declaration, tally) in self.rules.list().iter().zip(&self.head.tallies) {
            if tally.spent_us >= SLOW_TOTAL_US.max(tally.turns * SLOW_TURN_US) && tally.mistake.is_none() {
                sentences.push(format!(
                    "`{}` is slow: a call takes more than {}",
                    declaration.name,
                    span(SLOW_TURN_US)
                ));
            }
        }
        sentences
    }

    /// The types that no declaration names.
    pub(crate) fn unwatched(&self) -> Vec<String> {
        let named: BTreeSet<_> = self.rules.list().iter().flat_map(|it| it.types.iter().chain(it.aliases())).collect();
        let is_named = |name: &EventType| named.contains(name);
        self.types_of_services().filter(|name| !is_named(name)).map(EventType::to_string).collect()
    }

    /// The parameters that select a state: declaration, stored state, and the range of `since`.
    pub(crate) fn bounds(&self, declaration: usize, state: State) -> [i64; 4] {
        let (from, until) = match state {
            _ if self.is_empty() => (0, 0),
            State::Stuck => (0, self.stuck_before(declaration).0 as i64),
            State::Open => (self.stuck_before(declaration).0 as i64, i64::MAX),
            _ => (0, i64::MAX),
        };
        [declaration as i64, state.stored(), from, until]
    }

    /// If so, the tables may still be of other rules.
    fn is_empty(&self) -> bool {
        self.head.position == Position::ZERO
    }

    /// A stopped declaration has missed the events that ended its ids, so none is stuck.
    fn stuck_before(&self, declaration: usize) -> WallTime {
        let within = self.rules.list()[declaration].within.filter(|_| self.head.tallies[declaration].mistake.is_none());
        let within_us = within.and_then(|within| within.as_micros().try_into().ok()).unwrap_or(u64::MAX);
        WallTime(self.now.0.saturating_sub(within_us))
    }

    fn by_now(&self, declaration: usize, (state, since): (State, WallTime)) -> (State, WallTime) {
        let is_stuck = state == State::Open && since < self.stuck_before(declaration);
        (if is_stuck { State::Stuck } else { state }, since)
    }

    fn count(&self, declaration: usize, state: State) -> Result<u64, Error> {
        let mut count = self.cache.prepare_cached(&format!("SELECT count(*) {OF_STATE}"))?;
        Ok(count.query_row(self.bounds(declaration, state), |row| row.get::<_, i64>(0))? as u64)
    }

    fn types_of_services(&self) -> impl Iterator<Item = &EventType> {
        self.head.types.iter().filter(|name| !is_bookkeeping(name) && !name.as_str().starts_with(CALL_REQUESTED))
    }
}
