//! Replaces a scenario's properties with fresh ones after the log was replaced.
//!
//! They are users' code: they fold commits and responses to customers, and know nothing of a backup that replaces the
//! store. So fresh ones take over, and the run is replayed to them as the present log has it: its commits, the customers'
//! requests, and the responses from before the backup. Later responses are treated as never sent.
//! External services are not restored, so all calls to them count.

use dacapo_core::trace::{Record, What};

use crate::{kinds::Kinds, property::Property};

/// The kinds of records that are replayed to fresh properties.
const KINDS: Kinds = Kinds::COMMIT_DURABLE
    .and(Kinds::FOUND)
    .and(Kinds::CALLED)
    .and(Kinds::OPERATION_SENT)
    .and(Kinds::OPERATION_ANSWERED)
    .and(Kinds::OPERATION_UNKNOWN)
    .and(Kinds::OPERATION_SKIPPED);

/// How often a property was checked, and how often it met each situation.
type Counts = (u64, Vec<(&'static str, u64)>);

/// Spare sets of fresh properties, and the records to replay to them.
#[derive(Default)]
pub(crate) struct Renewal {
    spares: Vec<Vec<Box<dyn Property>>>,
    /// The records of [`KINDS`], as they are in the present log.
    records: Vec<Record>,
    /// For each property, what its predecessors have counted, minus what it counted itself during the replay.
    carried_over: Vec<Counts>,
}

impl Renewal {
    /// One set for each time that the log may be replaced.
    pub(crate) fn with(spares: Vec<Vec<Box<dyn Property>>>) -> Self {
        Self { spares, ..Self::default() }
    }

    /// Stores a record that may have to be replayed.
    pub(crate) fn observe(&mut self, record: &Record) {
        if !self.spares.is_empty() && KINDS.holds(Kinds::of(&record.what)) {
            self.records.push(record.clone());
        }
    }

    /// Swaps in fresh properties after the log was rolled back to the step `as_of`, and replays the records that still count.
    pub(crate) fn renew(&mut self, properties: &mut Vec<Box<dyn Property>>, as_of: u64) {
        let Some(mut fresh) = self.spares.pop() else { return };
        let still_counts = |record: &Record| {
            record.step <= as_of
                || matches!(
                    record.what,
                    What::OperationSent { .. } | What::OperationUnknown { .. } | What::Called { .. }
                )
        };
        self.records.retain(still_counts);
        self.carried_over.resize(fresh.len(), Counts::default());
        for ((fresh, old), carried) in fresh.iter_mut().zip(&*properties).zip(&mut self.carried_over) {
            let kinds = fresh.looks_at();
            for record in self.records.iter().filter(|record| kinds.holds(Kinds::of(&record.what))) {
                // The verdict is ignored, because the record was judged when it happened.
                let _ = dacapo_core::underway::repeating(|| fresh.observe(record));
            }
            let total = combine(carried, &(old.checks(), old.sometimes()), u64::wrapping_add);
            *carried = combine(&total, &(fresh.checks(), fresh.sometimes()), u64::wrapping_sub);
        }
        *properties = fresh;
    }

    /// The total counts of the property at this index and of its predecessors.
    pub(crate) fn total_counts(&self, index: usize, property: &dyn Property) -> Counts {
        let own = (property.checks(), property.sometimes());
        self.carried_over.get(index).map_or_else(|| own.clone(), |former| combine(&own, former, u64::wrapping_add))
    }
}

/// Combines two counts of the same property by `op`. One that has not counted yet has no situations.
fn combine(one: &Counts, other: &Counts, op: fn(u64, u64) -> u64) -> Counts {
    let ((one_checks, one_situations), (other_checks, other_situations)) = (one, other);
    let count_in = |situations: &[(&str, u64)], name: &str| {
        situations.iter().find(|(known, _)| *known == name).map_or(0, |(_, count)| *count)
    };
    let named = if one_situations.is_empty() { other_situations } else { one_situations };
    let situations =
        named.iter().map(|&(name, _)| (name, op(count_in(one_situations, name), count_in(other_situations, name))));
    (op(*one_checks, *other_checks), situations.collect())
}
