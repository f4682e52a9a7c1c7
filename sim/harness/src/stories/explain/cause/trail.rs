//! Finds the data that is wrong in a run, and the actions on any host that have read or written it.
//!
//! **Wrong data.** In a trial, the wrong data is in the tables and providers that differ from the baseline. If no table
//! differs, and outside of trials, it is the data that was read for the responses on which the violation is based.
//!
//! **Other actions in the story.** A trial shows the workers, callbacks and retries that use wrong data, or rows of the shown
//! requests. Other runs are long, so they show only writes: those that mention the wrong value, or else those of no request.

use std::collections::BTreeSet;

use dacapo_picture::detail::{
    Action, Kind, Request,
    meaning::{Access, Cell, Operation, Store, Transaction},
    values,
};

use super::Facts;

/// At most this many actions outside the shown requests are collected in a trial.
const OTHERS_MAX: usize = 40;
/// At most this many such actions are shown outside of trials.
const SUSPECTS_MAX: usize = 3;

/// An access to a table, key, file or provider, with the action that made it.
#[derive(Clone, Copy)]
pub(super) struct ActionAccess<'a> {
    pub(super) action: &'a Action,
    pub(super) access: &'a Access,
}

/// The wrong data, and the actions outside the shown requests that have used it.
#[derive(Default)]
pub(super) struct Trail<'a> {
    /// The store and the name of each object, such as a table, that holds wrong data.
    wrong: BTreeSet<(Store, &'a str)>,
    pub(super) others: Vec<&'a Action>,
}

pub(super) fn accesses_of<'a>(actions: &[&'a Action]) -> Vec<ActionAccess<'a>> {
    let with_accesses =
        |&action: &&'a Action| action.meaning.accesses.iter().map(move |access| ActionAccess { action, access });
    actions.iter().filter(|action| !action.is_of_database).flat_map(with_accesses).collect()
}

/// Whether two actions belong to the same unit of work: one host, request and cause, and without a request also one thread.
pub(super) fn is_same_work(one: &Action, other: &Action) -> bool {
    let is_same_thread = (one.process, one.thread) == (other.process, other.thread);
    (&one.host, one.request, one.cause) == (&other.host, other.request, other.cause)
        && (one.request.is_some() || is_same_thread)
}

/// Whether the action is an HTTP request that a client sent itself, rather than one caused by another call.
pub(super) fn is_client_request(action: &Action) -> bool {
    action.is_http() && action.cause.is_none()
}

/// Whether the action successfully performed this operation on a file.
pub(super) fn did_file_op(action: &Action, operation: Operation) -> bool {
    action.kind == Kind::File && !action.is_error && action.meaning.operation == operation
}

impl ActionAccess<'_> {
    pub(super) fn is(self, other: Self) -> bool {
        std::ptr::eq(self.access, other.access)
    }

    /// Whether the statement mentions the column, or its result row contains it.
    pub(super) fn reads_column(self, column: &str) -> bool {
        let meaning = &self.action.meaning;
        meaning.row.iter().any(|cell| cell.0 == column) || meaning.content.contains(column)
    }

    pub(super) const fn is_before(self, other: Self) -> bool {
        self.action.id < other.action.id
    }

    pub(super) fn is_sqlite(self) -> bool {
        self.access.store == Store::Table && self.action.kind == Kind::File
    }

    pub(super) fn is_call(self) -> bool {
        self.access.store == Store::Provider
    }

    pub(super) fn is_read(self) -> bool {
        self.access.operation == Operation::Read
    }

    /// Whether the access changed something, at least within its transaction.
    pub(super) fn changes(self) -> bool {
        !(self.is_read() || self.action.meaning.is_empty || self.action.is_error)
    }

    /// Whether both accesses use the same server, the same SQLite file, or the files of the same machine.
    pub(super) fn shares_store(self, other: Self) -> bool {
        let (one, two) = (self.action, other.action);
        let is_sqlite = self.access.store == Store::Table && one.peer.is_empty();
        (self.access.store, &one.peer, &one.machine) == (other.access.store, &two.peer, &two.machine)
            && (!is_sqlite || one.object == two.object)
    }

    /// Whether both accesses may use the same row, key or file. An empty object name matches any object.
    pub(super) fn overlaps(self, other: Self) -> bool {
        let names = [&self.access.object, &other.access.object];
        let (own, others) = (self.rows(), other.rows());
        let is_common = |column: &String| own.iter().any(|cell| cell.0 == *column && others.contains(cell));
        // A column rules out an overlap if both accesses have values for it, and share none of them.
        let distinguishes = |(column, _): &Cell| others.iter().any(|cell| cell.0 == *column) && !is_common(column);
        self.shares_store(other)
            && (names[0] == names[1] || names.iter().any(|name| name.is_empty()))
            && !own.iter().any(distinguishes)
    }

    /// The columns and values that identify the accessed rows.
    pub(super) fn rows(&self) -> &[Cell] {
        if self.access.operation == Operation::Insert { &self.access.written } else { &self.access.conditions }
    }
}

