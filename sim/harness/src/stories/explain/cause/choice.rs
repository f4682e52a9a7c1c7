//! Chooses which steps of programs get a line in a story. Deciding steps always do, and so does a 5xx with its exception.

use std::{cmp::Reverse, collections::BTreeSet};

use dacapo_picture::detail::{Action, Effect, Kind, Request, meaning::Operation};

use super::{
    Facts, exception,
    focus::{Focus, Reason},
    patterns::{self, Decision},
    roles,
    trail::{Trail, accesses_of, did_file_op, is_client_request, is_same_work},
};

const STEPS_MAX: usize = 12;
/// A trial knows what is wrong, so it needs fewer steps, and fewer still if they form a pattern.
const TRIAL_STEPS_MAX: usize = 8;
const PATTERN_STEPS_MAX: usize = 4;

/// A step's rank says how informative it is. A step of this rank is always shown, and one of 0 or 1 only if all steps fit.
const ESSENTIAL: u8 = 9;

/// The steps that a story shows.
pub(super) struct Choice<'a> {
    /// The shown steps, in the order of the run.
    pub(super) steps: Vec<&'a Action>,
    /// How many other steps are not shown.
    pub(super) omitted: usize,
    pub(super) undone: Vec<&'a Action>,
    pub(super) decision: Decision<'a>,
}

pub(super) fn choose<'a>(facts: &Facts<'a, '_>, focus: &Focus<'a, '_>, named: &[u64]) -> Choice<'a> {
    // The *trail* leads from the wrong item to the other requests that have used it.
    let trail = Trail::follow(facts, &focus.requests, named);
    let mut essential = exceptions(facts, focus);
    let mut all = candidates(facts, focus, &trail, &essential);
    let own = focus.requests.iter().flat_map(|request| request.actions.iter().copied());
    let undone: Vec<&Action> = own.filter(|it| it.kind == Kind::Undone).collect();
    let mut decision = patterns::decide(facts, &trail, &[&all[..], &undone].concat());
    if !facts.is_trial {
        decision.steps.extend(&trail.others);
    }
    essential.extend(decision.steps.iter().filter(|it| it.kind != Kind::Undone));
    essential.extend(decision.steps.iter().filter_map(|step| content_of(step, &all)));
    all.extend(&essential);
    all.sort_by_key(|it| it.id);
    all.dedup_by_key(|it| it.id);

    // A trial knows which data is wrong, unless a power cut has lost a file.
    let is_about_data = facts.is_trial && !matches!(focus.why, Reason::Lost(_));
    let (ranks, limit) = match (is_about_data, &decision.pattern) {
        (false, _) => (ranks_by_kind(facts, &all, &focus.why), STEPS_MAX),
        (true, None) => (ranks_by_data(facts, &all, &trail), TRIAL_STEPS_MAX),
        (true, Some(_)) => (ranks_by_data(facts, &all, &trail), PATTERN_STEPS_MAX),
    };
    let mut steps = highest_ranked(&all, ranks, &essential, limit);
    // A worker asks for its job before there is one, so steps without a request are sorted by when they were done.
    steps.sort_by_key(|it| if it.request.is_none() { facts.done_at(it) } else { it.id });
    if decision.steps.is_empty() {
        let writes_wrong = |step: &Action| accesses_of(&[step]).iter().any(|it| !it.is_read() && trail.is_wrong(*it));
        decision.steps.extend(steps.iter().filter(|it| it.kind == Kind::Stop || writes_wrong(it)));
    }
    let mut choice = Choice { omitted: all.len() - steps.len(), steps, undone, decision };
    // Only a trial knows that its fault has led to what is wrong.
    if facts.is_trial && choice.decision.roles.is_empty() {
        choice.decision.roles = roles::without_pattern(facts, &choice);
        choice.decision.steps.extend(choice.decision.roles.iter().map(|(step, _)| *step));
    }
    choice
}

/// The 5xx responses of the shown requests and of the one whose response differs, with their exceptions.
fn exceptions<'a>(facts: &Facts<'a, '_>, focus: &Focus<'a, '_>) -> Vec<&'a Action> {
    let differing = facts.past.detail.differing.iter().find_map(|it| facts.requests.get(&it.request?));
    focus.requests.iter().copied().chain(differing).flat_map(|request| exception::find(facts, request)).collect()
}

