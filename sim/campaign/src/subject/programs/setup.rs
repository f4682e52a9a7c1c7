//! Builds programs, their scenario and their runner from the flags and compose files. Throughout this file, `named` is
//! the `Programs` value that holds those flags.

use std::{
    collections::BTreeSet,
    fs,
    io::Write as _,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use anyhow::{Context as _, bail, ensure};
use dacapo_core::ServiceName;
use dacapo_harness::{Family, Plan, Profile, RunOptions, Runner, findings::finding::Place, runs::recorder::Keep};
use dacapo_programs::{
    ALL_TRIAL_PROPERTIES, BUILT_IN_PROPERTIES, Checker, Compose, ComposeError, Program, ProgramRunner, ProgramScenario,
    Test, TrialRuns, Warning, lua::AliasedWorkload, try_executable,
};
pub(crate) use dacapo_programs::{Attended, Suite, bound_entries, can_meet};
pub use dacapo_programs::{CARRIED_IMAGES, container_tool};
use dacapo_properties::Scenario;
use dacapo_service::lua::Script;
use dacapo_terminal::{arguments::duration, exit::Usage};

use super::{ComposeSettings, ProgramArguments, Programs, hosted::OnBus};
use crate::subject::profile::ShapeArguments;

/// How long a run continues after the last response by default, so that background work can finish.
const DEFAULT_SETTLING: Duration = Duration::from_secs(5);

/// The maximum number of instances of a program. Each is a process, and only one runs at a time.
const INSTANCES_MAX: usize = 100;

/// Where the recording of a test is saved.
const RECORDING: &str = ".dacapo/test.har";

pub(super) type Cache = Arc<CachedSetup>;

/// Values that are computed only once, so that no seed reads files or records the test again.
#[derive(Debug, Default)]
pub(super) struct CachedSetup {
    pub(super) compose: OnceLock<Result<Compose, ComposeError>>,
    programs: OnceLock<Vec<Program>>,
    date_us: OnceLock<Option<u64>>,
    runs: OnceLock<Arc<TrialRuns>>,
    suite: OnceLock<Suite>,
}

struct Setup {
    scenario: ProgramScenario,
    programs: Vec<Program>,
    settling: Duration,
    recovery: Duration,
    test: Test,
}

/// Builds the scenario of the programs.
pub(crate) fn scenario(named: &Programs) -> anyhow::Result<Box<dyn Scenario>> {
    Ok(Box::new(build_setup(named)?.scenario))
}

/// Starts a runner that executes plans for the programs.
pub(crate) fn runner(named: &Programs) -> anyhow::Result<Box<dyn Runner>> {
    let Setup { scenario, programs, settling, recovery, .. } = build_setup(named)?;
    let runner = ProgramRunner::start_recovering(scenario, &programs, settling, recovery)?;
    Ok(Box::new(if named.has_test() { runner.sharing(runs(named)?) } else { runner }))
}

/// Simulates a shell that starts a process and writes a file, twice. Returns whether its system calls could be filtered. The
/// error says why this machine cannot simulate it.
pub fn try_one() -> anyhow::Result<bool> {
    let programs =
        [try_executable("shell", 1, "/bin/sh")?.argument("-c").argument("echo $(echo works) > /file").client()];
    let scenario = ProgramScenario::of("doctor", &programs, &[], None);
    let plan = dacapo_programs::draw(&scenario, 1, &Profile::calm()).context("no plan was drawn")?;
    let runner = ProgramRunner::start(scenario, &programs, Duration::ZERO)?;
    let run = || runner.run(&plan, &RunOptions { keep: Keep::All, ..RunOptions::default() });
    let (first, second) = (run()?, run()?);
    if let Some(violation) = first.violation {
        bail!("{}", violation.message);
    }
    ensure!(first.fingerprint == second.fingerprint, "two runs of a shell differ");
    Ok(!first.records.iter().any(dacapo_programs::is_refused_filter))
}

/// Returns the trials of the test. The first call records the test, and passes labelled lines of output to `report`.
pub(crate) fn suite<'a>(
    named: &'a Programs,
    profile: &Profile,
    report: &dyn Fn(&str, &str),
) -> anyhow::Result<&'a Suite> {
    if let Some(suite) = named.cache.suite.get() {
        return Ok(suite);
    }
    let save = |har: &str| {
        // Only the owner may read the file, because it holds the test's passwords.
        let open = || fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(RECORDING);
        let directory = dacapo_harness::plans::secrets::create_directory(".dacapo");
        match directory.and_then(|()| open()?.write_all(har.as_bytes())) {
            Ok(()) => report("recorded", RECORDING),
            Err(error) => report("note", &format!("cannot save the recording as {RECORDING}: {error}")),
        }
    };
    // Errors in the flags that `set_timing` reads are reported later, when a plan is drawn.
    let adjust = |plan: &mut Plan| {
        set_date(named, plan);
        drop(named.arguments.set_timing(plan));
        plan.pin_images(&named.images());
    };
    let suite = Suite::learn(runs(named)?, &named.name, profile, &adjust, report, &save).map_err(Usage::error)?;
    Ok(named.cache.suite.get_or_init(|| suite))
}

