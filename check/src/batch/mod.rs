//! Folds one batch of events into the cache. Only the ids that the events touch are in memory.
//!
//! A mistake in a declaration ends the judging of one id. The whole declaration stops only if its functions keep failing to end.

mod rulings;

use std::collections::{BTreeMap, BTreeSet};

use dacapo_backends::clock::SystemClock;
use dacapo_core::{
    Event, EventId, Position, Timestamp, WallTime, digest::digest_of, hooks::Clock as _, unordered::Unordered,
};
use dacapo_picture::words::clipped;
use dacapo_service::invariants::{
    Case, Entry, Evaluator, LiveStates, Lookup, Memory, NotJudged, Notice, Objection, OpenCall,
};
use rusqlite::Connection;
use serde_json::Value;

use crate::{
    Dossier, Error, Record, Rules, State,
    cache::{self, Head, execute},
    dossier::{MESSAGE_CHARS_MAX, Violation, describe, ended_case_state},
    kept,
};

/// Limits the absent fields recorded per declaration, since a closure may use data values as field names.
const MISSED_MAX: usize = 200;

/// Besides the declared types, at most this many types of the log are stored for hints.
const TYPES_MAX: usize = 2_000;

pub(crate) struct Batch<'a> {
    pub(crate) head: Head,
    cache: &'a Connection,
    rules: &'a Rules,
    /// The dossiers in the order of their first use. Their rows in the index tables are removed until they are saved.
    dossiers: Vec<(String, Dossier)>,
    /// The index of each id in `dossiers`.
    slots: Unordered<String, usize>,
    /// The dossiers that only rules have read. They are not saved, and an entry in `dossiers` takes precedence.
    looked_up: Unordered<String, Dossier>,
    /// The calls that this batch has touched. `None` stands for a call that has had its response.
    calls: BTreeMap<EventId, Option<OpenCall>>,
    has_stored_calls: bool,
    has_kept_violations: bool,
    live: LiveStates,
    stored_paths: BTreeSet<i64>,
    /// The evaluator's callbacks cannot return an error, so the first one is stored here.
    failure: Option<Error>,
    clock: SystemClock,
    /// The declaration that is running, and since when.
    running: Option<(usize, Timestamp)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Add,
    Remove,
}

impl<'a> Batch<'a> {
    pub(crate) fn new(cache: &'a Connection, rules: &'a Rules, head: Head) -> Result<Self, Error> {
        Ok(Self {
            head,
            cache,
            rules,
            dossiers: Vec::new(),
            slots: Unordered::default(),
            looked_up: Unordered::default(),
            calls: BTreeMap::new(),
            has_stored_calls: cache.prepare_cached("SELECT 1 FROM calls")?.exists([])?,
            has_kept_violations: kept::has_any(cache)?,
            live: LiveStates::default(),
            stored_paths: BTreeSet::new(),
            failure: None,
            clock: SystemClock::new(),
            running: None,
        })
    }

    /// Folds the events of one commit, or a part of them.
    pub(crate) fn fold(&mut self, evaluator: &mut Evaluator, events: &[impl AsRef<Event>]) -> Result<(), Error> {
        for event in events.iter().map(AsRef::as_ref) {
            // Ids are settled (checked at rest) between commits. An import has years in one commit, so `happened` counts too.
            let times = (event.happened(), event.time);
            if times != (self.head.happened, self.head.accepted_at) {
                let mistakes = evaluator.settle(self);
                self.record_mistakes(mistakes);
            }
            self.head.position = event.position;
            (self.head.happened, self.head.accepted_at) = times;
            self.head.latest = self.head.latest.max(self.head.happened);
            self.observe(evaluator, event)?;
        }
        if let Some(last) = events.last() {
            self.head.checksum = crate::cache::checksum(last.as_ref());
        }
        Ok(())
    }

