//! The *subject* is what is simulated. It provides the scenario and the runner, since the simulator itself knows no scenario.
//!
//! Plans and saved bugs hold the name of a scenario, which is parsed once into a [`Subject`].

pub mod accepted;
pub mod built_in;
pub(crate) mod inputs;
pub mod profile;
pub mod programs;
pub mod project;
pub mod recorded;
pub(crate) mod scenario_files;

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fmt,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use dacapo_core::readable::readable;
use dacapo_engines::lua::{self, LuaScenario, LuaScenarioError};
use dacapo_harness::{Engine, Outcome, Plan, PlanError, Profile, RunOptions, Runner};
use dacapo_picture::words::count;
use dacapo_properties::Scenario;
use dacapo_terminal::{Terminal, exit::Usage, shell::quote};
use serde::{Deserialize, Serialize};

use self::built_in::renewals;
use crate::subject::programs::{ComposeSettings, ImageChoice, Pins, ProgramArguments, Programs};

pub use self::built_in::listed;

/// The scenario that runs where nothing else is named or found.
const EXAMPLE: &str = "bank";

/// The prefix of the name of a scenario with recorded requests.
const RECORDED: &str = "from:";

/// The system under test. It is displayed and stored as the name of its scenario.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Subject {
    /// A scenario of this binary.
    BuiltIn(String),
    /// The bank, with the scripts in this folder.
    BankScripts(PathBuf),
    /// Services in Lua. They need no workload if their requests are recorded.
    Scripts { services: PathBuf, workload: Option<PathBuf> },
    /// Another subject, with the requests of an excerpt of a log.
    Recorded { excerpt: PathBuf, of: Box<Subject> },
    /// Unmodified Linux programs.
    Programs(Box<Programs>),
}

impl Subject {
    /// Parses the name of a scenario. No file is opened yet.
    pub fn parse(name: &str) -> anyhow::Result<Self> {
        if let Some(programs) = Programs::from_name(name)? {
            return Ok(programs.into());
        }
        if let Some((excerpt, of)) = name.strip_prefix(RECORDED).and_then(|rest| rest.split_once(':')) {
            return Ok(Self::Recorded { excerpt: excerpt.into(), of: Box::new(Self::parse(of)?) });
        }
        if let Some(paths) = name.strip_prefix(lua::PREFIX) {
            let (services, workload) =
                paths.split_once(':').ok_or_else(|| usage(LuaScenarioError::Name(name.to_owned())))?;
            return Self::scripts(Path::new(services), (!workload.is_empty()).then(|| Path::new(workload)));
        }
        let folder = name.strip_prefix(dacapo_bank::lua::PREFIX);
        Ok(folder.map_or_else(|| Self::BuiltIn(name.to_owned()), |folder| Self::BankScripts(folder.into())))
    }

    /// The bank.
    pub fn example() -> Self {
        Self::BuiltIn(EXAMPLE.to_owned())
    }

    /// Services in Lua. Fails if their paths cannot be written in a scenario's name.
    pub fn scripts(services: &Path, workload: Option<&Path>) -> anyhow::Result<Self> {
        lua::name_of(services, workload.unwrap_or(Path::new(""))).map_err(usage)?;
        Ok(Self::Scripts { services: services.to_owned(), workload: workload.map(Path::to_owned) })
    }

    /// Adds flags from the command line to the programs that a project or a saved plan names.
    pub fn with_flags(self, added: &ProgramArguments) -> anyhow::Result<Self> {
        match self {
            _ if !added.are_additions() => Ok(self),
            Self::Programs(programs) => Ok(programs.with_flags(added)?.into()),
            _ => Err(Usage::error(format!(
                "{} is for programs, and none is named; add --program <NAME=COMMAND> or --compose <FILE>",
                added.to_flags().trim_start()
            ))),
        }
    }

    /// This subject under a name that is valid in any checkout.
    pub(crate) fn portable(&self) -> Self {
        if let Self::Programs(programs) = self { programs.portable().into() } else { self.clone() }
    }

    /// This subject with other images.
    #[must_use]
    pub fn with_images(self, choice: ImageChoice) -> Self {
        if let Self::Programs(programs) = self { programs.with_images(choice).into() } else { self }
    }

