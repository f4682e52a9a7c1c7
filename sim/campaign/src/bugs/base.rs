//! The *bug base*: a directory of JSON files, each of which holds one saved failure (a "bug").
//!
//! Each file contains the violated property, the original plan, the smallest plan that fails the same way, and where
//! they come from. Two failures are the same bug if they violate the same property in the same way, and the smallest plan
//! of the first still fails; then the second one is only counted. Failures of trials are the same bug if they have the same
//! route and property, and differ at the same place. Bugs are never deleted automatically: a fixed one is
//! promoted to a regression.

mod finding;
pub mod inputs;
mod regression;
pub mod saver;
pub mod standing;

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use dacapo_core::{digest::digest_of, finding::Finding as TrialFinding, text_file};
use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};

pub use self::regression::Regression;
use dacapo_harness::{
    findings::{
        finding::{Identity, Occurrence},
        report::minimality::Minimality,
    },
    plans::{
        plan::{ImagePin, Plan, PlanError, loading::FileVersion},
        secrets,
    },
    runs::engine::Engine,
};

use self::{inputs::Inputs, standing::Standing};

/// The version of a bug's JSON form. It is that of its plans.
pub(crate) const VERSION: u32 = dacapo_harness::plans::plan::VERSION;

/// How a bug's id begins, so that nobody takes it for a seed.
const ID_PREFIX: &str = "bug-";

/// The text that opens the member `provenance` in a bug's file.
const PROVENANCE: &str = "\n  \"provenance\": {";

/// Where a finding comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// The commit of the code, or `unknown`.
    pub commit: String,
    /// Whether the code had no uncommitted changes; `None` if that is unknown.
    pub clean: Option<bool>,
    /// The program's version.
    pub version: String,
    /// The command that found it.
    pub command: String,
}

/// The smallest known plan that fails in the same way.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Small {
    /// Whether it could be smaller.
    pub minimality: Minimality,
    /// The plan.
    pub plan: Plan,
}

/// A failure that is to be added to a bug base.
#[derive(Debug, Clone, PartialEq)]
pub struct Finding {
    /// The property that broke.
    pub property: String,
    /// The sentence that states the property.
    pub sentence: String,
    /// The violation's message.
    pub message: String,
    /// The engine that ran the plan.
    pub engine: Engine,
    /// The plan as it was found.
    pub plan: Plan,
    /// The smallest plan, if it was shrunk.
    pub small: Option<Small>,
    /// Where it comes from.
    pub provenance: Provenance,
    /// The date of the finding, as readable text.
    pub date: String,
}

/// A bug that is saved in a bug base.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownBug {
    /// `VERSION`.
    pub version: u32,
    /// The bug's id: a short hash of the property and of the smallest plan at the time it was first found. For a trial,
    /// the route and the fields that differ are hashed instead of the plan.
    pub id: String,
    /// The property that broke.
    pub property: String,
    /// The sentence that states the property.
    pub sentence: String,
    /// The violation's message.
    pub message: String,
    /// The scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The engine that ran the plan.
    pub engine: Engine,
    /// How often it was found.
    pub count: u64,
    /// When it was found first.
    pub first_seen: String,
    /// When it was found last.
    pub last_seen: String,
    /// Where the first finding comes from.
    pub provenance: Provenance,
    /// The smallest plan that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub small: Option<Small>,
    /// The plan as it was found.
    pub plan: Plan,
}

impl KnownBug {
    /// The smallest plan that is known.
    pub fn smallest(&self) -> &Plan {
        self.small.as_ref().map_or(&self.plan, |small| &small.plan)
    }

    /// The plan as it was found, unless that is `plan`.
    pub(crate) fn original_of(&self, plan: &Plan) -> Option<&Plan> {
        Some(&self.plan).filter(|original| *original != plan)
    }

    /// Whether the violation `later`, in `plan`, is this bug again. `saved` comes from [`BugBase::occurrence`].
    pub fn recurs(&self, saved: &Occurrence, scenario: &dyn Scenario, plan: &Plan, later: &Occurrence) -> bool {
        // The finding of a trial can be compared with any plan. Otherwise, scenario and planted bug must be the same.
        let is_comparable = saved.finding.is_some() || (self.scenario == plan.scenario && self.plan.bug == plan.bug);
        is_comparable && saved.is_like(later, scenario, [&self.plan, plan])
    }

