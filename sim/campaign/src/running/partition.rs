//! `sim --partition`: writes the journal of one partition, and builds the report from the journals of all partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use dacapo_harness::{
    Plan,
    campaigns::{
        detailed::DetailedRuns,
        end::CampaignEnd,
        extent::Extent,
        partition::{
            Merged,
            share::{self, Journaled, Share},
        },
        result::SeedResult,
        tally::Tally,
        verdict::{Conclusion, Verdict},
    },
};
use dacapo_terminal::{Terminal, exit::Usage};
use serde::{Deserialize, Serialize};

use super::{
    CampaignConfig, CampaignInfo, Options,
    conclusion::{Outputs, report},
    merge::MergeOptions,
    supervisor::SeedLine,
};
use crate::{
    bugs::{
        base::{inputs::Inputs, saver::FailureSaver},
        earlier::Earlier,
        review::Review,
    },
    output::provenance::Provenance,
    report::junit::Junit,
    seed::Seed,
    subject::{
        Subject,
        programs::{CARRIED_IMAGES, ImageChoice, Pins},
        scenario_files,
    },
};

/// The name of the journals of `sim`. The journals of Rust checks are named after their tests.
pub(crate) const NAME: &str = "sim";

/// Where partitions report unless `--report` names another directory.
const DIRECTORY: &str = ".dacapo/partitions";

/// The header of a journal: the settings that are the same in all partitions of a campaign.
#[derive(Serialize, Deserialize)]
struct Whole {
    #[serde(flatten)]
    config: CampaignConfig,
    first: Seed,
    /// The number of seeds, or `None` if time is the limit.
    seeds: Option<u64>,
    keep_going: bool,
    dacapo: String,
    commit: String,
    /// The digest of scripts and programs.
    files: Option<u64>,
}

/// The last record of a partition's journal.
#[derive(Serialize, Deserialize)]
pub(super) struct End {
    pub(super) wall_s: f64,
    pub(super) clean: Option<bool>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) strict: bool,
    /// The inputs with which the partition ran, if it has failures.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) inputs: Option<Inputs>,
    /// The routes of the test, each with the reason to report if it has had no trial.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) routes: BTreeMap<String, String>,
    /// When the partition began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) began: Option<String>,
    #[serde(default)]
    pub(super) extent: Extent,
    /// The saved and promoted bugs that the partition knew.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) earlier: Vec<Earlier>,
}

/// Where a campaign writes its report, if anywhere.
pub(super) fn report_directory(options: &Options) -> Option<PathBuf> {
    let Some(partition) = options.partition else { return options.report.clone() };
    Some(options.report.as_deref().unwrap_or(Path::new(DIRECTORY)).join(partition.directory()))
}

/// The journal in the directory of a partition.
pub(crate) fn journal_in(directory: &Path) -> PathBuf {
    directory.join(format!("{NAME}.journal.jsonl"))
}

/// Begins the journal, if this is a partition.
pub(super) fn begin(
    options: &Options,
    config: &CampaignConfig,
    first: Seed,
    seeds: Option<u64>,
    provenance: &Provenance,
) -> anyhow::Result<Option<Share>> {
    let Some((partition, directory)) = options.partition.zip(report_directory(options)) else {
        return Ok(None);
    };
    let whole = Whole {
        // These two are left out, since strict and other partitions can be merged, and each may have built its own images.
        config: CampaignConfig { is_strict: false, images: Pins::new(), ..config.clone() },
        first,
        seeds,
        keep_going: options.keep_going || config.subject.has_test(),
        dacapo: dacapo_core::RELEASE.to_owned(),
        commit: provenance.commit.clone(),
        files: scenario_files::digest(&config.subject),
    };
    if matches!(config.subject, Subject::Programs(_)) {
        return Ok(Some(Share::begin_in(&std::env::current_dir()?, &directory, NAME, partition, &whole)?));
    }
    Ok(Some(Share::begin(&directory, NAME, partition, &whole, Journaled::Results)?))
}

/// The versions of Dacapo whose journals this one can merge.
const MERGEABLE: [&str; 9] =
    ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", dacapo_core::RELEASE];

