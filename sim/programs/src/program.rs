//! `Program`, the builder that describes one program of a simulation, and `ProgramSpec`, the description itself.

use std::{
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::{ExitCode, Termination},
    sync::Arc,
};

use dacapo_core::{NodeName, ServiceName};
use dacapo_harness::{Family, basics::cast};
use serde::{Deserialize, Serialize};

use crate::{
    file::{self, FileError, Start},
    images::Image,
    root::{MountSpec, Root},
    runtime::RuntimeSpec,
    signal,
    system::{CodeSpec, Condition, FirstStart, FormerRelease, HealthTimes, HostSpec, MockKind, Presence, Restart},
    topology::NetworkSpec,
};

/// A program, with its number of instances. Each is a host of its own: `shop-0`, `shop-1`. The name alone stands for
/// all of them, and `http://shop/` reaches one.
#[derive(Debug, Clone)]
pub struct Program {
    pub(crate) spec: ProgramSpec,
}

/// A program's entry in the description of its system.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct ProgramSpec {
    pub(crate) service: ServiceName,
    /// Its name in a compose file, if plans use another name for it.
    pub(crate) written_name: Option<ServiceName>,
    pub(crate) instances: usize,
    /// Whether its project says that several instances will run in production, however many it has here.
    pub(crate) will_have_replicas: bool,
    pub(crate) presence: Presence,
    pub(crate) code: CodeSpec,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) former: Option<FormerRelease>,
    /// Set if it is a mock. Calls to it then get the faults of external services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mock: Option<MockKind>,
    /// Its preparation steps.
    pub(crate) steps: Vec<CodeSpec>,
    pub(crate) first_start: FirstStart,
    /// The image that its root belongs to. Holding this keeps the image in the cache.
    #[serde(skip)]
    pub(crate) image: Option<Arc<Image>>,
    pub(crate) variables: Vec<(String, String)>,
    /// The files on its disk before the run, as (path, content).
    pub(crate) files: Vec<(PathBuf, Vec<u8>)>,
    /// Files and folders of the real machine that are copied to its disk, as (destination, source).
    pub(crate) copies: Vec<(PathBuf, PathBuf)>,
    /// Its working directory. `None` means `/`.
    pub(crate) directory: Option<PathBuf>,
    /// A path for which it responds with a 2xx when it is ready. With `None`, it is ready when it listens.
    pub(crate) probe: Option<String>,
    /// The port for customers' requests. `None` means the lowest port on which it listens.
    pub(crate) port: Option<u16>,
    /// Whether it is expected to exit with an error now and then.
    pub(crate) may_exit: bool,
    /// Whether it takes one request at a time in production too, so that its routes need not be raced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_one_at_a_time: bool,
    /// The signal that asks it to end.
    pub(crate) stop_signal: u32,
    /// Whether it is the bus, whose records are part of the trace.
    pub(crate) is_bus: bool,
    /// Whether it is a client, which starts when the time of the plan begins, prints a history, and ends.
    pub(crate) is_client: bool,
    /// Whether it is a test that is being recorded. The run ends when it does.
    pub(crate) is_test: bool,
    /// Its published ports, as (port on a test's `localhost`, its own port).
    pub(crate) published: Vec<(u16, u16)>,
    /// Whether it is exempt from drawn faults and from disk faults.
    pub(crate) is_spared: bool,
    /// The kinds of faults that never hit it, in any form, unless they are planned.
    pub(crate) without: Vec<Family>,
    /// Whether it is ready only once it reports that its set-up is complete.
    pub(crate) awaits_setup: bool,
    /// A command that succeeds on its host when it is ready.
    pub(crate) health: Option<Vec<String>>,
    pub(crate) health_times: HealthTimes,
    /// The services that its first start waits for, each with the condition to be met.
    pub(crate) needs: Vec<(ServiceName, Condition)>,
    pub(crate) restart: Restart,
    /// The host name that it sees as its own. `aliases` holds further names under which others find it.
    pub(crate) hostname: Option<String>,
    pub(crate) aliases: Vec<String>,
    /// Names that only it can resolve, with their addresses. They hide hosts of the same names.
    pub(crate) extra_hosts: Vec<(String, Ipv4Addr)>,
    pub(crate) network: NetworkSpec,
    /// The user id and group id with which it starts.
    pub(crate) user: Option<[u32; 2]>,
    /// The supplementary groups of that user.
    pub(crate) groups: Vec<u32>,
    /// The image in which it runs. With `None`, it sees the files of the real machine.
    pub(crate) root: Option<Root>,
    pub(crate) mounts: Vec<MountSpec>,
    pub(crate) runtime: RuntimeSpec,
    /// Whether it has its own `/tmp`, rather than sharing that of the other hosts of its machine.
    pub(crate) has_own_tmp: bool,
    /// Folders that hide those of the real machine.
    pub(crate) volumes: Vec<PathBuf>,
    /// Symbolic links on its disk, as (link, target).
    pub(crate) links: Vec<(PathBuf, PathBuf)>,
    /// Names of folders that are left out where something is copied to its disk.
    pub(crate) uncopied: Vec<String>,
    /// The machine that its instances share, perhaps with other programs.
    pub(crate) shared_machine: Option<String>,
}