/// Describes the progress of [`suite`], once it has begun to run programs.
pub(crate) fn learning_progress(named: &Programs) -> Option<String> {
    named.cache.runs.get().map(|runs| runs.progress())
}

/// Has every run that continues from a snapshot (a *branch*) compared with the same run from scratch.
pub(crate) fn verify_branches(named: &Programs) -> anyhow::Result<()> {
    runs(named)?.verify_branches();
    Ok(())
}

/// Returns the shared executor of the test's trials, which the first call creates.
fn runs(named: &Programs) -> anyhow::Result<Arc<TrialRuns>> {
    if let Some(runs) = named.cache.runs.get() {
        return Ok(Arc::clone(runs));
    }
    let Setup { programs, recovery, test, .. } = build_setup(named)?;
    let runs = TrialRuns::of(&programs, recovery, test)?;
    Ok(Arc::clone(named.cache.runs.get_or_init(|| runs)))
}

/// The places at which the trial of a plan can find a violation.
pub(crate) fn visible(named: &Programs, plan: &Plan) -> anyhow::Result<BTreeSet<Place>> {
    Ok(runs(named)?.visible(plan))
}

/// Returns a kind of fault that the saved `plan` has, but that a campaign with `profile` leaves out, if there is one.
pub(crate) fn left_out_of(named: &Programs, plan: &Plan, profile: &Profile) -> anyhow::Result<Option<Family>> {
    Ok(dacapo_programs::left_out_of(plan, &build_setup(named)?.programs, profile))
}

/// The properties that trials check, as `(name, description)`.
pub(crate) fn trial_properties() -> &'static [(&'static str, &'static str)] {
    ALL_TRIAL_PROPERTIES
}

/// Draws the plan of a seed.
pub(crate) fn draw(named: &Programs, scenario: &dyn Scenario, seed: u64, profile: &Profile) -> anyhow::Result<Plan> {
    if named.has_test() {
        return suite(named, profile, &|_, _| {})?.plan(seed).map_err(Usage::error);
    }
    if named.cache.programs.get().is_none() {
        // It is called only to fill `cache.programs`.
        build_setup(named)?;
    }
    let programs = named.cache.programs.get().map_or(&[][..], Vec::as_slice);
    // `None` means that none of the profile's faults applies to these programs.
    let drawn = dacapo_programs::try_draw(scenario, programs, seed, profile).ok_or_else(|| {
        if profile.families.keys().all(|kind| kind.is_of_outsides()) {
            return Usage::error(
                "faults of external services need a mock; use --with-bus, and add bus:outside to the workload",
            );
        }
        if profile.families.keys().eq([&Family::RollingUpdate]) {
            return Usage::error("a rolling update needs a former release; add --former NAME=COMMAND");
        }
        Usage::error(format!(
            "the profile {} has only faults of a bus, which programs do not meet; use swarm, calm, network, process or \
             disk, or see `dacapo list faults`",
            profile.name
        ))
    })?;
    let mut plan = drawn.map_err(Usage::error)?;
    set_date(named, &mut plan);
    Ok(plan)
}

/// Gives a new plan the date from the compose files. A saved plan keeps its own date.
fn set_date(named: &Programs, plan: &mut Plan) {
    plan.details.date_us = *named.cache.date_us.get_or_init(|| named.compose_settings().date_us);
}

/// The properties that are checked only on demand, as `(name, description)`.
pub(crate) fn warnings() -> Vec<(&'static str, &'static str)> {
    Warning::ALL.iter().map(|warning| warning.words()).collect()
}

/// The properties that are checked in every run of programs, as `(name, description)`.
pub(crate) fn properties() -> &'static [(&'static str, &'static str)] {
    &BUILT_IN_PROPERTIES
}

