//! Runs a campaign in partitions: writes the journal of each, and tallies the results of all.

use std::path::Path;

use serde::Serialize;

use super::{Journal, JournalError, Merged, Partition};
use crate::campaigns::{
    end::CampaignEnd,
    result::{SeedFailure, SeedResult},
    tally::Tally,
};

/// What a journal holds of each seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Journaled {
    /// The whole result, from which [`count`] makes the tally of one run.
    Results,
    /// Only the fingerprint. A `check` summarises the rest in the last line of its journal.
    Fingerprints,
}

/// A running partition, with its journal.
#[derive(Debug)]
pub struct Share {
    partition: Partition,
    journal: Journal,
    journaled: Journaled,
    /// The index of the seed that was started last, among the seeds of all partitions.
    pub(crate) place: u64,
}

impl Share {
    /// Begins the journal in this directory. `whole` must be the same in all partitions of the campaign of this name.
    pub fn begin(
        directory: &Path,
        name: &str,
        partition: Partition,
        whole: &impl Serialize,
        journaled: Journaled,
    ) -> Result<Self, JournalError> {
        Ok(Self { partition, journal: Journal::begin(directory, name, partition, whole)?, journaled, place: 0 })
    }

    /// Begins a journal of results for runs that see `working_directory`, as programs do. Their fingerprints are valid only there.
    pub fn begin_in(
        working_directory: &Path,
        directory: &Path,
        name: &str,
        partition: Partition,
        whole: &impl Serialize,
    ) -> Result<Self, JournalError> {
        let ran_in = dacapo_core::digest::digest_of(0, working_directory.as_os_str().as_encoded_bytes());
        let journal = Journal::begin_with(directory, name, partition, whole, Some(ran_in))?;
        Ok(Self { partition, journal, journaled: Journaled::Results, place: 0 })
    }

    /// Records that the partition has finished.
    pub fn end(self, end: &impl Serialize) -> Result<(), JournalError> {
        self.journal.end(end)
    }

    /// A second handle to the journal, for ending it early. An end that is written later takes precedence.
    pub(crate) fn second_journal(&self) -> Result<Journal, JournalError> {
        self.journal.try_clone()
    }

    pub(crate) fn partition(&self) -> Partition {
        self.partition
    }

    pub(crate) fn begun(&mut self, place: u64, seed: u64) -> Result<(), JournalError> {
        self.place = place;
        self.journal.begun(seed)
    }

    pub(crate) fn done(&mut self, place: u64, result: &SeedResult) -> Result<(), JournalError> {
        let whole = (self.journaled == Journaled::Results).then_some(result);
        self.journal.done(place, result.seed, result.fingerprint, &whole)
    }
}

/// Adds the results of all partitions to a tally, as one run would have; `counted` sees each. Returns why the campaign
/// ended, unless that is because its seeds or its time were used up.
pub fn count(
    merged: &Merged,
    keep_going: bool,
    tally: &mut Tally,
    counted: &dyn Fn(&SeedResult),
) -> Result<Option<CampaignEnd>, JournalError> {
    tally.gaps = merged.gaps();
    for result in merged.results() {
        let mut result: SeedResult = result?;
        for other in merged.results_from_elsewhere::<SeedResult>(result.seed) {
            let other = other?;
            if result.failure.is_none() && other.failure.is_some() {
                result = other;
            }
        }
        if merged.differing.contains(&result.seed) {
            let why = "two reports of its partition have different fingerprints; were they made by the same build?";
            result.failure.get_or_insert(SeedFailure::Differs(why.to_owned()));
        }
        counted(&result);
        let is_last = !keep_going && result.ends_campaign();
        tally.add(result);
        if is_last {
            return Ok(Some(CampaignEnd::FirstFailure));
        }
    }
    Ok((!tally.gaps.is_empty()).then_some(CampaignEnd::Incomplete))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaigns::partition::{journals_below, merge};

    /// Whether the merge fails, if the second run of a seed has another fingerprint.
    fn fails(second_directory: &str, failure: Option<SeedFailure>) -> bool {
        let scratch = dacapo_testkit::Scratch::new("directories");
        for (fingerprint, directory, failure) in [(1, "/first", None), (2, second_directory, failure)] {
            let (report, partition) = (scratch.path().join(fingerprint.to_string()), "1/1".parse().expect("it is one"));
            let mut share = Share::begin_in(Path::new(directory), &report, "sim", partition, &()).expect("begins");
            share.done(0, &SeedResult { fingerprint, failure, ..SeedResult::default() }).expect("writes");
        }
        let merged = merge(&journals_below(scratch.path()).expect("lists")).expect("merges");
        let has_failed = std::cell::Cell::new(false);
        count(&merged[0], true, &mut Tally::default(), &|it| has_failed.set(it.failure.is_some())).expect("counts");
        has_failed.get()
    }

    #[test]
    fn fingerprints_are_compared_within_a_directory_and_a_failure_counts_from_any() {
        assert!(fails("/first", None));
        assert!(!fails("/second", None));
        assert!(fails("/second", Some(SeedFailure::Differs("its own two runs".to_owned()))));
    }
}
