//! The project in the current folder, as `dacapo new` lays it out: what a bare `dacapo sim` tests.

use std::{fs, io, path::Path};

use crate::{
    exit::Usage,
    files,
    programs::{ProgramArguments, Programs, compose_files},
    subject::Subject,
};

const WORKLOAD: &str = "workload.lua";
const SERVICES: &str = "services";

/// Begins the line of a workload that has flags: those of its programs, `--strict`, `--operations` and `--without`.
const FLAGS: &str = "-- sim:";

/// What those lines say.
#[derive(Default)]
struct WorkloadFlags {
    is_strict: bool,
    operations: Option<String>,
    of_programs: String,
    /// The values of `--without`, if there is no other flag of programs. They are then meant for services in Lua.
    without: Vec<String>,
}

impl WorkloadFlags {
    fn parse(workload: &str) -> Self {
        let lines: Vec<&str> = workload.lines().filter_map(|line| line.trim().strip_prefix(FLAGS)).collect();
        let flags = lines.join(" ");
        // Whoever reads the flags of programs reports an open quotation mark.
        let Some(words) = shlex::split(&flags) else { return Self { of_programs: flags, ..Self::default() } };
        let (mut said, mut others, mut words) = (Self::default(), Vec::new(), words.into_iter());
        while let Some(word) = words.next() {
            match word.split_once('=') {
                Some(("--operations", count)) => said.operations = Some(count.to_owned()),
                None if word == "--operations" => said.operations = Some(words.next().unwrap_or_default()),
                None if word == "--strict" => said.is_strict = true,
                _ => others.push(word),
            }
        }
        let without = only_without(&others).unwrap_or_default();
        let others: Vec<String> = others.iter().map(super::word).collect();
        Self { of_programs: others.join(" "), without, ..said }
    }
}

/// The values of `--without`; none if these words have another flag.
fn only_without(words: &[String]) -> Option<Vec<String>> {
    let (mut values, mut words) = (Vec::new(), words.iter());
    while let Some(word) = words.next() {
        let value = if word == "--without" { words.next()?.as_str() } else { word.strip_prefix("--without=")? };
        values.push(value.to_owned());
    }
    Some(values)
}

/// The kinds of faults that the workload of services in Lua leaves out, as values of `--without`.
pub(super) fn without(subject: &Subject) -> Vec<String> {
    // Whoever loads the workload says why it cannot be read.
    let Some(Ok(text)) = subject.workload().map(|file| files::read(file, "the workload")) else { return Vec::new() };
    WorkloadFlags::parse(&text).without
}

/// The number of operations that its workload asks for.
pub(super) fn operations(subject: &Subject) -> anyhow::Result<Option<u64>> {
    // Whoever loads the workload says why it cannot be read.
    let Some(Ok(text)) = subject.workload().map(|file| files::read(file, "the workload")) else { return Ok(None) };
    let Some(written) = WorkloadFlags::parse(&text).operations else { return Ok(None) };
    match written.parse() {
        Ok(count @ 1..1_000_000) => Ok(Some(count)),
        _ => Err(Usage::error(format!(
            "the workload's line `{FLAGS} --operations` has {written:?}; use a whole number from 1 to 999999"
        ))),
    }
}

/// Whether its workload makes each campaign strict, also one that names the workload by a flag.
pub(super) fn is_strict(subject: &Subject) -> anyhow::Result<bool> {
    let Some(workload) = subject.workload() else { return Ok(false) };
    Ok(WorkloadFlags::parse(&files::read(workload, "the workload")?).is_strict)
}

/// Its scenario; none if this folder is no project.
pub(super) fn here(env_files: &[String]) -> anyhow::Result<Option<Subject>> {
    let (workload, services) = (Path::new(WORKLOAD), Path::new(SERVICES));
    if !workload.is_file() {
        return composed_here(env_files);
    }
    let WorkloadFlags { of_programs: flags, without, .. } =
        WorkloadFlags::parse(&files::read(workload, "the workload")?);
    let wrong = |why: String| Usage::error(format!("{WORKLOAD}: its lines `{FLAGS} …` cannot be used: {why}"));
    // Compose projects often keep their own code in a folder of that name.
    let has_services = has_scripts(services) || (services.is_dir() && compose_files(env_files).is_empty());
    let is_for_scripts = has_services && !without.is_empty();
    match (flags.is_empty() || is_for_scripts, has_services) {
        (false, _) => Programs::of_workload(&flags, workload).map(|it| Some(it.into())).map_err(wrong),
        (true, true) => Subject::scripts(services, Some(workload)).map(Some),
        (true, false) => composed_here(env_files),
    }
}

fn has_scripts(folder: &Path) -> bool {
    let mut files = fs::read_dir(folder).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|ending| ending.eq_ignore_ascii_case("lua")))
}

/// The compose files here, if they give Dacapo anything to do: with keys of their own, or by lying beside a workload.
/// If they cannot be read, they may have such keys: so that is an error where they mention Dacapo.
fn composed_here(env_files: &[String]) -> anyhow::Result<Option<Subject>> {
    let Some(subject) = of_compose_files(env_files)? else { return Ok(None) };
    let settings = subject.compose_settings();
    if subject.has_test() {
        return Ok(Some(subject));
    }
    if Path::new(WORKLOAD).is_file() {
        let arguments = ProgramArguments { compose: compose_files(env_files), ..ProgramArguments::default() };
        return Ok(Some(Programs::new(arguments, Some(WORKLOAD.into())).into()));
    }
    // With `--env-file`, the example cannot be meant. If there are no clients, the campaign says what is missing.
    if !env_files.is_empty() || settings.has_own_keys {
        return Ok(Some(subject));
    }
    let Some(mistake) = settings.mistake else { return Ok(None) };
    // A mistake begins with its file, which may be an included one.
    let mut files = compose_files(env_files);
    files.extend(mistake.split(':').next().filter(|file| Path::new(file).is_file()).map(str::to_owned));
    if files.iter().any(|file| may_mention_dacapo(file)) {
        return Err(Usage::error(format!("{mistake}\nTo run the example instead, name it: `dacapo sim bank`")));
    }
    Ok(None)
}

fn may_mention_dacapo(file: &str) -> bool {
    match fs::read(file) {
        // Without zero bytes, the name is also found in UTF-16.
        Ok(bytes) => String::from_utf8_lossy(&bytes).replace('\0', "").to_lowercase().contains("dacapo"),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

/// The services of the compose files that Compose would take here.
pub(super) fn of_compose_files(env_files: &[String]) -> anyhow::Result<Option<Subject>> {
    let arguments = ProgramArguments { compose: compose_files(env_files), ..ProgramArguments::default() };
    if arguments.are_given() {
        return Ok(Some(Programs::new(arguments, None).into()));
    }
    // A file that cannot be read may be the one with `COMPOSE_FILE`.
    for file in env_files {
        files::read(Path::new(file), "the variables of --env-file")?;
    }
    Ok(None)
}

/// Whether a command that names no scenario would run the example here.
pub(super) fn is_none_here() -> bool {
    here(&[]).is_ok_and(|project| project.is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_strict_of_a_program_is_not_that_of_the_campaign() {
        let program = "--program 'app=./app --strict'";
        for (more, is_strict) in [("", false), (" --strict", true), ("\n-- sim: --strict", true)] {
            let flags = WorkloadFlags::parse(&format!("-- sim: {program}{more}"));
            assert_eq!((flags.is_strict, flags.of_programs.as_str()), (is_strict, program));
        }
    }
}
