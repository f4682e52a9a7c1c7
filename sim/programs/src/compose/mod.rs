//! Reads compose files, and turns their services into programs.
//!
//! | module | content |
//! |---|---|
//! | `yaml`, `lenient`, `scalars` | a file as a tree with lines; where Compose departs from YAML 1.2 |
//! | `variables` | `${…}`, and files such as `.env` |
//! | `load`, `merge` | several files as one, with `include` and `extends` |
//! | `obstacles` | features that cannot be simulated |
//! | `fields` | the entries of a map, each of which is read, ignored or refused |
//! | `service`, `mounts` | the settings of a service, and of its volumes |
//! | `health` | its health check |
//! | `drivers` | volumes that are binds or in memory |
//! | `keys`, `names`, `networks` | its variables and dependencies; its names; its network |
//! | `dockerfile`, `image_settings` | what its Dockerfile says, and what an installed command takes of that |
//! | `test` | a test to record, and published ports |
//! | `accept` | accepted findings |
//! | `options`, `choice` | the options for images; whether a service runs its image |
//! | `build`, `container`, `first_start` | which image that is; the service in it; what is prepared of it |
//! | `runtime` | the terminal, the init and the limits of a container |
//! | `installed` | a service as an installed program |
//! | `images` | the installed servers that replace the images of `postgres`, `redis` and `valkey` |

mod accept;
mod build;
mod choice;
mod container;
mod dockerfile;
mod drivers;
mod fields;
mod first_start;
mod health;
mod image_settings;
mod images;
mod installed;
mod installed_mounts;
mod keys;
mod lenient;
mod load;
mod merge;
mod mounts;
mod names;
mod networks;
mod obstacles;
mod options;
mod runtime;
mod scalars;
mod service;
mod sharing;
mod test;
#[cfg(test)]
mod tests;
mod variables;
mod yaml;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
    time::Duration,
};

use dacapo_core::{duration, text_file};
use dacapo_harness::{Family, findings::acceptance::Acceptance, plans::plan::parse_date};

pub use self::options::ComposeOptions;
pub(crate) use self::options::{Origin, pins_in};
use self::{
    fields::{Field, Fields, IgnoredKeys},
    images::StandIn,
    service::Service,
    variables::Variables,
};
use crate::{
    bound,
    checkers::Checker,
    program::Program,
    root::{follow_links, normalise},
    system::Condition,
    trials::Test,
    warning::Warning,
};

/// The folders that are searched for commands after the user's `PATH`.
const SYS_PATH: [&str; 6] = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// The variable that names files to read instead of `.env`.
const ENV_FILES: &str = "COMPOSE_ENV_FILES";

/// A note lists at most this many paths.
const PATHS_SHOWN_MAX: usize = 5;

const FILE_BYTES_MAX: u64 = 4 << 20;

/// The limit on hosts. With their services and aliases, and a hundred customers, they fill a process's table of names.
const HOSTS_MAX: usize = 64;

/// Why a compose file cannot be simulated: its name and line, what is wrong there, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ComposeError(String);

/// The services of a compose file as programs, and the test that its `x-dacapo` describes.
///
/// ```no_run
/// use dacapo_programs::{Compose, prelude::*};
///
/// Simulation::of_compose(&Compose::read(["compose.yaml"])?).check(seeds(20));
/// # Ok::<(), dacapo_programs::ComposeError>(())
/// ```
#[derive(Debug, Clone)]
pub struct Compose {
    programs: Vec<Program>,
    checkers: Vec<Checker>,
    forbidden: Vec<Warning>,
    faults: Vec<Family>,
    without: Vec<Family>,
    recover_within: Option<Duration>,
    lasting: Option<Duration>,
    date_us: Option<u64>,
    operations: Option<usize>,
    notes: Vec<String>,
    stand_ins: BTreeMap<String, StandIn>,
    files: Vec<PathBuf>,
    links: BTreeSet<PathBuf>,
    name: String,
    contexts: Vec<PathBuf>,
    variables: Vec<String>,
    accepted: Vec<Acceptance>,
    test: Test,
    has_own_keys: bool,
    choice_report: choice::ChoiceReport,
    pub(crate) origin: Origin,
}

impl Compose {
    /// Reads files, each of which overrides those before it. Variables come from this process, and from `.env` beside
    /// the first file. The images that services need are built, pulled and unpacked.
    pub fn read(files: impl IntoIterator<Item = impl AsRef<Path>>) -> Result<Self, ComposeError> {
        Self::read_with(files, &[])
    }

