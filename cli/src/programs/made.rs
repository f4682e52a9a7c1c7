//! Makes programs and their scenario of the flags that name them.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use dacapo_core::ServiceName;
use dacapo_harness::{Plan, Profile, Runner};
pub(crate) use dacapo_programs::can_meet;
use dacapo_programs::{
    BUILT_IN_PROPERTIES, Checker, Compose, Program, ProgramRunner, ProgramScenario, lua::LuaScenario, try_executable,
};
use dacapo_properties::Scenario;
use dacapo_service::lua::Script;

use super::{Composed, ProgramArguments, hosted::OnBus, read, set_waiting};
use crate::{arguments::duration, exit::Usage, sim_command::ShapeArguments};

/// What programs do by themselves when all is over has this long.
const SETTLING: Duration = Duration::from_secs(5);

/// The most instances of a program: each is a process, and only one works at a time.
const INSTANCES_MAX: usize = 100;

struct Made {
    scenario: ProgramScenario,
    programs: Vec<Program>,
    settling: Duration,
}

/// The scenario of this name.
pub(crate) fn scenario(name: &str) -> anyhow::Result<Box<dyn Scenario>> {
    Ok(Box::new(made(name)?.scenario))
}

/// Carries out its plans.
pub(crate) fn runner(name: &str) -> anyhow::Result<Box<dyn Runner>> {
    let Made { scenario, programs, settling } = made(name)?;
    Ok(Box::new(ProgramRunner::start(scenario, &programs, settling)?))
}

/// Draws the plan of a seed.
pub(crate) fn draw(scenario: &dyn Scenario, seed: u64, profile: &Profile) -> anyhow::Result<Plan> {
    let mut plan = dacapo_programs::draw(scenario, seed, profile).ok_or_else(|| {
        Usage::error(format!(
            "the profile {} has only faults of a bus, which programs do not meet; use swarm, calm, network, process or \
             disk, or see `dacapo list faults`",
            profile.name
        ))
    })?;
    set_waiting(&mut plan)?;
    Ok(plan)
}

/// What is checked in every run of programs: names and sentences.
pub(crate) fn properties() -> &'static [(&'static str, &'static str)] {
    &BUILT_IN_PROPERTIES
}

/// What the compose files of a scenario say besides their programs. What is wrong with them is told when it is made.
pub(crate) fn composed(name: &str) -> Composed {
    let Some(compose) = read(name).ok().and_then(|(arguments, _)| Compose::read(&arguments.compose).ok()) else {
        return Composed::default();
    };
    let shape = ShapeArguments {
        customers: None,
        operations: compose.operations().map(|operations| operations as u64),
        lasting: compose.lasting(),
        faults: compose.faults().iter().map(ToString::to_string).collect(),
    };
    Composed { shape, notes: compose.notes(), files: compose.files().to_vec() }
}

fn made(name: &str) -> anyhow::Result<Made> {
    let (arguments, workload) = read(name)?;
    let compose = (!arguments.compose.is_empty()).then(|| Compose::read(&arguments.compose)).transpose();
    let compose = compose.map_err(|error| Usage::error(error.to_string()))?;
    let mut programs = programs(&arguments, compose.as_ref().map_or(&[], Compose::programs)).map_err(Usage::error)?;
    let mut checkers: Vec<Checker> = compose.iter().flat_map(Compose::checkers).copied().collect();
    for check in &arguments.check {
        checkers.push(check.parse().map_err(|why| Usage::error(format!("--check: {why}")))?);
    }
    checkers.sort_unstable();
    checkers.dedup();
    let on_bus = arguments.with_bus.as_ref().map(|_| OnBus::join(name, &mut programs)).transpose()?;
    let lua = |file: PathBuf| -> anyhow::Result<Box<dyn Scenario>> {
        let workload = Script::read(&file).map_err(|error| Usage::error(error.to_string()))?;
        Ok(Box::new(LuaScenario::of(name, &programs, &workload).map_err(|error| Usage::error(error.to_string()))?))
    };
    let has_workload = workload.is_some() || arguments.with_bus.as_ref().is_some_and(|it| !it.is_empty());
    let scenario = match on_bus {
        Some(OnBus { workload, services }) => {
            ProgramScenario::of(name, &programs, &checkers, Some(workload)).hosting(services)
        }
        None => ProgramScenario::of(name, &programs, &checkers, workload.map(lua).transpose()?),
    };
    if scenario.clients().is_empty() && !(has_workload && checkers.is_empty()) {
        return Err(Usage::error(if checkers.is_empty() {
            "nobody asks the programs for anything; add --client NAME=COMMAND or --workload FILE.lua"
        } else {
            "a check judges what clients print, and there is none; add --client NAME=COMMAND"
        }));
    }
    let settling = arguments.settling.as_deref().map(duration).transpose();
    let settling = settling.map_err(|error| Usage::error(format!("--settling: {error}")))?.unwrap_or(SETTLING);
    Ok(Made { scenario, programs, settling })
}

