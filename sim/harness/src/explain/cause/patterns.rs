//! Finds the steps that decide, and names their pattern. A pattern is named only if all of its evidence is there:
//!
//! | pattern | evidence |
//! |---|---|
//! | a job before its commit | a job is queued, and its worker reads a row before the transaction that writes it commits |
//! | lost update | a value is read, another commits a change of it, and the reader overwrites that. This value is wrong |
//! | the same in SQLite | two confirmed copies read before one of them changes a value. It stays so, unlike when they come in turn |
//! | check then insert | two look for a row, miss each other, and insert it. There is a row too many, or one insert fails |
//! | a call without an idempotency key | a provider takes the same call twice without a key, and that is one too many |
//! | several commits | a host stops after one commit of a request and before another to the same store. Both objects are wrong |
//!
//! Any other read that misses a change is marked as deciding, and gets no name. A race in bookkeeping, such as a rate limiter,
//! explains a difference elsewhere only if there is no other race.

use dacapo_picture::detail::{
    Action, Kind,
    meaning::{Cell, Operation, Store},
};

use super::{
    Facts,
    trail::{Touch, Trail, is_same_work, touches},
};

/// Accesses are compared in threes, so only so many are looked at. Those of what is wrong come first.
const TOUCHES_MAX: usize = 200;

const SQLITE_REMEDY: &str = "Read after BEGIN IMMEDIATE, or let one UPDATE compute only what changes";

/// The steps that decide.
#[derive(Default)]
pub(super) struct Decision<'a> {
    pub(super) steps: Vec<&'a Action>,
    /// The line that names their pattern and its remedy.
    pub(super) pattern: Option<String>,
    /// What two have used at the same time.
    pub(super) contested: Option<&'a str>,
}

/// A read, a change by another that it has missed, and a later write of the reader.
#[derive(Clone, Copy)]
struct StaleRead<'a> {
    read: Touch<'a>,
    missed: Touch<'a>,
    write: Touch<'a>,
}

struct Evidence<'a, 'f> {
    facts: &'f Facts<'a, 'f>,
    trail: &'f Trail<'a>,
    touches: Vec<Touch<'a>>,
}