impl ProgramSpec {
    pub(crate) fn written_name(&self) -> &ServiceName {
        self.written_name.as_ref().unwrap_or(&self.service)
    }

    /// The names under which others find it, besides those of its hosts.
    pub(crate) fn network_names(&self) -> impl Iterator<Item = &str> {
        let others = self.aliases.iter().chain(&self.hostname).chain(&self.network.containers);
        others.map(String::as_str).chain([self.service.as_str()])
    }

    /// Every command that its hosts may run: its preparation steps, and its releases.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &CodeSpec> + Clone {
        self.steps.iter().chain([&self.code]).chain(self.former.as_ref().map(|former| &former.code))
    }

    /// Returns its own port that is published as `port` on `localhost`.
    pub(crate) fn port_behind(&self, port: u16) -> Option<u16> {
        self.published.iter().find(|(outer, _)| *outer == port).map(|(_, own)| *own)
    }

    /// Whether it gets precompiled bytecode in a plan that names these services. An image has its own, from its first start.
    pub(crate) fn is_precompiled(&self, services: &std::collections::BTreeSet<ServiceName>) -> bool {
        self.root.is_none() && !self.is_test && services.contains(&self.service)
    }

    /// Describes a server that starts at once, and restarts whenever it ends.
    pub(crate) fn new(service: ServiceName, instances: usize, code: CodeSpec) -> Self {
        Self {
            service,
            written_name: None,
            instances,
            will_have_replicas: false,
            presence: Presence::Usual,
            code,
            former: None,
            mock: None,
            steps: Vec::new(),
            first_start: FirstStart::default(),
            image: None,
            variables: Vec::new(),
            files: Vec::new(),
            copies: Vec::new(),
            directory: None,
            probe: None,
            port: None,
            may_exit: false,
            is_one_at_a_time: false,
            stop_signal: signal::TERM,
            is_bus: false,
            is_client: false,
            is_test: false,
            published: Vec::new(),
            is_spared: false,
            without: Vec::new(),
            awaits_setup: false,
            health: None,
            health_times: HealthTimes::default(),
            needs: Vec::new(),
            restart: Restart::Always,
            hostname: None,
            aliases: Vec::new(),
            extra_hosts: Vec::new(),
            network: NetworkSpec::default(),
            user: None,
            groups: Vec::new(),
            root: None,
            mounts: Vec::new(),
            runtime: RuntimeSpec::default(),
            has_own_tmp: false,
            volumes: Vec::new(),
            links: Vec::new(),
            uncopied: Vec::new(),
            shared_machine: None,
        }
    }
}

/// A program whose `main` this test can call: `program("shop", 2, shop::main)`. Each life of a host is a process of its
/// own, so what the program keeps in statics is gone when it dies.
///
/// `main` must be a function or a closure without captures. It gets its settings as programs do:
/// [`variable`](Program::variable).
///
/// # Panics
/// If `name` is not a valid service name.
#[track_caller]
pub fn program<M: Fn() -> T + Copy + Send + 'static, T: Termination>(name: &str, instances: usize, main: M) -> Program {
    Program::new(name, instances, CodeSpec::Function(crate::entry::of(main)))
}