/// The programs of compose files and of flags, as all flags together say.
fn programs(arguments: &ProgramArguments, composed: &[Program]) -> Result<Vec<Program>, String> {
    let mut programs: Vec<(String, Program)> = composed.iter().map(|it| (it.name().to_owned(), it.clone())).collect();
    let servers = arguments.program.iter().map(|flag| ("--program", flag));
    for (kind, flag) in servers.chain(arguments.client.iter().map(|flag| ("--client", flag))) {
        let (name, program) = program(kind, flag, arguments)?;
        if programs.iter().any(|(other, _)| *other == name) {
            return Err(format!("{kind} {flag}: there is a program {name} already; for two instances: {name}:2=…"));
        }
        programs.push((name, if kind == "--client" { program.client() } else { program }));
    }
    let mut try_change = |flag: &str, name: &str, change: &dyn Fn(Program) -> Result<Program, String>| {
        let known: Vec<String> = programs.iter().map(|(name, _)| name.clone()).collect();
        match programs.iter_mut().find(|(other, _)| other == name) {
            Some((_, program)) => {
                *program = change(program.clone()).map_err(|error| format!("{flag} {name}: {error}"))?;
                Ok(())
            }
            None => Err(format!("{flag}: there is no program {name}; the programs are: {}", known.join(", "))),
        }
    };
    for flag in &arguments.prepare {
        let wrong = |why: &str| format!("--prepare {flag}: {why}; use NAME:COMMAND, such as db:\"initdb -D /data\"");
        let (name, text) = flag.split_once(':').ok_or_else(|| wrong("there is no :"))?;
        let (file, words) = command(text, arguments.directory_of(name)).map_err(wrong)?;
        try_change("--prepare", name, &|it| it.try_prepare(&file, words.clone()).map_err(|error| error.to_string()))?;
    }
    for flag in &arguments.stop_signal {
        let Some((name, signal)) = flag.split_once(':') else {
            return Err(format!("--stop-signal {flag}: use NAME:SIGNAL, such as db:INT"));
        };
        try_change("--stop-signal", name, &|program| program.try_stop_signal(signal))?;
    }
    let mut change =
        |flag: &str, name: &str, change: &dyn Fn(Program) -> Program| try_change(flag, name, &|it| Ok(change(it)));
    for flag in &arguments.variable {
        let parts = flag.split_once(':').and_then(|(name, rest)| Some((name, rest.split_once('=')?)));
        let Some((name, (variable, value))) = parts.filter(|(_, (variable, _))| !variable.is_empty()) else {
            return Err(format!("--variable {flag}: use NAME:VARIABLE=VALUE, such as shop:DATABASE=/var/lib/shop.db"));
        };
        change("--variable", name, &|program| program.variable(variable, value))?;
    }
    for flag in &arguments.port {
        let parts = flag.split_once(':').and_then(|(name, port)| Some((name, port.parse().ok()?)));
        let Some((name, port)) = parts.filter(|(_, port)| *port > 0) else {
            return Err(format!("--port {flag}: use NAME:PORT, such as shop:8080"));
        };
        change("--port", name, &|program| program.port(port))?;
    }
    for name in &arguments.shared_files {
        change("--shared-files", name, &Program::sharing_files)?;
    }
    for flag in &arguments.directory {
        let Some((name, directory)) = flag.split_once(':').filter(|(_, directory)| !directory.is_empty()) else {
            return Err(format!("--directory {flag}: use NAME:DIR, such as shop:server"));
        };
        change("--directory", name, &|program| program.directory(directory))?;
    }
    for flag in &arguments.file {
        let Some((name, path, source)) = super::file_parts(flag) else {
            return Err(format!("--file {flag}: use NAME:PATH=SOURCE, such as shop:/etc/shop.toml=test.toml"));
        };
        std::fs::metadata(source).map_err(|error| format!("--file {flag}: cannot read {source}: {error}"))?;
        change("--file", name, &|program| program.copy(source, path))?;
    }
    for flag in &arguments.ready {
        match flag.split_once(':') {
            Some((name, "setup")) => change("--ready", name, &Program::ready_when_set_up)?,
            Some((name, path)) if path.starts_with('/') => {
                change("--ready", name, &|program| program.ready_when(path))?;
            }
            _ => return Err(format!("--ready {flag}: use NAME:PATH, such as shop:/health, or NAME:setup")),
        }
    }
    for name in &arguments.may_exit {
        change("--may-exit", name, &Program::may_exit)?;
    }
    Ok(programs.into_iter().map(|(_, program)| program).collect())
}

