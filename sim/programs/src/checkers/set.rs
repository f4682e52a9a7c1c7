//! What was added is in the last read, and nothing that failed.

use std::collections::BTreeSet;

use dacapo_core::trace::history::{EntryType, Operation, told};

use super::{Flaw, Key, items};

pub(super) fn judge(key: &Key<'_>) -> Result<u64, Flaw> {
    let (of, added) = (&key.of, key.by_argument("add"));
    let Some(read) = key.succeeded("read").next_back().filter(|read| read.began.step > key.healed && !added.is_empty())
    else {
        let why = format!(
            "no read{of} has succeeded after the faults; let each client wait for DACAPO_SECONDS, and then read"
        );
        return if key.succeeded("add").next().is_some() { Err(Flaw::Undecided(why)) } else { Ok(0) };
    };
    let found: BTreeSet<String> = items(read)?.into_iter().collect();
    let is_due = |add: &&Operation| add.succeeded().is_some_and(|step| step < read.began.step);
    let due: Vec<&Operation> = key.all("add").filter(is_due).collect();
    let lost: Vec<&Operation> = due.iter().copied().filter(|add| !found.contains(add.argument())).collect();
    if let Some(first) = lost.first() {
        let (value, lost, all) = (told(first.argument()), lost.len(), due.len());
        let message = format!("the last read{of} lacks {value}, which was added (lost: {lost} of {all})");
        return Err(Flaw::violated(message, [*first, read]));
    }
    for element in &found {
        let adds = added.get(element.as_str()).map_or(&[][..], Vec::as_slice);
        let may_explain =
            |add: &&Operation| add.outcome() != EntryType::Fail && Some(add.began.step) < read.succeeded();
        if !adds.iter().any(may_explain) {
            let how = if adds.iter().any(|add| add.outcome() == EntryType::Fail) {
                "whose add failed"
            } else {
                "which nobody had added"
            };
            let message = format!("the last read{of} has {}, {how}", told(element));
            return Err(Flaw::violated(message, adds.first().copied().into_iter().chain([read])));
        }
    }
    Ok(due.len() as u64)
}