/// A built program in a file, such as `env!("CARGO_BIN_EXE_shop")`, or a script that begins with `#!`. It may start
/// other programs. A name without a slash is looked for in `PATH`.
///
/// # Panics
/// If `name` is not a valid service name, or the file cannot be run.
#[track_caller]
pub fn executable(name: &str, instances: usize, file: impl AsRef<Path>) -> Program {
    match try_executable(name, instances, file) {
        Ok(program) => program,
        Err(error) => panic!("{error}"),
    }
}

/// Like [`executable`], but returns why the file cannot be run.
///
/// # Panics
/// If `name` is not a valid service name.
#[track_caller]
pub fn try_executable(name: &str, instances: usize, file: impl AsRef<Path>) -> Result<Program, FileError> {
    Ok(Program::new(name, instances, command(file.as_ref(), Vec::new())?))
}

/// Returns the command that runs a file with these arguments.
fn command(file: &Path, arguments: Vec<String>) -> Result<CodeSpec, FileError> {
    let mut start = if dacapo_preload::LIBRARY.is_some() {
        file::start(file)?
    } else {
        // Nothing can be simulated on this system. The simulation reports that later.
        Start { path: file.to_owned(), arguments: Vec::new() }
    };
    start.arguments.extend(arguments);
    Ok(CodeSpec::Program(start.path, start.arguments))
}

impl Program {
    #[track_caller]
    fn new(name: &str, instances: usize, code: CodeSpec) -> Self {
        Self { spec: ProgramSpec::new(ServiceName::of(name), instances, code) }
    }

    /// Its name.
    pub fn name(&self) -> &str {
        self.spec.service.as_str()
    }

    /// Its name as the user has written it. Plans use other names for a few services of compose files.
    #[doc(hidden)]
    pub fn written_name(&self) -> &str {
        self.spec.written_name().as_str()
    }

    /// Whether it runs in an image, and so sees no file of the real machine.
    #[doc(hidden)]
    pub fn has_image(&self) -> bool {
        self.spec.root.is_some()
    }

    /// Makes it a client: it starts when the other programs are ready, does its operations with any driver, prints their
    /// history for a [`Checker`](crate::Checker), and ends with 0. These variables tell it what to do:
    ///
    /// | variable | value |
    /// |---|---|
    /// | `DACAPO_CLIENT` | its number among all clients, from 0; a new one after each crash |
    /// | `DACAPO_SEED` | a seed for its random numbers |
    /// | `DACAPO_OPERATIONS` | how many operations to do |
    /// | `DACAPO_SECONDS` | in how many seconds the faults are over |
    #[must_use]
    pub fn client(mut self) -> Self {
        self.spec.is_client = true;
        self.spec.restart = Restart::OnFailure;
        self
    }

    /// Exempts it from all drawn faults, and from disk faults.
    #[must_use]
    pub fn spared(mut self) -> Self {
        self.spec.is_spared = true;
        self
    }

    /// Makes it the mock of an external service that services on the bus call. It is [spared](Self::spared).
    #[doc(hidden)]
    #[must_use]
    pub fn mock(mut self) -> Self {
        self.spec.mock = Some(MockKind::Program);
        self.spared()
    }

    /// Exempts it from drawn faults of these kinds, in any form. Without [`Family::PowerCut`], its crashes are only kills.
    #[must_use]
    pub fn without(mut self, kinds: impl IntoIterator<Item = Family>) -> Self {
        self.spec.without.extend(kinds);
        self
    }

    /// It is ready when it says that its set-up is complete, as Antithesis's SDKs do. Faults and requests wait for that.
    #[must_use]
    pub fn ready_when_set_up(mut self) -> Self {
        self.spec.awaits_setup = true;
        self
    }

    /// Sets an environment variable, in place of an earlier value. The program sees no others.
    #[must_use]
    pub fn variable(mut self, name: &str, value: impl Into<String>) -> Self {
        self.spec.variables.retain(|(other, _)| other != name);
        self.spec.variables.push((name.to_owned(), value.into()));
        self
    }