    /// The images that its services run.
    pub fn images(&self) -> Pins {
        if let Self::Programs(programs) = self { programs.images() } else { Pins::new() }
    }

    /// Sentences that say what runs in place of images that could not be fetched.
    pub(crate) fn substitutes(&self) -> &[String] {
        if let Self::Programs(programs) = self { programs.substitutes() } else { &[] }
    }

    /// Fetches its images, and prints what each service of its compose files runs.
    pub fn print_intro(&self, terminal: &Terminal) -> anyhow::Result<()> {
        if let Self::Programs(programs) = self {
            programs.first_lines()?.iter().for_each(|line| terminal.aside(readable(line)));
        }
        Ok(())
    }

    /// Whether it is the bank.
    pub(crate) fn is_example(&self) -> bool {
        matches!(self, Self::BuiltIn(name) if name == EXAMPLE)
    }

    /// Whether it consists of unmodified programs.
    pub fn is_programs(&self) -> bool {
        matches!(self, Self::Programs(_))
    }

    /// Whether its seeds are the trials of a recorded test.
    pub fn has_test(&self) -> bool {
        matches!(self, Self::Programs(programs) if programs.has_test())
    }

    /// What one of its runs is called.
    pub(crate) fn run_noun(&self) -> &'static str {
        if self.has_test() { "trial" } else { "seed" }
    }

    /// Formats a number of runs, such as `1 seed` or `26 trials`.
    pub(crate) fn runs(&self, number: u64) -> String {
        let run = self.run_noun();
        count(number, run, &format!("{run}s"))
    }

    /// Whether it is made of programs with a bus among them.
    pub(crate) fn is_programs_on_bus(&self) -> bool {
        matches!(self, Self::Programs(programs) if programs.arguments.with_bus.is_some())
    }

    /// Whether it is a user's services on a bus, with drawn requests.
    pub fn has_own_services(&self) -> bool {
        matches!(self, Self::Scripts { .. }) || (self.is_programs_on_bus() && !self.has_test())
    }

    /// The names and descriptions of the properties that every run checks, besides those of its scenario.
    pub(crate) fn built_in_properties(&self) -> &'static [(&'static str, &'static str)] {
        if self.is_programs() { programs::properties() } else { &[] }
    }

    /// What its compose files say besides their programs.
    pub fn compose_settings(&self) -> ComposeSettings {
        if let Self::Programs(programs) = self { programs.compose_settings() } else { ComposeSettings::default() }
    }

    /// The file of its workload.
    pub(crate) fn workload(&self) -> Option<&Path> {
        match self {
            Self::BuiltIn(_) | Self::BankScripts(_) => None,
            Self::Scripts { workload, .. } => workload.as_deref(),
            Self::Recorded { of, .. } => of.workload(),
            Self::Programs(programs) => programs.workload.as_deref(),
        }
    }

    /// Builds its scenario from its files.
    pub fn scenario(&self) -> anyhow::Result<Box<dyn Scenario>> {
        match self {
            Self::BuiltIn(name) => built_in::named(name),
            Self::BankScripts(folder) => Ok(Box::new(dacapo_bank::lua::bank_in(folder).map_err(usage)?)),
            Self::Scripts { services, workload } => {
                Ok(Box::new(load_cached(services, &workload.clone().unwrap_or_default())?))
            }
            Self::Recorded { excerpt, of } => recorded::scenario(&self.to_string(), excerpt, of),
            Self::Programs(programs) => programs::scenario(programs),
        }
    }

    /// The runner that executes its plans.
    pub fn runner(&self) -> anyhow::Result<Box<dyn Runner>> {
        match self {
            Self::Programs(programs) => programs::runner(programs),
            _ => Ok(Box::new(Simulator(self.scenario()?))),
        }
    }

    /// Draws the plan of a seed for its scenario.
    pub(crate) fn draw(&self, scenario: &dyn Scenario, seed: u64, profile: &Profile) -> anyhow::Result<Plan> {
        match self {
            Self::Programs(named) => self.adopt(programs::draw(named, scenario, seed, profile)?),
            Self::BuiltIn(name) if name == renewals::NAME => {
                renewals::draw(scenario, seed, profile).map_err(Usage::error)
            }
            Self::Scripts { .. } => {
                let mut plan = Plan::try_draw(scenario, seed, profile).map_err(Usage::error)?;
                plan.draw_salt();
                Ok(plan)
            }
            _ => Plan::try_draw(scenario, seed, profile).map_err(Usage::error),
        }
    }

    /// Writes the scenario's name into a plan, and for programs also their waiting times and pinned images.
    pub fn adopt(&self, mut plan: Plan) -> anyhow::Result<Plan> {
        plan.scenario = self.to_string();
        if let Self::Programs(programs) = self {
            programs.arguments.set_timing(&mut plan)?;
            plan.pin_images(&programs.images());
        }
        Ok(plan)
    }

    /// The engine to use when `requested` was asked for. Programs always use the same engine.
    pub fn engine(&self, requested: Engine) -> Engine {
        if self.is_programs() { Engine::Event } else { requested }
    }

    /// Describes the engine for people.
    pub(crate) fn engine_words(&self, engine: Engine) -> String {
        if self.is_programs() { "real processes".to_owned() } else { format!("{engine} engine") }
    }

    /// ` --scenario NAME` for a printed command, or the flags of programs that say the same.
    pub(crate) fn scenario_flag(&self) -> String {
        match self {
            Self::Programs(programs) => format!(" {}", programs.flags()),
            _ => format!(" --scenario {}", quote(self)),
        }
    }

    /// The flags `--services` or `--program` that this subject was built from, with a space before each.
    pub fn own_flags(&self) -> String {
        let Self::Scripts { services, workload } = self else { return self.scenario_flag() };
        let workload = workload.as_ref().map(|workload| format!(" --workload {}", quote(workload.display())));
        format!(" --services {}{}", quote(services.display()), workload.unwrap_or_default())
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BuiltIn(name) => f.write_str(name),
            Self::BankScripts(folder) => write!(f, "{}{}", dacapo_bank::lua::PREFIX, folder.display()),
            Self::Scripts { services, workload } => {
                write!(f, "{}{}:{}", lua::PREFIX, services.display(), workload.clone().unwrap_or_default().display())
            }
            Self::Recorded { excerpt, of } => write!(f, "{RECORDED}{}:{of}", excerpt.display()),
            Self::Programs(programs) => f.write_str(&programs.name),
        }
    }
}