/// All steps that may get a line. An exception stands for all that its host prints.
fn candidates<'a>(
    facts: &Facts<'a, '_>,
    focus: &Focus<'a, '_>,
    trail: &Trail<'a>,
    exceptions: &[&Action],
) -> Vec<&'a Action> {
    let mut all: Vec<&Action> = focus.requests.iter().flat_map(|it| steps_of(facts, it, &focus.why)).collect();
    if matches!(focus.why, Reason::Race(..)) {
        all.retain(|step| !is_bare_begin(step));
        all.extend(file_replacement(facts, &all));
    }
    all.extend(&trail.others);
    for exception in exceptions.iter().filter(|it| it.kind == Kind::Log) {
        all.retain(|step| step.kind != Kind::Log || step.host != exception.host);
    }
    all
}

/// Whether a step is a plain `BEGIN`. One that names an isolation level is kept, since it says something about a race.
fn is_bare_begin(step: &Action) -> bool {
    step.meaning.operation == Operation::Begin && step.meaning.content.eq_ignore_ascii_case("begin")
}

/// The essential steps, and the highest-ranked others up to `limit` in all. Among equals, those nearest to a stop come first.
fn highest_ranked<'a>(all: &[&'a Action], ranks: Vec<u8>, essential: &[&Action], limit: usize) -> Vec<&'a Action> {
    let (stop, mut ranked) = (all.iter().find(|it| it.kind == Kind::Stop).map_or(0, |it| it.id), Vec::new());
    for (step, rank) in all.iter().zip(ranks) {
        if essential.iter().any(|it| it.id == step.id) {
            ranked.push((ESSENTIAL, *step));
        } else if all.len() <= limit || rank > 1 {
            ranked.push((rank, *step));
        }
    }
    ranked.sort_by_key(|(rank, step)| (Reverse(*rank), step.id.abs_diff(stop)));
    ranked.truncate(limit.max(ranked.partition_point(|(rank, _)| *rank == ESSENTIAL)));
    ranked.into_iter().map(|(_, step)| step).collect()
}

/// The write that shows what a file holds after it was truncated, or replaced by another.
fn content_of<'a>(step: &Action, all: &[&'a Action]) -> Option<&'a Action> {
    let mut writes = all.iter().copied().filter(|it| did_file_op(it, Operation::Change) && is_same_work(it, step));
    match step.meaning.operation {
        _ if step.is_error => None,
        Operation::Truncate => writes.find(|it| it.id > step.id && it.object == step.object),
        Operation::Rename => writes.rfind(|it| it.id < step.id && it.object == step.meaning.source),
        _ => None,
    }
}

/// The ids of the first changes that make another request's read stale, each with the reads before it.
fn stale_read_ids(all: &[&Action]) -> BTreeSet<u64> {
    let (used, mut ids) = (accesses_of(all), BTreeSet::new());
    for (n, write) in used.iter().enumerate().filter(|(_, it)| it.changes()).take(STEPS_MAX) {
        let reads = used[..n].iter().filter(|it| it.is_read() && !it.access.object.is_empty() && it.overlaps(*write));
        if reads.clone().any(|read| !is_same_work(read.action, write.action)) {
            ids.extend(reads.chain([write]).map(|it| it.action.id));
        }
    }
    ids
}

/// Ranks steps by their relation to the wrong data. An effect above `Read` may change something.
fn ranks_by_data<'a>(facts: &Facts<'a, '_>, all: &[&'a Action], trail: &Trail<'_>) -> Vec<u8> {
    let mut writes = accesses_of(all);
    writes.retain(|it| !it.is_read() && trail.is_wrong(*it));
    writes.truncate(STEPS_MAX);
    let commits = writes.iter().filter_map(|it| facts.commit_of(it.action));
    let completing: Vec<&Action> = commits.chain(writes.iter().filter_map(|it| content_of(it.action, all))).collect();
    let stale_reads = stale_read_ids(all);
    let rank = |step: &&Action| {
        let used = accesses_of(&[step]);
        let is_call = used.iter().any(|it| it.is_call());
        let is_unanswered = step.kind == Kind::Call && facts.reply(step).is_none_or(|it| it.read_at.is_none());
        match step.kind {
            Kind::Stop => ESSENTIAL,
            _ if is_call && (is_unanswered || facts.has_failed(step)) => 8,
            _ if writes.iter().any(|it| it.action.id == step.id) => 7,
            Kind::Reply => 6,
            _ if stale_reads.contains(&step.id) => 6,
            _ if facts.has_failed(step) && !step.meaning.is_empty => 6,
            _ if is_call || step.is_http() || used.iter().any(|it| trail.is_wrong(*it)) => 5,
            _ if completing.iter().any(|it| it.id == step.id) => 4,
            _ if step.meaning.is_empty && step.request.is_none() && step.effect > Effect::Read => 1,
            _ if step.effect > Effect::Read => 3,
            _ if step.effect == Effect::Read => 2,
            _ => 1,
        }
    };
    all.iter().map(rank).collect()
}