    /// Reads compose files with further variables, which take precedence over all others.
    pub fn read_with(
        files: impl IntoIterator<Item = impl AsRef<Path>>,
        variables: &[(&str, &str)],
    ) -> Result<Self, ComposeError> {
        Self::read_as(files, variables, &ComposeOptions::default())
    }

    /// Reads compose files with further variables and options.
    #[doc(hidden)]
    pub fn read_as(
        files: impl IntoIterator<Item = impl AsRef<Path>>,
        variables: &[(&str, &str)],
        options: &ComposeOptions,
    ) -> Result<Self, ComposeError> {
        let files: Vec<PathBuf> = files.into_iter().map(|file| file.as_ref().to_owned()).collect();
        let first = files.first().ok_or_else(|| ComposeError("there is no compose file; name one".to_owned()))?;
        let mut project = Project::for_file(first, variables, options)?;
        let document = Field::top(load::load_all(&files, &mut project)?);
        let mut top = document.fields()?;
        project.defined = mounts::take_definitions(&mut top)?;
        let mut ours = top.map("x-dacapo")?;
        let (mut services, clients) = (top.map("services")?, ours.map("clients")?);
        if services.0.is_empty() {
            return Err(document.error("has no `services`; is it a compose file?"));
        }
        project.devices = drivers::read(top.map("volumes")?, &mut project)?;
        // Ignored settings of networks are reported with the services that use them.
        top.discard(&["version", "name", "networks", "models"]);
        top.finish()?;
        obstacles::check(&services, &files, &mut project)?;
        let mut test = ours.read("test", |field| test::read(field, &project.folder))?.unwrap_or_default();
        if let Some(command) = &options.test {
            test = Test::new(command).with_lists_of(&test);
        }
        // A saved plan already has the requests of its test, so the test's service is not needed.
        let tester = test::service(&test, &mut services, &mut project)?.filter(|_| options.pins.is_none());
        let services = project.read_services(&services, &clients)?;
        let all: Vec<&Service> = services.iter().chain(&tester).collect();
        let (mut programs, choice_report) =
            choice::programs(&all, &document.fields()?.map("services")?, &mut ours, options, &mut project)?;
        let mut tester_program = programs.split_off(services.len());
        sharing::join(tester.as_slice(), &mut tester_program, &mut project)?;
        let test = test.run_by(tester_program.pop());
        check_health(&services, &programs)?;

        let mut compose = Self::build(programs, test, ours)?;
        compose.choice_report = choice_report;
        compose.origin = Origin::of(&files, variables, options);
        compose.has_own_keys = has_own_keys(&document);
        sharing::join(&services, &mut compose.programs, &mut project)?;
        names::make_unique(&mut compose.programs, &mut project);
        compose.links = project.links.take();
        compose.name.clone_from(&project.name);
        compose.notes = project.all_notes();
        compose.stand_ins = project.stand_ins;
        compose.files = project.files;
        compose.contexts = services.into_iter().filter_map(|service| service.context).collect();
        compose.variables = project.variables.named.into_inner().into_iter().collect();
        Ok(compose)
    }

    /// Builds it from its programs, its test, and `ours`: the remaining keys of the file's `x-dacapo`.
    fn build(mut programs: Vec<Program>, test: Test, mut ours: Fields) -> Result<Self, ComposeError> {
        let checker =
            |field: &Field| field.text()?.parse().map_err(|why| field.error(format!("cannot be used: {why}")));
        let lasting = |field: &Field| {
            let lasting = duration::parse(field.text()?).filter(|it| (1..=30 * 86_400).contains(&it.as_secs()));
            lasting.ok_or_else(|| field.error("must be a duration from a second to 30 days, such as 30s"))
        };
        // An item of `checks` names either a warning to forbid or a checker.
        let checks = ours.items("checks")?;
        let warning = |field: &Field| Warning::named(field.text().ok()?);
        let forbidden = checks.iter().filter_map(warning).collect::<BTreeSet<_>>().into_iter().collect();
        let mut checkers =
            checks.iter().filter(|it| warning(it).is_none()).map(checker).collect::<Result<Vec<Checker>, _>>()?;
        checkers.sort_unstable();
        checkers.dedup();
        let faults = ours.fault_kinds("faults")?;
        let without = ours.fault_kinds("without")?;
        let recover_within = ours.read("recover_within", lasting)?;
        for program in &mut programs {
            program.spec.without.extend(&without);
        }
        let lasting = ours.read("lasting", lasting)?;
        let operations = ours.read("operations", |it| it.number(1, 999_999))?;
        let date_us =
            ours.read("date", |it| parse_date(it.text()?).map_err(|why| it.error(format!("cannot be used: {why}"))))?;
        let accepted = ours.items("accept")?.iter().map(accept::read).collect::<Result<_, _>>()?;
        ours.finish_ours("test, clients, checks, faults, without, lasting, operations, recover_within, date, accept, images, images_from")?;
        let (notes, stand_ins, files, contexts, variables, choice_report, origin) = Default::default();
        Ok(Self {
            has_own_keys: false,
            programs,
            checkers,
            forbidden,
            faults,
            without,
            recover_within,
            lasting,
            date_us,
            operations,
            notes,
            stand_ins,
            files,
            links: BTreeSet::new(),
            name: String::new(),
            contexts,
            variables,
            accepted,
            test,
            choice_report,
            origin,
        })
    }

