//! Follows the wrong value to all that have read and written it, on any host.
//!
//! **What is wrong.** In a trial, those are the tables and providers that differ from calm runs. If no table differs, and outside
//! of trials, they are what was read for the responses that the violation rests on.
//!
//! **Who else is told.** In a trial: workers, callbacks and retries that use what is wrong, or rows of the told requests.
//! Other runs are long, so there only changes count: those that name the wrong value, or else those that no request has caused.

use std::collections::BTreeSet;

use dacapo_picture::detail::{
    Action, Kind, Request,
    meaning::{Access, Cell, Operation, Store, Transaction},
    values,
};

use super::Facts;

/// Steps of others that are considered in a trial, and that are told elsewhere.
const OTHERS_MAX: usize = 40;
const SUSPECTS_MAX: usize = 3;

/// One access of an action.
#[derive(Clone, Copy)]
pub(super) struct ActionAccess<'a> {
    pub(super) action: &'a Action,
    pub(super) access: &'a Access,
}

/// What is wrong, and who has used it besides the told requests.
#[derive(Default)]
pub(super) struct Trail<'a> {
    wrong: BTreeSet<(Store, &'a str)>,
    pub(super) others: Vec<&'a Action>,
}

pub(super) fn touches<'a>(actions: &[&'a Action]) -> Vec<ActionAccess<'a>> {
    let of_one =
        |&action: &&'a Action| action.meaning.accesses.iter().map(move |access| ActionAccess { action, access });
    actions.iter().filter(|action| !action.is_of_database).flat_map(of_one).collect()
}

/// Whether two actions are parts of one piece of work.
pub(super) fn is_same_work(one: &Action, other: &Action) -> bool {
    let is_same_thread = (one.process, one.thread) == (other.process, other.thread);
    (&one.host, one.request, one.cause) == (&other.host, other.request, other.cause)
        && (one.request.is_some() || is_same_thread)
}

/// Whether it is the request of HTTP that a client sends itself.
pub(super) fn is_own_request(action: &Action) -> bool {
    action.is_http() && action.cause.is_none()
}

/// Whether it has done this to a file.
pub(super) fn does_to_file(action: &Action, operation: Operation) -> bool {
    action.kind == Kind::File && !action.is_error && action.meaning.operation == operation
}

impl ActionAccess<'_> {
    pub(super) fn is(self, other: Self) -> bool {
        std::ptr::eq(self.access, other.access)
    }

    /// Whether its statement names the column, or its reply has it.
    pub(super) fn reads_column(self, column: &str) -> bool {
        let meaning = &self.action.meaning;
        meaning.row.iter().any(|cell| cell.0 == column) || meaning.content.contains(column)
    }

    pub(super) const fn is_before(self, other: Self) -> bool {
        self.action.id < other.action.id
    }

    pub(super) fn is_of_sqlite(self) -> bool {
        self.access.store == Store::Table && self.action.kind == Kind::File
    }

    pub(super) fn is_call(self) -> bool {
        self.access.store == Store::Provider
    }

    pub(super) fn is_read(self) -> bool {
        self.access.operation == Operation::Read
    }

    /// Whether it has changed something, at least within its transaction.
    pub(super) fn changes(self) -> bool {
        !(self.is_read() || self.action.meaning.is_empty || self.action.is_error)
    }

    /// Whether both use one server, one file of SQLite, or the files of one machine.
    pub(super) fn shares_store(self, other: Self) -> bool {
        let (one, two) = (self.action, other.action);
        let is_sqlite = self.access.store == Store::Table && one.peer.is_empty();
        (self.access.store, &one.peer, &one.machine) == (other.access.store, &two.peer, &two.machine)
            && (!is_sqlite || one.object == two.object)
    }

    /// Whether both may use the same row, key or file.
    pub(super) fn may_meet(self, other: Self) -> bool {
        let names = [&self.access.object, &other.access.object];
        let (own, others) = (self.rows(), other.rows());
        let is_common = |column: &String| own.iter().any(|cell| cell.0 == *column && others.contains(cell));
        let distinguishes = |(column, _): &Cell| others.iter().any(|cell| cell.0 == *column) && !is_common(column);
        self.shares_store(other)
            && (names[0] == names[1] || names.iter().any(|name| name.is_empty()))
            && !own.iter().any(distinguishes)
    }

    /// The cells by which its rows are known.
    pub(super) fn rows(&self) -> &[Cell] {
        if self.access.operation == Operation::Insert { &self.access.written } else { &self.access.conditions }
    }
}

