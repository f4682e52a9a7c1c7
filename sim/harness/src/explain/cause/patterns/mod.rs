//! Finds the steps that decide, and names their pattern. A pattern is named only if all of its evidence is there:
//!
//! | pattern | evidence |
//! |---|---|
//! | deadlock | a database fails a statement with its code for that, and a request fails |
//! | a job before its commit | a job is queued, and its worker reads a row before the transaction that writes it commits |
//! | lost update | a value is read, another commits a change of it, and the reader overwrites that. This value is wrong |
//! | the same in SQLite | two confirmed copies read before one of them changes a value. It stays so, unlike when they come in turn |
//! | check then act | two read before one commits a change, and both go on: to a call or a row too many, or to two confirmations |
//! | check then insert | two look for a row, miss each other, and insert it. There is a row too many, or one insert fails |
//! | a lost race for a unique index | one commits to a table, its index refuses the other, and a request fails |
//! | a stuck job | background work commits a value, a host stops, and nobody changes the row again. This value is wrong |
//! | a call without an idempotency key | a provider takes the same call twice without a key, and that is one too many |
//! | several commits | a host stops after one commit of a request and before another to the same store. Both objects are wrong |
//!
//! Any other read that misses a change is marked as deciding, and gets no name. A race in bookkeeping, such as a rate limiter,
//! explains a difference elsewhere only if there is no other race.
//!
//! A request may read the same data twice, as in a middleware and in its handler. Their order does not say which read feeds the
//! write. So a read is blamed only if no other line has read what was changed. Otherwise all are told, and only the write is blamed.

mod call_without_key;
mod check_then_act;
mod check_then_insert;
mod deadlock;
mod job_before_commit;
mod lost_update;
mod several_commits;
mod stuck_job;
mod unique_index;

use dacapo_core::finding::{Line, LineKind, Role};
use dacapo_picture::detail::{
    Action, Kind,
    meaning::{Differing, Operation, Store},
};

use super::{
    Facts,
    trail::{ActionAccess, Trail, does_to_file, is_own_request, is_same_work, touches},
};

/// Accesses are compared in threes, so only so many are looked at. Those of what is wrong come first.
const TOUCHES_MAX: usize = 200;

/// Of several lines that may feed a write, so many are told.
const READS_MAX: usize = 3;

/// Looks for one pattern.
type Finder = for<'a> fn(&Evidence<'a, '_>) -> Option<Decision<'a>>;

/// The first that fits is named, so a stale read stands before its consequences.
/// Each decides by the meaning of actions, and never by their text.
const PATTERNS: [Finder; 11] = [
    deadlock::find,
    job_before_commit::find,
    lost_update::find,
    lost_update::find_of_copies,
    check_then_act::find_before_insert,
    check_then_insert::find,
    unique_index::find,
    check_then_act::find,
    call_without_key::find,
    stuck_job::find,
    several_commits::find,
];

/// The steps that decide.
#[derive(Default)]
pub(super) struct Decision<'a> {
    pub(super) steps: Vec<&'a Action>,
    /// The line that names their pattern and its remedy.
    pub(super) pattern: Option<Line>,
    /// Those of the steps whose code may have to change.
    pub(super) roles: Vec<(&'a Action, Role)>,
    /// What two have used at the same time.
    pub(super) contested: Option<&'a str>,
}

/// A read, a change by another that it has missed, and a later write of the reader.
#[derive(Clone, Copy)]
struct StaleRead<'a> {
    read: ActionAccess<'a>,
    missed: ActionAccess<'a>,
    write: ActionAccess<'a>,
}

struct Evidence<'a, 'f> {
    facts: &'f Facts<'a, 'f>,
    trail: &'f Trail<'a>,
    touches: Vec<ActionAccess<'a>>,
    stale: Vec<StaleRead<'a>>,
    /// The first stop of a host.
    stop: Option<&'a Action>,
}