    pub(crate) fn save(mut self, evaluator: &mut Evaluator) -> Result<Head, Error> {
        let mistakes = evaluator.put_away(&mut self);
        self.record_mistakes(mistakes);
        self.failure.take().map_or(Ok(()), Err)?;
        for (id, dossier) in std::mem::take(&mut self.dossiers) {
            self.update_indexes(&id, &dossier, Change::Add)?;
            let sql = "INSERT INTO dossiers VALUES (?1, ?2) ON CONFLICT (id) DO UPDATE SET json = ?2";
            execute(self.cache, sql, (id, serde_json::to_string(&dossier)?))?;
        }
        for (request, call) in &self.calls {
            let request = request.as_str();
            match call {
                Some(call) => {
                    execute(self.cache, "REPLACE INTO calls VALUES (?, ?)", (request, serde_json::to_string(call)?))?;
                }
                None => execute(self.cache, "DELETE FROM calls WHERE request = ?", [request])?,
            }
        }
        self.head.reading.add(&self.rules.reading());
        self.head.write(self.cache)?;
        Ok(self.head)
    }

    /// Folds one event. The evaluator gives a *notice* for each declaration and id that the event belongs to.
    fn observe(&mut self, evaluator: &mut Evaluator, event: &Event) -> Result<(), Error> {
        let notices = evaluator.observe(self, event);
        self.switch_timer(None);
        if let Some(latest) = self.head.types.get_mut(&event.event_type) {
            *latest = self.head.happened.max(*latest);
        } else if self.head.types.len() < TYPES_MAX || !notices.is_empty() {
            self.head.types.insert(event.event_type.clone(), self.head.happened);
        }
        let rules = self.rules;
        for outcome in evaluator.take_rulings() {
            self.record_outcome(outcome, event)?;
        }
        for Notice { declaration, id, .. } in &notices {
            self.head.tallies[*declaration].types.extend(rules.list()[*declaration].type_of(event).cloned());
            let record = self.record(*declaration, id);
            record.add_event(event.position);
            let Some(steps) = rules.list()[*declaration].steps() else { continue };
            // The cases of a workflow that this event has ended move from the record to the index.
            for ended in record.cases.take(steps, &record.entry, event) {
                self.index_case(*declaration, id, &ended, ended_case_state(&ended), Change::Add)?;
            }
        }
        // `is_missed`: some unknown id misses this event. `is_lost`: the reason for that is a mistake of `by`.
        for Notice { declaration, id, objection, is_lost, is_missed, .. } in notices {
            let tally = &mut self.head.tallies[declaration];
            tally.misses_event |= is_missed && !tally.rules.is_empty();
            if is_lost {
                tally.first_lost.get_or_insert(event.position);
            }
            match objection {
                Some(mistake) if mistake.is_mistake => self.record_mistake(declaration, &id, &mistake),
                Some(violation) => self.add_violation((declaration, &id), violation, event, None),
                None if self.has_kept_violations => self.restore_violation(declaration, &id, event)?,
                None => {}
            }
        }
        Ok(())
    }

    fn record_mistakes(&mut self, mistakes: Vec<Notice>) {
        self.switch_timer(None);
        for Notice { declaration, id, objection, .. } in mistakes {
            if let Some(mistake) = objection {
                self.record_mistake(declaration, &id, &mistake);
            }
        }
    }

    fn record_mistake(&mut self, declaration: usize, id: &str, mistake: &Objection) {
        let line = mistake.line.as_ref().unwrap_or(&self.rules.list()[declaration].line);
        let (message, position) = (clipped(&mistake.message, MESSAGE_CHARS_MAX), self.head.position);
        let tally = &mut self.head.tallies[declaration];
        tally.endless += u64::from(mistake.is_endless);
        if tally.mistake.is_none() || tally.is_stopped() {
            tally.mistake = Some(format!("{line}: {message} (for {id}, at position {position})"));
        }
    }

    /// Restores a violation of the previous fold, if a forgotten value hides it from this fold.
    fn restore_violation(&mut self, declaration: usize, id: &str, event: &Event) -> Result<(), Error> {
        let entry = self.entry(declaration, id);
        if !entry.is_forgotten() {
            return Ok(());
        }
        // If the entry is not at this event, `by` has read the forgotten value, and the event's key stands for the id.
        let is_key_as_id = entry.position != event.position;
        let all = kept::for_event(self.cache, &event.id, &self.rules.list()[declaration].name)?;
        if let Some(kept) = all.into_iter().find(|kept| is_key_as_id || kept.matches_id(id)) {
            self.add_violation((declaration, id), kept.into_violation(), event, None);
        }
        Ok(())
    }