/// `shop:2=./shop --port 80`
fn program(kind: &str, flag: &str, others: &ProgramArguments) -> Result<(String, Program), String> {
    let wrong = |why: &str| format!("{kind} {flag}: {why}; use NAME=COMMAND, such as shop=\"./shop --port 80\"");
    let (name, text) = flag.split_once('=').ok_or_else(|| wrong("there is no ="))?;
    let (name, instances) = name.split_once(':').unwrap_or((name, "1"));
    ServiceName::new(name).map_err(|error| wrong(&error.to_string()))?;
    // It is also the name of hosts.
    if !name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.')) {
        return Err(wrong("a name has letters, digits, -, _ and ."));
    }
    let instances = instances.parse().ok().filter(|instances| (1..=INSTANCES_MAX).contains(instances));
    let instances = instances.ok_or_else(|| wrong(&format!("there can be 1 to {INSTANCES_MAX} instances")))?;
    let (file, arguments) = command(text, others.directory_of(name)).map_err(wrong)?;
    let program = try_executable(name, instances, file).map_err(|error| format!("{kind} {name}: {error}"))?;
    Ok((name.to_owned(), arguments.into_iter().fold(program, Program::argument)))
}

/// The file and the arguments of a command that starts in this directory.
fn command(text: &str, directory: Option<&Path>) -> Result<(PathBuf, Vec<String>), &'static str> {
    let words = shlex::split(text).ok_or("a quotation mark is open")?;
    let (file, arguments) = words.split_first().ok_or("there is no command")?;
    // As a shell would after `cd`; but what is only in the current directory is found, too.
    let there = |word: &str| directory.map(|directory| directory.join(word)).filter(|path| path.exists());
    let file = there(file).filter(|_| file.contains('/')).unwrap_or_else(|| file.into());
    let arguments = arguments.iter().map(|word| if there(word).is_some() { word.clone() } else { whole(word) });
    Ok((file, arguments.collect()))
}

/// A simulated program may start elsewhere, so what names a file of the current directory gets its whole path.
fn whole(argument: &str) -> String {
    let path = Path::new(argument);
    let path = std::path::absolute(path).ok().filter(|_| path.is_file());
    path.map_or_else(|| argument.to_owned(), |path| path.to_string_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(program: &str, variable: &str, port: &str) -> String {
        let own = std::env::current_exe().expect("it runs");
        let list = |text: &str| Some(text.replace("OWN", &own.to_string_lossy())).filter(|text| !text.is_empty());
        let arguments = ProgramArguments {
            program: program.split(';').filter_map(list).collect(),
            variable: list(variable).into_iter().collect(),
            port: list(port).into_iter().collect(),
            ..ProgramArguments::default()
        };
        programs(&arguments, &[]).err().unwrap_or_default()
    }

    #[test]
    fn each_flag_says_what_is_wrong_with_it() {
        assert_eq!(refusal("shop:2=OWN --port 80", "shop:A=b=c", "shop:80"), "");
        for (program, variable, port, expected) in [
            ("shop", "", "", "there is no ="),
            ("shop:0=OWN", "", "", "1 to 100 instances"),
            ("a b=OWN", "", "", "--program a b=OWN"),
            ("shop=", "", "", "there is no command"),
            ("shop=OWN 'a", "", "", "a quotation mark is open"),
            ("shop=./nowhere", "", "", "/nowhere does not exist"),
            ("shop=OWN;shop=OWN", "", "", "there is a program shop already"),
            ("shop=OWN", "A=b", "", "use NAME:VARIABLE=VALUE"),
            ("shop=OWN", "db:A=b", "", "there is no program db; the programs are: shop"),
            ("shop=OWN", "", "80", "use NAME:PORT"),
        ] {
            let refusal = refusal(program, variable, port)
                .replace(&*std::env::current_exe().expect("runs").to_string_lossy(), "OWN");
            assert!(refusal.contains(expected), "{refusal}");
        }
    }
}
