//! The programs that a simulation runs.

use std::{
    path::{Path, PathBuf},
    process::{ExitCode, Termination},
};

use dacapo_core::{NodeName, ServiceName};

use crate::{
    file::{self, FileError, Start},
    run_request::{CodeSpec, HostSpec},
};

/// A program, with its number of instances. Each is a host of its own: `shop-0`, `shop-1`. The name alone stands for
/// all of them, and `http://shop/` reaches one.
#[derive(Debug, Clone)]
pub struct Program {
    pub(crate) name: ServiceName,
    pub(crate) instances: usize,
    code: CodeSpec,
    variables: Vec<(String, String)>,
    files: Vec<(PathBuf, Vec<u8>)>,
    shares_files: bool,
    port: Option<u16>,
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

/// A finished program in a file, such as `env!("CARGO_BIN_EXE_shop")`, or a script that begins with `#!`. It must be
/// linked dynamically. A name without a slash is looked for in `PATH`.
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
    let file = file.as_ref();
    let start = if dacapo_preload::LIBRARY.is_some() {
        file::start(file)?
    } else {
        // Nothing can be simulated here, which the simulation says.
        Start { path: file.to_owned(), arguments: Vec::new() }
    };
    Ok(Program::new(name, instances, CodeSpec::Program(start.path, start.arguments)))
}

impl Program {
    #[track_caller]
    fn new(name: &str, instances: usize, code: CodeSpec) -> Self {
        let name = ServiceName::of(name);
        Self { name, instances, code, variables: Vec::new(), files: Vec::new(), shares_files: false, port: None }
    }

    /// Sets an environment variable. The program sees no others.
    #[must_use]
    pub fn variable(mut self, name: &str, value: impl Into<String>) -> Self {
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
        (0..self.instances).map(|n| {
            let name: NodeName = dacapo_harness::cast::instance(&self.name, n);
            HostSpec {
                machine: if self.shares_files { self.name.to_string() } else { name.to_string() },
                name,
                service: self.name.clone(),
                code: self.code.clone(),
                variables: self.variables.clone(),
                files: self.files.clone(),
                port: self.port,
            }
        })
    }
}

/// The code with which a program ends whose `main` returned this.
pub(crate) fn code_of(returned: impl Termination) -> i32 {
    i32::from(returned.report() != ExitCode::SUCCESS)
}