    /// Records a violation of an id. For a rule, `evidence` has the events that led to the violation, and the states that it read.
    fn add_violation(
        &mut self,
        (declaration, id): (usize, &str),
        Objection { message, line, .. }: Objection,
        event: &Event,
        evidence: Option<(Vec<Position>, Vec<Lookup>)>,
    ) {
        let (is_accepted, time) = (self.rules.accepts_violation(declaration, event), self.head.happened);
        let record = self.record(declaration, id);
        if is_accepted {
            record.has_accepted_violation = true;
            return;
        }
        if record.violation.is_none() {
            let (message, position, event) = (clipped(&message, MESSAGE_CHARS_MAX), event.position, event.id.clone());
            let (trail, read) = evidence.unwrap_or_else(|| (record.trail.clone(), Vec::new()));
            record.violation = Some(Violation { message, line, time, position, event, trail, read });
        }
        for record in self.dossier(id).records.values_mut() {
            record.cases.mark_violated();
        }
    }

    fn record(&mut self, declaration: usize, id: &str) -> &mut Record {
        self.dossier(id).records.entry(declaration).or_default()
    }

    fn dossier(&mut self, id: &str) -> &mut Dossier {
        let slot = self.slots.get(id).copied().unwrap_or(self.dossiers.len());
        if slot == self.dossiers.len() {
            // Time spent on the disk is not charged to a declaration.
            let running = self.switch_timer(None);
            let loaded = self.load(id);
            let dossier = self.defer_error(loaded);
            self.dossiers.push((id.to_owned(), dossier));
            self.slots.insert(id.to_owned(), slot);
            self.switch_timer(running);
        }
        &mut self.dossiers[slot].1
    }

    fn load(&mut self, id: &str) -> Result<Dossier, Error> {
        let dossier = match self.looked_up.remove(&id.to_owned()) {
            Some(dossier) => dossier,
            None => Dossier::read(self.cache, id)?.unwrap_or_default(),
        };
        self.update_indexes(id, &dossier, Change::Remove)?;
        Ok(dossier)
    }

    fn defer_error<T: Default>(&mut self, result: Result<T, Error>) -> T {
        result.unwrap_or_else(|error| {
            self.failure.get_or_insert(error);
            T::default()
        })
    }

    /// Adds a dossier to the tallies and the index tables, or removes it from them.
    fn update_indexes(&mut self, id: &str, dossier: &Dossier, change: Change) -> Result<(), Error> {
        for (&declaration, record) in &dossier.records {
            let (state, since) = record.stored_state(self.rules, declaration);
            let tally = &mut self.head.tallies[declaration];
            for (sum, counts) in [
                (&mut tally.ids, state != State::NotJudged),
                (&mut tally.not_judged, record.entry.not_judged.is_some()),
                (&mut tally.forgotten, record.entry.is_forgotten()),
                (&mut tally.accepted, state == State::Accepted),
                (&mut tally.late, record.entry.is_late),
            ] {
                *sum = if change == Change::Add { *sum + u64::from(counts) } else { *sum - u64::from(counts) };
            }
            if matches!(state, State::Violated | State::Stuck | State::Open) {
                let position = record.violation.as_ref().map_or(record.entry.position, |it| it.position);
                let sql = match change {
                    Change::Add => "INSERT INTO problems VALUES (?, ?, ?, ?, ?)",
                    Change::Remove => {
                        "DELETE FROM problems WHERE (declaration, state, since, position, id) = (?, ?, ?, ?, ?)"
                    }
                };
                execute(self.cache, sql, (declaration as i64, state.db_code(), since.0 as i64, position.0 as i64, id))?;
            }
            if let Some(why) = &record.entry.not_judged {
                self.index_not_judged(declaration, id, why, change)?;
            }
            for (index, case) in record.cases.list().iter().enumerate() {
                self.index_case(declaration, id, case, record.case_state(self.rules, declaration, index), change)?;
            }
        }
        Ok(())
    }

