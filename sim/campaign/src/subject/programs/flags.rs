//! The flags of programs, and what each does to a program or a plan.
//!
//! To add a flag, add a field to [`ProgramArguments`] and a few lines to `apply` or `set_timing`. A scenario's name lists
//! the flags in the order of the fields, and saved plans hold that name. So the fields keep their order.

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use dacapo_harness::{
    Plan,
    plans::plan::{parse_date, show_date},
};
#[cfg(target_os = "linux")]
use dacapo_programs::Program;
use dacapo_terminal::{arguments::duration, exit::Usage};
use serde::Serialize;

/// The programs.
#[derive(Debug, Clone, Default, Args, Serialize)]
#[command(next_help_heading = "Your own programs")]
#[command(group = ArgGroup::new("hosts").args(["compose", "program"]).multiple(true))]
pub struct ProgramArguments {
    /// Simulate the services of this compose file; repeatable, and later files override earlier ones
    #[arg(long, value_name = "FILE")]
    pub compose: Vec<String>,
    /// Take the variables of compose files from this file instead of .env; repeatable, and later files override earlier
    /// ones
    #[arg(long, value_name = "FILE")]
    pub env_file: Vec<String>,
    /// Simulate this Linux program, such as `shop="./shop --port 80"`. `shop:2=./shop` runs two instances; repeatable
    #[arg(long, value_name = "NAME=COMMAND")]
    pub program: Vec<String>,
    /// Add the real bus on a simulated disk, and check its guarantees. Programs find it in `DACAPO_BUS`, and --services
    /// run beside them. With `=bank`, each program replaces the example bank's service of the same name
    #[arg(long, value_name = "bank", num_args = 0..=1, require_equals = true, default_missing_value = "", requires = "hosts")]
    #[serde(skip)]
    pub with_bus: Option<String>,
    /// The folder of `--services`, which is a flag without programs too.
    #[arg(skip)]
    #[serde(skip)]
    pub services: Option<PathBuf>,
    /// Run this program as a client, such as `client:3="python3 client.py"`. A client calls your servers, and prints
    /// its operations for --check; repeatable
    #[arg(long, value_name = "NAME=COMMAND")]
    pub client: Vec<String>,
    /// Check the operations of the clients as a set, register, queue, queue-once, queue-ordered or bank. Or name a
    /// warning that is to fail the run, such as no-server-error; repeatable
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    pub check: Vec<String>,
    /// Set an environment variable of a program, such as `shop:DATABASE=/var/lib/shop.db`. Programs do not inherit
    /// yours; repeatable
    #[arg(long, value_name = "NAME:VARIABLE=VALUE")]
    pub variable: Vec<String>,
    /// Send the requests for a program to this port [default: the lowest at which it listens]; repeatable
    #[arg(long, value_name = "NAME:PORT")]
    pub port: Vec<String>,
    /// Let all instances of a program work on the same files, as on one machine; repeatable
    #[arg(long, value_name = "NAME")]
    pub shared_files: Vec<String>,
    /// Start a program in this directory [default: the current one with --with-bus, or if an argument names a directory
    /// there; otherwise /]; repeatable
    #[arg(long, value_name = "NAME:DIR")]
    pub directory: Vec<String>,
    /// Copy the file or directory SOURCE to PATH on the disk of a program before each run; repeatable
    #[arg(long, value_name = "NAME:PATH=SOURCE")]
    pub file: Vec<String>,
    /// Run this command once on the host of a program, such as `db:"initdb -D /data"`. Every run begins with the disk
    /// that it leaves; repeatable
    #[arg(long, value_name = "NAME:COMMAND")]
    pub prepare: Vec<String>,
    /// A program is ready when a GET of this path, such as /health, returns 2xx. With NAME:setup, it is ready when its
    /// assertion SDK says so [default: when it listens]; repeatable
    #[arg(long, value_name = "NAME:PATH")]
    pub ready: Vec<String>,
    /// How long faults and requests wait for the programs to be ready; with 0s, faults hit the first start
    /// [default: 60s; 0s if the workload plans faults]
    #[arg(long, value_name = "DURATION")]
    pub ready_within: Option<String>,
    /// How long a customer of the workload waits for a response before it retries [default: 1.5s during a fault, else
    /// 60s]
    #[arg(long, value_name = "DURATION")]
    pub patience: Option<String>,
    /// Allow this program to exit with an error, even without a fault; repeatable
    #[arg(long, value_name = "NAME")]
    pub may_exit: Vec<String>,
    /// Ask a program to end with this signal, such as db:INT [default: TERM]; repeatable
    #[arg(long, value_name = "NAME:SIGNAL")]
    pub stop_signal: Vec<String>,
    /// Continue each run for this long after the last response, so that background work can finish [default: 5s]
    #[arg(long, value_name = "DURATION")]
    pub settling: Option<String>,
    /// Leave out these kinds of faults, such as `power-cut,pause`, also for services in Lua. `db:power-cut` applies only to
    /// that program; repeatable
    #[arg(long, value_name = "[NAME:]KINDS")]
    pub without: Vec<String>,
    /// Allow the programs at least this long to work again after the faults; clients may run ten times as long [default: 60s
    /// with clients, else less]
    #[arg(long, value_name = "DURATION")]
    pub recover_within: Option<String>,
    /// Record the HTTP requests of this passing test, or read them from .har files. Then race and crash each write, and
    /// compare the result with baseline runs. Each such run is a trial.
    ///
    /// Without --compose or --program, the services are those of this directory's compose files.
    #[arg(long, value_name = "COMMAND", conflicts_with = "client")]
    pub test: Option<String>,
    /// Treat this route of the test as a read, such as `"POST /report"`; repeatable
    #[arg(long, value_name = "ROUTE")]
    pub test_read: Vec<String>,
    /// Check that the test's webhooks at this route can arrive twice and out of order, such as `"POST /hooks/*"`;
    /// repeatable
    #[arg(long, value_name = "ROUTE")]
    pub test_webhook: Vec<String>,
    /// Leave this out of comparisons: a JSON field, a table, a column, an external service or one of its routes, or
    /// lines with this text; repeatable
    #[arg(long, value_name = "FIELD")]
    pub test_ignore: Vec<String>,
    /// The date at which runs begin, such as 2030-06-01 or 2030-06-01T12:00:00Z. With `today`, certificates that were made
    /// today are valid [default: 2026-01-01]
    #[arg(long, value_name = "DATE", value_parser = fixed_date)]
    pub date: Option<String>,
    /// Run the images of all services, even where an installed program would do. A saved plan uses the current images instead
    /// of its own
    #[arg(long)]
    pub images: bool,
    /// Take images from this `docker save` file, OCI layout, or directory of those, before trying docker, podman or buildah;
    /// repeatable
    #[arg(long, value_name = "PATH")]
    pub images_from: Vec<String>,
    /// Begin each run with this former release of a program, such as `shop="python3 old/shop.py"`, and replace its
    /// instances one by one. Programs are updated in the order of these flags; repeatable
    #[arg(long, value_name = "NAME=COMMAND")]
    pub former: Vec<String>,
}

