//! A consistent view of a cache, for queries: its totals, its violated and stuck ids, and the ids that are not judged.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{
    EventType, Position, WallTime,
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
};
use dacapo_service::invariants::{Declaration, Path, Rule};
use rusqlite::{Connection, Transaction};

use crate::{
    Dossier, Error, ListedId, Problem, Record, Row, RuleRow, Rules, State, Step,
    cache::{Head, Tally},
    rules::acceptance_line,
};

/// Selects the ids of one declaration that are in one state. Its parameters come from [`Snapshot::bounds`].
const IN_STATE: &str = "FROM problems WHERE declaration = ? AND state = ? AND since >= ? AND since < ?";

#[doc(hidden)]
pub struct Snapshot<'a> {
    pub rules: Arc<Rules>,
    /// The time as of which ids are stuck.
    pub now: WallTime,
    pub(crate) cache: Transaction<'a>,
    pub(crate) head: Head,
}

impl<'a> Snapshot<'a> {
    pub(crate) fn at(cache: &'a Connection, rules: Arc<Rules>, step: &Step) -> Result<Self, Error> {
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
        for (index, (declaration, tally)) in self.declarations().enumerate() {
            rows.push(Row {
                name: declaration.name.clone(),
                ids: tally.ids,
                open: self.count(index, State::Open)?,
                stuck: self.count(index, State::Stuck)?,
                violated: self.count(index, State::Violated)?,
                late: tally.late,
                accepted: tally.accepted,
                not_judged: tally.not_judged,
                forgotten: tally.forgotten,
                reasons: self.rules.reasons(index),
                mistake: tally.mistake.clone(),
                rules: declaration.rules.iter().zip(&tally.rules).map(RuleRow::new).collect(),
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
        let sql = format!("SELECT id {IN_STATE} ORDER BY since, position, id LIMIT {limit} OFFSET {skipped}");
        let (mut ids, mut problems) = (self.cache.prepare(&sql)?, Vec::new());
        for id in ids.query_map(self.bounds(declaration, state), |row| row.get::<_, String>(0))? {
            problems.extend(self.problem(declaration, &id?)?);
        }
        Ok(problems)
    }

    /// What is wrong with an id, if anything is.
    pub fn problem(&self, declaration: usize, id: &str) -> Result<Option<Problem>, Error> {
        let Some(record) = self.dossier(id)?.and_then(|mut it| it.records.remove(&declaration)) else {
            return Ok(None);
        };
        let (state, since) = self.standing(declaration, &record);
        let violated_at = record.violation.as_ref().map(|it| it.position);
        let (message, line, positions, read) = match (record.violation, record.entry.unsatisfied) {
            (Some(violation), _) => (violation.message, violation.line, violation.trail, violation.read),
            (None, Some(it)) if state == State::Stuck => (it.message, it.line, record.trail, Vec::new()),
            _ => return Ok(None),
        };
        let message = self.head.tallies[declaration].with_caveat(message, violated_at);
        let declared = &self.rules.list()[declaration];
        let (invariant, line) = (declared.name.clone(), line.unwrap_or_else(|| declared.line.clone()));
        let (id, is_stuck) = (id.to_owned(), state == State::Stuck);
        let (events, later_events, cause) = Default::default();
        Ok(Some(Problem {
            invariant,
            id,
            is_stuck,
            since,
            message,
            line,
            positions,
            events,
            later_events,
            read,
            cause,
        }))
    }

    pub fn dossier(&self, id: &str) -> Result<Option<Dossier>, Error> {
        if self.is_empty() { Ok(None) } else { Dossier::read(&self.cache, id) }
    }

    /// The state of an id, and since when it has had that.
    pub fn standing(&self, declaration: usize, record: &Record) -> (State, WallTime) {
        self.as_of_now(declaration, record.stored_state(&self.rules, declaration))
    }

    /// The path and the state of the newest case of an id.
    pub fn newest_case<'r>(&self, declaration: usize, record: &'r Record) -> Option<(&'r Path, State)> {
        let index = record.cases.list().len().checked_sub(1)?;
        let (state, _) = self.as_of_now(declaration, record.case_state(&self.rules, declaration, index));
        Some((&record.cases.list()[index].path, state))
    }

    /// All violated or all stuck ids of a declaration, the oldest first.
    pub fn list_ids(&self, declaration: usize, state: State) -> Result<Vec<ListedId>, Error> {
        let mut ids =
            self.cache.prepare(&format!("SELECT id, position, NULL {IN_STATE} ORDER BY since, position, id"))?;
        let listed = ids.query_map(self.bounds(declaration, state), |row| {
            let listed = self.listed(declaration, row)?;
            let violated_at = (state == State::Violated).then_some(listed.position);
            Ok(ListedId { reason: self.head.tallies[declaration].caveat(violated_at), ..listed })
        })?;
        Ok(listed.collect::<Result<_, _>>()?)
    }

    /// The ids that a declaration does not judge, the oldest first.
    pub fn not_judged(&self, declaration: usize, skipped: u64, limit: usize) -> Result<Vec<ListedId>, Error> {
        let sql =
            "SELECT id, position, reason FROM not_judged WHERE declaration = ? ORDER BY position, id LIMIT ? OFFSET ?";
        let limit = if self.is_empty() { 0 } else { i64::try_from(limit).unwrap_or(i64::MAX) };
        let mut ids = self.cache.prepare(sql)?;
        let listed = ids.query_map([declaration as i64, limit, skipped as i64], |row| self.listed(declaration, row))?;
        Ok(listed.collect::<Result<_, _>>()?)
    }

    /// When the latest event of each declared type happened.
    pub fn last_events(&self) -> BTreeMap<EventType, WallTime> {
        let named = self.named_types();
        let declared = self.head.types.iter().filter(|(name, _)| named.contains(name));
        declared.map(|(name, time)| (name.clone(), *time)).collect()
    }

    /// The types that no declaration names.
    pub(crate) fn unwatched(&self) -> Vec<String> {
        let mut named = self.named_types();
        named.extend(self.head.tallies.iter().flat_map(|tally| &tally.rules).flat_map(|rule| &rule.emits));
        self.service_types().filter(|(name, _)| !named.contains(name)).map(|(name, _)| name.to_string()).collect()
    }

    /// How many ids are violated or stuck, and the comments that would accept them.
    pub(crate) fn acceptances(&self) -> Result<(u64, Vec<String>), Error> {
        let (mut ids, mut lines) = (0, Vec::new());
        for row in self.rows()?.iter().filter(|row| row.violated + row.stuck > 0) {
            ids += row.violated + row.stuck;
            lines.push(acceptance_line(&row.name, self.position(), self.now.max(self.head.accepted_at)));
        }
        Ok((ids, lines))
    }

    pub(crate) fn declarations(&self) -> impl Iterator<Item = (&Declaration, &Tally)> {
        self.rules.list().iter().zip(&self.head.tallies)
    }

    /// The parameters that select a state: declaration, stored state, and the range of `since`.
    pub(crate) fn bounds(&self, declaration: usize, state: State) -> [i64; 4] {
        let (from, until) = match state {
            _ if self.is_empty() => (0, 0),
            State::Stuck => (0, self.stuck_before(declaration).0 as i64),
            State::Open => (self.stuck_before(declaration).0 as i64, i64::MAX),
            _ => (0, i64::MAX),
        };
        [declaration as i64, state.db_code(), from, until]
    }

    /// Whether nothing has been folded under these rules. The tables may then still hold rows from other rules.
    fn is_empty(&self) -> bool {
        self.head.position == Position::ZERO
    }

    /// An id that has been open since before this time is stuck. None is stuck in a stopped declaration, which has missed events.
    fn stuck_before(&self, declaration: usize) -> WallTime {
        let within = self.rules.list()[declaration].within.filter(|_| !self.head.tallies[declaration].is_stopped());
        let within_us = within.and_then(|within| within.as_micros().try_into().ok()).unwrap_or(u64::MAX);
        WallTime(self.now.0.saturating_sub(within_us))
    }

    /// Turns the stored state `Open` into `Stuck` if it has lasted too long.
    fn as_of_now(&self, declaration: usize, (state, since): (State, WallTime)) -> (State, WallTime) {
        let is_stuck = state == State::Open && since < self.stuck_before(declaration);
        (if is_stuck { State::Stuck } else { state }, since)
    }

    fn count(&self, declaration: usize, state: State) -> Result<u64, Error> {
        let mut count = self.cache.prepare_cached(&format!("SELECT count(*) {IN_STATE}"))?;
        Ok(count.query_row(self.bounds(declaration, state), |row| row.get::<_, i64>(0))? as u64)
    }

    fn listed(&self, declaration: usize, row: &rusqlite::Row<'_>) -> rusqlite::Result<ListedId> {
        let (invariant, position) =
            (self.rules.list()[declaration].name.clone(), Position(row.get::<_, i64>(1)? as u64));
        Ok(ListedId { invariant, id: row.get(0)?, position, reason: row.get(2)? })
    }

    fn named_types(&self) -> BTreeSet<&EventType> {
        let rule_types = self.rules.declarations.rules().flat_map(Rule::types);
        self.rules.list().iter().flat_map(|it| it.types.iter().chain(it.aliases())).chain(rule_types).collect()
    }

    /// The types in the log with their latest times, without those that Dacapo writes for itself.
    pub(crate) fn service_types(&self) -> impl Iterator<Item = (&EventType, &WallTime)> {
        self.head.types.iter().filter(|(name, _)| !is_bookkeeping(name) && !name.as_str().starts_with(CALL_REQUESTED))
    }
}