    /// The bug's identity, derived from its message.
    pub(crate) fn identity(&self) -> Identity {
        self.occurrence(None).identity
    }

    /// Replaces the pinned container images in the bug's plans.
    pub fn pin_images(&mut self, images: &BTreeMap<String, ImagePin>) {
        self.plan.pin_images(images);
        if let Some(small) = &mut self.small {
            small.plan.pin_images(images);
        }
    }

    fn occurrence(&self, finding: Option<TrialFinding>) -> Occurrence {
        Occurrence::new(&self.plan, &self.property, &self.message, finding)
    }

    /// Returns this bug with a plan that still shows it. A change of the code may have moved the steps of its earlier plans.
    fn with_plan(self, plan: Plan, message: &str, provenance: Provenance) -> Self {
        let (scenario, seed) = (plan.scenario.clone(), plan.seed);
        Self { scenario, seed, plan, small: None, message: message.to_owned(), provenance, ..self }
    }

    /// Whether the finding has this bug's property and engine, and one of its two plans is like one of the bug's.
    fn matches(&self, finding: &Finding) -> bool {
        let own = [Some(&self.plan), self.small.as_ref().map(|small| &small.plan)];
        let found = [Some(&finding.plan), finding.small.as_ref().map(|small| &small.plan)];
        self.property == finding.property
            && self.engine == finding.engine
            && own.iter().flatten().any(|own| found.iter().flatten().any(|found| own == found))
    }

    /// The name of the bug's file.
    fn file_name(&self) -> String {
        format!("{}-{}.json", self.property, self.id)
    }
}

/// The result of adding a finding to a bug base.
#[derive(Debug, Clone, PartialEq)]
pub struct Added {
    /// The bug.
    pub bug: KnownBug,
    /// Its file.
    pub path: PathBuf,
    /// Whether the bug was not known before.
    pub is_new: bool,
}

/// Why the bug base cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BugBaseError {
    /// The file system refuses.
    #[error("cannot {doing} {}: {source}; choose another directory with --bugs", path.display())]
    Io {
        /// The operation that failed: `read` or `write`.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A file is not the JSON of a bug.
    #[error("{} is not a saved bug: {reason}; remove it from the directory", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// A file has a version that this program cannot read.
    #[error(
        "{} has version {found}, but this program reads versions up to {VERSION}; use the program that wrote it, or move \
         the file out of the directory",
        path.display()
    )]
    Version {
        /// The file.
        path: PathBuf,
        /// Its version.
        found: u32,
    },
    /// There is no such bug.
    #[error("there is no bug {id:?} in {}; see `dacapo bugs list`", base.display())]
    Unknown {
        /// What was asked for.
        id: String,
        /// The base.
        base: PathBuf,
    },
    /// The ids of several bugs start with this text.
    #[error("{id:?} is ambiguous: it may be {}; write more of the id", candidates.join(" or "))]
    Ambiguous {
        /// What was asked for.
        id: String,
        /// The ids that match.
        candidates: Vec<String>,
    },
    /// A bug's plan cannot be read.
    #[error(transparent)]
    Plan(#[from] PlanError),
}

/// A bug base.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BugBase {
    directory: PathBuf,
}

/// What is in a bug base.
#[derive(Debug, Default)]
pub struct Contents {
    /// The bugs, oldest first.
    pub bugs: Vec<KnownBug>,
    /// An error for each file that is not a readable bug.
    pub unreadable: Vec<BugBaseError>,
}

impl BugBase {
    /// The base in this directory, which need not exist yet.
    pub fn at(directory: impl Into<PathBuf>) -> Self {
        Self { directory: directory.into() }
    }

