//! Finished programs as the services of a simulation: `--program NAME=COMMAND`, and `--compose FILE`.
//!
//! The name of such a scenario is `programs`, followed by the flags that make it. So a saved plan knows its programs,
//! and a printed command can be copied.

#[cfg(target_os = "linux")]
mod folds;
#[cfg(target_os = "linux")]
mod hosted;
#[cfg(target_os = "linux")]
mod made;
#[cfg(not(target_os = "linux"))]
#[path = "missing.rs"]
mod made;

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use clap::{ArgGroup, Args, Parser};
use dacapo_harness::Plan;

pub(crate) use made::{can_meet, composed, draw, properties, runner, scenario};

use crate::{
    arguments::duration,
    exit::Usage,
    scenario_files::HOW,
    sim_command::{ShapeArguments, word},
};

/// How the name of every such scenario begins.
const PREFIX: &str = "programs ";

/// The programs.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Simulating finished programs")]
#[command(group = ArgGroup::new("hosts").args(["compose", "program"]).multiple(true))]
pub(crate) struct ProgramArguments {
    /// Simulate the services of this compose file as installed programs; a further file is laid over it
    #[arg(long, value_name = "FILE")]
    pub(crate) compose: Vec<String>,
    /// Simulate this Linux program: its name, and the command that starts it, such as shop="./shop --port 80".
    /// shop:2=./shop runs two instances; repeatable
    #[arg(long, value_name = "NAME=COMMAND")]
    pub(crate) program: Vec<String>,
    /// Add the real bus on a simulated disk, and judge its promises; programs find it in `DACAPO_BUS`, and --services run
    /// beside them. With =bank, programs take the places of the bank's services of their names
    #[arg(long, value_name = "bank", num_args = 0..=1, require_equals = true, default_missing_value = "", requires = "hosts")]
    pub(crate) with_bus: Option<String>,
    /// The folder of `--services`, which is a flag without programs too.
    #[arg(skip)]
    pub(crate) services: Option<PathBuf>,
    /// Run this program as a client, which does operations with its own driver and prints their history, such as
    /// client:3="python3 client.py"; repeatable
    #[arg(long, value_name = "NAME=COMMAND")]
    pub(crate) client: Vec<String>,
    /// Judge the history of the clients as a set, register, queue, queue-once, queue-ordered or bank; repeatable
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    pub(crate) check: Vec<String>,
    /// Set an environment variable of a program, which sees no others: shop:DATABASE=/var/lib/shop.db; repeatable
    #[arg(long, value_name = "NAME:VARIABLE=VALUE")]
    pub(crate) variable: Vec<String>,
    /// Send the requests for a program to this port [default: the lowest at which it listens]; repeatable
    #[arg(long, value_name = "NAME:PORT")]
    pub(crate) port: Vec<String>,
    /// Let all instances of a program work on the same files, as on one machine; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) shared_files: Vec<String>,
    /// Start a program in this directory [default: /, or the current one if an argument names a folder there];
    /// repeatable
    #[arg(long, value_name = "NAME:DIR")]
    pub(crate) directory: Vec<String>,
    /// Copy the file or folder SOURCE to PATH on the disk of a program before each run; repeatable
    #[arg(long, value_name = "NAME:PATH=SOURCE")]
    pub(crate) file: Vec<String>,
    /// Run this command once on the host of a program, such as db:"initdb -D /data", and begin every run from the disk
    /// that it leaves; repeatable
    #[arg(long, value_name = "NAME:COMMAND")]
    pub(crate) prepare: Vec<String>,
    /// A program is ready when it answers a GET of this path, such as /health, with a 2xx; with NAME:setup, when its SDK for
    /// assertions says so [default: when it listens]; repeatable
    #[arg(long, value_name = "NAME:PATH")]
    pub(crate) ready: Vec<String>,
    /// Faults and requests wait for at most this long until the programs are ready; with 0s faults hit the first start
    /// [default: 60s; 0s if the workload plans faults]
    #[arg(long, value_name = "DURATION")]
    pub(crate) ready_within: Option<String>,
    /// How long a customer waits for an answer before it asks again [default: 1.5s while a fault is on, else 60s]
    #[arg(long, value_name = "DURATION")]
    pub(crate) patience: Option<String>,
    /// This program is meant to end with an error now and then, also without a fault; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) may_exit: Vec<String>,
    /// Ask a program to end with this signal, such as db:INT [default: TERM]; repeatable
    #[arg(long, value_name = "NAME:SIGNAL")]
    pub(crate) stop_signal: Vec<String>,
    /// Continue each run for this long after the last answer, for what programs do by themselves [default: 5s]
    #[arg(long, value_name = "DURATION")]
    pub(crate) settling: Option<String>,
}