/// Ranks steps by their kinds, for a story that does not know which data is wrong.
fn ranks_by_kind(facts: &Facts<'_, '_>, all: &[&Action], why: &Reason<'_>) -> Vec<u8> {
    let is_race = matches!(why, Reason::Race(..));
    // Where only locks tell one file from another, they matter. Otherwise they have done their job.
    let locks: BTreeSet<_> = all.iter().filter(|it| it.kind == Kind::Lock).map(|it| (&it.object, it.inode)).collect();
    let is_replaced = |path: &String| is_race && locks.iter().filter(|(own, _)| *own == path).count() > 1;
    let rank = |it: &Action| match (it.kind, it.effect) {
        (Kind::Stop | Kind::Reply, _) => 7,
        (Kind::Lock, Effect::Write) if !it.is_error && is_replaced(&it.object) => 6,
        (Kind::File, _) if !it.is_error && !did_file_op(it, Operation::Truncate) && is_replaced(&it.object) => 6,
        (Kind::Lock, _) => 0,
        _ if matches!(*why, Reason::Race(object, _) if object == it.object) => 6,
        _ if facts.has_failed(it) => 5,
        (Kind::File, _)
            if did_file_op(it, Operation::Truncate) && locks.iter().any(|(path, _)| **path == it.object) =>
        {
            0
        }
        (Kind::Sync, _) if is_race => 1,
        (Kind::File, _) if is_race && did_file_op(it, Operation::Insert) => 1,
        (Kind::Sync, _) | (_, Effect::Write | Effect::Unknown) => 4,
        (_, Effect::Control) => 3,
        _ => 2,
    };
    all.iter().copied().map(rank).collect()
}

/// The steps of a request that are worth a line. A repeated call on an open file is included once.
fn steps_of<'a>(facts: &Facts<'a, '_>, request: &Request<'a>, why: &Reason<'_>) -> Vec<&'a Action> {
    let attempts = request.actions.iter().filter(|it| is_client_request(it)).count();
    // `seen` holds (is an error, signature). Each attempt of the client shows its calls on files anew, but not its errors.
    let (mut steps, mut seen) = (Vec::new(), BTreeSet::new());
    for action in request.actions.iter().copied().filter(|it| !it.is_routine()) {
        if is_client_request(action) {
            seen.retain(|(is_error, _)| *is_error);
        }
        let is_step = match action.kind {
            Kind::Call => !is_client_request(action) || attempts > 1,
            Kind::Stop => true,
            Kind::Reply => {
                facts.serves_http(action)
                    && (matches!(why, Reason::Inherited(_) | Reason::Lost(_)) || is_early(action, request))
            }
            Kind::Log | Kind::Connect | Kind::Close => {
                action.is_error && action.cause.is_some() && seen.insert((true, action.signature()))
            }
            _ => action.is_on_file() && (action.inode == 0 || seen.insert((false, action.signature()))),
        };
        steps.extend(is_step.then_some(action));
    }
    steps
}

/// Whether a response is sent before its work is done, which is worth showing.
fn is_early(response: &Action, request: &Request<'_>) -> bool {
    request.actions.iter().any(|it| it.cause == response.cause && it.id > response.id && it.effect == Effect::Write)
}

/// The action by which something else has deleted or replaced a file between two locks on it. Such an action has the inode 0.
fn file_replacement<'a>(facts: &Facts<'a, '_>, own: &[&'a Action]) -> Option<&'a Action> {
    let locks = || own.iter().filter(|it| it.kind == Kind::Lock && it.effect == Effect::Write && !it.is_error);
    let is_same = |one: &Action, other: &Action| (&one.machine, &one.object) == (&other.machine, &other.object);
    let old = locks().find(|old| locks().any(|new| is_same(old, new) && old.inode < new.inode))?;
    let mut since =
        facts.past.detail.actions.iter().filter(|it| is_same(it, old)).skip_while(|it| it.inode != old.inode);
    since.find(|it| it.inode == 0 && !it.is_error).filter(|it| !own.contains(it))
}
