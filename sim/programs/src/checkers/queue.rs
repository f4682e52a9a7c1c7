//! The queue checkers: what was enqueued comes out, and optionally only once, or in order.
//! A *taker* is a dequeue or drain that has returned an element. An operation's `succeeded()` is the step at which it
//! succeeded, or else `None`, which is less than any step.

use std::collections::BTreeMap;

use dacapo_core::trace::history::{EntryType, NULL, Operation, told};

use super::{Flaw, Key, items};

/// An element that came out, with the operation that returned it.
type Dequeue<'a> = (&'a str, &'a Operation);

pub(super) fn loses_nothing(key: &Key<'_>) -> Result<u64, Flaw> {
    let (of, taken) = (&key.label, dequeued(key)?);
    let mut takers = by_element(&taken);
    if let Some((element, taker, failed)) = key.unexplained("enqueue", takers.iter().map(|(it, all)| (*it, all[0]))) {
        let how = if failed.is_some() { "its enqueue failed" } else { "nobody had enqueued it" };
        let message = format!("{} came out{of}, although {how}", told(element));
        return Err(Flaw::violated(message, failed.into_iter().chain([taker])));
    }
    let finds_empty =
        |it: &&Operation| it.succeeded().is_some() && (it.is("drain") || (it.is("dequeue") && it.result() == NULL));
    let emptied = key.operations.iter().copied().rfind(finds_empty).filter(|it| it.began.step > key.healed);
    let must_be_out =
        |it: &&Operation| it.argument() != NULL && emptied.is_none_or(|last| it.succeeded() < Some(last.began.step));
    // The latest enqueue comes first, since the fewest operations can have taken its element.
    let mut missing: Vec<&Operation> = key.succeeded("enqueue").rev().filter(must_be_out).collect();
    // Each enqueue uses up one taker of its element that ended after it began. Those without one are missing.
    missing.retain(|enqueue| {
        let takers = takers.get_mut(enqueue.argument());
        takers.and_then(|all| all.pop_if(|taker| taker.succeeded() > Some(enqueue.began.step))).is_none()
    });
    match emptied {
        _ if missing.is_empty() => {}
        Some(emptied) => explain_missing(key, &missing, emptied)?,
        None if key.has_read_early => return Ok(0),
        None => {
            return Err(Flaw::Undecided(format!(
                "nobody has emptied the queue{of} after the faults; wait for DACAPO_SECONDS, and then drain it"
            )));
        }
    }
    Ok(taken.len() as u64)
}

/// Checks whether operations with a lost response can have taken the missing elements. Each may have taken what was
/// enqueued by then. `missing` is sorted with the latest first.
fn explain_missing(key: &Key<'_>, missing: &[&Operation], emptied: &Operation) -> Result<(), Flaw> {
    let latest_us = |f| uncertain(key, f, emptied).map(|it| key.delays.latest_us(it));
    let (mut dequeues, drain_us): (Vec<u64>, _) = (latest_us("dequeue").collect(), latest_us("drain").max());
    dequeues.sort_unstable();
    let (of, mut lost) = (&key.label, missing.to_vec());
    // Each dequeue explains one element, and a drain explains all that were enqueued in time.
    lost.retain(|enqueue| dequeues.pop_if(|latest_us| *latest_us >= enqueue.began.at.0).is_none());
    match lost.iter().rfind(|enqueue| drain_us < Some(enqueue.began.at.0)) {
        Some(first) => {
            let (value, count, all) = (told(first.argument()), missing.len(), key.succeeded("enqueue").count());
            let message = format!("{value} was enqueued and never came out{of} (missing: {count} of {all})");
            Err(Flaw::violated(message, [*first, emptied]))
        }
        None if lost.is_empty() => Ok(()),
        None => Err(Flaw::Undecided(format!(
            "elements{of} are missing, and a drain with an unknown outcome may have taken them; dequeue one at a time"
        ))),
    }
}

