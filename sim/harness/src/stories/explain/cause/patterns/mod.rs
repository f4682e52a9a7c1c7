//! Finds the steps that caused a violation, and names the bug pattern. A pattern is named only if all its evidence is present:
//!
//! | pattern | evidence |
//! |---|---|
//! | deadlock | a database fails a statement with its code for that, and a request fails |
//! | a job before its commit | a job is queued, and its worker reads a row before the transaction that writes it commits |
//! | lost update | a request reads a value, another commits a change to it, and the first overwrites that. The value is wrong |
//! | lost update in SQLite | two equal, confirmed requests read before one changes a value. In sequence, they leave another value |
//! | check then act | two requests read before one commits, and both continue: to an extra call or row, or to two confirmations |
//! | check then insert | two requests look for a row, find none, and insert it. There is an extra row, or one insert fails |
//! | a lost race for a unique index | one request commits to a table, whose index refuses another, and a request fails |
//! | a stuck job | background work commits a value, a host stops, and nobody changes the row again. This value is wrong |
//! | a call without an idempotency key | a provider accepts the same call twice without a key, which is once too often |
//! | several commits | a host stops after one commit of a request and before another to the same store. Both objects are wrong |
//!
//! Any other read that misses a change is marked as decisive, without a pattern. A race in bookkeeping, such as a rate limiter,
//! explains a difference elsewhere only if there is no other race.
//!
//! A request may read the same data twice, as in a middleware and in its handler. Their order does not say which read feeds the
//! write. So a read is blamed only if no other line has read the changed data. Otherwise all are shown, and the write is blamed.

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
    trail::{ActionAccess, Trail, accesses_of, did_file_op, is_client_request, is_same_work},
};

/// Accesses are compared in triples, so at most this many are examined. Accesses to wrong data have priority.
const ACCESSES_MAX: usize = 200;

/// If reads at several source lines may feed a write, at most this many are shown.
const READS_MAX: usize = 3;

/// Looks for one pattern.
type Finder = for<'a> fn(&Evidence<'a, '_>) -> Option<Decision<'a>>;

/// The first pattern that matches is reported, so a stale read is listed before its consequences.
/// Each finder uses the `meaning` of actions, and never their text.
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

/// The steps that caused the violation.
#[derive(Default)]
pub(super) struct Decision<'a> {
    pub(super) steps: Vec<&'a Action>,
    /// The line that names their pattern and its remedy.
    pub(super) pattern: Option<Line>,
    /// The steps whose code may have to change, each with its role in the bug.
    pub(super) roles: Vec<(&'a Action, Role)>,
    /// The object, such as a table, that two requests used concurrently.
    pub(super) contested: Option<&'a str>,
}

/// A read, a change by another that it has missed, and a later write of the reader.
#[derive(Clone, Copy)]
struct StaleRead<'a> {
    read: ActionAccess<'a>,
    missed: ActionAccess<'a>,
    write: ActionAccess<'a>,
}

/// The input of the pattern finders.
struct Evidence<'a, 'f> {
    facts: &'f Facts<'a, 'f>,
    trail: &'f Trail<'a>,
    accesses: Vec<ActionAccess<'a>>,
    stale: Vec<StaleRead<'a>>,
    /// The first stop of a host.
    stop: Option<&'a Action>,
}