    /// Returns the path of a bug's file, even if that file has been renamed.
    pub fn path(&self, bug: &KnownBug) -> PathBuf {
        let usual = self.directory.join(bug.file_name());
        if usual.exists() {
            return usual;
        }
        let files = self.files().unwrap_or_default();
        files.into_iter().find(|path| read(path).is_ok_and(|other| other.id == bug.id)).unwrap_or(usual)
    }

    /// Returns the violation of a bug of this base, with the trial's finding if the bug's file holds one.
    pub fn occurrence(&self, bug: &KnownBug) -> Occurrence {
        bug.occurrence(if bug.plan.has_trial() { finding::saved_in(&self.path(bug)) } else { None })
    }

    /// Reads all bugs. If several files hold the same bug, the one with the usual name counts.
    pub fn contents(&self) -> Result<Contents, BugBaseError> {
        let mut contents = Contents::default();
        for path in self.files()? {
            match read(&path) {
                Ok(bug) => match contents.bugs.iter_mut().find(|other| other.id == bug.id) {
                    Some(copy) if path.ends_with(bug.file_name()) => *copy = bug,
                    Some(_) => {}
                    None => contents.bugs.push(bug),
                },
                Err(error) => contents.unreadable.push(error),
            }
        }
        contents.bugs.sort_by(|one, other| (&one.first_seen, &one.id).cmp(&(&other.first_seen, &other.id)));
        Ok(contents)
    }

    /// Lists the directory's JSON files, sorted by name.
    fn files(&self) -> Result<Vec<PathBuf>, BugBaseError> {
        let io = |source| BugBaseError::Io { doing: "read", path: self.directory.clone(), source };
        let entries = match fs::read_dir(&self.directory) {
            Ok(entries) => entries,
            // Nothing has failed here yet.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(io(error)),
        };
        let mut paths =
            entries.map(|entry| entry.map(|entry| entry.path())).collect::<Result<Vec<_>, _>>().map_err(io)?;
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
        paths.sort();
        Ok(paths)
    }

    /// Returns the bug with this id. A prefix of the id is enough if it is unambiguous.
    pub fn get(&self, id: &str) -> Result<KnownBug, BugBaseError> {
        let bugs = self.contents()?.bugs;
        let mut found: Vec<KnownBug> =
            bugs.into_iter().filter(|bug| bug.id.starts_with(id) && id.len() > ID_PREFIX.len()).collect();
        let Some(last) = found.pop() else {
            return Err(BugBaseError::Unknown { id: id.to_owned(), base: self.directory.clone() });
        };
        if found.is_empty() {
            return Ok(last);
        }
        let candidates = found.into_iter().chain([last]).map(|bug| bug.id).collect();
        Err(BugBaseError::Ambiguous { id: id.to_owned(), candidates })
    }

    /// Adds a finding, or counts it if its plan is known to fail like this. If a second finding has a smaller plan, that is kept.
    pub fn add(&self, finding: Finding) -> Result<Added, BugBaseError> {
        match self.contents()?.bugs.into_iter().find(|bug| bug.matches(&finding)) {
            Some(bug) => self.count(bug, finding.date, finding.small),
            None => self.add_new(finding),
        }
    }

    /// Counts one more finding of a known bug, and keeps `small` if that is a smaller plan.
    pub fn count(&self, mut bug: KnownBug, date: String, small: Option<Small>) -> Result<Added, BugBaseError> {
        bug.count += 1;
        bug.last_seen = date;
        bug.small = smaller(bug.small, small);
        self.save(bug)
    }

    /// Adds a finding as a new bug, even if a similar one is known.
    pub(crate) fn add_new(&self, finding: Finding) -> Result<Added, BugBaseError> {
        let occurrence = Occurrence::new(&finding.plan, &finding.property, &finding.message, None);
        self.add_occurrence(finding, &occurrence)
    }

    pub fn add_occurrence(&self, finding: Finding, occurrence: &Occurrence) -> Result<Added, BugBaseError> {
        let mut bug = new_bug(finding, occurrence);
        let existing = self.contents()?.bugs;
        let mut hash = 0;
        while existing.iter().any(|other| other.id == bug.id) {
            // The same plan has failed before, because of another mistake that has been fixed since.
            hash = digest_of(hash, &bug.id);
            bug.id = format_id(hash);
        }
        self.save_new(bug, occurrence)
    }