    /// Its services, each after those that it depends on, and then its clients.
    pub fn programs(&self) -> &[Program] {
        &self.programs
    }

    /// What differs from containers, in sentences: keys that are ignored, variables without a value, and other versions.
    pub fn notes(&self) -> Vec<String> {
        let versions = self.stand_ins.iter().filter_map(|(image, stand_in)| stand_in.difference(image));
        self.notes.iter().cloned().chain(versions).chain(self.note_on_unreadable()).collect()
    }

    fn note_on_unreadable(&self) -> Option<String> {
        let all = bound::left_out(&self.files, &self.programs.first()?.spec.uncopied);
        let here = std::env::current_dir().unwrap_or_default();
        let shown = |path: &PathBuf| path.strip_prefix(&here).unwrap_or(path).display().to_string();
        let mut list: Vec<String> = all.iter().take(PATHS_SHOWN_MAX).map(shown).collect();
        list.extend((all.len() > PATHS_SHOWN_MAX).then(|| "and more".to_owned()));
        (!all.is_empty()).then(|| format!("runs begin without the data that you may not read: {}", list.join(", ")))
    }

    /// Its `checks`.
    #[doc(hidden)]
    pub fn checkers(&self) -> &[Checker] {
        &self.checkers
    }

    /// Its `faults`. An empty list stands for the default ones.
    #[doc(hidden)]
    pub fn faults(&self) -> &[Family] {
        &self.faults
    }

    /// The warnings that its `checks` forbid.
    #[doc(hidden)]
    pub fn forbidden(&self) -> &[Warning] {
        &self.forbidden
    }

    /// Its `without`, which also holds for programs that are added.
    #[doc(hidden)]
    pub fn without(&self) -> &[Family] {
        &self.without
    }

    /// Its `recover_within`.
    #[doc(hidden)]
    pub fn recover_within(&self) -> Option<Duration> {
        self.recover_within
    }

    /// Its `lasting`.
    #[doc(hidden)]
    pub fn lasting(&self) -> Option<Duration> {
        self.lasting
    }

    /// Its `date`, in microseconds since 1970.
    #[doc(hidden)]
    pub fn date_us(&self) -> Option<u64> {
        self.date_us
    }

    /// Its `operations`.
    #[doc(hidden)]
    pub fn operations(&self) -> Option<usize> {
        self.operations
    }

    /// The files and folders that it was read from, or that it names.
    #[doc(hidden)]
    pub fn files(&self) -> &[PathBuf] {
        &self.files
    }

    /// The symbolic links on the paths of its bind mounts.
    #[doc(hidden)]
    pub fn links(&self) -> &BTreeSet<PathBuf> {
        &self.links
    }

    /// The name of its project.
    #[doc(hidden)]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The contexts of its services' builds.
    #[doc(hidden)]
    pub fn contexts(&self) -> &[PathBuf] {
        &self.contexts
    }

    /// The installed servers that run instead of its images.
    #[doc(hidden)]
    pub fn servers(&self) -> Vec<PathBuf> {
        self.stand_ins.values().map(|it| it.server.clone()).collect()
    }

    /// The names of the variables that it reads.
    #[doc(hidden)]
    pub fn variables(&self) -> &[String] {
        &self.variables
    }

    /// Its `test`, which may lack a command.
    #[doc(hidden)]
    pub fn test(&self) -> &Test {
        &self.test
    }

    /// Whether it has an `x-dacapo`, at the top or in a service.
    #[doc(hidden)]
    pub fn has_own_keys(&self) -> bool {
        self.has_own_keys
    }

    /// Its `accept`.
    #[doc(hidden)]
    pub fn accepted(&self) -> &[Acceptance] {
        &self.accepted
    }
}

fn has_own_keys(document: &Field) -> bool {
    let top = document.to_json();
    let services = top["services"].as_object().into_iter().flat_map(serde_json::Map::values);
    services.chain([&top]).any(|keys| keys.get("x-dacapo").is_some())
}