    fn index_not_judged(&self, declaration: usize, id: &str, why: &NotJudged, change: Change) -> Result<(), Error> {
        let (declaration, position) = (declaration as i64, why.position.0 as i64);
        if change == Change::Remove {
            let sql = "DELETE FROM not_judged WHERE (declaration, position, id) = (?, ?, ?)";
            return execute(self.cache, sql, (declaration, position, id));
        }
        execute(self.cache, "INSERT INTO not_judged VALUES (?, ?, ?, ?)", (declaration, position, id, describe(why)))
    }

    fn index_case(
        &mut self,
        declaration: usize,
        id: &str,
        case: &Case,
        (state, since): (State, WallTime),
        change: Change,
    ) -> Result<(), Error> {
        let (declaration, path, first) = (declaration as i64, digest_of(0, &case.path) as i64, case.first.0 as i64);
        if change == Change::Remove {
            let sql = "DELETE FROM cases WHERE (declaration, state, path, first, id) = (?, ?, ?, ?, ?)";
            return execute(self.cache, sql, (declaration, state.db_code(), path, first, id));
        }
        if self.stored_paths.insert(path) {
            execute(
                self.cache,
                "INSERT OR IGNORE INTO paths VALUES (?, ?)",
                (path, serde_json::to_string(&case.path)?),
            )?;
        }
        let [began, duration, since] =
            [case.began.0, case.time.0.saturating_sub(case.began.0), since.0].map(|us| us as i64);
        let row = (declaration, state.db_code(), path, first, id, began, duration, since);
        execute(self.cache, "INSERT INTO cases VALUES (?, ?, ?, ?, ?, ?, ?, ?)", row)
    }

    /// Charges the elapsed time to the running declaration, and starts timing `next`. Returns the one that was running.
    fn switch_timer(&mut self, next: Option<usize>) -> Option<usize> {
        if self.running.is_none() && next.is_none() {
            return None;
        }
        let now = self.clock.now().monotonic;
        let (running, since) = std::mem::replace(&mut self.running, next.map(|next| (next, now)))?;
        self.head.tallies[running].spent_us += now.since(since).as_micros() as u64;
        Some(running)
    }
}

impl Memory for Batch<'_> {
    fn entry(&mut self, declaration: usize, id: &str) -> &mut Entry {
        &mut self.record(declaration, id).entry
    }

    fn find(&mut self, declaration: usize, id: &str) -> Option<&mut Entry> {
        Some(&mut self.find_record(declaration, id)?.entry)
    }

    fn put_call(&mut self, request: &EventId, call: OpenCall) {
        self.calls.insert(request.clone(), Some(call));
    }

    fn take_call(&mut self, request: &EventId) -> Option<OpenCall> {
        if let Some(known) = self.calls.get_mut(request) {
            return known.take();
        }
        if !self.has_stored_calls {
            return None;
        }
        let stored = cache::query_json(self.cache, "SELECT json FROM calls WHERE request = ?", [request.as_str()]);
        let call = self.defer_error(stored)?;
        self.calls.insert(request.clone(), None);
        Some(call)
    }

    fn gives_turn(&mut self, declaration: usize) -> bool {
        let is_judging = !self.head.tallies[declaration].is_stopped();
        self.head.tallies[declaration].turns += u64::from(is_judging);
        self.switch_timer(is_judging.then_some(declaration));
        is_judging
    }

    fn live_states(&mut self) -> Option<&mut LiveStates> {
        Some(&mut self.live)
    }

    fn note_data(&mut self, event: &Event, data: &Value) {
        let shape = self.head.shapes.entry(event.event_type.clone()).or_default();
        shape.record(data, self.head.happened, &self.rules.text);
    }

    fn note_missed(&mut self, declaration: usize, field: &str) {
        let missed = &mut self.head.tallies[declaration].missed;
        if missed.len() < MISSED_MAX && !missed.contains(field) {
            missed.insert(field.to_owned());
        }
    }
}