    /// Like [`adopt`](Self::adopt), with what the [other base](Self::occurrence) has saved of its violation.
    pub(crate) fn adopt_with(&self, other: KnownBug, occurrence: &Occurrence) -> Result<Added, BugBaseError> {
        // The id and the property become part of a file name.
        if !is_id(&other.id) || other.property.contains(['/', '\\']) {
            let reason = "its id or its property is not valid".to_owned();
            return Err(BugBaseError::Malformed { path: other.file_name().into(), reason });
        }
        let has_same_plan = |bug: &KnownBug| {
            bug.property == other.property && bug.engine == other.engine && bug.smallest() == other.smallest()
        };
        let is_same = |bug: &KnownBug| {
            bug.id == other.id || self.occurrence(bug).identity.is_like(&occurrence.identity) || has_same_plan(bug)
        };
        let Some(mut bug) = self.contents()?.bugs.into_iter().find(is_same) else {
            return self.save_new(other, occurrence);
        };
        bug.count = bug.count.max(other.count);
        bug.last_seen = bug.last_seen.max(other.last_seen);
        bug.small = smaller(bug.small, other.small.filter(|small| small.plan.scenario == bug.scenario));
        self.save(bug)
    }

    fn save_new(&self, bug: KnownBug, occurrence: &Occurrence) -> Result<Added, BugBaseError> {
        let path = self.path(&bug);
        self.write_all(&path, &bug, None, occurrence.finding.as_ref())?;
        Ok(Added { bug, path, is_new: true })
    }

    fn save(&self, bug: KnownBug) -> Result<Added, BugBaseError> {
        let path = self.path(&bug);
        self.rewrite(&path, &bug)?;
        Ok(Added { bug, path, is_new: false })
    }

    /// Keeps a smaller plan of a bug.
    pub fn keep_small(&self, mut bug: KnownBug, small: Small) -> Result<PathBuf, BugBaseError> {
        // Shrinking that resumed from an unfinished plan may only have lowered its values, so an equal size replaces that plan.
        let previous = bug.small.take().filter(|previous| {
            previous.minimality == Minimality::Minimal || plan_size(&previous.plan) < plan_size(&small.plan)
        });
        bug.small = smaller(previous, Some(small));
        let path = self.path(&bug);
        self.rewrite(&path, &bug)?;
        Ok(path)
    }

    /// Like [`renew`](Self::renew), for a violation that comes with its finding.
    pub(crate) fn renew_with(
        &self,
        bug: KnownBug,
        plan: &Plan,
        now: &Occurrence,
        origin: Provenance,
        inputs: Option<&Inputs>,
    ) -> Result<KnownBug, BugBaseError> {
        let bug = bug.with_plan(plan.clone(), &now.message, origin);
        self.write_all(&self.path(&bug), &bug, inputs, now.finding.as_ref())?;
        Ok(bug)
    }

    /// Saves the inputs with which a bug was found, if the bug is new.
    pub(crate) fn keep_inputs(&self, added: &Added, inputs: &Inputs) -> Result<(), BugBaseError> {
        if added.is_new { self.write_with(&added.path, &added.bug, Some(inputs)) } else { Ok(()) }
    }

    /// Replaces the inputs in the file of a bug.
    pub fn replace_inputs(&self, file: &Path, inputs: &Inputs) -> Result<(), BugBaseError> {
        self.write_with(file, &read(file)?, Some(inputs))
    }

    /// Writes a bug's file, and keeps the inputs and the trial's finding that the file holds.
    fn rewrite(&self, path: &Path, bug: &KnownBug) -> Result<(), BugBaseError> {
        self.write_with(path, bug, Inputs::saved_in(path).as_ref())
    }

    /// Writes a bug's file with these inputs, and keeps the trial's finding that the file holds.
    fn write_with(&self, path: &Path, bug: &KnownBug, inputs: Option<&Inputs>) -> Result<(), BugBaseError> {
        self.write_all(path, bug, inputs, finding::saved_in(path).as_ref())
    }