impl<'a> Trail<'a> {
    /// `named` are steps of the requests that the violation rests on.
    pub(super) fn follow(facts: &Facts<'a, '_>, shown: &[&Request<'a>], named: &[u64]) -> Self {
        let mut trail = Self::default();
        if facts.is_trial {
            trail.find_differing(facts, shown);
            trail.others = trail.others_in_trial(facts, shown);
        } else {
            let named: Vec<&Request<'a>> = facts.requests.values().filter(|it| it.is_at(named)).collect();
            for used in named.iter().map(|request| touches(&request.actions)) {
                if used.iter().all(|touch| touch.is_read()) {
                    trail.blame(&used);
                }
            }
            trail.others = trail.suspects(facts, shown, &named);
        }
        trail
    }

    pub(super) fn is_wrong(&self, ActionAccess { access, .. }: ActionAccess<'_>) -> bool {
        let changes_all = access.object.is_empty() && access.operation != Operation::Read;
        let fits = |object: &str| object == access.object || object.is_empty() || changes_all;
        self.wrong.iter().any(|(store, object)| *store == access.store && fits(object))
    }

    fn blame(&mut self, touches: &[ActionAccess<'a>]) {
        self.wrong.extend(touches.iter().map(|it| (it.access.store, it.access.object.as_str())));
    }

    fn find_differing(&mut self, facts: &Facts<'a, '_>, shown: &[&Request<'a>]) {
        let all = &facts.past.detail.differing;
        self.wrong.extend(all.iter().filter_map(|it| it.object.as_ref()).map(|(store, name)| (*store, name.as_str())));
        if self.wrong.iter().any(|(store, _)| *store == Store::Table) {
            return;
        }
        let own: Vec<ActionAccess<'_>> = shown.iter().flat_map(|request| touches(&request.actions)).collect();
        for differing in all {
            let Some(request) = differing.request.and_then(|step| facts.requests.get(&step)) else { continue };
            let mut reads = touches(&request.actions);
            reads.retain(|touch| touch.is_read());
            let has_value = |touch: &ActionAccess<'_>| {
                values(&facts.reply(touch.action).unwrap_or(touch.action).meaning.content)
                    .any(|it| it == differing.value)
                    && own.iter().any(|it| !it.is_read() && it.may_meet(*touch))
            };
            if reads.iter().any(has_value) {
                reads.retain(has_value);
            }
            self.blame(&reads);
        }
    }

    fn others_in_trial(&self, facts: &Facts<'a, '_>, shown: &[&Request<'a>]) -> Vec<&'a Action> {
        let (Some(first), Some(last)) = (shown.first(), shown.last()) else { return Vec::new() };
        let next = facts.requests.range(last.step + 1..).next().map_or(u64::MAX, |(step, _)| *step);
        let is_late = facts.past.detail.differing.iter().any(|it| it.is_late);
        let own: Vec<ActionAccess<'_>> = shown.iter().flat_map(|request| touches(&request.actions)).collect();
        let (mut others, mut seen) = (Vec::new(), BTreeSet::new());
        for action in facts.past.detail.actions.iter().filter(|it| it.step >= first.step && !is_of(shown, it)) {
            let used = touches(&[action]);
            let is_relevant = if action.step < next {
                let is_error = action.kind == Kind::Log && action.is_error && !action.is_routine();
                is_error || used.iter().any(|it| self.is_wrong(*it) || it.is_call() || conflicts(*it, &own))
            } else {
                is_late && self.is_late_work(facts.request_of(action), first, &used)
            };
            // A poll that finds the same again says nothing new.
            let outcome = (&action.host, action.signature(), facts.reply(action).map(Action::signature));
            let is_news = used.iter().any(|it| it.changes() || it.is_call());
            if is_relevant && (seen.insert(outcome) || is_news) && others.len() < OTHERS_MAX {
                others.push(action);
            }
        }
        others.extend(woken_workers(facts, first.step, &own));
        others
    }

    /// Whether a retry of the tried request uses what is wrong, or background work changes it.
    fn is_late_work(&self, request: Option<&Request<'_>>, tried: &Request<'_>, used: &[ActionAccess<'_>]) -> bool {
        let mut wrong = used.iter().copied().filter(|it| self.is_wrong(*it));
        match request {
            Some(request) => request.asked == tried.asked && wrong.next().is_some(),
            None => wrong.any(ActionAccess::changes),
        }
    }

    fn suspects(&self, facts: &Facts<'a, '_>, shown: &[&Request<'a>], named: &[&Request<'a>]) -> Vec<&'a Action> {
        let (Some(first), Some(last)) = (named.first(), named.last()) else { return Vec::new() };
        let steps = first.step..=last.end.map_or(u64::MAX, |(step, _)| step);
        let between = facts.past.detail.actions.iter().filter(|it| steps.contains(&it.step) && !is_of(shown, it));
        let mut writes = touches(&between.collect::<Vec<_>>());
        writes.retain(|it| it.changes() && self.is_wrong(*it));
        // The first word of a request is its method.
        let asked = named.iter().flat_map(|request| values(&request.asked).skip(1));
        let wanted: BTreeSet<&str> = asked.filter(|value| facts.past.names(value)).collect();
        let names_value = |it: &ActionAccess<'_>| {
            let is_value = |word: &str| wanted.contains(word) && !it.access.object.contains(word);
            it.access.store != Store::File && values(&it.action.meaning.content).any(is_value)
        };
        let is_background = |it: &ActionAccess<'_>| it.action.request.is_none();
        let removes = |it: &ActionAccess<'_>| it.access.operation == Operation::Delete;
        writes.retain(|it| is_background(it) || (removes(it) && names_value(it)));
        if writes.iter().any(names_value) {
            // A sweeper need not name what it deletes.
            writes.retain(|it| names_value(it) || (removes(it) && it.access.conditions.is_empty()));
        }
        writes.sort_by_key(|it| (!names_value(it), !removes(it)));
        writes.iter().take(SUSPECTS_MAX).map(|it| it.action).collect()
    }
}

impl<'a> Facts<'a, '_> {
    /// The action with which a write has come to count, if it has.
    pub(super) fn commit_of(&self, write: &'a Action) -> Option<&'a Action> {
        let later = &self.past.detail.actions[self.past.detail.actions.partition_point(|it| it.id < write.id)..];
        let mut own = later.iter().filter(|it| it.kind == write.kind && it.connection == write.connection);
        let end = own.find(|it| it.meaning.transaction != Transaction::Open)?;
        let has_happened = write.kind != Kind::Undone && !self.has_failed(write);
        (has_happened && end.meaning.transaction == Transaction::Committed).then_some(end)
    }

    /// The place in the run at which an action was carried out. It may have waited for a lock.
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

fn conflicts(touch: ActionAccess<'_>, others: &[ActionAccess<'_>]) -> bool {
    others.iter().any(|other| other.may_meet(touch) && (other.changes() || touch.changes()))
}

/// A worker may have asked for its job long before the step at which the told requests begin.
fn woken_workers<'a>(facts: &Facts<'a, '_>, step: u64, own: &[ActionAccess<'_>]) -> Vec<&'a Action> {
    let mut calls = Vec::new();
    for call in facts.past.detail.actions.iter().take_while(|it| it.step < step) {
        let is_woken = !call.meaning.is_empty && matches!(facts.reply(call), Some(reply) if reply.step >= step);
        for touch in touches(&[call]) {
            if is_woken && own.iter().any(|own| own.may_meet(touch)) {
                calls.push(call);
            }
        }
    }
    calls
}

fn is_of(requests: &[&Request<'_>], action: &Action) -> bool {
    requests.iter().any(|request| Some(request.step) == action.request)
}
