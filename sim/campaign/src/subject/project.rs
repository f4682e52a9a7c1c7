//! Detects the project in the current folder, as `dacapo new` lays it out. A bare `dacapo sim` tests that project.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use dacapo_terminal::{exit::Usage, files};

use crate::subject::{
    Subject,
    programs::{ProgramArguments, Programs, compose_files},
};

const WORKLOAD: &str = "workload.lua";
const SERVICES: &str = "services";

/// The prefix of a workload's lines that hold flags: those of its programs, `--strict`, `--operations` and `--without`.
const FLAGS_PREFIX: &str = "-- sim:";

/// The flags in those lines.
#[derive(Default)]
struct WorkloadFlags {
    is_strict: bool,
    operations: Option<String>,
    program_flags: String,
    /// The values of `--without`, if there is no other flag of programs. They are then meant for services in Lua.
    without: Vec<String>,
}

impl WorkloadFlags {
    fn parse(workload: &str) -> Self {
        let lines: Vec<&str> = workload.lines().filter_map(|line| line.trim().strip_prefix(FLAGS_PREFIX)).collect();
        let flags = lines.join(" ");
        // An unclosed quotation mark is reported later, when the flags of programs are parsed.
        let Some(words) = shlex::split(&flags) else { return Self { program_flags: flags, ..Self::default() } };
        let mut parsed = Self::default();
        let mut others = Vec::new();
        let mut words = words.into_iter();
        while let Some(word) = words.next() {
            match word.split_once('=') {
                Some(("--operations", count)) => parsed.operations = Some(count.to_owned()),
                None if word == "--operations" => parsed.operations = Some(words.next().unwrap_or_default()),
                None if word == "--strict" => parsed.is_strict = true,
                _ => others.push(word),
            }
        }
        let without = only_without(&others).unwrap_or_default();
        let others: Vec<String> = others.iter().map(dacapo_terminal::shell::quote).collect();
        Self { program_flags: others.join(" "), without, ..parsed }
    }
}

/// Returns the values of `--without`, or `None` if `words` has any other flag.
fn only_without(words: &[String]) -> Option<Vec<String>> {
    let (mut values, mut words) = (Vec::new(), words.iter());
    while let Some(word) = words.next() {
        let value = if word == "--without" { words.next()?.as_str() } else { word.strip_prefix("--without=")? };
        values.push(value.to_owned());
    }
    Some(values)
}

/// Returns the kinds of faults that the workload of Lua services leaves out, as values of `--without`.
pub fn excluded(subject: &Subject) -> Vec<String> {
    // An unreadable workload is reported later, when it is loaded.
    let Some(Ok(text)) = subject.workload().map(|file| files::read(file, "the workload")) else { return Vec::new() };
    WorkloadFlags::parse(&text).without
}

/// Returns the number of operations that the subject's workload asks for.
pub fn operations(subject: &Subject) -> anyhow::Result<Option<u64>> {
    // An unreadable workload is reported later, when it is loaded.
    let Some(Ok(text)) = subject.workload().map(|file| files::read(file, "the workload")) else { return Ok(None) };
    let Some(written) = WorkloadFlags::parse(&text).operations else { return Ok(None) };
    match written.parse() {
        Ok(count @ 1..1_000_000) => Ok(Some(count)),
        _ => Err(Usage::error(format!(
            "the workload's line `{FLAGS_PREFIX} --operations` has {written:?}; use a whole number from 1 to 999999"
        ))),
    }
}

/// Whether the subject's workload makes every campaign strict, even one that names the workload by a flag.
pub(crate) fn is_strict(subject: &Subject) -> anyhow::Result<bool> {
    let Some(workload) = subject.workload() else { return Ok(false) };
    Ok(WorkloadFlags::parse(&files::read(workload, "the workload")?).is_strict)
}

