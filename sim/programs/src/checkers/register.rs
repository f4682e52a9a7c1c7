//! The register checker: the operations must be linearizable. If they are not, it finds a few that contradict each other.

use std::collections::BTreeMap;

use dacapo_core::trace::history::{EntryType, NULL, Operation, told};

use super::{
    Flaw, Key,
    linearizable::{Access, Effect, Need, Search, Stop},
    value,
};

/// The budget of the search for one key, and again of the search for the contradiction. It takes a few seconds.
pub(super) const STEPS_MAX: u64 = 100_000_000;

/// If shrinking runs out of steps, only this many of the latest accesses are reported.
const UNSHRUNK_MAX: usize = 8;

pub(super) fn judge(key: &Key<'_>) -> Result<u64, Flaw> {
    let is_for_other_checker =
        key.has("add") || key.has("transfer") || key.all("read").any(|it| it.result().starts_with(['[', '{']));
    if is_for_other_checker && !key.has("write") && !key.has("cas") {
        return Ok(0);
    }
    let all = effects(key)?;
    let possible = all.iter().filter(|(operation, _)| operation.outcome() != EntryType::Fail);
    let (operations, accesses): (Vec<&Operation>, Vec<Access>) = possible
        .map(|(operation, effect)| {
            let need = operation.succeeded().map_or(Need::Open, Need::Done);
            (*operation, Access { effect: *effect, began: operation.began.step, need })
        })
        .unzip();
    let failing = match Search::with_budget(STEPS_MAX).run(&accesses) {
        // Reads of a register that nobody writes show nothing.
        Ok(()) if accesses.iter().all(|access| access.effect.leaves.is_none()) => return Ok(0),
        Ok(()) => return Ok(key.succeeded("read").chain(key.succeeded("cas")).count() as u64),
        Err(Stop::NoOrder(failing)) => failing,
        Err(Stop::OutOfSteps) => {
            return Err(Flaw::Undecided(format!(
                "no order of the {} operations{} was found or ruled out in {STEPS_MAX} steps; use more keys, or fewer clients \
                 for each",
                accesses.len(),
                key.label
            )));
        }
    };
    let (operation, label) = (operations[failing], &key.label);
    let message = if operation.is("read") {
        format!("a read{label} returned {}, which the register cannot have held then", told(operation.result()))
    } else {
        format!(
            "the cas {}{label} succeeded, although the register cannot have held its first value then",
            told(operation.argument())
        )
    };
    // The write that produced the value belongs in the story, although the contradiction does not depend on it.
    let needed = accesses[failing].effect.needs;
    let source =
        all.iter().rfind(|(it, effect)| effect.leaves == needed && Some(it.began.step) < operation.succeeded());
    let contradicting = contradicting(accesses, failing).into_iter().map(|n| operations[n]);
    Err(Flaw::violated(message, contradicting.chain(source.map(|(source, _)| *source))))
}

/// The operations that say something about the register, each with its effect. Values are numbered, null as 0.
fn effects<'a>(key: &Key<'a>) -> Result<Vec<(&'a Operation, Effect)>, Flaw> {
    let mut numbers = BTreeMap::from([(NULL.to_owned(), 0)]);
    let mut number = |value: &str| {
        let next = numbers.len() as u32;
        Some(*numbers.entry(value.to_owned()).or_insert(next))
    };
    let mut all = Vec::new();
    for operation in key.operations.iter().copied() {
        let (needs, leaves) = match operation.invoked.f.as_str() {
            "read" if operation.succeeded().is_some() => (number(operation.result()), None),
            "write" => (None, number(operation.argument())),
            "cas" => {
                let pair = value::list(operation.argument()).and_then(|list| <[&str; 2]>::try_from(list).ok());
                let [old, new] = pair.ok_or_else(|| Flaw::malformed(operation, "a pair [old, new]"))?;
                (number(old), number(new))
            }
            _ => continue,
        };
        all.push((operation, Effect { needs, leaves }));
    }
    Ok(all)
}

/// Shrinks the history to a few accesses that leave no order for the failing one, whether or not the others take effect.
///
/// Removing a write could make a correct read wrong. So the other accesses stay, and only become optional.
fn contradicting(mut accesses: Vec<Access>, failing: usize) -> Vec<usize> {
    let end = accesses[failing].need.end();
    accesses.retain(|access| Some(access.began) < end);
    for access in accesses.iter_mut().filter(|access| access.need.end() > end) {
        access.need = access.need.optional();
    }
    let is_before = |n: &usize| *n != failing && accesses[*n].need.end().is_some_and(|own| Some(own) < end);
    let mut required: Vec<usize> = (0..accesses.len()).filter(is_before).collect();
    // Make ever smaller chunks optional, and keep each change after which the same access still fails.
    let (mut search, mut size) = (Search::with_budget(STEPS_MAX), required.len());
    while size > 0 {
        let chunks: Vec<Vec<usize>> = required.chunks(size).map(<[usize]>::to_vec).collect();
        for chunk in chunks {
            let mut weaker = accesses.clone();
            for n in &chunk {
                weaker[*n].need = weaker[*n].need.optional();
            }
            match search.run(&weaker) {
                Err(Stop::NoOrder(found)) if found == failing => {
                    accesses = weaker;
                    required.retain(|n| !chunk.contains(n));
                }
                Err(Stop::OutOfSteps) => {
                    return required.into_iter().rev().take(UNSHRUNK_MAX).chain([failing]).collect();
                }
                _ => {}
            }
        }
        size = if size == 1 { 0 } else { size.div_ceil(2) };
    }
    required.into_iter().chain([failing]).collect()
}
