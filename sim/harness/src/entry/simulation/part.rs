//! A check under `DACAPO_PARTITION`: its journal, and the verdict over the journals of all partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    sync::{Mutex, PoisonError},
};

use dacapo_core::{digest::digest_of, trace::Fingerprint};
use serde::{Deserialize, Serialize};

use super::{
    check::Check,
    error::{CheckError, SetupError},
    save,
    summary::reasons,
};
use crate::{
    campaigns::{
        end::CampaignEnd,
        extent::Extent,
        goal::Goal,
        partition::{
            JournalError, Merged, Partition,
            share::{Journaled, Share},
        },
        tally::Tally,
        tested::Tested,
        verdict::{Conclusion, Verdict},
    },
    findings::acceptance::CutShort,
};

pub(super) const VARIABLE: &str = "DACAPO_PARTITION";

/// At most this much of a test's name is used in a file name.
const NAME_LETTERS_MAX: usize = 160;

/// What is the same in all partitions of a check.
#[derive(Serialize, Deserialize)]
struct CheckIdentity {
    test: String,
    seeds: usize,
    /// The digest of the seeds, and of the first seed's plan.
    digest: u64,
    demands_situations: bool,
}

/// What a partition of a check writes at the end of its journal.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct End {
    /// The fingerprint of the saved plans, which every partition runs first.
    pub(super) regressions: u64,
    pub(super) tested: Tested,
    pub(super) missed: Vec<String>,
    /// The index of the failing seed among all seeds, and its report.
    pub(super) failure: Option<(u64, String)>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) strict: bool,
    #[serde(default)]
    pub(super) cut_short: CutShort,
    /// The runs that decide nothing, in sentences.
    #[serde(default)]
    pub(super) undecided: Vec<String>,
    #[serde(default)]
    pub(super) goal: Goal,
    #[serde(default)]
    pub(super) extent: Extent,
    /// The next three are those of its extent and its tally.
    #[serde(default)]
    pub(super) routes: BTreeMap<String, String>,
    #[serde(default)]
    pub(super) faults: BTreeMap<String, u64>,
    #[serde(default)]
    pub(super) trials: BTreeMap<u64, Vec<String>>,
}

/// The combined result of all partitions of a check.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct MergedCheck {
    /// The test that makes the check.
    pub test: String,
    /// How many seeds have passed, up to the first failure.
    pub seeds: usize,
    /// As [`Checked::fingerprint`](super::Checked::fingerprint) of one run.
    pub fingerprint: Fingerprint,
    /// The first failure, as its test reported it.
    pub failure: Option<String>,
    /// Why it is inconclusive, in sentences.
    pub untested: Vec<String>,
    /// The handlers and routes that were never called, in sentences, unless the check is strict.
    pub warnings: Vec<String>,
    /// The keys that production would have left parked, in sentences.
    pub parked: Vec<String>,
    /// The accepted findings that have cut seeds short, in sentences.
    pub accepted: Vec<String>,
    /// What programs did that is probably a mistake.
    pub suspicious: Vec<String>,
    #[serde(skip)]
    pub conclusion: Conclusion,
}

