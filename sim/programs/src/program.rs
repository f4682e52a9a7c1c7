//! The programs that a simulation runs.

use std::{
    path::{Path, PathBuf},
    process::{ExitCode, Termination},
};

use dacapo_core::{NodeName, ServiceName};
use dacapo_harness::cast;

use crate::{
    deployment::{Deployment, Restart},
    file::{self, FileError, Start},
    run_request::{CodeSpec, HostSpec},
    signal,
};

/// A program, with its number of instances. Each is a host of its own: `shop-0`, `shop-1`. The name alone stands for
/// all of them, and `http://shop/` reaches one.
#[derive(Debug, Clone)]
pub struct Program {
    pub(crate) name: ServiceName,
    pub(crate) instances: usize,
    code: CodeSpec,
    steps: Vec<CodeSpec>,
    variables: Vec<(String, String)>,
    files: Vec<(PathBuf, Vec<u8>)>,
    copies: Vec<(PathBuf, PathBuf)>,
    directory: Option<PathBuf>,
    shares_files: bool,
    port: Option<u16>,
    probe: Option<String>,
    may_exit: bool,
    stop_signal: u32,
    pub(crate) deployment: Deployment,
}

/// A program whose `main` this test can call: `program("shop", 2, shop::main)`. Each life of a host is a process of its
/// own, so what the program keeps in statics is gone when it dies.
///
/// `main` must be a function or a closure without captures. It gets its settings as programs do:
/// [`variable`](Program::variable).
///
/// # Panics
/// When the name is no name of a service.
#[track_caller]
pub fn program<M: Fn() -> T + Copy + Send + 'static, T: Termination>(name: &str, instances: usize, main: M) -> Program {
    Program::new(name, instances, CodeSpec::Function(crate::entry::of(main)))
}

/// A finished program in a file, such as `env!("CARGO_BIN_EXE_shop")`, or a script that begins with `#!`. It may start
/// other programs. A name without a slash is looked for in `PATH`.
///
/// # Panics
/// When the name is no name of a service, or the file cannot be run.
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
/// When the name is no name of a service.
#[track_caller]
pub fn try_executable(name: &str, instances: usize, file: impl AsRef<Path>) -> Result<Program, FileError> {
    Ok(Program::new(name, instances, command(file.as_ref(), Vec::new())?))
}

/// What is started for a file with these arguments.
fn command(file: &Path, arguments: Vec<String>) -> Result<CodeSpec, FileError> {
    let mut start = if dacapo_preload::LIBRARY.is_some() {
        file::start(file)?
    } else {
        // Nothing can be simulated here, which the simulation says.
        Start { path: file.to_owned(), arguments: Vec::new() }
    };
    start.arguments.extend(arguments);
    Ok(CodeSpec::Program(start.path, start.arguments))
}

impl Program {
    #[track_caller]
    fn new(name: &str, instances: usize, code: CodeSpec) -> Self {
        let name = ServiceName::of(name);
        let (variables, files, copies, directory, port, probe) = Default::default();
        Self {
            name,
            instances,
            code,
            steps: Vec::new(),
            variables,
            files,
            copies,
            directory,
            shares_files: false,
            port,
            probe,
            may_exit: false,
            stop_signal: signal::TERM,
            deployment: Deployment::default(),
        }
    }

    /// Its name.
    pub fn name(&self) -> &str {
        self.name.as_str()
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
        (self.deployment.is_client, self.deployment.restart) = (true, Restart::OnFailure);
        self
    }

    /// No drawn fault names it, and its disk has no trouble.
    #[must_use]
    pub fn spared(mut self) -> Self {
        self.deployment.is_spared = true;
        self
    }

    /// It is ready when it says that its set-up is complete, as Antithesis's SDKs do. Faults and requests wait for that.
    #[must_use]
    pub fn ready_when_set_up(mut self) -> Self {
        self.deployment.awaits_setup = true;
        self
    }

    /// Sets an environment variable, in place of an earlier value. The program sees no others.
    #[must_use]
    pub fn variable(mut self, name: &str, value: impl Into<String>) -> Self {
        self.variables.retain(|(other, _)| other != name);
        self.variables.push((name.to_owned(), value.into()));
        self
    }

    /// Adds an argument. Only an [`executable`] has arguments.
    ///
    /// # Panics
    /// When it is a function.
    #[must_use]
    #[track_caller]
    pub fn argument(mut self, argument: impl Into<String>) -> Self {
        match &mut self.code {
            CodeSpec::Program(_, arguments) => arguments.push(argument.into()),
            CodeSpec::Function(_) => panic!("{} is a function, which has no arguments; use a variable", self.name),
        }
        self
    }

    /// Puts a file on the disk before the run, such as a configuration. Programs read other files of the real machine
    /// as they are, and write none of them.
    #[must_use]
    pub fn file(mut self, path: impl Into<PathBuf>, content: impl Into<Vec<u8>>) -> Self {
        self.files.push((path.into(), content.into()));
        self
    }