pub(super) fn doubles_nothing(key: &Key<'_>) -> Result<u64, Flaw> {
    let (enqueued, taken) = (key.not_failed("enqueue"), dequeued(key)?);
    for (element, takers) in by_element(&taken) {
        let enqueues = enqueued.get(element).map_or(&[][..], Vec::as_slice);
        let has_source = |n: usize| enqueues.get(n).is_some_and(|it| Some(it.began.step) < takers[n].succeeded());
        // The source of the first copy is judged by `loses_nothing`.
        if !(1..takers.len()).all(has_source) {
            let message = format!("{} came out{} more often than it was enqueued", told(element), key.label);
            return Err(Flaw::violated(message, enqueues.iter().take(2).chain(takers.iter().take(3)).copied()));
        }
    }
    Ok(taken.len() as u64)
}

/// Judges the first time that each element comes out. An element that was enqueued several times has no certain position.
pub(super) fn keeps_order(key: &Key<'_>) -> Result<u64, Flaw> {
    let (enqueued, taken) = (key.not_failed("enqueue"), dequeued(key)?);
    let mut unjudged = by_element(&taken);
    // The enqueue and the taker of each element that has come out so far, ordered by the start of the enqueue.
    let (mut out, mut checks) = (BTreeMap::<_, (&Operation, &Operation)>::new(), 0);
    for (element, taker) in taken {
        let Some(&[enqueue]) = enqueued.get(element).map(Vec::as_slice) else { continue };
        out.insert((enqueue.began.step, taker.began.step), (enqueue, taker));
        let Some(takers) = unjudged.remove(element) else { continue };
        checks += 1;
        let is_first = |other: &Operation| {
            takers.iter().all(|it| it.began == other.began || other.succeeded() < Some(it.began.step))
        };
        // An element overtakes if it was enqueued entirely after this one, and came out before all takers of this one began.
        let behind = out.range((enqueue.succeeded().unwrap_or(u64::MAX), 0)..).map(|(_, it)| *it);
        let overtaking = behind.filter(|(_, other)| is_first(other)).min_by_key(|(_, other)| other.succeeded());
        let Some((later, its_taker)) = overtaking else { continue };
        // A delivery that is lost may be repeated later.
        let mut lost = uncertain(key, "dequeue", its_taker).chain(uncertain(key, "drain", its_taker));
        if !lost.any(|it| key.delays.latest_us(it) >= enqueue.began.at.0) {
            let (value, other) = (told(later.argument()), told(element));
            let message = format!("{value} came out{} before {other}, which was enqueued before it", key.label);
            return Err(Flaw::violated(message, [enqueue, later, its_taker, taker]));
        }
    }
    Ok(checks)
}

/// Returns all elements that came out, in the order in which their operations began.
fn dequeued<'a>(key: &Key<'a>) -> Result<Vec<Dequeue<'a>>, Flaw> {
    let mut taken = Vec::new();
    for operation in key.operations.iter().copied().filter(|operation| operation.succeeded().is_some()) {
        if operation.is("drain") {
            taken.extend(items(operation)?.into_iter().map(|element| (element, operation)));
        } else if operation.is("dequeue") && operation.result() != NULL {
            taken.push((operation.result(), operation));
        }
    }
    Ok(taken)
}

/// The operations that have returned each element, in the order in which they ended.
fn by_element<'a>(taken: &[Dequeue<'a>]) -> BTreeMap<&'a str, Vec<&'a Operation>> {
    let (mut taken, mut all) = (taken.to_vec(), BTreeMap::<_, Vec<_>>::new());
    taken.sort_by_key(|(_, operation)| operation.succeeded());
    for (element, operation) in taken {
        all.entry(element).or_default().push(operation);
    }
    all
}

/// The operations of function `f` with an unknown outcome that began before `before` ended.
fn uncertain<'a>(key: &Key<'a>, f: &str, before: &Operation) -> impl Iterator<Item = &'a Operation> {
    key.all(f).filter(move |it| it.outcome() == EntryType::Info && Some(it.began.step) < before.succeeded())
}
