//! Formats and parses the name of a scenario of programs: `programs`, followed by the flags that define it. This way a
//! saved plan knows its programs, and a printed command can be copied.

use std::{
    path::{Path, PathBuf},
    sync::OnceLock,
};

use clap::{CommandFactory as _, Parser};
use dacapo_terminal::{exit::Usage, shell::quote};
use serde_json::Value;

use super::{ProgramArguments, Programs, setup::Cache};

/// How every such name begins.
const PREFIX: &str = "programs ";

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

impl Programs {
    /// Creates the programs that these flags describe, and derives the scenario's name from the flags.
    pub fn new(arguments: ProgramArguments, workload: Option<PathBuf>) -> Self {
        let workload_flag = workload.as_ref().map(|workload| format!(" --workload {}", quote(workload.display())));
        Self {
            name: [PREFIX.trim_end(), &arguments.to_flags(), &workload_flag.unwrap_or_default()].concat(),
            arguments,
            workload,
            choice: super::ImageChoice::default(),
            cache: Cache::default(),
            compose_has_test: OnceLock::new(),
        }
    }

    /// Parses a scenario's name. Returns `None` if it names another kind of scenario.
    pub(crate) fn from_name(name: &str) -> anyhow::Result<Option<Self>> {
        let Some(flags) = name.strip_prefix(PREFIX) else { return Ok(None) };
        let (arguments, workload) = parse(flags).map_err(|_| {
            Usage::error(format!("{name:?} does not name programs; use --program NAME=COMMAND --workload FILE.lua"))
        })?;
        Ok(Some(Self {
            name: name.to_owned(),
            arguments,
            workload,
            choice: super::ImageChoice::default(),
            cache: Cache::default(),
            compose_has_test: OnceLock::new(),
        }))
    }

    /// Parses the flags that are written in the file `workload`. The error says what is wrong with them.
    pub(crate) fn of_workload(flags: &str, workload: &Path) -> Result<Self, String> {
        match parse(flags)? {
            (_, Some(_)) => Err("this file is the workload; leave out --workload".to_owned()),
            (arguments, None) => Ok(Self::new(arguments, Some(workload.to_owned()))),
        }
    }

    /// Returns these programs with the flags of `added` appended to their own.
    pub(crate) fn with_flags(&self, added: &ProgramArguments) -> anyhow::Result<Self> {
        let (arguments, workload) = parse(&[self.flags(), &added.to_flags()].concat()).map_err(Usage::error)?;
        Ok(Self::new(arguments, workload))
    }

    /// These programs with relative paths for files below the current directory, so that their name fits any checkout.
    pub(crate) fn portable(&self) -> Self {
        let mut arguments = self.arguments.clone();
        for path in arguments.compose.iter_mut().chain(&mut arguments.env_file).chain(&mut arguments.images_from) {
            *path = relative(Path::new(path)).display().to_string();
        }
        arguments.services = arguments.services.as_deref().map(relative);
        let Self { name, arguments, workload, .. } = Self::new(arguments, self.workload.as_deref().map(relative));
        Self { name, arguments, workload, ..self.clone() }
    }

    /// Returns the flags as they are typed on a command line.
    pub(crate) fn flags(&self) -> &str {
        &self.name[PREFIX.len()..]
    }
}

impl ProgramArguments {
    /// Whether these flags name no program, but add to programs that a project or a saved plan names.
    pub fn are_additions(&self) -> bool {
        !self.has_programs() && !self.to_flags().is_empty()
    }