/// What the name of a scenario says.
#[derive(Parser)]
#[command(no_binary_name = true, disable_help_flag = true, args_override_self = true)]
struct Flags {
    #[command(flatten)]
    programs: ProgramArguments,
    #[arg(long)]
    workload: Option<PathBuf>,
    #[arg(long, requires = "with_bus")]
    services: Option<PathBuf>,
}

impl Flags {
    fn into_parts(self) -> (ProgramArguments, Option<PathBuf>) {
        (ProgramArguments { services: self.services, ..self.programs }, self.workload)
    }
}

/// What compose files say besides their programs.
#[derive(Debug, Default)]
pub(crate) struct Composed {
    /// The size of a run and its faults, where no flag says otherwise.
    pub(crate) shape: ShapeArguments,
    /// What differs from containers.
    pub(crate) notes: Vec<String>,
    files: Vec<PathBuf>,
}

impl ProgramArguments {
    /// Whether any program is named.
    pub(crate) fn are_given(&self) -> bool {
        !(self.program.is_empty() && self.compose.is_empty())
    }

    /// The name of the scenario.
    pub(crate) fn name(&self, workload: Option<&Path>) -> String {
        let workload = workload.map(|workload| format!(" --workload {}", word(workload.to_string_lossy())));
        [PREFIX.trim_end(), &self.written(), &workload.unwrap_or_default()].concat()
    }

    /// Whether there are flags for programs that are named elsewhere: by a project or a saved plan.
    pub(crate) fn are_additions(&self) -> bool {
        !self.are_given() && !self.written().is_empty()
    }

    /// This scenario with such flags behind its own.
    pub(crate) fn added_to(&self, scenario: String) -> anyhow::Result<String> {
        if !self.are_additions() {
            return Ok(scenario);
        }
        let added = self.written();
        if flags(&scenario).is_none() {
            let added = added.trim_start();
            return Err(Usage::error(format!(
                "{added} is for programs, and none is named; add --program <NAME=COMMAND> or --compose <FILE>"
            )));
        }
        let (arguments, workload) = read(&(scenario + &added))?;
        Ok(arguments.name(workload.as_deref()))
    }

    /// The flags as one types them, with a space before each.
    fn written(&self) -> String {
        let mut text = String::new();
        match self.with_bus.as_deref() {
            None => {}
            Some("") => text.push_str(" --with-bus"),
            Some(scenario) => text.extend([" --with-bus=", word(scenario).as_str()]),
        }
        if let Some(services) = &self.services {
            text.extend([" --services ", word(services.to_string_lossy()).as_str()]);
        }
        let lists = [
            ("compose", &self.compose),
            ("program", &self.program),
            ("client", &self.client),
            ("check", &self.check),
            ("variable", &self.variable),
            ("port", &self.port),
            ("shared-files", &self.shared_files),
            ("directory", &self.directory),
            ("file", &self.file),
            ("prepare", &self.prepare),
            ("ready", &self.ready),
            ("may-exit", &self.may_exit),
            ("stop-signal", &self.stop_signal),
        ];
        let lists = lists.into_iter().flat_map(|(flag, values)| values.iter().map(move |value| (flag, value.as_str())));
        let times = [("ready-within", &self.ready_within), ("patience", &self.patience), ("settling", &self.settling)];
        let times = times.into_iter().filter_map(|(flag, value)| Some((flag, value.as_deref()?)));
        for (flag, value) in lists.chain(times) {
            text.extend([" --", flag, " ", word(value).as_str()]);
        }
        text
    }

    fn directory_of(&self, program: &str) -> Option<&Path> {
        self.directory.iter().rev().find_map(|flag| flag.strip_prefix(program)?.strip_prefix(':')).map(Path::new)
    }
}