/// `steps` are in the order of the run, and end with what was left undone.
pub(super) fn decide<'a>(facts: &Facts<'a, '_>, trail: &Trail<'a>, steps: &[&'a Action]) -> Decision<'a> {
    let mut touches = touches(steps);
    touches.sort_by_key(|it| !trail.is_wrong(*it));
    touches.truncate(TOUCHES_MAX);
    touches.sort_by_key(|it| it.action.id);
    let stop = steps.iter().copied().find(|it| it.kind == Kind::Stop);
    let mut evidence = Evidence { facts, trail, touches, stale: Vec::new(), stop };
    evidence.stale = evidence.stale_reads();
    // Outside of a trial, no calm run confirms a guessed request, or clears another who has changed the value.
    match PATTERNS.iter().find_map(|find| find(&evidence)) {
        Some(named) if facts.is_trial || (trail.others.is_empty() && !named.has_guess()) => named,
        _ => evidence.likeliest_race(),
    }
}

impl<'a> Decision<'a> {
    fn of(steps: Vec<&'a Action>) -> Self {
        Self { steps, ..Self::default() }
    }

    fn has_guess(&self) -> bool {
        self.steps.iter().any(|step| step.is_guess)
    }

    /// `mistake` begins the title of the finding.
    fn named(self, mistake: &str, name: &str, remedy: &str) -> Self {
        let mut line = LineKind::Pattern.line(format!("Pattern: {name}. {remedy}."));
        line.mistake = Some(mistake.to_owned());
        Self { pattern: Some(line), ..self }
    }

    /// A step has only the role that it is given last.
    fn blaming(mut self, step: &'a Action, role: Role) -> Self {
        self.roles.retain(|(other, _)| other.id != step.id);
        self.roles.push((step, role));
        self
    }
}

impl<'a> Evidence<'a, '_> {
    fn all(&self) -> impl DoubleEndedIterator<Item = ActionAccess<'a>> {
        self.touches.iter().copied()
    }

    /// The accesses of the same piece of work.
    fn beside(&self, touch: ActionAccess<'a>) -> impl DoubleEndedIterator<Item = ActionAccess<'a>> {
        self.all().filter(move |it| it.action.kind != Kind::Undone && is_same_work(it.action, touch.action))
    }

    /// All reads that may use the same data.
    fn reads_of(&self, write: ActionAccess<'a>) -> impl DoubleEndedIterator<Item = ActionAccess<'a>> {
        self.all().filter(move |it| it.is_read() && it.may_meet(write))
    }

    /// The likeliest first.
    fn stale_reads(&self) -> Vec<StaleRead<'a>> {
        let mut all = Vec::new();
        for missed in self.all().filter(|it| it.changes() && it.access.store != Store::Provider) {
            let Some(commit) = self.facts.commit_of(missed.action) else { continue };
            for read in self.reads_of(missed) {
                if is_same_work(read.action, missed.action) || self.facts.done_at(read.action) >= commit.id {
                    continue;
                }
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
    fn is_bookkeeping(&self, touch: ActionAccess<'_>) -> bool {
        let (state, table) = (&self.facts.state_tables, &touch.access.object);
        let is_known = touch.access.store == Store::Table && !table.is_empty() && !state.is_empty();
        is_known && !state.contains(table) && !self.trail.is_wrong(touch)
    }

    /// The last read of the same data that has led to a write.
    fn read_before(&self, write: ActionAccess<'a>) -> Option<ActionAccess<'a>> {
        self.beside(write).rfind(|it| it.is_read() && it.may_meet(write) && it.is_before(write))
    }

    /// All reads that have missed the same change before the same write.
    fn alternatives(&self, stale: StaleRead<'a>) -> impl Iterator<Item = StaleRead<'a>> {
        self.stale.iter().copied().filter(move |it| it.missed.is(stale.missed) && it.write.is(stale.write))
    }

    /// One read for each line that may feed the write. `fits` says which reads the pattern allows.
    fn feeding_reads(&self, stale: StaleRead<'a>, fits: impl Fn(StaleRead<'a>) -> bool) -> Vec<&'a Action> {
        let mut reads = vec![stale.read];
        reads.extend(self.alternatives(stale).filter(|it| fits(*it)).map(|it| it.read));
        prefer(&mut reads, |read| !read.access.object.is_empty());
        prefer(&mut reads, |read| !does_to_file(read.action, Operation::Open));
        prefer(&mut reads, |read| stale.missed.access.replaced.iter().any(|(column, _)| read.reads_column(column)));
        let mut by_line: Vec<&Action> = Vec::new();
        for ActionAccess { action, .. } in reads {
            if by_line.len() < READS_MAX && by_line.iter().all(|other| other.source != action.source) {
                by_line.push(action);
            }
        }
        by_line
    }

    fn race(&self, stale: StaleRead<'a>, fits: impl Fn(StaleRead<'a>) -> bool) -> Decision<'a> {
        let (StaleRead { missed, write, .. }, reads) = (stale, self.feeding_reads(stale, fits));
        let mut steps = [&reads[..], &[missed.action, write.action]].concat();
        steps.extend(self.read_before(missed).map(|it| it.action));
        // Otherwise it would seem that the read should have seen the change.
        if reads.iter().any(|read| missed.action.id < read.id) {
            steps.extend(self.facts.commit_of(missed.action));
        }
        let mut roles = vec![(write.action, Role::StaleWrite)];
        if let [read] = reads[..] {
            roles.insert(0, (read, Role::StaleRead));
        }
        Decision { contested: Some(&missed.action.object), roles, ..Decision::of(steps) }
    }

    fn likeliest_race(&self) -> Decision<'a> {
        self.stale.first().map(|stale| self.race(*stale, |_| true)).unwrap_or_default()
    }

    /// How its table or provider differs from calm runs.
    fn differences(&self, ActionAccess { access, .. }: ActionAccess<'_>) -> Vec<&'a Differing> {
        let object = Some((access.store, access.object.clone()));
        self.facts.past.detail.differing.iter().filter(|it| it.object == object).collect()
    }

    /// Whether its database has replied with one of these codes.
    fn has_failed_with(&self, touch: ActionAccess<'_>, codes: &[&str]) -> bool {
        let error = self.facts.reply(touch.action).filter(|reply| reply.is_error);
        error.is_some_and(|error| codes.iter().any(|code| error.meaning.content.contains(&format!(" {code}: "))))
    }

    /// A told request that has got a 5xx.
    fn failed_request(&self) -> Option<&'a Action> {
        let requests = self.all().filter_map(|it| self.facts.requests.get(&it.action.request?));
        let mut sent = requests.flat_map(|request| request.actions.iter().copied()).filter(|it| is_own_request(it));
        sent.find(|it| self.facts.has_failed(it))
    }

    fn is_surplus(&self, touch: ActionAccess<'_>) -> bool {
        self.differences(touch).iter().any(|it| it.is_surplus)
    }
}

/// Keeps the reads that have some evidence, unless none has it.
fn prefer<'a>(reads: &mut Vec<ActionAccess<'a>>, has_evidence: impl Fn(&ActionAccess<'a>) -> bool) {
    if reads.iter().any(&has_evidence) {
        reads.retain(has_evidence);
    }
}
