//! Merges the journals of a campaign: lists each seed once, in order, and says what is missing.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use serde::{Serialize, de::DeserializeOwned};

use super::journal::{FinishedSeed, JournalError, JournalIndex};

/// The partitions of one campaign.
#[derive(Debug, Default, Serialize)]
pub struct Merged {
    /// The campaign's name.
    pub name: String,
    /// Into how many partitions it was divided.
    pub of: u32,
    /// The partitions without a journal.
    pub missing: Vec<u32>,
    /// The partitions that never finished.
    pub unfinished: Vec<u32>,
    /// The partitions with several journals, and the paths of these.
    pub duplicate: BTreeMap<u32, Vec<String>>,
    /// The seeds that were running when a partition stopped, also if it was run again.
    pub in_flight: BTreeMap<u32, BTreeSet<u64>>,
    /// Seeds that were run twice, with different fingerprints.
    pub differing: BTreeSet<u64>,
    #[serde(skip)]
    journals: Vec<JournalIndex>,
    /// The finished seeds by their index in the campaign, each with the index of its journal.
    #[serde(skip)]
    done: BTreeMap<u64, (usize, FinishedSeed)>,
    /// Further runs of a seed from other working directories. Programs print their paths, so these runs may differ.
    #[serde(skip)]
    elsewhere: BTreeMap<u64, Vec<(usize, FinishedSeed)>>,
}

/// Merges journals, by the names of their campaigns.
pub fn merge(journals: &[PathBuf]) -> Result<Vec<Merged>, JournalError> {
    let mut by_name: BTreeMap<String, Vec<JournalIndex>> = BTreeMap::new();
    for path in journals {
        if let Some(journal) = JournalIndex::of(path)? {
            by_name.entry(journal.head.name.clone()).or_default().push(journal);
        }
    }
    by_name.into_iter().map(|(name, journals)| Merged::of(name, journals)).collect()
}

impl Merged {
    /// The settings with which all partitions were begun.
    pub fn campaign<T: DeserializeOwned>(&self) -> Result<T, JournalError> {
        self.journals[0].decode(&self.journals[0].head.campaign)
    }

    /// The values that the finished partitions wrote at their end.
    pub fn ends<T: DeserializeOwned>(&self) -> Result<Vec<T>, JournalError> {
        self.journals.iter().filter_map(|journal| Some(journal.decode(journal.end.as_ref()?))).collect()
    }

    /// The results, in the order that a campaign on one machine would have.
    pub(crate) fn results<T: DeserializeOwned>(&self) -> impl Iterator<Item = Result<T, JournalError>> {
        self.done.values().map(|(journal, done)| self.journals[*journal].result(*done))
    }

    /// The results of a seed from other working directories. A failure counts wherever it was seen.
    pub(super) fn results_from_elsewhere<T: DeserializeOwned>(
        &self,
        seed: u64,
    ) -> impl Iterator<Item = Result<T, JournalError>> {
        self.elsewhere.get(&seed).into_iter().flatten().map(|(journal, done)| self.journals[*journal].result(*done))
    }

    /// The index and the fingerprint of each result, in the same order.
    pub(crate) fn fingerprints(&self) -> impl Iterator<Item = (u64, u64)> {
        self.done.iter().map(|(place, (_, done))| (*place, done.fingerprint))
    }

    /// Why this is not the whole campaign, in sentences.
    pub fn gaps(&self) -> Vec<String> {
        let describe = |numbers: &[u32], what| {
            let list = numbers.iter().map(u32::to_string).collect::<Vec<_>>().join(", ");
            let (noun, verb) = if numbers.len() == 1 { ("partition", "is") } else { ("partitions", "are") };
            (!numbers.is_empty()).then(|| format!("{noun} {list} of {} {verb} {what}", self.of))
        };
        describe(&self.missing, "missing").into_iter().chain(describe(&self.unfinished, "unfinished")).collect()
    }

    fn of(name: String, mut journals: Vec<JournalIndex>) -> Result<Self, JournalError> {
        journals.sort_by_key(|journal| journal.head.partition.number);
        refuse_foreign(&journals)?;
        let mut merged = Self { name, of: journals[0].head.partition.of, ..Self::default() };
        let mut missing: BTreeSet<u32> = (1..=merged.of).collect();
        for same in journals.chunk_by(|one, other| one.head.partition == other.head.partition) {
            let number = same[0].head.partition.number;
            missing.remove(&number);
            if same.len() > 1 {
                merged.duplicate.insert(number, same.iter().map(|it| it.path.display().to_string()).collect());
            }
            if same.iter().all(|journal| journal.end.is_none()) {
                merged.unfinished.push(number);
            }
            let stopped = same.iter().filter(|journal| journal.end.is_none()).flat_map(|journal| &journal.in_flight);
            for seed in stopped.chain(same.iter().flat_map(|journal| &journal.head.lost)) {
                merged.in_flight.entry(number).or_default().insert(*seed);
            }
        }
        let directories: Vec<Option<u64>> = journals.iter().map(|journal| journal.head.ran_in).collect();
        for (index, journal) in journals.iter_mut().enumerate() {
            for (place, done) in std::mem::take(&mut journal.done) {
                let kept = merged.done.entry(place).or_insert((index, done));
                let kept_fingerprint = kept.1.fingerprint;
                // A run that could not be completed has the fingerprint 0.
                if kept_fingerprint == 0 {
                    *kept = (index, done);
                } else if done.fingerprint != 0 && done.fingerprint != kept_fingerprint {
                    let elsewhere = merged.elsewhere.entry(done.seed).or_default();
                    let differs_in_same_directory = elsewhere.iter().copied().chain([*kept]).any(|(other, run)| {
                        directories[other] == directories[index] && run.fingerprint != done.fingerprint
                    });
                    if differs_in_same_directory {
                        merged.differing.insert(done.seed);
                    } else {
                        elsewhere.push((index, done));
                    }
                }
            }
        }
        Ok(Self { missing: missing.into_iter().collect(), journals, ..merged })
    }
}

/// Fails if the journals are not all of one campaign, and names each that differs from the majority.
fn refuse_foreign(journals: &[JournalIndex]) -> Result<(), JournalError> {
    let settings = |journal: &JournalIndex| -> BTreeMap<String, String> {
        let fields = journal.head.campaign.as_object().into_iter().flatten();
        let fields = fields.map(|(name, value)| (name.clone(), value.to_string()));
        fields.chain([("partitions".to_owned(), journal.head.partition.of.to_string())]).collect()
    };
    let mut kinds: BTreeMap<_, Vec<&JournalIndex>> = BTreeMap::new();
    for journal in journals {
        kinds.entry(settings(journal)).or_default().push(journal);
    }
    let (usual, _) = kinds.iter().max_by_key(|(_, journals)| journals.len()).expect("a campaign has a journal");
    let mut foreign = Vec::new();
    for (own, journals) in kinds.iter().filter(|(own, _)| *own != usual) {
        let differences = own.iter().filter_map(|(name, value)| {
            usual.get(name).filter(|usual| *usual != value).map(|usual| format!("{name}: {value} instead of {usual}"))
        });
        let differences = differences.collect::<Vec<_>>().join(", ");
        let paths = journals.iter().map(|journal| journal.path.display());
        foreign.extend(paths.map(|path| format!("{path} is of another campaign ({differences})")));
    }
    if foreign.is_empty() { Ok(()) } else { Err(JournalError::Foreign(foreign)) }
}