/// Reads the settings of the compose files, without fetching any image.
pub(super) fn compose_settings(named: &Programs) -> ComposeSettings {
    let compose = match named.outline() {
        Ok(compose) => compose,
        Err(error) => return ComposeSettings { error: Some(error.to_string()), ..ComposeSettings::default() },
    };
    let shape = ShapeArguments {
        customers: None,
        operations: compose.operations().map(|operations| operations as u64),
        lasting: compose.lasting(),
        faults: compose.faults().iter().map(ToString::to_string).collect(),
    };
    ComposeSettings {
        shape,
        has_test: compose.test().is_named(),
        has_dacapo_keys: compose.has_own_keys(),
        date_us: compose.date_us(),
        error: None,
        files: compose.files().to_vec(),
        links: compose.links().iter().cloned().collect(),
        name: Some(compose.name().to_owned()),
        accepted: compose.accepted().to_vec(),
        variables: compose.variables().to_vec(),
        contexts: compose.contexts().to_vec(),
    }
}

/// The executables of the programs, and their working directories.
pub(super) fn places(named: &Programs) -> (Vec<PathBuf>, Vec<PathBuf>) {
    let compose = named.compose().ok().flatten().cloned();
    let programs = all_programs(&named.arguments, compose.as_ref().map_or(&[], Compose::programs)).unwrap_or_default();
    let (files, folders): (Vec<_>, Vec<_>) = programs.iter().map(Program::places).unzip();
    let servers = compose.iter().flat_map(Compose::servers);
    (files.into_iter().flatten().chain(servers).collect(), folders.into_iter().flatten().collect())
}

fn build_setup(named: &Programs) -> anyhow::Result<Setup> {
    let Programs { name, arguments, workload, .. } = named;
    let compose = named.compose()?.cloned();
    let mut programs =
        all_programs(arguments, compose.as_ref().map_or(&[], Compose::programs)).map_err(Usage::error)?;
    let mut checkers: Vec<Checker> = compose.iter().flat_map(Compose::checkers).copied().collect();
    let has_test = named.has_test();
    let test = build_test(named, compose.as_ref())?;
    if has_test && !arguments.former.is_empty() {
        return Err(Usage::error(
            "the trials of a test have no rolling update; use --former with --workload or --client",
        ));
    }
    if has_test && workload.is_some() && arguments.with_bus.is_none() {
        return Err(Usage::error(
            "--test cannot be used with --workload, unless that gives invariants to --with-bus; leave one of them out",
        ));
    }
    // The clients of a compose file do not run beside a test.
    if has_test {
        checkers.clear();
    }
    // Each value of `--check` names either a warning that is to fail the run, or a checker of the clients' operations.
    let mut forbidden: BTreeSet<Warning> = compose.iter().flat_map(Compose::forbidden).copied().collect();
    forbidden.extend(arguments.check.iter().filter_map(|check| Warning::named(check)));
    for check in arguments.check.iter().filter(|check| Warning::named(check).is_none()) {
        checkers.push(check.parse().map_err(|why| Usage::error(format!("--check: {why}")))?);
    }
    checkers.sort_unstable();
    checkers.dedup();
    let on_bus = arguments.with_bus.as_ref().map(|_| OnBus::add_to(named, &mut programs)).transpose()?;
    arguments.exclude_faults(&mut programs).map_err(Usage::error)?;
    let without = compose.iter().flat_map(Compose::without).copied();
    let programs: Vec<Program> = programs.into_iter().map(|program| program.without(without.clone())).collect();
    named.cache.programs.get_or_init(|| programs.clone());
    let load_lua = |file: &Path| -> anyhow::Result<Box<dyn Scenario>> {
        let workload = Script::read(file).map_err(|error| Usage::error(error.to_string()))?;
        Ok(Box::new(AliasedWorkload::of(name, &programs, &workload).map_err(|error| Usage::error(error.to_string()))?))
    };
    let has_bank_customers = arguments.with_bus.as_ref().is_some_and(|scenario| !scenario.is_empty());
    let has_workload = has_test || workload.is_some() || has_bank_customers;
    let scenario = match on_bus {
        Some(OnBus { workload, services }) => {
            ProgramScenario::of(name, &programs, &checkers, Some(workload)).hosting(services)
        }
        None => ProgramScenario::of(name, &programs, &checkers, workload.as_deref().map(load_lua).transpose()?),
    };
    let needs_clients = !has_workload || !checkers.is_empty();
    if needs_clients && scenario.clients().is_empty() {
        return Err(Usage::error(if checkers.is_empty() {
            "nobody asks the programs for anything; add --client NAME=COMMAND or --workload FILE.lua, or --test COMMAND"
        } else {
            "a check judges what clients print, and there is none; add --client NAME=COMMAND"
        }));
    }
    let parse_duration = |flag: &str, value: &Option<String>| {
        value.as_deref().map(duration).transpose().map_err(|error| Usage::error(format!("{flag}: {error}")))
    };
    let settling = parse_duration("--settling", &arguments.settling)?.unwrap_or(DEFAULT_SETTLING);
    let recovery = parse_duration("--recover-within", &arguments.recover_within)?.or_else(|| compose?.recover_within());
    let scenario = scenario.forbidding(forbidden.into_iter().collect());
    Ok(Setup { scenario, programs, settling, recovery: recovery.unwrap_or_default(), test })
}

