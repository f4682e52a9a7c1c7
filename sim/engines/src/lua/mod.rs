//! Simulates services that are written in Lua: a directory of scripts with a workload is a [`Scenario`].
//!
//! The name of the scenario contains the paths, so that a plan can be run again: `lua:services:workload.lua`. Every
//! call of a handler is made twice and compared with its rebuild handler, so that errors of scripts are found where
//! they are made.

mod properties;

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_core::{Event, Key, ServiceName};
use dacapo_harness::entry::lua::WorkloadScenario;
use dacapo_properties::{
    Operation, Property, Scenario, ServiceSpec, handlers,
    scenario::{Draw, DrawnWorkload, Mock},
};
use dacapo_service::{
    InstanceConfig, Machine, Service as _,
    invariants::Declarations,
    lua::{
        LuaLimits, LuaMachine, LuaService, LuaSettings, LuaWatch, LuaWorkload, Meaning, Script, ScriptError, SentFrom,
    },
};
use serde_json::Value;

use crate::outside;

/// How the name of every such scenario begins.
pub const PREFIX: &str = "lua:";

/// The number of instances of each script in a standard run. A mistake of one instance shows at another.
const INSTANCES: usize = 2;

/// Why these files do not give a scenario.
#[derive(Debug, thiserror::Error)]
pub enum LuaScenarioError {
    /// The name does not say where the files are.
    #[error("{0:?} does not name services in Lua; use lua:DIR:WORKLOAD, or --services and --workload")]
    Name(String),
    /// The folder cannot be read.
    #[error("cannot read the directory {path}: {error}; check --services, or go to where the saved plan was made")]
    Folder {
        /// The directory.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// The directory has no script of a service.
    #[error("there is no service in {0}: no script there calls bus:register(name)")]
    NoServices(PathBuf),
    /// Two scripts are the same service.
    #[error("{one} and {other} both register as {name}; rename one of them")]
    Twice {
        /// One of the files.
        one: String,
        /// The other file.
        other: String,
        /// The service.
        name: String,
    },
    /// A path has a colon.
    #[error("the path {0} contains a colon, which separates the parts of a scenario's name; rename it")]
    Colon(PathBuf),
    /// A script cannot be used.
    #[error(transparent)]
    Script(#[from] ScriptError),
    /// The workload cannot be used.
    #[error("{0}; correct the workload")]
    Workload(String),
}

/// The scripts of services, and the workload that customers send to them.
#[derive(Debug, Clone)]
pub struct LuaScenario {
    scripts: Vec<(Script, ScriptInfo)>,
    calls: Vec<(ServiceName, ServiceName)>,
    scenario: WorkloadScenario,
    /// The previous releases of services, for rolling updates.
    former: BTreeMap<ServiceName, Script>,
    /// Whether scripts behave as on the old platform, if a comment `-- dacapo: …` in the workload says so.
    meaning: Option<Meaning>,
    settings: LuaSettings,
    /// The programs that customers can send requests to, besides the scripts.
    programs: Vec<ServiceName>,
}

#[derive(Debug, Clone)]
struct ScriptInfo {
    name: ServiceName,
    /// The script's invariants on its own state.
    watch: LuaWatch,
}

/// The name of the scenario in these files.
pub fn name_of(services: &Path, workload: &Path) -> Result<String, LuaScenarioError> {
    for path in [services, workload] {
        if path.to_string_lossy().contains(':') {
            return Err(LuaScenarioError::Colon(path.to_owned()));
        }
    }
    Ok(format!("{PREFIX}{}:{}", services.display(), workload.display()))
}

impl LuaScenario {
    /// Reads a workload, and those scripts of a folder that register a service. Scripts in its subfolder `former` are
    /// [former releases](Self::updated_from).
    pub fn read(services: &Path, workload: &Path) -> Result<Self, LuaScenarioError> {
        Self::read_with(services, workload, |name, scripts| Self::of(name, scripts, &Script::read(workload)?))
    }

    /// Reads scripts for recorded requests. The workload is optional, and need not have requests.
    pub fn without_requests(services: &Path, workload: Option<&Path>) -> Result<Self, LuaScenarioError> {
        let script = workload.map_or_else(|| Ok(Script::of("the workload", "")), Script::read)?;
        Self::read_with(services, workload.unwrap_or(Path::new("")), |name, scripts| {
            Self::load_with(name, scripts, &script, LuaWorkload::without_requests, Vec::new())
        })
    }

    /// The scenario of a workload for these programs on a bus, and for the scripts of a folder that run beside them.
    pub fn beside(
        programs: Vec<ServiceName>,
        services: Option<&Path>,
        workload: Option<&Path>,
    ) -> Result<Self, LuaScenarioError> {
        let script = workload.map_or_else(|| Ok(Script::of("the workload", "")), Script::read)?;
        let mut scripts = Vec::new();
        if let Some(folder) = services {
            scripts = scripts_in(folder, workload.unwrap_or(Path::new("")))?;
            if scripts.is_empty() {
                return Err(LuaScenarioError::NoServices(folder.to_owned()));
            }
        }
        Self::load_with("programs on a bus", scripts, &script, LuaWorkload::on_bus, programs)
    }

    fn read_with(
        services: &Path,
        workload: &Path,
        build: impl FnOnce(&str, Vec<Script>) -> Result<Self, LuaScenarioError>,
    ) -> Result<Self, LuaScenarioError> {
        let scripts = scripts_in(services, workload)?;
        if scripts.is_empty() {
            return Err(LuaScenarioError::NoServices(services.to_owned()));
        }
        let scenario = build(&name_of(services, workload)?, scripts)?;
        let former = services.join("former");
        if !former.is_dir() {
            return Ok(scenario);
        }
        scripts_in(&former, workload)?.into_iter().try_fold(scenario, Self::updated_from)
    }

    /// This scenario with the former release of one of its services, for the fault `rolling-update`.
    pub fn updated_from(mut self, former: Script) -> Result<Self, LuaScenarioError> {
        let former = inherit_meaning(former, self.meaning.as_ref());
        let name = LuaService::load(&former, &self.settings)?.name();
        if self.scripts.iter().all(|(_, spec)| spec.name != name) {
            let why = format!("a script in `former` registers as {name}, which is none of the services; rename it");
            return Err(ScriptError::Broken(why).into());
        }
        self.former.insert(name, former);
        self.calls = outside::calls(&[self.services(), self.former_releases()].concat());
        Ok(self)
    }

    fn spec(&self, script: &Script, name: &ServiceName) -> ServiceSpec {
        let (script, settings) = (script.clone(), self.settings.clone());
        let make = move |config: InstanceConfig| -> Box<dyn Machine> {
            let service = LuaService::load(&script, &settings).expect("a script that was loaded once loads again");
            Box::new(LuaMachine::new(service, config))
        };
        let spec = ServiceSpec { name: name.clone(), instances: INSTANCES, make: Arc::new(make) };
        if !self.scenario.script().has_failing() {
            return spec;
        }
        let workload = self.scenario.script().clone();
        spec.failing(move |event, attempt| workload.fails(event, attempt))
    }

    /// The scenario of these scripts, under a name.
    pub fn of(name: &str, scripts: Vec<Script>, workload: &Script) -> Result<Self, LuaScenarioError> {
        Self::load_with(name, scripts, workload, LuaWorkload::load, Vec::new())
    }

    fn load_with(
        name: &str,
        scripts: Vec<Script>,
        workload: &Script,
        load: fn(&Script, &LuaSettings) -> Result<LuaWorkload, ScriptError>,
        programs: Vec<ServiceName>,
    ) -> Result<Self, LuaScenarioError> {
        let settings = LuaSettings { limits: LuaLimits::default(), compares: true, sent_from: SentFrom::default() };
        let mut files: BTreeMap<String, String> = BTreeMap::new();
        let mut loaded = Vec::new();
        let meaning = Meaning::said_by(workload);
        let scripts = scripts.into_iter().map(|script| inherit_meaning(script, meaning.as_ref()));
        let workload = load(workload, &settings)?;
        for script in scripts.chain(workload.publishers()) {
            let name = LuaService::load(&script, &settings)?.name();
            if let Some(one) = files.insert(name.to_string(), script.file().to_owned()) {
                let (other, name) = (script.file().to_owned(), name.to_string());
                return Err(LuaScenarioError::Twice { one, other, name });
            }
            let watch = LuaWatch::load(&script, &settings)?;
            loaded.push((script, ScriptInfo { name, watch }));
        }
        let targets = loaded.iter().map(|(_, info)| &info.name).chain(&programs).cloned().collect();
        let mut scenario = Self {
            scripts: loaded,
            calls: Vec::new(),
            scenario: WorkloadScenario::new(name, workload, targets, true).map_err(LuaScenarioError::Workload)?,
            former: BTreeMap::new(),
            meaning,
            settings,
            programs,
        };
        scenario.calls = outside::calls(&scenario.services());
        Ok(scenario)
    }
}

/// Reads the scripts of a folder that register a service, except for the workload.
pub fn scripts_in(services: &Path, workload: &Path) -> Result<Vec<Script>, LuaScenarioError> {
    let unreadable = |error| LuaScenarioError::Folder { path: services.to_owned(), error };
    let mut files = Vec::new();
    for entry in fs::read_dir(services).map_err(unreadable)? {
        files.push(entry.map_err(unreadable)?.path());
    }
    files.sort();
    let mut scripts = Vec::new();
    for file in files {
        if file.extension().is_some_and(|extension| extension == "lua") && !is_same_file(&file, workload) {
            scripts.push(Script::read(&file)?);
        }
    }
    // Modules lie beside the services that require them, and register nothing.
    scripts.retain(|script| script.text().contains("register"));
    Ok(scripts)
}

/// A comment `-- dacapo: …` in the workload also applies to the scripts that have none of their own.
fn inherit_meaning(script: Script, by_workload: Option<&Meaning>) -> Script {
    match by_workload {
        Some(meaning) if Meaning::said_by(&script).is_none() => script.with_meaning(meaning.clone()),
        _ => script,
    }
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    matches!((one.canonicalize(), other.canonicalize()), (Ok(one), Ok(other)) if one == other)
}

impl Scenario for LuaScenario {
    fn describe(&self) -> &'static str {
        "services in Lua"
    }

    fn services(&self) -> Vec<ServiceSpec> {
        let spec = |(script, spec): &(Script, ScriptInfo)| self.spec(script, &spec.name);
        outside::with_couriers(self.scripts.iter().map(spec).collect(), &self.calls)
    }

    fn calls(&self) -> Vec<(ServiceName, ServiceName)> {
        self.calls.clone()
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        let watches = self.scripts.iter().map(|(script, spec)| (script, &spec.watch));
        // Forgets what earlier runs have sent.
        self.settings.sent_from.clear();
        // The calls of handlers are not recorded where services run as programs.
        let of_handlers = if self.programs.is_empty() { handlers::properties() } else { Vec::new() };
        let of_workload = self.scenario.properties();
        let of_scripts =
            of_handlers.into_iter().chain(of_workload).chain(properties::collect(&self.settings.sent_from, watches));
        // The scenario of programs judges their calls together with those of scripts.
        let of_calls = if self.programs.is_empty() { outside::properties(&self.calls) } else { Vec::new() };
        of_scripts.chain(of_calls).collect()
    }

    fn former_releases(&self) -> Vec<ServiceSpec> {
        self.former.iter().map(|(name, script)| self.spec(script, name)).collect()
    }

    dacapo_properties::unchanged! {
        name() -> &'static str;
        mock(outside: &ServiceName) -> Option<Mock>;
        workload(draw: &mut dyn Draw, customers: u32, count: usize, lasting_us: u64) -> Result<DrawnWorkload, String>;
        inspections(operations: &[Operation], first_id: u64) -> Result<Vec<Operation>, String>;
        declarations() -> Declarations;
        judges_of_responses() -> Vec<Box<dyn Fn() -> Box<dyn Property> + '_>>;
        planned() -> Vec<Value>;
        situations() -> Vec<&'static str>;
        action_paths() -> Vec<String>;
        untested() -> Vec<String>;
        event_words(event: &Event, together: &[&Event]) -> Option<String>;
        state_words(key: &Key, events: &[&Event]) -> Option<String>;
    }
}
