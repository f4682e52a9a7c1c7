//! Finished programs as the services of a simulation: `--program NAME=COMMAND`.
//!
//! The name of such a scenario is `programs`, followed by the flags that make it. So a saved plan knows its programs,
//! and a printed command can be copied.

#[cfg(target_os = "linux")]
mod made;
#[cfg(not(target_os = "linux"))]
#[path = "missing.rs"]
mod made;

use std::path::{Path, PathBuf};

use clap::{Args, Parser};

pub(crate) use made::{draw, runner, scenario};

use crate::{exit::Usage, sim_command::word};

/// How the name of every such scenario begins.
const PREFIX: &str = "programs ";

/// The programs.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Simulating finished programs")]
pub(crate) struct ProgramArguments {
    /// Simulate this Linux program: its name, and the command that starts it, such as shop="./shop --port 80".
    /// shop:2=./shop runs two instances; repeatable
    #[arg(long, value_name = "NAME=COMMAND", requires = "workload", group = "own")]
    pub(crate) program: Vec<String>,
    /// Set an environment variable of a program, which sees no others: shop:DATABASE=/var/lib/shop.db; repeatable
    #[arg(long, value_name = "NAME:VARIABLE=VALUE", requires = "program")]
    pub(crate) variable: Vec<String>,
    /// Send the requests for a program to this port [default: the lowest at which it listens]; repeatable
    #[arg(long, value_name = "NAME:PORT", requires = "program")]
    pub(crate) port: Vec<String>,
    /// Let all instances of a program work on the same files, as on one machine; repeatable
    #[arg(long, value_name = "NAME", requires = "program")]
    pub(crate) shared_files: Vec<String>,
    /// Continue each run for this long after the last answer, for what programs do by themselves [default: 5s]
    #[arg(long, value_name = "DURATION", requires = "program")]
    pub(crate) settling: Option<String>,
}

/// Programs and their workload.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ProgramScenario {
    /// The programs
    #[command(flatten)]
    pub(crate) programs: ProgramArguments,
    /// The requests to send to the programs and the invariants to check, in Lua
    #[arg(long, value_name = "FILE.lua", requires = "program", help_heading = "Simulating finished programs")]
    pub(crate) workload: Option<PathBuf>,
}

impl ProgramArguments {
    /// The name of the scenario.
    pub(crate) fn name(&self, workload: &Path) -> String {
        let mut name = PREFIX.trim_end().to_owned();
        let lists = [
            ("program", &self.program),
            ("variable", &self.variable),
            ("port", &self.port),
            ("shared-files", &self.shared_files),
        ];
        let lists = lists.into_iter().flat_map(|(flag, values)| values.iter().map(move |value| (flag, value.as_str())));
        let workload = workload.to_string_lossy();
        for (flag, value) in
            lists.chain(self.settling.as_deref().map(|it| ("settling", it))).chain([("workload", &*workload)])
        {
            name.extend([" --", flag, " ", word(value).as_str()]);
        }
        name
    }
}

impl ProgramScenario {
    /// The name of the scenario; none if no program is named.
    pub(crate) fn name(&self) -> Option<String> {
        let workload = self.workload.as_deref()?;
        (!self.programs.program.is_empty()).then(|| self.programs.name(workload))
    }
}

/// The flags that make this scenario; none if it is not one of programs.
pub(crate) fn flags(scenario: &str) -> Option<&str> {
    scenario.strip_prefix(PREFIX)
}

/// ` --scenario NAME` for a printed command, or the flags that say the same.
pub(crate) fn scenario_flag(scenario: &str) -> String {
    flags(scenario).map_or_else(|| format!(" --scenario {}", word(scenario)), |flags| format!(" {flags}"))
}

/// The workload of this scenario, and the files that its commands name: programs, scripts, settings.
pub(crate) fn files(scenario: &str) -> Vec<PathBuf> {
    let Ok((arguments, workload)) = read(scenario) else { return Vec::new() };
    let commands = arguments.program.iter().filter_map(|flag| shlex::split(flag.split_once('=')?.1));
    commands.flatten().map(PathBuf::from).filter(|path| path.is_file()).chain([workload]).collect()
}

/// What a name says.
fn read(scenario: &str) -> anyhow::Result<(ProgramArguments, PathBuf)> {
    #[derive(Parser)]
    #[command(no_binary_name = true)]
    struct Flags {
        #[command(flatten)]
        scenario: ProgramScenario,
    }
    let words = flags(scenario).and_then(shlex::split);
    let parsed = words.and_then(|words| Flags::try_parse_from(words).ok()).map(|flags| flags.scenario);
    match parsed {
        Some(ProgramScenario { programs, workload: Some(workload) }) => Ok((programs, workload)),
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
            variable: vec!["shop:NAME=ann's".to_owned()],
            port: vec!["db:81".to_owned()],
            shared_files: vec!["shop".to_owned()],
            settling: Some("20s".to_owned()),
        };
        let name = programs.name(Path::new("my orders.lua"));
        let (read, workload) = read(&name).expect("it was made so");
        assert_eq!((read.name(&workload), workload), (name.clone(), PathBuf::from("my orders.lua")));
        assert_eq!(read.program, programs.program);
        assert_eq!(scenario_flag(&name), format!(" {}", flags(&name).expect("it is of programs")));
        assert_eq!(scenario_flag("my bank"), " --scenario 'my bank'");
    }

    #[test]
    fn a_name_without_programs_says_what_to_use() {
        for name in ["programs shop", "programs --workload a.lua", "programs --program a=b", "programs '"] {
            let error = read(name).expect_err("it names none").to_string();
            assert!(error.contains("--program NAME=COMMAND"), "{error}");
        }
    }
}