    /// Adds an argument. Only an [`executable`] has arguments.
    ///
    /// # Panics
    /// When it is a function.
    #[must_use]
    #[track_caller]
    pub fn argument(mut self, argument: impl Into<String>) -> Self {
        match &mut self.spec.code {
            CodeSpec::Program(_, arguments) | CodeSpec::Command(arguments) => arguments.push(argument.into()),
            CodeSpec::Function(_) => {
                panic!("{} is a function, which has no arguments; use a variable", self.spec.service)
            }
        }
        self
    }

    /// Puts a file on the disk before the run, such as a configuration. Programs read other files of the real machine
    /// as they are, and write none of them.
    #[must_use]
    pub fn file(mut self, path: impl Into<PathBuf>, content: impl Into<Vec<u8>>) -> Self {
        self.spec.files.push((path.into(), content.into()));
        self
    }

    /// Copies a file or a folder of the real machine to this path of the disk before each run. A relative `path` starts
    /// at the program's [directory](Self::directory).
    #[must_use]
    pub fn copy(mut self, source: impl AsRef<Path>, path: impl Into<PathBuf>) -> Self {
        self.spec.copies.push((path.into(), absolute(source.as_ref())));
        self
    }

    /// Adds a step of preparation, such as `["initdb", "-D", "/data"]` or a migration: a file, as for [`executable`],
    /// and its arguments. It runs once, inside the simulation and without faults, as this program's host: with its
    /// variables, directory and files. Every run begins from the disk that it left.
    ///
    /// Steps run in the order in which programs are named, and the programs that are named before this one are running
    /// meanwhile. The result is kept in the user's cache until a command or a file that was read changes.
    ///
    /// # Panics
    /// When the command is empty, or its file cannot be run.
    #[must_use]
    #[track_caller]
    pub fn prepare(self, command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let mut words = command.into_iter().map(Into::into);
        let Some(file) = words.next() else {
            panic!("the preparation of {} has no command; name a file", self.spec.service)
        };
        match self.try_prepare(file.as_ref(), words.collect()) {
            Ok(program) => program,
            Err(error) => panic!("{error}"),
        }
    }

    /// Like [`prepare`](Self::prepare), but returns why the file cannot be run.
    #[doc(hidden)]
    pub fn try_prepare(mut self, file: &Path, arguments: Vec<String>) -> Result<Self, FileError> {
        self.spec.steps.push(self.extra_command(file, arguments)?);
        Ok(self)
    }

    /// Gives it an old release, with which runs begin. A rolling update replaces programs in the order of `turn`.
    #[doc(hidden)]
    pub fn try_former(mut self, turn: usize, file: &Path, arguments: Vec<String>) -> Result<Self, FileError> {
        self.spec.former = Some(FormerRelease { code: self.extra_command(file, arguments)?, turn });
        Ok(self)
    }

    fn extra_command(&self, file: &Path, arguments: Vec<String>) -> Result<CodeSpec, FileError> {
        if self.has_image() {
            return Ok(CodeSpec::Command([file.display().to_string()].into_iter().chain(arguments).collect()));
        }
        command(file, arguments)
    }

    /// The working directory; it is made if it does not exist. A relative path starts at the current directory.
    ///
    /// By default a program starts in `/`, or in the current directory if one of its arguments names something there.
    #[must_use]
    pub fn directory(mut self, directory: impl AsRef<Path>) -> Self {
        self.spec.directory = Some(absolute(directory.as_ref()));
        self
    }

    /// It is ready when it answers a `GET` of this path with a 2xx; by default, when it listens. Faults and requests wait
    /// for that.
    #[must_use]
    pub fn ready_when(mut self, path: impl Into<String>) -> Self {
        self.spec.probe = Some(path.into());
        self
    }

    /// It takes one request at a time in production too. A strict campaign of a test then passes although its routes are not raced.
    #[must_use]
    pub fn one_at_a_time(mut self) -> Self {
        self.spec.is_one_at_a_time = true;
        self
    }

    /// It is meant to end with an error now and then, and is started again. Otherwise that violates `keeps_running`,
    /// unless a fault is the cause.
    #[must_use]
    pub fn may_exit(mut self) -> Self {
        self.spec.may_exit = true;
        self
    }

