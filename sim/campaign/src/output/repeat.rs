//! The `repeat` folder of a report, which has what is needed to replay its failures on another machine. This module
//! writes the folder, and finds out what a replay from it lacks.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use dacapo_core::readable::readable;
use dacapo_harness::{
    Engines, Plan,
    campaigns::result::SeedResult,
    findings::{finding::kinds::Kinds, report::Violated},
};
use dacapo_picture::words::list_some;
use dacapo_properties::Scenario;
use dacapo_terminal::{Terminal, exit::Usage};
use serde::{Deserialize, Serialize};

use super::commands::engine_flag;
use crate::{
    bugs::{
        base::{self as bugbase, KnownBug, inputs::Inputs},
        saved_run,
    },
    running::{CampaignInfo, conclusion::FailedRun},
    subject::{
        Subject,
        inputs::{self, Differences},
        programs::CARRIED_IMAGES,
        scenario_files,
    },
};

pub(super) const FOLDER: &str = "repeat";

/// The text before the file of a plan in the list of commands.
const REPLAY: &str = "    dacapo replay ./";

/// The file of the [`Manifest`]. It does not end with `.json`, because only plans do so in that folder.
const MANIFEST: &str = "how-to-repeat.inputs";

/// The inputs with which the failures in a `repeat` folder were found. Only programs have a manifest.
#[derive(Default, Serialize, Deserialize)]
struct Manifest {
    /// The violation of each plan as `(property, message)`, by the plan's file name.
    violations: BTreeMap<String, (String, String)>,
    inputs: Inputs,
    /// The files near the programs that were not copied.
    left: Vec<String>,
    /// What Compose called the project.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    project: Option<String>,
    #[serde(flatten)]
    layout: scenario_files::Layout,
}

/// How a `repeat` folder differs from the project that it is a copy of.
#[cfg(target_os = "linux")]
pub(crate) struct Report {
    /// The name of the project, which by default is that of its folder.
    pub(crate) project: String,
    /// The files that Dacapo has added, and that the project did not have.
    pub(crate) own_files: Vec<String>,
}

/// Returns `None` unless the current directory is the `repeat` folder of a compose project.
#[cfg(target_os = "linux")]
pub(crate) fn report_here() -> Option<Report> {
    let manifest: Manifest = serde_json::from_slice(&fs::read(MANIFEST).ok()?).ok()?;
    let own_files = manifest.violations.into_keys().chain([MANIFEST, scenario_files::HOW].map(str::to_owned)).collect();
    Some(Report { project: manifest.project?, own_files })
}

/// Restores the metadata that a download has lost for the files beside a report's plan, and prints what stays lost.
pub fn restore(terminal: &Terminal, plan: &Path) {
    let Some(Manifest { layout, .. }) = manifest_of(plan) else { return };
    let directory = plan.with_file_name("");
    if let Err(why) = layout.restore(&directory) {
        terminal.aside(format_args!(
            "note: cannot restore the report's {}; replay in a copy of the directory that belongs to you",
            readable(&why)
        ));
    }
    let lost = layout.lost_hidden_files(&directory);
    if !lost.is_empty() {
        terminal.aside(format_args!(
            "note: the report has lost its hidden files ({}); copy them from the project, or upload it with \
             `include-hidden-files: true`",
            readable(&list_some(lost.into_iter()))
        ));
    }
}

/// Reads the manifest beside `plan`. Returns `None` if the plan belongs to no report.
fn manifest_of(plan: &Path) -> Option<Manifest> {
    let manifest: Manifest = serde_json::from_slice(&fs::read(plan.with_file_name(MANIFEST)).ok()?).ok()?;
    manifest.violations.contains_key(plan.file_name()?.to_str()?).then_some(manifest)
}

/// Returns the inputs with which `plan` was found, if it is in a `repeat` folder, or is a seed's plan in the report above one.
pub(crate) fn inputs_beside(plan: &Path) -> Option<Inputs> {
    let seed = plan.file_stem()?.to_str()?.strip_prefix("plan-");
    let is_plan_of_seed = seed.is_some_and(|seed| seed.parse::<u64>().is_ok());
    if !is_plan_of_seed {
        return Some(manifest_of(plan)?.inputs);
    }
    let json = fs::read(plan.with_file_name(FOLDER).join(MANIFEST)).ok()?;
    Some(serde_json::from_slice::<Manifest>(&json).ok()?.inputs)
}