/// `steps` are in the order of the run, and end with what was left undone.
pub(super) fn decide<'a>(facts: &Facts<'a, '_>, trail: &Trail<'a>, steps: &[&'a Action]) -> Decision<'a> {
    let mut touches = touches(steps);
    touches.sort_by_key(|it| !trail.is_wrong(*it));
    touches.truncate(TOUCHES_MAX);
    touches.sort_by_key(|it| it.action.id);
    let evidence = Evidence { facts, trail, touches };
    let stale = evidence.stale_reads();
    let stop = steps.iter().find(|it| it.kind == Kind::Stop);
    let named = (evidence.job_before_commit())
        .or_else(|| stale.iter().find_map(|it| evidence.lost_update(*it)))
        .or_else(|| evidence.all().find_map(|it| evidence.lost_copy(it)))
        .or_else(|| stale.iter().find_map(|it| evidence.check_then_insert(*it)))
        .or_else(|| evidence.call_without_key(&stale))
        .or_else(|| evidence.several_commits(stop?));
    // Outside of a trial, no calm run confirms a guessed request, or clears another who has changed the value.
    let is_certain = |it: &Decision<'_>| trail.others.is_empty() && it.steps.iter().all(|step| !step.is_guess);
    let named = named.filter(|it| facts.is_trial || is_certain(it));
    named.or_else(|| stale.first().map(|it| evidence.race(*it))).unwrap_or_default()
}

impl<'a> Decision<'a> {
    fn of(steps: Vec<&'a Action>) -> Self {
        Self { steps, ..Self::default() }
    }

    fn named(self, name: &str, remedy: &str) -> Self {
        Self { pattern: Some(format!("Pattern: {name}. {remedy}.")), ..self }
    }
}

impl<'a> Evidence<'a, '_> {
    fn all(&self) -> impl DoubleEndedIterator<Item = Touch<'a>> {
        self.touches.iter().copied()
    }

    /// The accesses of the same piece of work.
    fn beside(&self, touch: Touch<'a>) -> impl DoubleEndedIterator<Item = Touch<'a>> {
        self.all().filter(move |it| it.action.kind != Kind::Undone && is_same_work(it.action, touch.action))
    }

    /// The likeliest first.
    fn stale_reads(&self) -> Vec<StaleRead<'a>> {
        let mut all = Vec::new();
        for missed in self.all().filter(|it| it.changes() && it.access.store != Store::Provider) {
            let Some(commit) = self.facts.commit_of(missed.action) else { continue };
            let misses = |it: &Touch<'_>| {
                it.may_meet(missed)
                    && !is_same_work(it.action, missed.action)
                    && self.facts.done_at(it.action) < commit.id
            };
            for read in self.all().filter(|it| it.is_read() && misses(it)) {
                let after = read.action.id.max(missed.action.id);
                let writes = self.beside(read).filter(|it| !it.is_read() && it.action.id > after);
                all.extend(writes.map(|write| StaleRead { read, missed, write }));
            }
        }
        let is_aside = |it: &StaleRead<'_>| self.is_bookkeeping(it.missed) || self.is_bookkeeping(it.write);
        if !self.facts.past.detail.differing.is_empty() && !all.iter().all(is_aside) {
            all.retain(|it| !is_aside(it));
        }
        all.sort_by_key(|it| {
            (!it.write.may_meet(it.missed), !self.trail.is_wrong(it.write), it.read.access.object.is_empty())
        });
        all
    }

    /// Whether it uses a table whose rows only warn, and to which no wrong response leads.
    fn is_bookkeeping(&self, touch: Touch<'_>) -> bool {
        let (state, table) = (&self.facts.state_tables, &touch.access.object);
        let is_known = touch.access.store == Store::Table && !table.is_empty() && !state.is_empty();
        is_known && !state.contains(table) && !self.trail.is_wrong(touch)
    }

    /// The last read of the same data that has led to a write.
    fn read_before(&self, write: Touch<'a>) -> Option<Touch<'a>> {
        self.beside(write).rfind(|it| it.is_read() && it.may_meet(write) && it.action.id < write.action.id)
    }

    fn race(&self, StaleRead { read, missed, write }: StaleRead<'a>) -> Decision<'a> {
        let mut steps = vec![read.action, missed.action, write.action];
        steps.extend(self.read_before(missed).map(|it| it.action));
        // Otherwise it would seem that the read should have seen the change.
        steps.extend(self.facts.commit_of(missed.action).filter(|_| missed.action.id < read.action.id));
        Decision { contested: Some(&missed.action.object), ..Decision::of(steps) }
    }

    fn lost_update(&self, stale @ StaleRead { read, missed, write }: StaleRead<'a>) -> Option<Decision<'a>> {
        let (theirs, own) = (missed.access, write.access);
        let is_same_row = write.may_meet(missed) && theirs.conditions == own.conditions;
        let is_update = matches!(theirs.operation, Operation::Overwrite | Operation::Change);
        if !(is_same_row && is_update && write.changes() && self.trail.is_wrong(write)) {
            return None;
        }
        self.facts.commit_of(write.action)?;
        let overwrites = own.operation == Operation::Overwrite && self.read_before(write)?.action.id == read.action.id;
        let remedy = match own.store {
            Store::Table if write.action.kind == Kind::File => SQLITE_REMEDY,
            Store::Table => "Lock the row before you read it, or let one UPDATE compute only what changes",
            Store::Key if overwrites => "Change the key with one command or script, or WATCH it before you read it",
            Store::File if overwrites => "Hold one lock from the read to the end of the write",
            _ => return None,
        };
        let mut name = format!("lost update of {}", own.object);
        if own.store == Store::Table {
            let has = |cells: &[Cell], column: &str| cells.iter().any(|cell| cell.0 == column);
            let was_read = |column: &str| has(&read.action.meaning.row, column) || read.action.text.contains(column);
            // The statements of SQLite are not seen, so there the old value has to come back.
            let is_lost = |cell: &&Cell| match write.action.kind {
                Kind::File => theirs.replaced.contains(cell),
                _ => overwrites && has(&theirs.replaced, &cell.0) && was_read(&cell.0),
            };
            let (column, _) = own.written.iter().filter(is_lost).find(|cell| self.column_differs(write, &cell.0))?;
            name.extend([".", column]);
        }
        Some(self.race(stale).named(&name, remedy))
    }

    /// SQLite writes nothing if a row has the new value already, so the second write of a copy is not seen.
    fn lost_copy(&self, missed: Touch<'a>) -> Option<Decision<'a>> {
        let (table, differing) = (&missed.access.object, &self.facts.past.detail.differing);
        let stays = |(column, value): &&Cell| {
            differing.iter().any(|it| names(it.object.as_ref(), missed) && (&it.field, &it.value) == (column, value))
        };
        let is_update = missed.action.kind == Kind::File && !missed.access.replaced.is_empty();
        let (column, _) = missed.access.written.iter().find(stays).filter(|_| is_update)?;
        let confirmed = |it: Touch<'_>| {
            self.facts.requests.get(&it.action.request?).filter(|request| request.outcome.starts_with(['2', '3']))
        };
        let winner = confirmed(missed)?;
        let is_of_copy = |it| confirmed(it).is_some_and(|copy| copy.step != winner.step && copy.asked == winner.asked);
        let mut reads = self.all().filter(|it| it.is_read() && it.may_meet(missed) && it.action.id < missed.action.id);
        let read = reads.rfind(|it| is_of_copy(*it))?;
        let changes_it = |it: Touch<'_>| it.may_meet(missed) && it.access.written.iter().any(|cell| cell.0 == *column);
        let steps = vec![read.action, self.read_before(missed)?.action, missed.action];
        let name = format!("lost update of {table}.{column}, which two copies have read and only one has changed");
        (!self.beside(read).any(changes_it)).then(|| Decision::of(steps).named(&name, SQLITE_REMEDY))
    }

    fn check_then_insert(&self, stale @ StaleRead { read, missed, write }: StaleRead<'a>) -> Option<Decision<'a>> {
        let table = &read.access.object;
        let inserts = |it: Touch<'_>| it.access.operation == Operation::Insert && it.access.object == *table;
        if !(read.access.store == Store::Table && inserts(missed) && inserts(write)) {
            return None;
        }
        self.read_before(missed)?;
        let has = |it: Touch<'_>, value: &str| it.access.written.iter().any(|cell| cell.1 == value);
        let is_check = if read.action.kind == Kind::File {
            missed.access.written.iter().any(|cell| write.access.written.contains(cell))
        } else {
            (read.action.meaning.is_empty || read.action.meaning.row.len() == 1)
                && read.access.conditions.iter().any(|(_, value)| has(missed, value) && has(write, value))
        };
        let remedy = if self.facts.has_failed(write.action) {
            "Insert without the check, and treat a conflict as a row that exists"
        } else if self.is_surplus(write) {
            "Add a unique constraint and handle its conflict, or hold a lock over both steps"
        } else {
            return None;
        };
        is_check.then(|| self.race(stale).named(&format!("check then insert in {table}"), remedy))
    }

    fn call_without_key(&self, stale: &[StaleRead<'a>]) -> Option<Decision<'a>> {
        let is_taken =
            |it: &Touch<'_>| it.changes() && it.action.kind == Kind::Call && !self.facts.has_failed(it.action);
        let lacks_key = |it: &Touch<'_>| matches!(it.access.operation, Operation::CallWithoutKey(_));
        let calls: Vec<_> = self.all().filter(|it| lacks_key(it) && is_taken(it) && self.is_surplus(*it)).collect();
        let (first, again) = calls.iter().enumerate().find_map(|(n, first)| {
            calls[n + 1..].iter().find(|it| it.access == first.access).map(|again| (first, again))
        })?;
        let mut decision = stale.first().map(|it| self.race(*it)).unwrap_or_default();
        for call in [*first, *again] {
            let check = self.beside(call).rfind(|it| it.is_read() && it.action.id < call.action.id);
            decision.steps.extend(check.iter().chain([&call]).map(|it| it.action));
        }
        Some(decision.named("a call without an idempotency key", "Send a key that is the same for each attempt"))
    }

    fn several_commits(&self, stop: &'a Action) -> Option<Decision<'a>> {
        let is_whole = |it: &Touch<'_>| match it.access.store {
            Store::File => it.action.text.starts_with("renames"),
            store => store != Store::Provider,
        };
        let mut writes: Vec<_> =
            self.all().filter(|it| it.changes() && self.trail.is_wrong(*it) && is_whole(it)).collect();
        writes.retain(|it| {
            it.action.kind == Kind::Undone || self.facts.commit_of(it.action).is_some() || it.action.id < stop.id
        });
        let (kept, lost): (Vec<_>, Vec<_>) =
            writes.into_iter().partition(|it| self.facts.commit_of(it.action).is_some());
        for done in kept.iter().rev().filter(|it| it.action.id < stop.id) {
            let is_rest = |it: &&Touch<'_>| {
                let is_own = it.action.kind == Kind::Undone || is_same_work(it.action, done.action);
                // A later change of the same row is a further state, such as that of a job which was claimed before.
                let is_other_data = it.shares_store(*done) && !it.may_meet(*done);
                is_own && is_other_data && it.action.host == done.action.host && it.action.id > done.action.id
            };
            if let Some(rest) = lost.iter().find(is_rest) {
                let remedy = match done.access.store {
                    Store::File => "Keep what belongs together in one file, and replace it with one rename",
                    _ => "Make these changes in one transaction",
                };
                return Some(Decision::of(vec![done.action, stop, rest.action]).named("several commits", remedy));
            }
        }
        None
    }

    fn job_before_commit(&self) -> Option<Decision<'a>> {
        for write in self.all().filter(|it| it.access.store == Store::Table && it.changes()) {
            let commit = self.facts.commit_of(write.action);
            let is_early = |it: &Touch<'_>| commit.is_none_or(|commit| self.facts.done_at(it.action) < commit.id);
            let queues = |it: &Touch<'_>| (it.access.store, it.access.operation) == (Store::Key, Operation::Change);
            for job in self.beside(write).filter(|it| queues(it) && is_early(it)) {
                let is_of_worker =
                    |it: &Touch<'_>| self.is_of_worker(it.action) && !is_same_work(it.action, job.action);
                let mut later =
                    self.all().filter(|it| is_of_worker(it) && self.facts.done_at(it.action) > job.action.id);
                let Some(taken) = later.find(|it| it.may_meet(job) && !it.action.meaning.is_empty) else { continue };
                let row = || write.rows().iter().chain(&write.action.meaning.row);
                let wants_row = |it: &Touch<'_>| {
                    let is_missing = it.action.meaning.is_empty && write.access.operation == Operation::Insert;
                    let reads_table = it.action.kind == Kind::File && it.is_read() && !it.access.object.is_empty();
                    is_missing || reads_table || row().any(|cell| it.access.conditions.contains(cell))
                };
                let misses = |it: &Touch<'_>| it.may_meet(write) && is_early(it) && wants_row(it);
                if let Some(read) = later.find(|it| it.action.host == taken.action.host && misses(it)) {
                    let steps = [write.action, job.action, read.action].into_iter().chain(commit).collect();
                    let remedy = "Queue the job after the commit, or store it in the same transaction";
                    return Some(Decision::of(steps).named("a job before its commit", remedy));
                }
            }
        }
        None
    }

    /// Whether it serves no request of HTTP.
    fn is_of_worker(&self, action: &Action) -> bool {
        action.kind != Kind::Undone
            && !action.cause.and_then(|id| self.facts.past.detail.action(id)).is_some_and(Action::is_http)
    }

    /// Where no rows were compared, any column of what is wrong counts.
    fn column_differs(&self, touch: Touch<'_>, column: &str) -> bool {
        let mut own = self.facts.past.detail.differing.iter().filter(|it| names(it.object.as_ref(), touch)).peekable();
        own.peek().is_none() || own.any(|it| it.field.eq_ignore_ascii_case(column))
    }

    fn is_surplus(&self, touch: Touch<'_>) -> bool {
        self.facts.past.detail.differing.iter().any(|it| it.is_surplus && names(it.object.as_ref(), touch))
    }
}

fn names(object: Option<&(Store, String)>, Touch { access, .. }: Touch<'_>) -> bool {
    object.is_some_and(|(store, name)| *store == access.store && *name == access.object)
}