impl MergedCheck {
    /// Judges the journals of one check; with `strict`, as if the test were strict.
    pub fn judged(merged: &Merged, strict: bool) -> Result<Self, JournalError> {
        let (whole, ends): (CheckIdentity, Vec<End>) = (merged.campaign()?, merged.ends()?);
        // The earliest failure of all partitions. Only the seeds before its index, `cut`, count.
        let (cut, failure) = ends.iter().filter_map(|end| end.failure.clone()).min().unzip();
        let chained = Fingerprint(ends.first().map_or(0, |end| end.regressions));
        let mut tally = Tally { chained, gaps: merged.gaps(), ..Tally::default() };
        for (_, next) in merged.fingerprints().take_while(|(place, _)| cut.is_none_or(|cut| *place < cut)) {
            tally.seeds += 1;
            tally.chained = tally.chained.then(&Fingerprint(next));
        }
        // Something is missed only if every partition has missed it.
        let mut missed = ends.first().map_or_default(|end| end.missed.clone());
        let mut extent = Extent::merged(ends.iter().map(|end| &end.extent));
        for end in &ends {
            extent.routes.extend(end.routes.clone());
            tally.trials.extend(end.trials.clone());
            for (kind, begun) in &end.faults {
                *tally.faults.entry(kind.clone()).or_default() += begun;
            }
            tally.tested.add(&end.tested);
            tally.cut_short.0.extend(end.cut_short.0.iter().cloned());
            missed.retain(|sentence| end.missed.contains(sentence));
        }
        // A partition may have been run twice.
        tally.cut_short.0.sort();
        tally.cut_short.0.dedup();
        let undecided: BTreeSet<&String> = ends.iter().flat_map(|end| &end.undecided).collect();
        tally.gaps.extend(undecided.iter().map(|sentence| (*sentence).clone()));
        extent.record_in(&mut tally);
        let mut goal = ends.first().map_or_default(|end| end.goal.clone());
        goal.is_strict = strict || ends.iter().any(|end| end.strict);
        goal.is_sample = failure.is_some() || !whole.demands_situations;
        goal.unmet_in_partitions = Some(missed);
        let verdict = Verdict::of(&goal, &extent, &tally, CampaignEnd::SeedsDone);
        let conclusion = match failure {
            Some(_) => Conclusion::Violated,
            None if !merged.differing.is_empty() => Conclusion::NotDeterministic,
            None => verdict.conclusion(),
        };
        let seeds = (tally.passed() as usize).saturating_sub(undecided.len());
        let warnings = verdict.warnings().to_vec();
        let untested = reasons(&tally, &verdict);
        let parked = tally.tested.parked();
        let (accepted, mut suspicious) = (tally.cut_short.sentences(), tally.tested.suspicious());
        suspicious.extend_from_slice(verdict.doubts());
        Ok(Self {
            test: whole.test,
            seeds,
            fingerprint: tally.chained,
            failure,
            untested,
            warnings,
            parked,
            accepted,
            suspicious,
            conclusion,
        })
    }
}

/// Begins the journal of a check, beside the plans of failures.
pub(super) fn begin(
    check: &Check<'_>,
    partition: Partition,
    seeds: &[u64],
    demands_situations: bool,
) -> Result<Share, CheckError> {
    let test = test_name();
    let short: String = save::safe(&test).chars().take(NAME_LETTERS_MAX).collect();
    let name = format!("{short}-{:08x}", digest_of(0, &test) >> 32);
    let digest = digest_of(0, &(seeds, check.draw(seeds[0])?.to_json()));
    let directory = save::folder(check.plans).join("partitions").join(partition.directory());
    let whole = CheckIdentity { test, seeds: seeds.len(), digest, demands_situations };
    Ok(Share::begin(&directory, &name, partition, &whole, Journaled::Fingerprints)?)
}

/// A name that is equal on every machine and differs for each check: package, program, test, and which of its checks it is.
fn test_name() -> String {
    static CHECKS: Mutex<BTreeMap<String, u32>> = Mutex::new(BTreeMap::new());
    let program = env::current_exe().unwrap_or_default();
    let program = program.file_stem().unwrap_or_default().to_string_lossy();
    // Cargo appends a hash of the build to the name.
    let program = program.rsplit_once('-').map_or(&*program, |(name, _)| name);
    let package = env::var("CARGO_PKG_NAME").unwrap_or_default();
    let name = format!("{package} {program} {}", std::thread::current().name().unwrap_or_default()).trim().to_owned();
    let mut checks = CHECKS.lock().unwrap_or_else(PoisonError::into_inner);
    match *checks.entry(name.clone()).and_modify(|count| *count += 1).or_insert(1) {
        1 => name,
        count => format!("{name}, check {count}"),
    }
}

impl From<JournalError> for CheckError {
    fn from(error: JournalError) -> Self {
        SetupError::Environment { name: VARIABLE, reason: error.to_string() }.into()
    }
}