/// What a campaign has written into a `repeat` folder, apart from images.
pub(super) struct Contents {
    /// The ids of its bugs.
    pub(super) bugs: BTreeSet<String>,
    /// Its files, relative to the folder.
    pub(super) paths: Vec<PathBuf>,
}

/// Lists what a campaign has written into `folder`, or returns `None` if it is not a `repeat` folder.
pub(super) fn contents(folder: &Path) -> Option<Contents> {
    let how = fs::read_to_string(folder.join(scenario_files::HOW)).ok()?;
    // The names of the plans are read back from the commands that `write` has listed.
    let plans: Vec<&str> = how.lines().filter_map(|line| line.strip_prefix(REPLAY)?.split(' ').next()).collect();
    let bugs = plans.iter().filter_map(|plan| plan.strip_suffix("-as-found.json"));
    let bugs = bugs.filter(|id| bugbase::is_id(id) && !id.contains('/')).map(str::to_owned).collect();
    let mut paths = match fs::read(folder.join(MANIFEST)) {
        Ok(json) => serde_json::from_slice::<Manifest>(&json).unwrap_or_default().layout.paths().collect(),
        Err(_) => scenario_files::copied_scripts(folder),
    };
    paths.extend(plans.into_iter().chain([MANIFEST, scenario_files::HOW]).map(PathBuf::from));
    Some(Contents { bugs, paths })
}

/// Returns a command for the smallest plan of a bug, which works in the report's directory on any machine.
pub(crate) fn command(verb: &str, bug: &KnownBug, subject: &Subject) -> String {
    let name = if bug.small.is_some() { "small" } else { "as-found" };
    let engine = engine_flag(subject, bug.engine, Engines::Both.of(bug.seed));
    format!("cd {FOLDER} && dacapo {verb} ./{}-{name}.json{engine}", bug.id)
}