/// Returns the subject of the project in the current folder, or `None` if there is no project.
pub fn detect(env_files: &[String]) -> anyhow::Result<Option<Subject>> {
    let (workload, services) = (Path::new(WORKLOAD), Path::new(SERVICES));
    if !workload.is_file() {
        return detect_compose(env_files);
    }
    let WorkloadFlags { program_flags: flags, without, .. } =
        WorkloadFlags::parse(&files::read(workload, "the workload")?);
    let invalid = |why: String| Usage::error(format!("{WORKLOAD}: its lines `{FLAGS_PREFIX} …` cannot be used: {why}"));
    // Compose projects often keep their own code in a folder of that name.
    let has_services = has_scripts(services) || (services.is_dir() && compose_files(env_files).is_empty());
    // Flags describe programs, unless they are only `--without`, and there are scripts to which that can apply.
    let is_for_scripts = has_services && !without.is_empty();
    if !flags.is_empty() && !is_for_scripts {
        Programs::of_workload(&flags, workload).map(|it| Some(it.into())).map_err(invalid)
    } else if has_services {
        Subject::scripts(services, Some(workload)).map(Some)
    } else {
        detect_compose(env_files)
    }
}

fn has_scripts(folder: &Path) -> bool {
    let mut files = fs::read_dir(folder).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|ending| ending.eq_ignore_ascii_case("lua")))
}

/// Returns the subject of the compose files here, if they have Dacapo's keys or lie beside a workload. Files that
/// cannot be parsed may have such keys, so they are an error if they mention Dacapo.
fn detect_compose(env_files: &[String]) -> anyhow::Result<Option<Subject>> {
    let Some(subject) = of_compose_files(env_files)? else { return Ok(None) };
    let settings = subject.compose_settings();
    if subject.has_test() {
        return Ok(Some(subject));
    }
    if Path::new(WORKLOAD).is_file() {
        let arguments = ProgramArguments { compose: compose_files(env_files), ..ProgramArguments::default() };
        return Ok(Some(Programs::new(arguments, Some(WORKLOAD.into())).into()));
    }
    // With `--env-file`, the user means these files. If there are no clients, the campaign says what is missing.
    if !env_files.is_empty() || settings.has_dacapo_keys {
        return Ok(Some(subject));
    }
    let Some(error) = settings.error else { return Ok(None) };
    // The error begins with the name of its file, which may be an included one.
    let mut files = compose_files(env_files);
    files.extend(error.split(':').next().filter(|file| Path::new(file).is_file()).map(str::to_owned));
    if files.iter().any(|file| may_mention_dacapo(file)) {
        return Err(Usage::error(error));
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

/// Returns the subject of the compose files that Compose would use here.
pub fn of_compose_files(env_files: &[String]) -> anyhow::Result<Option<Subject>> {
    let arguments = ProgramArguments { compose: compose_files(env_files), ..ProgramArguments::default() };
    if arguments.has_programs() {
        return Ok(Some(Programs::new(arguments, None).into()));
    }
    // A file that cannot be read may be the one with `COMPOSE_FILE`.
    for file in env_files {
        files::read(Path::new(file), "the variables of --env-file")?;
    }
    Ok(None)
}

/// The error for a folder without a project. It names the projects right below, and a compose file that needs flags.
pub fn missing() -> anyhow::Error {
    let folders = fs::read_dir(".").into_iter().flatten().flatten().map(|entry| PathBuf::from(entry.file_name()));
    let projects: BTreeSet<PathBuf> = folders.filter(|folder| folder.join(WORKLOAD).is_file()).collect();
    let advice = if Path::new(WORKLOAD).is_file() {
        format!("put the scripts beside {WORKLOAD} into {SERVICES}/, or name its programs in a line `{FLAGS_PREFIX} …`")
    } else if !projects.is_empty() {
        format!(
            "change to {}",
            dacapo_picture::words::list_some(
                projects.iter().map(|folder| dacapo_terminal::shell::quote(folder.display()))
            )
        )
    } else if Path::new("..").join(WORKLOAD).is_file() {
        "change to the folder above".to_owned()
    } else if let Some(file) = compose_files(&[]).first() {
        format!("to test {file}, add `--test COMMAND`")
    } else {
        "make one with `dacapo new`, or use --services or --program; `cargo test` tests services in Rust".to_owned()
    };
    Usage::error(format!(
        "this folder has no project to test; {advice}\nTo run the example, name it: `dacapo sim bank`, or `--scenario bank` for a seed"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_strict_of_a_program_is_not_that_of_the_campaign() {
        let program = "--program 'app=./app --strict'";
        for (more, is_strict) in [("", false), (" --strict", true), ("\n-- sim: --strict", true)] {
            let flags = WorkloadFlags::parse(&format!("-- sim: {program}{more}"));
            assert_eq!((flags.is_strict, flags.program_flags.as_str()), (is_strict, program));
        }
    }
}