impl ProgramArguments {
    /// Whether any program is named.
    pub fn has_programs(&self) -> bool {
        !(self.program.is_empty() && self.compose.is_empty())
    }

    /// Changes the programs as the flags say.
    #[cfg(target_os = "linux")]
    pub(super) fn apply(&self, programs: &mut [Program]) -> Result<(), String> {
        // Replaces the program `name` with what `change` makes of it. `flag` is only for error messages.
        let mut try_change = |flag: &str, name: &str, change: &dyn Fn(Program) -> Result<Program, String>| {
            let known: Vec<String> = programs.iter().map(|it| it.written_name().to_owned()).collect();
            match programs.iter_mut().find(|it| it.written_name() == name) {
                Some(program) => {
                    *program = change(program.clone()).map_err(|error| format!("{flag} {name}: {error}"))?;
                    Ok(())
                }
                None => Err(format!("{flag}: there is no program {name}; the programs are: {}", known.join(", "))),
            }
        };
        for flag in &self.prepare {
            let invalid =
                |why: &str| format!("--prepare {flag}: {why}; use NAME:COMMAND, such as db:\"initdb -D /data\"");
            let (name, text) = flag.split_once(':').ok_or_else(|| invalid("there is no :"))?;
            let (file, words) = super::setup::command(text, self.directory_of(name)).map_err(invalid)?;
            try_change("--prepare", name, &|it| {
                // A program with an image gets the command as it is written, and not the file that was found on this machine.
                let prepared = match shlex::split(text).unwrap_or_default().split_first() {
                    Some((file, words)) if it.has_image() => it.try_prepare(file.as_ref(), words.to_vec()),
                    _ => it.try_prepare(&file, words.clone()),
                };
                prepared.map_err(|error| error.to_string())
            })?;
        }
        for (update_order, flag) in self.former.iter().enumerate() {
            let invalid =
                |why: &str| format!("--former {flag}: {why}; use NAME=COMMAND, such as shop=\"python3 old/shop.py\"");
            let (name, text) = flag.split_once('=').ok_or_else(|| invalid("there is no ="))?;
            let (file, words) = super::setup::command(text, self.directory_of(name)).map_err(invalid)?;
            try_change("--former", name, &|it| {
                let updated = match shlex::split(text).unwrap_or_default().split_first() {
                    Some((file, words)) if it.has_image() => it.try_former(update_order, file.as_ref(), words.to_vec()),
                    _ => it.try_former(update_order, &file, words.clone()),
                };
                updated.map_err(|error| error.to_string())
            })?;
        }
        for flag in &self.stop_signal {
            let Some((name, signal)) = flag.split_once(':') else {
                return Err(format!("--stop-signal {flag}: use NAME:SIGNAL, such as db:INT"));
            };
            try_change("--stop-signal", name, &|program| program.try_stop_signal(signal))?;
        }
        // The remaining changes cannot fail, once the program is found.
        let mut change =
            |flag: &str, name: &str, change: &dyn Fn(Program) -> Program| try_change(flag, name, &|it| Ok(change(it)));
        for flag in &self.variable {
            let parts = flag.split_once(':').and_then(|(name, rest)| Some((name, rest.split_once('=')?)));
            let Some((name, (variable, value))) = parts.filter(|(_, (variable, _))| !variable.is_empty()) else {
                return Err(format!(
                    "--variable {flag}: use NAME:VARIABLE=VALUE, such as shop:DATABASE=/var/lib/shop.db"
                ));
            };
            change("--variable", name, &|program| program.variable(variable, value))?;
        }
        for flag in &self.port {
            let parts = flag.split_once(':').and_then(|(name, port)| Some((name, port.parse().ok()?)));
            let Some((name, port)) = parts.filter(|(_, port)| *port > 0) else {
                return Err(format!("--port {flag}: use NAME:PORT, such as shop:8080"));
            };
            change("--port", name, &|program| program.port(port))?;
        }
        for name in &self.shared_files {
            change("--shared-files", name, &Program::sharing_files)?;
        }
        for flag in &self.directory {
            let Some((name, directory)) = flag.split_once(':').filter(|(_, directory)| !directory.is_empty()) else {
                return Err(format!("--directory {flag}: use NAME:DIR, such as shop:server"));
            };
            change("--directory", name, &|program| program.directory(directory))?;
        }
        for flag in &self.file {
            let Some((name, path, source)) = parse_file_flag(flag) else {
                return Err(format!("--file {flag}: use NAME:PATH=SOURCE, such as shop:/etc/shop.toml=test.toml"));
            };
            std::fs::metadata(source).map_err(|error| format!("--file {flag}: cannot read {source}: {error}"))?;
            change("--file", name, &|program| program.copy(source, path))?;
        }
        for flag in &self.ready {
            match flag.split_once(':') {
                Some((name, "setup")) => change("--ready", name, &Program::ready_when_set_up)?,
                Some((name, path)) if path.starts_with('/') => {
                    change("--ready", name, &|program| program.ready_when(path))?;
                }
                _ => return Err(format!("--ready {flag}: use NAME:PATH, such as shop:/health, or NAME:setup")),
            }
        }
        for name in &self.may_exit {
            change("--may-exit", name, &Program::may_exit)?;
        }
        Ok(())
    }

