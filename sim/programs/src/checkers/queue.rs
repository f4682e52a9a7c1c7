//! What was enqueued comes out, and on request once and in order.

use std::collections::BTreeMap;

use dacapo_core::trace::history::{EntryType, NULL, Operation, told};

use super::{Flaw, Key, items};

/// Each element that came out with the operation that returned it, in the order in which those began.
fn taken<'a>(key: &Key<'a>) -> Result<Vec<(String, &'a Operation)>, Flaw> {
    let mut taken = Vec::new();
    for operation in key.operations.iter().copied().filter(|operation| operation.succeeded().is_some()) {
        if operation.is("drain") {
            taken.extend(items(operation)?.into_iter().map(|element| (element, operation)));
        } else if operation.is("dequeue") && operation.result() != NULL {
            taken.push((operation.result().to_owned(), operation));
        }
    }
    Ok(taken)
}

/// The operations that have returned each element.
fn by_element<'a, 'b>(taken: &'b [(String, &'a Operation)]) -> BTreeMap<&'b str, Vec<&'a Operation>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (element, operation) in taken {
        all.entry(element.as_str()).or_default().push(*operation);
    }
    all
}

/// Those of these enqueues that have not failed.
fn possible<'a>(enqueues: Option<&Vec<&'a Operation>>) -> Vec<&'a Operation> {
    enqueues.into_iter().flatten().copied().filter(|enqueue| enqueue.outcome() != EntryType::Fail).collect()
}

pub(super) fn loses_nothing(key: &Key<'_>) -> Result<u64, Flaw> {
    let (of, enqueued, taken) = (&key.of, key.by_argument("enqueue"), taken(key)?);
    if let Some((element, operation)) = taken.iter().find(|(it, _)| possible(enqueued.get(it.as_str())).is_empty()) {
        let failed = enqueued.get(element.as_str()).and_then(|all| all.first().copied());
        let how = if failed.is_some() { "its enqueue failed" } else { "nobody had enqueued it" };
        let message = format!("{} came out{of}, although {how}", told(element));
        return Err(Flaw::violated(message, failed.into_iter().chain([*operation])));
    }
    let mut left: BTreeMap<&str, usize> = by_element(&taken).into_iter().map(|(it, all)| (it, all.len())).collect();
    let is_missing = |enqueue: &&Operation| {
        left.get_mut(enqueue.argument()).is_none_or(|left| std::mem::replace(left, left.saturating_sub(1)) == 0)
    };
    let missing: Vec<&Operation> = key.succeeded("enqueue").filter(is_missing).collect();
    let finds_empty =
        |it: &&Operation| it.succeeded().is_some() && (it.is("drain") || (it.is("dequeue") && it.result() == NULL));
    let emptied = key.operations.iter().copied().rfind(finds_empty).filter(|it| it.began.step > key.healed);
    let (Some(emptied), false) = (emptied, missing.is_empty()) else {
        let why =
            format!("nobody has emptied the queue{of} after the faults; wait for DACAPO_SECONDS, and then drain it");
        return if missing.is_empty() { Ok(taken.len() as u64) } else { Err(Flaw::Undecided(why)) };
    };
    let lost: Vec<&Operation> = missing.into_iter().filter(|it| it.succeeded() < Some(emptied.began.step)).collect();
    // An operation whose answer is lost may have taken an element with it.
    let unknown = |f| key.all(f).filter(|operation| operation.outcome() == EntryType::Info).count();
    match lost.first() {
        Some(_) if unknown("drain") > 0 => Err(Flaw::Undecided(format!(
            "elements{of} are missing, and a drain with an unknown outcome may have taken them; dequeue one at a time"
        ))),
        Some(first) if lost.len() > unknown("dequeue") => {
            let (value, count, all) = (told(first.argument()), lost.len(), key.succeeded("enqueue").count());
            let message = format!("{value} was enqueued and never came out{of} (missing: {count} of {all})");
            Err(Flaw::violated(message, [*first, emptied]))
        }
        _ => Ok(taken.len() as u64),
    }
}

pub(super) fn doubles_nothing(key: &Key<'_>) -> Result<u64, Flaw> {
    let (enqueued, taken) = (key.by_argument("enqueue"), taken(key)?);
    for (element, takers) in by_element(&taken) {
        let enqueues = possible(enqueued.get(element));
        if takers.len() > enqueues.len().max(1) {
            let message = format!("{} came out{} more often than it was enqueued", told(element), key.of);
            return Err(Flaw::violated(message, enqueues.into_iter().take(2).chain(takers.into_iter().take(3))));
        }
    }
    Ok(taken.len() as u64)
}

/// Judges the first time that each element comes out. One that was enqueued several times has no certain place.
pub(super) fn keeps_order(key: &Key<'_>) -> Result<u64, Flaw> {
    /// An element: its enqueue, the first operation that returned it, and its place among all that were returned.
    type Passage<'a> = (&'a Operation, &'a Operation, usize);
    let (enqueued, taken) = (key.by_argument("enqueue"), taken(key)?);
    let mut first: BTreeMap<&str, Passage<'_>> = BTreeMap::new();
    for (place, (element, taker)) in taken.iter().enumerate() {
        if let [enqueue] = possible(enqueued.get(element.as_str()))[..] {
            first.entry(element).or_insert((enqueue, taker, place));
        }
    }
    let mut by_end: Vec<Passage<'_>> = first.values().copied().filter(|it| it.0.succeeded().is_some()).collect();
    by_end.sort_by_key(|(enqueue, ..)| enqueue.succeeded());
    let mut by_begin: Vec<Passage<'_>> = first.into_values().collect();
    by_begin.sort_by_key(|(enqueue, ..)| enqueue.began);
    // Of the elements that were in the queue before, the one that came out last.
    let (mut before, mut last) = (by_end.into_iter().peekable(), None::<Passage<'_>>);
    for (enqueue, taker, place) in &by_begin {
        while let Some(earlier) = before.next_if(|(earlier, ..)| earlier.succeeded() < Some(enqueue.began.step)) {
            last = last.into_iter().chain([earlier]).max_by_key(|(.., place)| *place);
        }
        let Some((earlier, its_taker, its_place)) = last else { continue };
        let may_be_taken_unseen =
            |it: &Operation| it.outcome() == EntryType::Info && Some(it.began.step) < taker.succeeded();
        let is_later = taker.succeeded() < Some(its_taker.began.step) || (its_taker == *taker && its_place > *place);
        // A delivery that is lost may be repeated later.
        if is_later && !key.all("dequeue").chain(key.all("drain")).any(may_be_taken_unseen) {
            let (value, other) = (told(enqueue.argument()), told(earlier.argument()));
            let message = format!("{value} came out{} before {other}, which was enqueued before it", key.of);
            return Err(Flaw::violated(message, [earlier, enqueue, taker, its_taker]));
        }
    }
    Ok(by_begin.len() as u64)
}