/// The context that all services of a file share, and what is collected while they are read.
#[derive(Default)]
struct Project {
    /// The folder of the first file. Relative paths start there.
    folder: PathBuf,
    /// The project's name, as Compose derives it.
    name: String,
    variables: Variables,
    /// The folders that are searched for commands.
    search: Vec<PathBuf>,
    defined: mounts::FileDefinitions,
    devices: drivers::Devices,
    /// The names of the folders that bind mounts leave out.
    uncopied: Vec<String>,
    /// The symbolic links on the paths of bind mounts.
    links: RefCell<BTreeSet<PathBuf>>,
    ignored: IgnoredKeys,
    notes: Vec<String>,
    stand_ins: BTreeMap<String, StandIn>,
    files: Vec<PathBuf>,
}

impl Project {
    fn for_file(file: &Path, given: &[(&str, &str)], options: &ComposeOptions) -> Result<Self, ComposeError> {
        let env = std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let values: BTreeMap<_, _> =
            env.chain(given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))).collect();
        let mut search_path: Vec<PathBuf> = values.get("PATH").into_iter().flat_map(std::env::split_paths).collect();
        search_path.retain(|folder| folder.is_absolute());
        search_path
            .extend(SYS_PATH.map(PathBuf::from).into_iter().filter(|it| !search_path.contains(it)).collect::<Vec<_>>());
        let folder =
            std::path::absolute(file).ok().and_then(|file| file.parent()?.canonicalize().ok()).unwrap_or_default();
        let folder_name = folder.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let mut project = Self {
            name: options.default_name.as_deref().unwrap_or(folder_name).to_owned(),
            folder,
            variables: Variables { values, ..Variables::default() },
            search: search_path,
            uncopied: mounts::UNCOPIED.map(str::to_owned).into_iter().chain(options.uncopied.clone()).collect(),
            ..Self::default()
        };
        project.add_defaults(&project.env_files(&options.env_files)?)?;
        Ok(project)
    }

    /// Returns the files of variables: those that are given, or else those that `COMPOSE_ENV_FILES` names, or else `.env`.
    fn env_files(&self, given: &[PathBuf]) -> Result<Vec<PathBuf>, ComposeError> {
        // A pipe would be empty for each reader but the first.
        if let Some(file) = given.iter().find(|file| !file.is_file() && *file != Path::new("/dev/null")) {
            let why = if file.exists() { "is no regular file" } else { "does not exist" };
            return Err(ComposeError(format!("--env-file: {} {why}; name a file such as .env", file.display())));
        }
        if !given.is_empty() {
            return Ok(given.to_vec());
        }
        let named = self.variables.values.contains_key(ENV_FILES).then(|| self.variables.get(ENV_FILES)).flatten();
        Ok(match named.filter(|files| !files.is_empty()) {
            Some(files) => files.split(',').map(PathBuf::from).collect(),
            None => [self.path(".env")].into_iter().filter(|file| file.is_file()).collect(),
        })
    }

    /// Makes a path from a compose file absolute, and expands `~`.
    fn path(&self, path: &str) -> PathBuf {
        let home = path.strip_prefix('~').zip(self.variables.values.get("HOME"));
        let whole = home.map_or_else(|| self.folder.join(path), |(rest, home)| format!("{home}{rest}").into());
        normalise(&whole)
    }

    /// Resolves the source of a bind mount, and records the project's symbolic links on the way.
    fn bind_source(&self, path: &str) -> PathBuf {
        let whole = self.path(path);
        follow_links(&whole, |link| {
            let target = link.read_link().ok()?;
            self.links.borrow_mut().extend(link.starts_with(&self.folder).then(|| link.to_owned()));
            Some(target)
        });
        whole.canonicalize().unwrap_or(whole)
    }

    fn read_text(&mut self, file: &Path) -> Result<String, ComposeError> {
        let read = || {
            let mut bytes = Vec::new();
            if File::open(file)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
                return Err(io::Error::other("it has more than 4 MiB"));
            }
            Ok(text_file::decode(&bytes)?)
        };
        self.files.push(file.to_owned());
        read().map_err(|error| ComposeError(format!("cannot read {}: {error}", file.display())))
    }

    fn read_variables(&mut self, file: &Path, is_raw: bool, all: &mut variables::Pairs) -> Result<(), ComposeError> {
        let text = self.read_text(file)?;
        self.variables.read(&file.strip_prefix(&self.folder).unwrap_or(file).to_string_lossy(), &text, is_raw, all)
    }

    /// Adds the variables of files such as `.env`, except for those that already have a value.
    fn add_defaults(&mut self, files: &[PathBuf]) -> Result<(), ComposeError> {
        let mut all = Vec::new();
        files.iter().try_for_each(|file| self.read_variables(file, false, &mut all))?;
        self.variables.values = all.into_iter().chain(std::mem::take(&mut self.variables.values)).collect();
        Ok(())
    }

    /// The services that run, in the order in which they can start, and then the clients.
    fn read_services(&mut self, services: &Fields, clients: &Fields) -> Result<Vec<Service>, ComposeError> {
        let all = services.0.iter().map(|it| (it, false)).chain(clients.0.iter().map(|it| (it, true)));
        let mut found: Vec<Service> = Vec::new();
        for ((name, field), is_client) in all.clone() {
            let Some(service) = Service::read(name, field, is_client, self)? else { continue };
            if found.iter().any(|other| other.name == service.name) {
                return Err(field.error("has the name of a service; rename the client"));
            }
            found.push(service);
            if found.iter().map(|it| it.replicas).sum::<usize>() > HOSTS_MAX {
                return Err(
                    field.error(format!("makes more than {HOSTS_MAX} hosts; use fewer replicas, or skip services"))
                );
            }
        }
        // Resolve each `depends_on`. One on a service that is defined but does not run is dropped.
        for n in 0..found.len() {
            for (name, condition, is_required, field) in found[n].needs.clone() {
                let Some(other) = found.iter_mut().find(|other| other.name.as_str() == name && !other.spec.is_client)
                else {
                    if is_required && services.0.iter().all(|(other, _)| *other != name) {
                        return Err(field.error("is no service of this file"));
                    }
                    continue;
                };
                // A service that others wait to complete has ended before the faults begin.
                other.spec.is_spared |= condition == Condition::Completed;

                let need = (other.name.clone(), condition);
                found[n].spec.needs.push(need);
            }
        }
        self.notes.extend(networks::too_many_names(&found));
        networks::join_shared(&mut found, services, self)?;
        let mut ordered = start_order(found)?;
        mounts::inherit(&mut ordered, services, self)?;
        Ok(ordered)
    }

    fn all_notes(&self) -> Vec<String> {
        let list = |names: &mut dyn Iterator<Item = String>| names.collect::<Vec<_>>().join(", ");
        let ignored =
            list(&mut self.ignored.iter().map(|(key, of)| format!("{key} ({})", list(&mut of.iter().cloned()))));
        let unset = list(&mut self.variables.unset.iter().cloned());
        let notes = [("without effect in a simulation", ignored), ("variables without a value, taken as empty", unset)];
        let notes =
            notes.into_iter().filter(|(_, list)| !list.is_empty()).map(|(what, list)| format!("{what}: {list}"));
        let on_values = self.variables.surprises.iter().map(|it| format!("as in Compose, {it}"));
        notes.chain(on_values).chain(self.notes.iter().cloned()).collect()
    }
}