    /// Formats the flags, with a space before each: first those of the bus, then the repeatable ones, then the rest.
    pub(crate) fn to_flags(&self) -> String {
        let mut text = String::new();
        match self.with_bus.as_deref() {
            None => {}
            Some("") => text.push_str(" --with-bus"),
            Some(scenario) => text.extend([" --with-bus=", quote(scenario).as_str()]),
        }
        if let Some(services) = &self.services {
            text.extend([" --services ", quote(services.to_string_lossy()).as_str()]);
        }
        // Clap knows the name of each flag, and serde its value. Both go by the name of the field.
        let (command, fields) = (Flags::command(), serde_json::to_value(self).expect("flags are plain data"));
        let given = command.get_arguments().filter_map(|flag| flag.get_long().zip(fields.get(flag.get_id().as_str())));
        let (repeatable, others): (Vec<_>, Vec<_>) = given.partition(|(_, value)| value.is_array());
        text.extend(repeatable.into_iter().chain(others).map(|(flag, value)| format_flag(flag, value)));
        text
    }
}

/// Makes `path` relative if it is below the current directory, even through a symbolic link, as `$PWD` may be.
fn relative(path: &Path) -> PathBuf {
    let here = std::env::current_dir().unwrap_or_default();
    let is_here = |folder: &&Path| folder.is_absolute() && folder.canonicalize().is_ok_and(|it| it == here);
    match path.ancestors().find(is_here).and_then(|folder| path.strip_prefix(folder).ok()) {
        Some(rest) if rest.as_os_str().is_empty() => ".".into(),
        rest => rest.unwrap_or(path).to_owned(),
    }
}

fn format_flag(flag: &str, value: &Value) -> String {
    match value {
        Value::Null | Value::Bool(false) => String::new(),
        Value::Bool(true) => format!(" --{flag}"),
        Value::Array(values) => values.iter().map(|value| format_flag(flag, value)).collect(),
        Value::String(text) => format!(" --{flag} {}", quote(text)),
        Value::Number(_) | Value::Object(_) => format!(" --{flag} {}", quote(value)),
    }
}

fn parse(flags: &str) -> Result<(ProgramArguments, Option<PathBuf>), String> {
    let words = shlex::split(flags).ok_or("a quotation mark is open")?;
    let first_paragraph =
        |error: clap::Error| error.to_string().split("\n\n").next().unwrap_or_default().replace("error: ", "");
    let flags = Flags::try_parse_from(words).map_err(first_paragraph)?;
    if !flags.programs.has_programs() {
        return Err("they name no program; add --program NAME=COMMAND or --compose FILE".to_owned());
    }
    Ok(flags.into_parts())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str) -> Programs {
        Programs::from_name(name).unwrap().unwrap()
    }

    #[test]
    fn a_name_has_the_released_flags_in_their_released_order() {
        let name = "programs --with-bus=bank --services 'my services' --compose 'a b.yaml' --compose c.yaml --program \
                    'shop:2=./shop --port 80' --program db=./db --client client:3=./client --check set --check bank \
                    --variable 'shop:NAME=ann'\\''s' --port db:81 --shared-files shop --directory 'shop:my shop' --file \
                    db:/etc/db=a=b --prepare 'db:./db init' --ready 'shop:/health?a=b&c' --may-exit db --stop-signal \
                    db:INT --ready-within 0s --patience 3s --settling 20s --workload 'my orders.lua'";
        let Programs { arguments, workload, .. } = named(name);
        assert_eq!(Programs::new(arguments, workload).name, name);
    }

    #[test]
    fn flags_without_a_program_are_added_to_those_of_a_scenario() {
        let added = Flags::parse_from(["--settling", "9s", "--variable", "a:B=c d"]).programs;
        let all =
            named("programs --program a=b --variable a:B=1 --settling 1s --workload w.lua").with_flags(&added).unwrap();
        assert_eq!(all.flags(), "--program a=b --variable a:B=1 --variable 'a:B=c d' --settling 9s --workload w.lua");
    }

    #[test]
    fn a_name_without_programs_says_what_to_use() {
        for name in ["programs shop", "programs --workload a.lua", "programs --client a=b", "programs '"] {
            let error = Programs::from_name(name).expect_err("it names none").to_string();
            assert!(error.contains("--program NAME=COMMAND"), "{error}");
        }
    }
}