impl<'a> Trail<'a> {
    /// `named` are steps of the requests on which the violation is based.
    pub(super) fn follow(facts: &Facts<'a, '_>, shown: &[&Request<'a>], named: &[u64]) -> Self {
        let mut trail = Self::default();
        if facts.is_trial {
            trail.mark_differences(facts, shown);
            trail.others = trail.others_in_trial(facts, shown);
        } else {
            let involved: Vec<&Request<'a>> = facts.requests.values().filter(|it| it.is_at(named)).collect();
            for used in involved.iter().map(|request| accesses_of(&request.actions)) {
                if used.iter().all(|access| access.is_read()) {
                    trail.mark_wrong(&used);
                }
            }
            trail.others = trail.suspects(facts, shown, &involved);
        }
        trail
    }

    pub(super) fn is_wrong(&self, ActionAccess { access, .. }: ActionAccess<'_>) -> bool {
        // An empty name stands for any object of the store.
        let changes_all = access.object.is_empty() && access.operation != Operation::Read;
        let fits = |object: &str| object == access.object || object.is_empty() || changes_all;
        self.wrong.iter().any(|(store, object)| *store == access.store && fits(object))
    }

    fn mark_wrong(&mut self, accesses: &[ActionAccess<'a>]) {
        self.wrong.extend(accesses.iter().map(|it| (it.access.store, it.access.object.as_str())));
    }

    fn mark_differences(&mut self, facts: &Facts<'a, '_>, shown: &[&Request<'a>]) {
        let all = &facts.past.detail.differing;
        self.wrong.extend(all.iter().filter_map(|it| it.object.as_ref()).map(|(store, name)| (*store, name.as_str())));
        if self.wrong.iter().any(|(store, _)| *store == Store::Table) {
            return;
        }
        // No table differs, so mark what the differing responses have read. Prefer reads that returned the differing value.
        let own: Vec<ActionAccess<'_>> = shown.iter().flat_map(|request| accesses_of(&request.actions)).collect();
        for differing in all {
            let Some(request) = differing.request.and_then(|step| facts.requests.get(&step)) else { continue };
            let mut reads = accesses_of(&request.actions);
            reads.retain(|touch| touch.is_read());
            let has_value = |read: &ActionAccess<'_>| {
                let result = &facts.reply(read.action).unwrap_or(read.action).meaning.content;
                let is_written_by_shown = || own.iter().any(|it| !it.is_read() && it.overlaps(*read));
                values(result).any(|it| it == differing.value) && is_written_by_shown()
            };
            if reads.iter().any(has_value) {
                reads.retain(has_value);
            }
            self.mark_wrong(&reads);
        }
    }

    /// The actions outside the shown requests that are relevant to the story of a trial.
    fn others_in_trial(&self, facts: &Facts<'a, '_>, shown: &[&Request<'a>]) -> Vec<&'a Action> {
        let (Some(first), Some(last)) = (shown.first(), shown.last()) else { return Vec::new() };
        let next_step = facts.requests.range(last.step + 1..).next().map_or(u64::MAX, |(step, _)| *step);
        // A late difference may stem from a retry or a later request, so actions from `next_step` on can matter too.
        let is_late = facts.past.detail.differing.iter().any(|it| it.is_late);
        let own: Vec<ActionAccess<'_>> = shown.iter().flat_map(|request| accesses_of(&request.actions)).collect();
        let (mut others, mut seen) = (Vec::new(), BTreeSet::new());
        for action in facts.past.detail.actions.iter().filter(|it| it.step >= first.step && !belongs_to(shown, it)) {
            let used = accesses_of(&[action]);
            let is_relevant = if action.step < next_step {
                let is_error = action.kind == Kind::Log && action.is_error && !action.is_routine();
                is_error || used.iter().any(|it| self.is_wrong(*it) || it.is_call() || conflicts(*it, &own))
            } else {
                is_late && self.is_late_work(facts.request_of(action), first, &used)
            };
            // A poll that gets the same result again is left out.
            let outcome = (&action.host, action.signature(), facts.reply(action).map(Action::signature));
            let has_effect = used.iter().any(|it| it.changes() || it.is_call());
            if is_relevant && (seen.insert(outcome) || has_effect) && others.len() < OTHERS_MAX {
                others.push(action);
            }
        }
        others.extend(woken_workers(facts, first.step, &own));
        others
    }

    /// Whether these accesses are by a retry of `tried` that uses wrong data, or by background work that changes such data.
    fn is_late_work(&self, request: Option<&Request<'_>>, tried: &Request<'_>, used: &[ActionAccess<'_>]) -> bool {
        let mut wrong = used.iter().copied().filter(|it| self.is_wrong(*it));
        match request {
            Some(request) => request.asked == tried.asked && wrong.next().is_some(),
            None => wrong.any(ActionAccess::changes),
        }
    }

    /// Outside of trials: the writes that most likely made the data wrong, from the first to the last `involved` request.
    fn suspects(&self, facts: &Facts<'a, '_>, shown: &[&Request<'a>], involved: &[&Request<'a>]) -> Vec<&'a Action> {
        let (Some(first), Some(last)) = (involved.first(), involved.last()) else { return Vec::new() };
        let steps = first.step..=last.end.map_or(u64::MAX, |(step, _)| step);
        let between = facts.past.detail.actions.iter().filter(|it| steps.contains(&it.step) && !belongs_to(shown, it));
        let mut writes = accesses_of(&between.collect::<Vec<_>>());
        writes.retain(|it| it.changes() && self.is_wrong(*it));
        // The values that the requests contain and the violation's message mentions. A request's first word is its method.
        let asked = involved.iter().flat_map(|request| values(&request.asked).skip(1));
        let wanted: BTreeSet<&str> = asked.filter(|value| facts.past.names(value)).collect();
        let names_value = |it: &ActionAccess<'_>| {
            let is_value = |word: &str| wanted.contains(word) && !it.access.object.contains(word);
            it.access.store != Store::File && values(&it.action.meaning.content).any(is_value)
        };
        let is_background = |it: &ActionAccess<'_>| it.action.request.is_none();
        let removes = |it: &ActionAccess<'_>| it.access.operation == Operation::Delete;
        writes.retain(|it| is_background(it) || (removes(it) && names_value(it)));
        if writes.iter().any(names_value) {
            // A cleanup job may delete rows without mentioning them.
            writes.retain(|it| names_value(it) || (removes(it) && it.access.conditions.is_empty()));
        }
        writes.sort_by_key(|it| (!names_value(it), !removes(it)));
        writes.iter().take(SUSPECTS_MAX).map(|it| it.action).collect()
    }
}

impl<'a> Facts<'a, '_> {
    /// The action that committed a write, or `None` if the write was never committed.
    pub(super) fn commit_of(&self, write: &'a Action) -> Option<&'a Action> {
        let later = &self.past.detail.actions[self.past.detail.actions.partition_point(|it| it.id < write.id)..];
        let mut own = later.iter().filter(|it| it.kind == write.kind && it.connection == write.connection);
        let end = own.find(|it| it.meaning.transaction != Transaction::Open)?;
        let has_happened = write.kind != Kind::Undone && !self.has_failed(write);
        (has_happened && end.meaning.transaction == Transaction::Committed).then_some(end)
    }

    /// The action id at which an action completed: that of its reply, if any, since it may have waited for a lock.
    pub(super) fn done_at(&self, action: &Action) -> u64 {
        self.reply(action).map_or(action.id, |reply| reply.id)
    }

    pub(super) fn request_of(&self, action: &Action) -> Option<&Request<'a>> {
        self.requests.get(&action.request?)
    }

    pub(super) fn serves_http(&self, action: &Action) -> bool {
        action.cause.and_then(|id| self.past.detail.action(id)).is_some_and(Action::is_http)
    }

    pub(super) fn has_failed(&self, action: &Action) -> bool {
        action.is_error || self.reply(action).is_some_and(|reply| reply.is_error)
    }
}

fn conflicts(access: ActionAccess<'_>, others: &[ActionAccess<'_>]) -> bool {
    others.iter().any(|other| other.overlaps(access) && (other.changes() || access.changes()))
}

/// The calls before `step` that got data only later, and overlap with `own`. A worker may ask for its job long in advance.
fn woken_workers<'a>(facts: &Facts<'a, '_>, step: u64, own: &[ActionAccess<'_>]) -> Vec<&'a Action> {
    let mut calls = Vec::new();
    for call in facts.past.detail.actions.iter().take_while(|it| it.step < step) {
        let is_woken = !call.meaning.is_empty && matches!(facts.reply(call), Some(reply) if reply.step >= step);
        for touch in accesses_of(&[call]) {
            if is_woken && own.iter().any(|own| own.overlaps(touch)) {
                calls.push(call);
            }
        }
    }
    calls
}

fn belongs_to(requests: &[&Request<'_>], action: &Action) -> bool {
    requests.iter().any(|request| Some(request.step) == action.request)
}