/// The name of the scenario that these flags make with this workload. The error says what is wrong with them.
pub(crate) fn name_of(flags: &str, workload: &Path) -> Result<String, String> {
    let words = shlex::split(flags).ok_or("a quotation mark is open")?;
    let first_part =
        |error: clap::Error| error.to_string().split("\n\n").next().unwrap_or_default().replace("error: ", "");
    let (programs, other) = Flags::try_parse_from(words).map_err(first_part)?.into_parts();
    if other.is_some() {
        return Err("this file is the workload; leave out --workload".to_owned());
    }
    if !programs.are_given() {
        return Err("they name no program; add --program NAME=COMMAND or --compose FILE".to_owned());
    }
    Ok(programs.name(Some(workload)))
}

/// Puts into a plan how long the flags of its scenario say to wait, for programs and for answers.
pub(crate) fn set_waiting(plan: &mut Plan) -> anyhow::Result<()> {
    let Ok((arguments, _)) = read(&plan.scenario) else { return Ok(()) };
    let us = |flag: &str, value: Option<String>| {
        let value =
            value.as_deref().map(duration).transpose().map_err(|error| Usage::error(format!("{flag}: {error}")));
        value.map(|value| value.map(|value| u64::try_from(value.as_micros()).unwrap_or(u64::MAX)))
    };
    let mut details = plan.details();
    details.ready_within_us = us("--ready-within", arguments.ready_within)?.or(details.ready_within_us);
    details.patience_us = us("--patience", arguments.patience)?.or(details.patience_us);
    plan.set_details(&details);
    Ok(())
}

/// The program, the path and the source in a value of `--file`.
fn file_parts(flag: &str) -> Option<(&str, &str, &str)> {
    let (name, rest) = flag.split_once(':')?;
    let (path, source) = rest.split_once('=')?;
    (!path.is_empty() && !source.is_empty()).then_some((name, path, source))
}

/// The flags that make this scenario; none if it is not one of programs.
pub(crate) fn flags(scenario: &str) -> Option<&str> {
    scenario.strip_prefix(PREFIX)
}

/// Whether this is a scenario of programs with a bus among them.
pub(crate) fn have_bus(scenario: &str) -> bool {
    read(scenario).is_ok_and(|(arguments, _)| arguments.with_bus.is_some())
}

/// ` --scenario NAME` for a printed command, or the flags that say the same.
pub(crate) fn scenario_flag(scenario: &str) -> String {
    flags(scenario).map_or_else(|| format!(" --scenario {}", word(scenario)), |flags| format!(" {flags}"))
}

/// The flags `--services` or `--program` of a scenario that was made of them, with a space before each.
pub(crate) fn own_flags(scenario: &str) -> String {
    match scenario.strip_prefix(dacapo_sim::lua::PREFIX).and_then(|paths| paths.split_once(':')) {
        Some((services, workload)) => format!(" --services {} --workload {}", word(services), word(workload)),
        None => scenario_flag(scenario),
    }
}

/// The workload of this scenario, the files that its commands name (programs, scripts, settings), those of `--file`, and
/// compose files with what they name.
pub(crate) fn files(scenario: &str) -> Vec<PathBuf> {
    let Ok((arguments, workload)) = read(scenario) else { return Vec::new() };
    let mut files = Vec::from_iter(workload);
    let steps = arguments.prepare.iter().filter_map(|flag| flag.split_once(':'));
    for (name, command) in
        arguments.program.iter().chain(&arguments.client).filter_map(|flag| flag.split_once('=')).chain(steps)
    {
        let directory = arguments.directory_of(name.split(':').next().unwrap_or(name)).unwrap_or(Path::new(""));
        let found = |word: String| [directory.join(&word), word.into()].into_iter().find(|path| path.is_file());
        files.extend(shlex::split(command).into_iter().flatten().filter_map(found));
    }
    for (_, _, source) in arguments.file.iter().filter_map(|flag| file_parts(flag)) {
        add_all(Path::new(source), &mut files);
    }
    arguments.services.iter().for_each(|folder| add_all(folder, &mut files));
    let here = std::env::current_dir().unwrap_or_default();
    for path in composed(scenario).files {
        add_all(&Path::new(".").join(path.strip_prefix(&here).unwrap_or(&path)), &mut files);
    }
    let mut seen = BTreeSet::new();
    files.retain(|file| seen.insert(file.clone()));
    files
}