/// Refuses a `depends_on` that waits for a health check which neither the service nor its image has.
fn check_health(services: &[Service], programs: &[Program]) -> Result<(), ComposeError> {
    for (name, condition, _, field) in services.iter().flat_map(|service| &service.needs) {
        // Its image has not been obtained, so its health check is not known.
        let is_outline = |it: &Program| it.spec.root.is_some() && it.spec.image.is_none();
        let lacks_check =
            |it: &Program| it.name() == name && !is_outline(it) && !it.spec.is_client && it.spec.health.is_none();
        if *condition == Condition::Healthy && programs.iter().any(lacks_check) {
            return Err(field.error(format!("waits for a health check, and `{name}` has none; add its `healthcheck`")));
        }
    }
    Ok(())
}

/// Sorts services after their dependencies. Databases come early, since all programs before a prepared one run meanwhile.
fn start_order(mut left: Vec<Service>) -> Result<Vec<Service>, ComposeError> {
    left.sort_by_key(|it| (it.spec.is_client, !it.image.as_ref().is_some_and(|image| image.contains("postgres"))));
    let mut ordered = Vec::new();
    while !left.is_empty() {
        let is_free = |it: &Service| it.spec.needs.iter().all(|(name, _)| left.iter().all(|other| other.name != *name));
        let Some(next) = left.iter().position(is_free) else {
            let names: Vec<&str> = left.iter().map(|it| it.name.as_str()).collect();
            return Err(left[0]
                .field
                .error(format!("waits for a circle of `depends_on` among {}; take one out", names.join(", "))));
        };
        ordered.push(left.remove(next));
    }
    Ok(ordered)
}
