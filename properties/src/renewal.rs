//! A scenario's properties after the log was replaced.
//!
//! They are users' code: they fold commits and answers to customers, and know nothing of a backup that replaces the
//! store. So new ones take over. They see the run again as the present log has it: its commits, the customers'
//! requests, and the answers that were given before the backup was made. Later answers are treated as never given.
//! Other systems are not restored, so all calls to them count.

use dacapo_core::trace::{Record, What};

use crate::{kinds::Kinds, property::Property};

/// What fresh properties are shown again.
const KINDS: Kinds = Kinds::COMMIT_DURABLE
    .and(Kinds::FOUND)
    .and(Kinds::CALLED)
    .and(Kinds::OPERATION_SENT)
    .and(Kinds::OPERATION_ANSWERED)
    .and(Kinds::OPERATION_UNKNOWN)
    .and(Kinds::OPERATION_SKIPPED);

/// How often a property was checked, and what it met.
type Counts = (u64, Vec<(&'static str, u64)>);

/// Sets of fresh properties, and what they need to go on.
#[derive(Default)]
pub(crate) struct Renewal {
    spares: Vec<Vec<Box<dyn Property>>>,
    /// The records of [`KINDS`], as they are in the present log.
    records: Vec<Record>,
    /// What the former properties of each place have counted, less what the present one counted as it was shown the
    /// same.
    former: Vec<Counts>,
}

impl Renewal {
    /// One set for each time that the log may be replaced.
    pub(crate) fn with(spares: Vec<Vec<Box<dyn Property>>>) -> Self {
        Self { spares, ..Self::default() }
    }

    /// Takes note of a record that may have to be shown again.
    pub(crate) fn observe(&mut self, record: &Record) {
        if !self.spares.is_empty() && KINDS.holds(Kinds::of(&record.what)) {
            self.records.push(record.clone());
        }
    }

    /// The log is what it was after a step: fresh properties, which know all that still counts.
    pub(crate) fn renew(&mut self, properties: &mut Vec<Box<dyn Property>>, as_of: u64) {
        let Some(mut fresh) = self.spares.pop() else { return };
        let counts = |record: &Record| {
            record.step <= as_of
                || matches!(
                    record.what,
                    What::OperationSent { .. } | What::OperationUnknown { .. } | What::Called { .. }
                )
        };
        self.records.retain(counts);
        self.former.resize(fresh.len(), Counts::default());
        for ((fresh, old), former) in fresh.iter_mut().zip(&*properties).zip(&mut self.former) {
            let kinds = fresh.looks_at();
            for record in self.records.iter().filter(|record| kinds.holds(Kinds::of(&record.what))) {
                // It was judged when it happened.
                let _ = dacapo_core::underway::repeating(|| fresh.observe(record));
            }
            let total = add(former, &(old.checks(), old.sometimes()), u64::wrapping_add);
            *former = add(&total, &(fresh.checks(), fresh.sometimes()), u64::wrapping_sub);
        }
        *properties = fresh;
    }

    /// What the property of a place and those before it have counted.
    pub(crate) fn counted(&self, place: usize, property: &dyn Property) -> Counts {
        let own = (property.checks(), property.sometimes());
        self.former.get(place).map_or_else(|| own.clone(), |former| add(&own, former, u64::wrapping_add))
    }
}

/// Both are of the same property; one that has not counted yet has no situations.
fn add(one: &Counts, other: &Counts, how: fn(u64, u64) -> u64) -> Counts {
    let of = |counts: &Counts, name| counts.1.iter().find(|(of, _)| *of == name).map_or(0, |(_, count)| *count);
    let names = if one.1.is_empty() { &other.1 } else { &one.1 };
    (how(one.0, other.0), names.iter().map(|(name, _)| (*name, how(of(one, *name), of(other, *name)))).collect())
}