/// Adds a file, or the files below a folder.
fn add_all(path: &Path, files: &mut Vec<PathBuf>) {
    files.extend(path.is_file().then(|| path.to_owned()));
    for entry in std::fs::read_dir(path).into_iter().flatten().flatten() {
        let is_no_input =
            [".git", ".dacapo"].iter().any(|name| entry.file_name() == *name) || entry.path().join(HOW).exists();
        // A link may lead in a circle.
        if entry.file_type().is_ok_and(|kind| !kind.is_symlink()) && !is_no_input {
            add_all(&entry.path(), files);
        }
    }
}

/// What a name says.
fn read(scenario: &str) -> anyhow::Result<(ProgramArguments, Option<PathBuf>)> {
    match flags(scenario).and_then(shlex::split).and_then(|words| Flags::try_parse_from(words).ok()) {
        Some(flags) if flags.programs.are_given() => Ok(flags.into_parts()),
        _ => Err(Usage::error(format!(
            "{scenario:?} does not name programs; use --program NAME=COMMAND --workload FILE.lua"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_holds_all_flags() {
        let programs = ProgramArguments {
            program: vec!["shop:2=./shop --port '8 0'".to_owned(), "db=./db".to_owned()],
            compose: vec!["a b.yaml".to_owned(), "c.yaml".to_owned()],
            with_bus: Some("bank".to_owned()),
            services: Some("my services".into()),
            client: vec!["client:3=./client".to_owned()],
            check: vec!["set".to_owned(), "bank".to_owned()],
            variable: vec!["shop:NAME=ann's".to_owned()],
            port: vec!["db:81".to_owned()],
            shared_files: vec!["shop".to_owned()],
            directory: vec!["shop:my shop".to_owned()],
            file: vec!["db:/etc/db=a=b".to_owned()],
            prepare: vec!["db:./db init 'a b'".to_owned()],
            ready: vec!["shop:/health?a=b&c".to_owned()],
            ready_within: Some("0s".to_owned()),
            patience: Some("3s".to_owned()),
            may_exit: vec!["db".to_owned()],
            stop_signal: vec!["db:INT".to_owned()],
            settling: Some("20s".to_owned()),
        };
        let name = programs.name(Some(Path::new("my orders.lua")));
        let (read, workload) = read(&name).expect("it was made so");
        assert_eq!((read.name(workload.as_deref()), workload), (name.clone(), Some(PathBuf::from("my orders.lua"))));
        assert_eq!(format!("{read:?}"), format!("{programs:?}"));
        assert_eq!(scenario_flag(&name), format!(" {}", flags(&name).expect("it is of programs")));
        assert_eq!(scenario_flag("my bank"), " --scenario 'my bank'");
    }

    #[test]
    fn flags_without_a_program_are_added_to_those_of_a_scenario() {
        let added = Flags::parse_from(["--settling", "9s", "--variable", "a:B=c d"]).programs;
        let scenario = "programs --program a=b --variable a:B=1 --settling 1s --workload w.lua";
        let (all, workload) = read(&added.added_to(scenario.to_owned()).unwrap()).unwrap();
        assert_eq!(all.variable, ["a:B=1", "a:B=c d"]);
        assert_eq!((all.settling.as_deref(), workload), (Some("9s"), Some("w.lua".into())));
        assert!(added.added_to("bank".to_owned()).unwrap_err().to_string().contains("add --program"));
        assert_eq!(ProgramArguments::default().added_to("bank".to_owned()).unwrap(), "bank");
    }

    #[test]
    fn the_files_of_a_preparation_are_those_of_its_scenario() {
        let files = files("programs --program db=nowhere --prepare 'db:nowhere Cargo.toml' --workload w.lua");
        assert_eq!(files, ["w.lua", "Cargo.toml"].map(PathBuf::from));
    }

    #[test]
    fn a_name_without_programs_says_what_to_use() {
        for name in ["programs shop", "programs --workload a.lua", "programs --client a=b", "programs '"] {
            let error = read(name).expect_err("it names none").to_string();
            assert!(error.contains("--program NAME=COMMAND"), "{error}");
        }
    }
}