/// Finds the decisive ones among `steps`, which are in the order of the run and end with the actions that were left undone.
pub(super) fn decide<'a>(facts: &Facts<'a, '_>, trail: &Trail<'a>, steps: &[&'a Action]) -> Decision<'a> {
    let mut accesses = accesses_of(steps);
    accesses.sort_by_key(|it| !trail.is_wrong(*it));
    accesses.truncate(ACCESSES_MAX);
    accesses.sort_by_key(|it| it.action.id);
    let stop = steps.iter().copied().find(|it| it.kind == Kind::Stop);
    let mut evidence = Evidence { facts, trail, accesses, stale: Vec::new(), stop };
    evidence.stale = evidence.find_stale_reads();
    // Outside of a trial, no baseline confirms an action's guessed request, or rules out another writer of the value.
    match PATTERNS.iter().find_map(|find| find(&evidence)) {
        Some(named) if facts.is_trial || (trail.others.is_empty() && !named.has_guess()) => named,
        _ => evidence.likeliest_race(),
    }
}

impl<'a> Decision<'a> {
    fn new(steps: Vec<&'a Action>) -> Self {
        Self { steps, ..Self::default() }
    }

    fn has_guess(&self) -> bool {
        self.steps.iter().any(|step| step.is_guess)
    }

    /// Adds the line that names the pattern. The title of the finding begins with `mistake`.
    fn named(self, mistake: &str, name: &str, remedy: &str) -> Self {
        let mut line = LineKind::Pattern.line(format!("Pattern: {name}. {remedy}."));
        line.mistake = Some(mistake.to_owned());
        Self { pattern: Some(line), ..self }
    }

    /// Gives a step a role, which replaces any earlier role of that step.
    fn blaming(mut self, step: &'a Action, role: Role) -> Self {
        self.roles.retain(|(other, _)| other.id != step.id);
        self.roles.push((step, role));
        self
    }
}

impl<'a> Evidence<'a, '_> {
    fn all(&self) -> impl DoubleEndedIterator<Item = ActionAccess<'a>> {
        self.accesses.iter().copied()
    }

    /// The accesses in the same unit of work as `access`: by one host, for one request and one message.
    fn work_of(&self, access: ActionAccess<'a>) -> impl DoubleEndedIterator<Item = ActionAccess<'a>> {
        self.all().filter(move |it| it.action.kind != Kind::Undone && is_same_work(it.action, access.action))
    }

    /// All reads that may use the same data.
    fn reads_of(&self, write: ActionAccess<'a>) -> impl DoubleEndedIterator<Item = ActionAccess<'a>> {
        self.all().filter(move |it| it.is_read() && it.overlaps(write))
    }

    /// Finds all stale reads, with the most likely cause first.
    fn find_stale_reads(&self) -> Vec<StaleRead<'a>> {
        let mut all = Vec::new();
        for missed in self.all().filter(|it| it.changes() && it.access.store != Store::Provider) {
            let Some(commit) = self.facts.commit_of(missed.action) else { continue };
            for read in self.reads_of(missed) {
                if is_same_work(read.action, missed.action) || self.facts.done_at(read.action) >= commit.id {
                    continue;
                }
                let after = read.action.id.max(missed.action.id);
                let writes = self.work_of(read).filter(|it| !it.is_read() && it.action.id > after);
                all.extend(writes.map(|write| StaleRead { read, missed, write }));
            }
        }
        let is_incidental = |it: &StaleRead<'_>| self.is_bookkeeping(it.missed) || self.is_bookkeeping(it.write);
        let has_differences = !self.facts.past.detail.differing.is_empty();
        if has_differences && !all.iter().all(is_incidental) {
            all.retain(|it| !is_incidental(it));
        }
        // Prefer a write to the data that was missed, then a write to wrong data, then a read whose object is known.
        all.sort_by_key(|it| {
            (!it.write.overlaps(it.missed), !self.trail.is_wrong(it.write), it.read.access.object.is_empty())
        });
        all
    }

    /// Whether the access uses a bookkeeping table (differences in it are only warnings) to which no wrong response points.
    fn is_bookkeeping(&self, access: ActionAccess<'_>) -> bool {
        let (state, table) = (&self.facts.state_tables, &access.access.object);
        let is_known = access.access.store == Store::Table && !table.is_empty() && !state.is_empty();
        is_known && !state.contains(table) && !self.trail.is_wrong(access)
    }

    /// The last read of the same data before `write`, in the same unit of work.
    fn read_before(&self, write: ActionAccess<'a>) -> Option<ActionAccess<'a>> {
        self.work_of(write).rfind(|it| it.is_read() && it.overlaps(write) && it.is_before(write))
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
        prefer(&mut reads, |read| !did_file_op(read.action, Operation::Open));
        prefer(&mut reads, |read| stale.missed.access.replaced.iter().any(|(column, _)| read.reads_column(column)));
        let mut by_line: Vec<&Action> = Vec::new();
        for ActionAccess { action, .. } in reads {
            if by_line.len() < READS_MAX && by_line.iter().all(|other| other.source != action.source) {
                by_line.push(action);
            }
        }
        by_line
    }

    /// Describes a stale read as a race, without naming a pattern. `fits` says which reads the pattern allows.
    fn race(&self, stale: StaleRead<'a>, fits: impl Fn(StaleRead<'a>) -> bool) -> Decision<'a> {
        let StaleRead { missed, write, .. } = stale;
        let reads = self.feeding_reads(stale, fits);
        let mut steps = [&reads[..], &[missed.action, write.action]].concat();
        steps.extend(self.read_before(missed).map(|it| it.action));
        // Show the commit too. Otherwise it would seem that the read should have seen the change.
        if reads.iter().any(|read| missed.action.id < read.id) {
            steps.extend(self.facts.commit_of(missed.action));
        }
        let mut roles = vec![(write.action, Role::StaleWrite)];
        if let [read] = reads[..] {
            roles.insert(0, (read, Role::StaleRead));
        }
        Decision { contested: Some(&missed.action.object), roles, ..Decision::new(steps) }
    }

    fn likeliest_race(&self) -> Decision<'a> {
        self.stale.first().map_or_default(|stale| self.race(*stale, |_| true))
    }

    /// How the accessed table or provider differs from the baseline.
    fn differences(&self, ActionAccess { access, .. }: ActionAccess<'_>) -> Vec<&'a Differing> {
        let object = Some((access.store, access.object.clone()));
        self.facts.past.detail.differing.iter().filter(|it| it.object == object).collect()
    }

    /// Whether the database replied to the access with one of these error codes.
    fn has_failed_with(&self, access: ActionAccess<'_>, codes: &[&str]) -> bool {
        let error = self.facts.reply(access.action).filter(|reply| reply.is_error);
        error.is_some_and(|error| codes.iter().any(|code| error.meaning.content.contains(&format!(" {code}: "))))
    }

    /// A request in the story that got a 5xx response.
    fn failed_request(&self) -> Option<&'a Action> {
        let requests = self.all().filter_map(|it| self.facts.requests.get(&it.action.request?));
        let mut sent = requests.flat_map(|request| request.actions.iter().copied()).filter(|it| is_client_request(it));
        sent.find(|it| self.facts.has_failed(it))
    }

    /// Whether the accessed table or provider has more rows or calls than in the baseline.
    fn is_surplus(&self, access: ActionAccess<'_>) -> bool {
        self.differences(access).iter().any(|it| it.is_surplus)
    }
}

/// Keeps the reads that have some evidence, unless none has it.
fn prefer<'a>(reads: &mut Vec<ActionAccess<'a>>, has_evidence: impl Fn(&ActionAccess<'a>) -> bool) {
    if reads.iter().any(&has_evidence) {
        reads.retain(has_evidence);
    }
}
