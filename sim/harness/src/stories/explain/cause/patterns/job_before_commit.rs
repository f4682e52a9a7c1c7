//! The pattern in which a job is queued, and its worker reads a row before the transaction that writes the row commits.

use dacapo_picture::detail::{
    Action, Kind,
    meaning::{Operation, Store},
};

use super::{ActionAccess, Decision, Evidence, Facts, Role, is_same_work};

pub(super) fn find<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    for write in evidence.all().filter(|it| it.access.store == Store::Table && it.changes()) {
        let commit = evidence.facts.commit_of(write.action);
        let committed_at = commit.map_or(u64::MAX, |commit| commit.id);
        for job in evidence.work_of(write) {
            // Any change to a key of Redis that is no plain insert, overwrite or delete may queue a job.
            let may_queue = (job.access.store, job.access.operation) == (Store::Key, Operation::Change);
            if may_queue
                && evidence.facts.done_at(job.action) < committed_at
                && let Some(read) = early_read(evidence, job, write, committed_at)
            {
                let steps = [write.action, job.action, read.action].into_iter().chain(commit).collect();
                let remedy = "Store the job in the same transaction. Queueing it after the commit ends this race too, but a crash can then lose it";
                let decision = Decision::new(steps).blaming(job.action, Role::EarlyJob);
                return Some(decision.named("Job queued before its commit", "a job before its commit", remedy));
            }
        }
    }
    None
}

/// The read in which the worker that took the job misses the write.
fn early_read<'a>(
    evidence: &Evidence<'a, '_>,
    job: ActionAccess<'a>,
    write: ActionAccess<'a>,
    committed_at: u64,
) -> Option<ActionAccess<'a>> {
    let facts = evidence.facts;
    let mut later = evidence.all().filter(|it| may_work_on(facts, it.action, job.action));
    // The worker is the host that next gets data from the job's key. The search for its read continues from there.
    let worker = &later.find(|it| it.overlaps(job) && !it.action.meaning.is_empty)?.action.host;
    later.find(|it| it.action.host == *worker && facts.done_at(it.action) < committed_at && wants_row(*it, write))
}

/// Whether `action` may be by a worker that handles `job`. A worker serves no HTTP request.
fn may_work_on(facts: &Facts<'_, '_>, action: &Action, job: &Action) -> bool {
    let is_by_worker = action.kind != Kind::Undone && !facts.serves_http(action);
    is_by_worker && !is_same_work(action, job) && facts.done_at(action) > job.id
}

/// Whether `read` may be looking for the row that `write` writes.
fn wants_row(read: ActionAccess<'_>, write: ActionAccess<'_>) -> bool {
    let is_missing = read.action.meaning.is_empty && write.access.operation == Operation::Insert;
    let reads_table = read.is_sqlite() && read.is_read() && !read.access.object.is_empty();
    let mut row = write.rows().iter().chain(&write.action.meaning.row);
    // SQLite does not show a read's conditions, so there any read of the table counts.
    read.overlaps(write) && (is_missing || reads_table || row.any(|cell| read.access.conditions.contains(cell)))
}