/// Writes the folder: the plans of each bug, their files, and the commands.
pub(super) fn write(
    directory: &Path,
    failed: &[SeedResult],
    found: &[FailedRun<'_>],
    info: &CampaignInfo<'_>,
) -> anyhow::Result<()> {
    fs::create_dir_all(directory)?;
    let subject = info.subject.portable();
    let copy = scenario_files::copy(&subject, directory)?;
    let left = copy.left.iter().map(|file| inputs::name(file)).collect();
    let project = subject.compose_settings().name;
    let mut manifest =
        Manifest { inputs: inputs::digests(&subject), left, project, layout: copy.layout, ..Manifest::default() };
    saved_run::record_runs(&mut manifest.inputs, failed);
    saved_run::record_runs(&mut manifest.inputs, found.iter().filter_map(|(_, saved)| saved.as_ref()?.small.as_ref()));
    let version = info.version;
    let mut how = format!("Found by dacapo {version}, {}.\nTo repeat it, run in this directory:\n", info.provenance);
    for bug in found.iter().filter_map(|(_, saved)| Some(&saved.as_ref()?.added.bug)) {
        writeln!(how, "\n{}:", bug.property)?;
        let engine = engine_flag(&copy.subject, bug.engine, Engines::Both.of(bug.seed));
        let small = bug.small.iter().map(|small| ("small", &small.plan));
        for (name, plan) in small.chain([("as-found", &bug.plan)]) {
            let file = format!("{}-{name}.json", bug.id);
            fs::write(directory.join(&file), Plan { scenario: copy.subject.to_string(), ..plan.clone() }.to_json())?;
            writeln!(how, "{REPLAY}{file}{engine}")?;
            manifest.violations.insert(file, (bug.property.clone(), bug.message.clone()));
        }
    }
    let images: BTreeSet<String> = info.subject.images().into_values().map(|pin| pin.name).collect();
    // A variable that was not set has no digest.
    let set = manifest.inputs.variables.iter().filter(|(_, digest)| digest.is_some());
    for (what, names) in [
        ("Needed at the same path", copy.needed.iter().map(|file| inputs::name(file)).collect::<Vec<_>>()),
        ("Needed as installed programs", manifest.inputs.executables.keys().cloned().collect()),
        ("Needed as images, which --report-images puts here", Vec::from_iter(images)),
        ("Needed as variables, with the values that they had", set.map(|(name, _)| name.clone()).collect()),
        ("Not copied, and perhaps needed", manifest.left.clone()),
    ] {
        if !names.is_empty() {
            writeln!(how, "\n{what}:\n  {}", names.join("\n  "))?;
        }
    }
    if !manifest.inputs.images.is_empty() {
        how += "\nWithout those images, or on another architecture, go to a checkout of the same commit. Replay the plan there by its\n\
                path, and add --images to build them anew.\n";
    }
    if info.subject.is_programs() {
        fs::write(directory.join(MANIFEST), serde_json::to_string_pretty(&manifest)? + "\n")?;
    }
    Ok(fs::write(directory.join(scenario_files::HOW), how)?)
}

/// Adds the images of the subject's programs to the `repeat` folder `directory`.
pub(crate) fn export_images(terminal: &Terminal, directory: &Path, subject: &Subject) -> anyhow::Result<()> {
    if let Subject::Programs(programs) = subject
        && !programs.images().is_empty()
    {
        let folder = directory.join(CARRIED_IMAGES);
        terminal.aside(format_args!("writing the images to {}, with any secrets that they hold", folder.display()));
        programs.export_images(&folder).with_context(|| format!("cannot write {}", folder.display()))?;
    }
    Ok(())
}

/// A plan from a `repeat` folder, and how this machine differs from the one where it was found.
pub(crate) struct PortedPlan {
    property: String,
    message: String,
    pub(crate) differences: Differences,
    /// The files that were not copied, and do not exist here.
    missing_files: Vec<String>,
}

impl PortedPlan {
    /// Returns `None` if the plan in `file` is not in a `repeat` folder.
    pub(crate) fn of(file: &Path, subject: &Subject) -> Option<Self> {
        let mut manifest = manifest_of(file)?;
        let (property, message) = manifest.violations.remove(file.file_name()?.to_str()?)?;
        manifest.left.retain(|path| !Path::new(path).exists());
        Some(Self {
            property,
            message,
            differences: Differences::since(&manifest.inputs, subject),
            missing_files: manifest.left,
        })
    }

    /// Describes what may keep the failure from repeating here. Edited files mean an attempt at a fix, so nothing is reported.
    pub(crate) fn obstacles(&self) -> Option<String> {
        let lacking = self.missing_files.iter().map(|path| format!("{path} is missing"));
        let all: Vec<String> = self.differences.all().into_iter().chain(lacking).collect();
        let is_fix = !self.differences.edited.is_empty() && self.differences.variables.is_empty();
        (!all.is_empty() && !is_fix).then(|| list_some(all.into_iter()))
    }

    /// Fails if the run has another result than the report, and a different input may be the reason.
    pub(crate) fn check(
        &self,
        scenario: &dyn Scenario,
        plan: &Plan,
        violated: Option<&Violated>,
    ) -> anyhow::Result<()> {
        let Some(obstacles) = self.obstacles() else { return Ok(()) };
        let kinds = Kinds::in_plans(scenario, &[plan]);
        // Paths are removed from messages, because they differ between machines.
        let kind = |property: &str, message: &str| {
            kinds.of(
                property,
                &message.split_inclusive(char::is_whitespace).filter(|it| !it.contains('/')).collect::<String>(),
            )
        };
        let instead = match violated {
            Some(it) if kind(&it.property, &it.message) == kind(&self.property, &self.message) => return Ok(()),
            Some(it) => format!("ends with {}: {}", it.property, it.message.lines().next().unwrap_or_default()),
            None => "does not reach the violation".to_owned(),
        };
        Err(Usage::error(format!(
            "cannot repeat the violation of {} here: {obstacles}. The run {instead}. Bring what {} lists, or replay the plan in its project",
            self.property,
            scenario_files::HOW
        )))
    }
}