    /// Writes a bug's file: the bug's JSON, with further members for `inputs`, for the trial's finding `found`, and for
    /// the [`Standing`] that the file holds already.
    fn write_all(
        &self,
        path: &Path,
        bug: &KnownBug,
        inputs: Option<&Inputs>,
        found: Option<&TrialFinding>,
    ) -> Result<(), BugBaseError> {
        let io = |source| BugBaseError::Io { doing: "write", path: path.to_owned(), source };
        let text = serde_json::to_string_pretty(bug).unwrap_or_else(|error| panic!("bugs are plain data: {error}"));
        let text = inputs.map(|inputs| inputs.added_to(&text)).unwrap_or(text);
        let text = found.map(|found| finding::added_to(&text, found)).unwrap_or(text);
        secrets::create_directory(&self.directory).map_err(io)?;
        if !secrets::PlanSecrets::of(&bug.plan).places.is_empty() {
            secrets::keep_out_of_git(path).map_err(io)?;
        }
        let text = Standing::saved_in(path).map(|standing| standing.added_to(&text)).unwrap_or(text);
        write_atomically(path, &(text + "\n")).map_err(io)
    }
}

/// Writes a file atomically, so that an interrupted campaign leaves no partial bug. Two processes may save one bug at once.
fn write_atomically(path: &Path, text: &str) -> io::Result<()> {
    let unfinished = path.with_extension(format!("json.{}.unfinished", std::process::id()));
    fs::write(&unfinished, text).and_then(|()| fs::rename(&unfinished, path))
}

fn plan_size(plan: &Plan) -> u64 {
    plan.operation_count().saturating_add(plan.faults.len() as u64)
}

/// The smaller of two plans; of equally small ones, the one that is known to be minimal.
fn smaller(one: Option<Small>, other: Option<Small>) -> Option<Small> {
    let size = |small: &Small| (plan_size(&small.plan), small.minimality != Minimality::Minimal);
    match (one, other) {
        (Some(one), Some(other)) => Some(if size(&other) < size(&one) { other } else { one }),
        (one, other) => one.or(other),
    }
}

fn new_bug(finding: Finding, occurrence: &Occurrence) -> KnownBug {
    let smallest = finding.small.as_ref().map_or(&finding.plan, |small| &small.plan);
    let hash = match &occurrence.finding {
        // `format_id` takes the upper half, so the bug's id shows that of the trial's finding.
        Some(found) => u64::from(found.id) << 32,
        None => digest_of(digest_of(0, &finding.property), &smallest.to_json()),
    };
    KnownBug {
        version: VERSION,
        id: format_id(hash),
        scenario: finding.plan.scenario.clone(),
        seed: finding.plan.seed,
        property: finding.property,
        sentence: finding.sentence,
        message: finding.message,
        engine: finding.engine,
        count: 1,
        first_seen: finding.date.clone(),
        last_seen: finding.date,
        provenance: finding.provenance,
        small: finding.small,
        plan: finding.plan,
    }
}

fn format_id(hash: u64) -> String {
    format!("{ID_PREFIX}{:08x}", hash >> 32)
}

/// Reads a bug's file.
pub fn read(path: &Path) -> Result<KnownBug, BugBaseError> {
    let io = |source| BugBaseError::Io { doing: "read", path: path.to_owned(), source };
    let malformed = |reason: String| BugBaseError::Malformed { path: path.to_owned(), reason };
    let text = fs::read(path).and_then(|bytes| Ok(text_file::decode(&bytes)?)).map_err(io)?;
    let FileVersion { version } = serde_json::from_str(&text).map_err(|error| malformed(error.to_string()))?;
    if !(1..=VERSION).contains(&version) {
        return Err(BugBaseError::Version { path: path.to_owned(), found: version });
    }
    let bug: KnownBug = serde_json::from_str(&text).map_err(|error| malformed(error.to_string()))?;
    Ok(KnownBug { version: VERSION, engine: bug.engine.named_in(version), ..bug })
}

/// Whether a text may be the id of a bug.
pub fn is_id(text: &str) -> bool {
    text.strip_prefix(ID_PREFIX).is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
}