/// Concludes the merged campaign as a single run would have. It is strict if the merge or any partition was strict.
pub(crate) fn conclude(
    terminal: &Terminal,
    merged: &Merged,
    saver: &mut FailureSaver,
    options: &MergeOptions,
    journals: &[PathBuf],
) -> anyhow::Result<Conclusion> {
    let directory = options.report.as_deref();
    let junit = options.junit.as_deref().map(Junit::begin).transpose()?;
    let whole: Whole = merged.campaign()?;
    let ends: Vec<End> = merged.ends()?;
    let config = &whole.config;
    // The code must be the same, because failures are shrunk and drawn here.
    if whole.files != scenario_files::digest(&config.subject) || !MERGEABLE.contains(&whole.dacapo.as_str()) {
        return Err(Usage::error(format!(
            "cannot merge here: the partitions ran other code; use dacapo {}, in a directory that has the files of {} as \
             they were then",
            whole.dacapo, config.subject
        )));
    }
    // This only checks that this build has the planted bug.
    config.bug.map(|bug| super::planted_bug(bug.name())).transpose()?;
    if let Some(inputs) = ends.iter().find_map(|end| end.inputs.clone()) {
        saver.found_with(|| (inputs, crate::subject::accepted::read_all(&config.subject).unwrap_or_default()));
    }

    let mut tally = Tally::of(&config.profile);
    let ended = share::count(merged, whole.keep_going, &mut tally, &|result| SeedLine::write(terminal, result))?;
    // Images may have been carried along in a journal's folder, or in the one above it.
    let folders = journals.iter().flat_map(|journal| journal.ancestors().skip(1).take(2));
    let candidates = folders.map(|folder| folder.join("repeat").join(CARRIED_IMAGES));
    let carried: Vec<PathBuf> = candidates.filter(|it| it.is_dir()).collect();
    let began = ends.iter().filter_map(|end| end.began.clone()).min();
    let earlier = earlier_bugs(&ends, began.as_deref().unwrap_or_default());
    let failed = tally.failed.iter().chain(earlier.iter().filter_map(Earlier::failure));
    let config = &CampaignConfig { subject: pin_images(terminal, &config.subject, failed, &carried), ..config.clone() };
    let ended = ended.unwrap_or(if whole.seeds.is_some() || config.subject.has_test() {
        CampaignEnd::SeedsDone
    } else {
        CampaignEnd::TimeOver
    });
    let mut extent = Extent::merged(ends.iter().map(|end| &end.extent));
    extent.routes = ends.iter().rev().flat_map(|end| end.routes.clone()).collect();
    extent.record_in(&mut tally);
    let detailed = DetailedRuns::default();
    super::stories::explain_all(&mut tally, config, &detailed);
    let mut review = Review::of(&earlier, &config.subject, &mut tally, saver.directory(), &detailed)?;
    review.began = began;
    if extent.is_complete(&tally, ended) {
        review.warn_of_unused(&earlier, &config.subject, &tally)?;
    }
    let mut goal = config.goal()?;
    goal.is_strict = options.strict || ends.iter().any(|end| end.strict);
    let info = CampaignInfo {
        subject: &config.subject,
        profile: &config.profile,
        engines: config.engines,
        ended,
        bug: config.bug.map(dacapo_core::planted::Bug::name),
        expected: &goal.marks,
        review: &review,
        cut: extent.describe_early_end(&tally, ended),
        incomplete: None,
        began: review.began.as_deref(),
        runs_directory: crate::output::work_directory::runs_dir(directory),
        detailed: &detailed,
        as_drawn: true,
        verbose: options.verbose,
        is_replay: false,
        version: options.version,
        wall_s: ends.iter().map(|end| end.wall_s).fold(0.0, f64::max),
        provenance: &Provenance { commit: whole.commit, clean: ends.iter().map(|end| end.clean).min().flatten() },
        verdict: Verdict::of(&goal, &extent, &tally, ended),
    };
    // A failure to export the images is returned only after the report has been written.
    let images_report = directory.filter(|_| !carried.is_empty());
    let exported = images_report
        .map(|report| crate::output::repeat::export_images(terminal, &report.join("repeat"), &config.subject));
    report(terminal, Some(saver), &tally, &info, Outputs { directory, junit: junit.as_ref() })?;
    exported.transpose()?;
    Ok(info.verdict.conclusion())
}

/// Returns the bugs that any partition knew and that were found before the first partition began, each once.
fn earlier_bugs(ends: &[End], began: &str) -> Vec<Earlier> {
    let mut names = BTreeSet::new();
    let all = ends.iter().flat_map(|end| &end.earlier);
    all.filter(|earlier| earlier.first_seen.as_str() < began && names.insert(earlier.name())).cloned().collect()
}

/// Returns the subject with the images of the first violation, if they are available. Without one, nothing runs here.
fn pin_images<'a>(
    terminal: &Terminal,
    subject: &Subject,
    mut failed: impl Iterator<Item = &'a SeedResult>,
    carried: &[PathBuf],
) -> Subject {
    let pins = failed.find_map(|it| Some(Plan::from_json(&it.violated()?.plan).ok()?.details.images));
    let choice =
        ImageChoice { is_outline: pins.is_none(), pins: pins.clone(), archives: carried.to_vec(), renews_pins: false };
    let pinned = subject.clone().with_images(choice);
    if pinned.images() == pins.unwrap_or_default() {
        return pinned;
    }
    terminal
        .aside("note: the images of the failure are not here, so today's are used; --report-images brings them along");
    subject.clone()
}
