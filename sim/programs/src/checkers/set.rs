//! The set checker: whatever was added or seen is in the last read of each process, and no read has an element whose add failed.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::trace::history::{NULL, Operation, told};

use super::{Flaw, Key, items};

pub(super) fn judge(key: &Key<'_>) -> Result<u64, Flaw> {
    if !key.has("add") {
        return Ok(0);
    }
    let (label, seen, last_reads) = (&key.label, first_seen(key), last_reads(key));
    let mut checks = 0;
    for read in &last_reads {
        checks = checks.max(check_last_read(key, &seen, read)?);
    }
    if let Some((element, read, failed)) = key.unexplained("add", seen) {
        let which = if last_reads.contains(&read) { "the last" } else { "a" };
        let how = if failed.is_some() { "whose add failed" } else { "which nobody had added" };
        let message = format!("{which} read{label} has {}, {how}", told(element));
        return Err(Flaw::violated(message, failed.into_iter().chain([read])));
    }
    if last_reads.is_empty() && key.succeeded("add").next().is_some() && !key.has_read_early {
        return Err(Flaw::Undecided(format!(
            "no read{label} has succeeded after the faults; let each client wait for DACAPO_SECONDS, and then read"
        )));
    }
    Ok(checks)
}

/// The last read of each process that has read after the faults, the latest first.
fn last_reads<'a>(key: &Key<'a>) -> Vec<&'a Operation> {
    let mut processes = BTreeSet::new();
    let late = key.succeeded("read").rev().filter(|read| read.began.step > key.healed);
    late.filter(|read| processes.insert((&read.client, &read.invoked.process))).collect()
}

/// Each element with the read that was the first to return it.
fn first_seen<'a>(key: &Key<'a>) -> BTreeMap<&'a str, &'a Operation> {
    let (mut reads, mut seen): (Vec<_>, _) = (key.succeeded("read").collect(), BTreeMap::new());
    reads.sort_by_key(|read| read.succeeded());
    for read in reads {
        // Only a last read has to be a list.
        for element in items(read).unwrap_or_default() {
            seen.entry(element).or_insert(read);
        }
    }
    seen
}

/// Checks that a last read has everything that was added or seen before it. Returns the number of adds that it had to show.
fn check_last_read(key: &Key<'_>, seen: &BTreeMap<&str, &Operation>, read: &Operation) -> Result<u64, Flaw> {
    let (label, found): (_, BTreeSet<&str>) = (&key.label, items(read)?.into_iter().collect());
    let is_before = |it: &Operation| it.succeeded().is_some_and(|step| step < read.began.step);
    let expected: Vec<&Operation> = key.all("add").filter(|add| is_before(add) && add.argument() != NULL).collect();
    let lost: Vec<&Operation> = expected.iter().copied().filter(|add| !found.contains(add.argument())).collect();
    if let Some(first) = lost.first() {
        let (value, lost, all) = (told(first.argument()), lost.len(), expected.len());
        let message = format!("the last read{label} lacks {value}, which was added (lost: {lost} of {all})");
        return Err(Flaw::violated(message, [*first, read]));
    }
    if let Some((element, earlier)) = seen.iter().find(|(it, earlier)| is_before(earlier) && !found.contains(**it)) {
        let message = format!("the last read{label} lacks {}, which an earlier read has shown", told(element));
        let add = key.all("add").find(|add| add.argument() == *element);
        return Err(Flaw::violated(message, add.into_iter().chain([*earlier, read])));
    }
    Ok(expected.len() as u64)
}