    /// Copies a file or a folder of the real machine to this path of the disk before each run. A relative `path` starts
    /// at the program's [directory](Self::directory).
    #[must_use]
    pub fn copy(mut self, source: impl AsRef<Path>, path: impl Into<PathBuf>) -> Self {
        self.copies.push((path.into(), absolute(source.as_ref())));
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
        let Some(file) = words.next() else { panic!("the preparation of {} has no command; name a file", self.name) };
        match self.try_prepare(file.as_ref(), words.collect()) {
            Ok(program) => program,
            Err(error) => panic!("{error}"),
        }
    }

    /// Like [`prepare`](Self::prepare), but returns why the file cannot be run.
    #[doc(hidden)]
    pub fn try_prepare(mut self, file: &Path, arguments: Vec<String>) -> Result<Self, FileError> {
        self.steps.push(command(file, arguments)?);
        Ok(self)
    }

    /// The working directory; it is made if it does not exist. A relative path starts at the current directory.
    ///
    /// By default a program starts in `/`, or in the current directory if one of its arguments names something there.
    #[must_use]
    pub fn directory(mut self, directory: impl AsRef<Path>) -> Self {
        self.directory = Some(absolute(directory.as_ref()));
        self
    }

    /// It is ready when it answers a `GET` of this path with a 2xx; by default, when it listens. Faults and requests wait
    /// for that.
    #[must_use]
    pub fn ready_when(mut self, path: impl Into<String>) -> Self {
        self.probe = Some(path.into());
        self
    }

    /// It is meant to end with an error now and then, and is started again. Otherwise that violates `keeps_running`,
    /// unless a fault is the cause.
    #[must_use]
    pub fn may_exit(mut self) -> Self {
        self.may_exit = true;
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
        self.stop_signal = signal::number(name)?;
        Ok(self)
    }

    /// All instances work on the same files, as on one machine or one volume. Otherwise each has a disk of its own.
    #[must_use]
    pub fn sharing_files(mut self) -> Self {
        self.shares_files = true;
        self
    }

    /// Where it takes the requests of customers; by default at the lowest port at which it listens.
    #[must_use]
    pub fn port(mut self, port: u16) -> Self {
        self.port = Some(port);
        self
    }

    /// Its hosts.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = HostSpec> {
        let directory =
            self.directory.clone().or_else(|| self.names_something_here().then(|| absolute(Path::new("."))));
        (0..self.instances).map(move |n| {
            let whole = |path: &Path| directory.as_deref().unwrap_or(Path::new("/")).join(path);
            let name: NodeName = if self.deployment.is_bus { cast::bus() } else { cast::instance(&self.name, n) };
            HostSpec {
                machine: match &self.deployment.machine {
                    Some(machine) => machine.clone(),
                    None if self.shares_files => self.name.to_string(),
                    None => name.to_string(),
                },
                name,
                service: self.name.clone(),
                code: self.code.clone(),
                steps: self.steps.clone(),
                variables: self.variables.clone(),
                files: self.files.iter().map(|(path, content)| (whole(path), content.clone())).collect(),
                copies: self.copies.iter().map(|(path, source)| (whole(path), source.clone())).collect(),
                directory: directory.clone(),
                probe: self.probe.clone(),
                may_exit: self.may_exit,
                stop_signal: self.stop_signal,
                port: self.port,
                deployment: self.deployment.clone(),
            }
        })
    }

    /// Whether an argument, or the value in one such as `--data=folder`, is a relative path to something that exists.
    fn names_something_here(&self) -> bool {
        let arguments = self.steps.iter().chain([&self.code]).flat_map(|code| match code {
            CodeSpec::Program(_, arguments) => arguments.as_slice(),
            CodeSpec::Function(_) => &[],
        });
        let values = arguments.clone().filter_map(|argument| Some(argument.strip_prefix('-')?.split_once('=')?.1));
        arguments.map(String::as_str).chain(values).map(Path::new).any(|path| path.is_relative() && path.exists())
    }
}

/// The programs with their numbers of instances. The bus is in every cast by itself.
pub(crate) fn cast_of(programs: &[Program]) -> Vec<(ServiceName, usize)> {
    programs.iter().filter(|it| !it.deployment.is_bus).map(|it| (it.name.clone(), it.instances)).collect()
}

pub(crate) fn has_bus(programs: &[Program]) -> bool {
    programs.iter().any(|program| program.deployment.is_bus)
}

/// The names of those of these programs that are so.
pub(crate) fn names(programs: &[Program], is_so: impl Fn(&Deployment) -> bool) -> Vec<ServiceName> {
    programs.iter().filter(|program| is_so(&program.deployment)).map(|program| program.name.clone()).collect()
}

fn absolute(path: &Path) -> PathBuf {
    path.canonicalize().or_else(|_| std::path::absolute(path)).unwrap_or_else(|_| path.to_owned())
}

/// The code with which a program ends whose `main` returned this.
pub(crate) fn code_of(returned: impl Termination) -> i32 {
    i32::from(returned.report() != ExitCode::SUCCESS)
}