impl From<Programs> for Subject {
    fn from(programs: Programs) -> Self {
        Self::Programs(Box::new(programs))
    }
}

impl From<Subject> for String {
    fn from(subject: Subject) -> Self {
        subject.to_string()
    }
}

impl TryFrom<String> for Subject {
    type Error = anyhow::Error;

    fn try_from(name: String) -> anyhow::Result<Self> {
        Self::parse(&name)
    }
}

/// Caches loaded scripts: loading tries out each handler, and one command needs its scenario a dozen times.
fn load_cached(services: &Path, workload: &Path) -> anyhow::Result<LuaScenario> {
    static CACHE: Mutex<BTreeMap<[PathBuf; 3], LuaScenario>> = Mutex::new(BTreeMap::new());
    let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    let scenario =
        match cache.entry([std::env::current_dir().unwrap_or_default(), services.to_owned(), workload.to_owned()]) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(LuaScenario::read(services, workload).map_err(usage)?),
        };
    Ok(scenario.clone())
}

fn usage(error: impl fmt::Display) -> anyhow::Error {
    Usage::error(format!("{error}"))
}

/// The simulator's engines, for a scenario of services on the bus.
struct Simulator(Box<dyn Scenario>);

impl Runner for Simulator {
    fn scenario(&self) -> &dyn Scenario {
        &*self.0
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        dacapo_engines::run(&*self.0, plan, options)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_written_as_it_was_read() {
        for name in [
            "bank",
            "bank-lua:./a/",
            "lua:a//b/:./w.lua",
            "from:e.json:lua:a:",
            "programs --workload w  --program 'a=b'",
        ] {
            assert_eq!(Subject::parse(name).unwrap().to_string(), name);
        }
    }

    #[test]
    fn flags_of_programs_are_refused_for_other_subjects() {
        let added = ProgramArguments { settling: Some("9s".to_owned()), ..ProgramArguments::default() };
        assert!(Subject::example().with_flags(&added).unwrap_err().to_string().contains("add --program"));
        assert!(Subject::example().with_flags(&ProgramArguments::default()).unwrap().is_example());
    }
}