/// The test as compose files and flags together describe it.
fn build_test(named: &Programs, compose: Option<&Compose>) -> anyhow::Result<Test> {
    let arguments = &named.arguments;
    let test = match (compose, arguments.test.as_deref()) {
        // `--test` was already applied when the compose files were read.
        (Some(compose), _) => compose.test().clone(),
        (None, Some(command)) => Test::new(command),
        (None, None) => Test::default(),
    };
    let lists = [&arguments.test_read, &arguments.test_webhook, &arguments.test_ignore];
    let has_test_flags = arguments.test.is_some() || lists.iter().any(|list| !list.is_empty());
    let runs_test = || test.is_named() && named.has_test();
    if has_test_flags && !runs_test() {
        return Err(Usage::error("no test is named; add --test COMMAND, such as --test \"pytest e2e\""));
    }
    let test = arguments.test_read.iter().fold(test, |test, route| test.read(route));
    let test = arguments.test_webhook.iter().fold(test, |test, route| test.webhook(route));
    Ok(arguments.test_ignore.iter().fold(test, |test, field| test.ignore(field)))
}

/// Returns the programs of the compose files, `--program` and `--client`, with all other flags applied.
fn all_programs(arguments: &ProgramArguments, composed: &[Program]) -> Result<Vec<Program>, String> {
    if arguments.compose.is_empty() && !arguments.env_file.is_empty() {
        return Err("--env-file has the variables of compose files; add --compose FILE, or use --variable".to_owned());
    }
    let mut programs = composed.to_vec();
    let servers = arguments.program.iter().map(|flag| ("--program", flag));
    for (kind, flag) in servers.chain(arguments.client.iter().map(|flag| ("--client", flag))) {
        let program = parse_program(kind, flag, arguments)?;
        let name = program.name();
        if programs.iter().any(|other| other.name() == name || other.written_name() == name) {
            return Err(format!("{kind} {flag}: there is a program {name} already; for two instances: {name}:2=…"));
        }
        programs.push(if kind == "--client" { program.client() } else { program });
    }
    arguments.apply(&mut programs)?;
    Ok(programs)
}

/// Parses a value of `--program` or `--client`, such as `shop:2=./shop --port 80`. `kind` is the flag's name.
fn parse_program(kind: &str, flag: &str, others: &ProgramArguments) -> Result<Program, String> {
    let invalid = |why: &str| format!("{kind} {flag}: {why}; use NAME=COMMAND, such as shop=\"./shop --port 80\"");
    let (name, text) = flag.split_once('=').ok_or_else(|| invalid("there is no ="))?;
    let (name, instances) = name.split_once(':').unwrap_or((name, "1"));
    ServiceName::new(name).map_err(|error| invalid(&error.to_string()))?;
    // The name is also used in host names.
    if !name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.')) {
        return Err(invalid("a name has letters, digits, -, _ and ."));
    }
    let instances = instances.parse().ok().filter(|instances| (1..=INSTANCES_MAX).contains(instances));
    let instances = instances.ok_or_else(|| invalid(&format!("there can be 1 to {INSTANCES_MAX} instances")))?;
    let (file, arguments) = command(text, others.directory_of(name)).map_err(invalid)?;
    let mut program = try_executable(name, instances, file).map_err(|error| format!("{kind} {name}: {error}"))?;
    if others.with_bus.is_some() {
        program = program.directory(".");
    }
    Ok(arguments.into_iter().fold(program, Program::argument))
}

/// Splits a command that starts in `directory` into its executable and its arguments.
pub(super) fn command(text: &str, directory: Option<&Path>) -> Result<(PathBuf, Vec<String>), &'static str> {
    let words = shlex::split(text).ok_or("a quotation mark is open")?;
    let (file, arguments) = words.split_first().ok_or("there is no command")?;
    // Paths are resolved as by a shell after `cd`, but a file that exists only in the current directory is found too.
    let in_dir = |word: &str| directory.map(|directory| directory.join(word)).filter(|path| path.exists());
    let file = in_dir(file).filter(|_| file.contains('/')).unwrap_or_else(|| file.into());
    let arguments = arguments.iter().map(|word| if in_dir(word).is_some() { word.clone() } else { absolute(word) });
    Ok((file, arguments.collect()))
}

/// Makes an argument absolute if it names an existing file, because a simulated program may start in another directory.
fn absolute(argument: &str) -> String {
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
        all_programs(&arguments, &[]).err().unwrap_or_default()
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