    /// The signal that asks it to end: `"INT"`, `"SIGINT"` or `"2"`. The default is `TERM`. A program that still runs
    /// 10 simulated seconds later is killed.
    ///
    /// # Panics
    /// When there is no such signal.
    #[must_use]
    #[track_caller]
    pub fn stop_signal(self, name: &str) -> Self {
        match self.try_stop_signal(name) {
            Ok(program) => program,
            Err(error) => panic!("{error}"),
        }
    }

    /// Like [`stop_signal`](Self::stop_signal), but returns what is wrong with the name.
    #[doc(hidden)]
    pub fn try_stop_signal(mut self, name: &str) -> Result<Self, String> {
        self.spec.stop_signal = signal::number(name)?;
        Ok(self)
    }

    /// All instances work on the same files, as on one machine or one volume. Otherwise each has a disk of its own.
    #[must_use]
    pub fn sharing_files(mut self) -> Self {
        self.spec.shared_machine.get_or_insert_with(|| self.spec.service.to_string());
        self
    }

    /// Where it takes the requests of customers; by default at the lowest port at which it listens.
    #[must_use]
    pub fn port(mut self, port: u16) -> Self {
        self.spec.port = Some(port);
        self
    }

    /// Returns one host for each instance.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = HostSpec> {
        let mut program = self.spec.clone();
        if program.directory.is_none() && self.spec.root.is_none() && self.has_relative_path() {
            program.directory = Some(absolute(Path::new(".")));
        }
        let start = program.directory.clone().unwrap_or_else(|| "/".into());
        for (path, _) in &mut program.files {
            *path = start.join(&path);
        }
        for (path, _) in &mut program.copies {
            *path = start.join(&path);
        }
        (0..program.instances).map(move |n| {
            let name: NodeName = if program.is_bus { cast::bus() } else { cast::instance(&program.service, n) };
            let machine = program.shared_machine.clone().unwrap_or_else(|| name.to_string());
            let mut program = program.clone();
            // Each instance keeps only its own container name.
            program.network.containers = program.network.containers.get(n).cloned().into_iter().collect();
            if program.root.is_some() && program.variables.iter().all(|(name, _)| name != "HOSTNAME") {
                program.variables.push(("HOSTNAME".to_owned(), program.hostname.clone().unwrap_or(name.to_string())));
            }
            HostSpec { name, machine, program }
        })
    }

    /// Whether an argument, or the value in one such as `--data=folder`, is a relative path to something that exists.
    fn has_relative_path(&self) -> bool {
        let arguments = self.spec.commands().flat_map(|code| match code {
            CodeSpec::Program(_, arguments) | CodeSpec::Command(arguments) => arguments.as_slice(),
            CodeSpec::Function(_) => &[],
        });
        let values = arguments.clone().filter_map(|argument| Some(argument.strip_prefix('-')?.split_once('=')?.1));
        arguments.map(String::as_str).chain(values).map(Path::new).any(|path| path.is_relative() && path.exists())
    }
}

/// The programs with their numbers of instances. The bus is in every cast by itself.
pub(crate) fn cast_of(programs: &[Program]) -> Vec<(ServiceName, usize)> {
    programs.iter().filter(|it| !it.spec.is_bus).map(|it| (it.spec.service.clone(), it.spec.instances)).collect()
}

pub(crate) fn has_bus(programs: &[Program]) -> bool {
    programs.iter().any(|program| program.spec.is_bus)
}

/// Returns the names of the programs that satisfy the predicate.
pub(crate) fn names_where(programs: &[Program], filter: impl Fn(&ProgramSpec) -> bool) -> Vec<ServiceName> {
    programs.iter().filter(|program| filter(&program.spec)).map(|program| program.spec.service.clone()).collect()
}

fn absolute(path: &Path) -> PathBuf {
    path.canonicalize().or_else(|_| std::path::absolute(path)).unwrap_or_else(|_| path.to_owned())
}

/// Returns the exit code of a program whose `main` returned this value.
pub(crate) fn exit_code(returned: impl Termination) -> i32 {
    i32::from(returned.report() != ExitCode::SUCCESS)
}