    /// Applies `--without`: exempts the programs, including the bus, from the given kinds of faults.
    #[cfg(target_os = "linux")]
    pub(super) fn exclude_faults(&self, programs: &mut [Program]) -> Result<(), String> {
        for flag in &self.without {
            let (name, kinds) = flag.split_once(':').map_or((None, flag.as_str()), |(name, kinds)| (Some(name), kinds));
            let kinds = kinds.split(',').map(crate::subject::profile::parse_family).collect::<Result<Vec<_>, _>>();
            let kinds = kinds.map_err(|error| format!("--without {flag}: {error}"))?;
            let known: Vec<&str> = programs.iter().map(Program::written_name).collect();
            if let Some(name) = name.filter(|name| !known.contains(name)) {
                return Err(format!("--without: there is no program {name}; the programs are: {}", known.join(", ")));
            }
            for program in programs.iter_mut().filter(|it| name.is_none_or(|name| name == it.written_name())) {
                *program = program.clone().without(kinds.clone());
            }
        }
        Ok(())
    }

    /// Stores `--ready-within`, `--patience` and `--date` in the plan.
    pub(crate) fn set_timing(&self, plan: &mut Plan) -> anyhow::Result<()> {
        let parse_us = |flag: &str, value: &Option<String>| {
            let Some(text) = value.as_deref() else { return anyhow::Ok(None) };
            let parsed = duration(text).map_err(|error| Usage::error(format!("{flag}: {error}")))?;
            Ok(Some(u64::try_from(parsed.as_micros()).unwrap_or(u64::MAX)))
        };
        plan.details.ready_within_us = parse_us("--ready-within", &self.ready_within)?.or(plan.details.ready_within_us);
        plan.details.patience_us = parse_us("--patience", &self.patience)?.or(plan.details.patience_us);
        plan.details.date_us = self.date_us().or(plan.details.date_us);
        Ok(())
    }

    pub(super) fn date_us(&self) -> Option<u64> {
        parse_date(self.date.as_deref()?).ok()
    }

    pub(super) fn directory_of(&self, program: &str) -> Option<&Path> {
        self.directory.iter().rev().find_map(|flag| flag.strip_prefix(program)?.strip_prefix(':')).map(Path::new)
    }
}

/// Validates a date and resolves `today`, so that printed commands and saved plans mean the same date on another day.
fn fixed_date(text: &str) -> Result<String, String> {
    parse_date(text).map(|us| if text == "today" { show_date(Some(us)) } else { text.to_owned() })
}

/// Splits a value of `--file` into the program, the path and the source.
pub(super) fn parse_file_flag(flag: &str) -> Option<(&str, &str, &str)> {
    let (name, rest) = flag.split_once(':')?;
    let (path, source) = rest.split_once('=')?;
    (!path.is_empty() && !source.is_empty()).then_some((name, path, source))
}
