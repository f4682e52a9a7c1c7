//! A test that runs in a service of a compose file: `docker compose run --rm e2e`.

use crate::{
    program::{Program, ProgramSpec},
    trials::Test,
};

/// Options that change nothing here.
const IGNORED_OPTIONS: [&str; 9] =
    ["--rm", "--build", "--no-deps", "--no-TTY", "--remove-orphans", "-T", "-i", "-t", "-it"];

const USAGE: &str = "no container engine runs in a simulation, so a test can use Compose only as `docker compose run SERVICE \
                     [COMMAND]` or `docker compose exec SERVICE COMMAND`, with `-e NAME=VALUE`; put other options into the \
                     compose file, and give --compose and --env-file to Dacapo";

/// A parsed `docker compose run` or `exec` command.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct InService {
    pub(crate) service: String,
    /// The command that replaces the service's own, unless it is empty.
    pub(crate) command: Vec<String>,
    pub(crate) variables: Vec<(String, String)>,
    /// The command does not go through the entrypoint.
    pub(crate) is_exec: bool,
    /// It ends with `|| true`.
    pub(crate) may_fail: bool,
}

impl Test {
    /// Parses the test's command. `None` unless it is a Compose command.
    pub(crate) fn service(&self) -> Result<Option<InService>, String> {
        let tolerated = self.tolerated();
        let words = shlex::split(tolerated.unwrap_or(&self.command)).unwrap_or_default();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let (["docker" | "podman", "compose", rest @ ..] | ["docker-compose" | "podman-compose", rest @ ..]) =
            &words[..]
        else {
            return Ok(None);
        };
        let [verb @ ("run" | "exec"), rest @ ..] = rest else { return Err(USAGE.to_owned()) };
        let mut named = InService { is_exec: *verb == "exec", may_fail: tolerated.is_some(), ..InService::default() };
        let mut rest = rest.iter().copied();
        named.service = loop {
            match rest.next().ok_or(USAGE)? {
                "-e" | "--env" => {
                    let (name, value) = rest.next().and_then(|it| it.split_once('=')).ok_or(USAGE)?;
                    named.variables.push((name.to_owned(), value.to_owned()));
                }
                option if IGNORED_OPTIONS.contains(&option) => {}
                option if option.starts_with('-') => return Err(USAGE.to_owned()),
                service => break service.to_owned(),
            }
        };
        named.command = rest.map(str::to_owned).collect();
        if named.is_exec && named.command.is_empty() { Err(USAGE.to_owned()) } else { Ok(Some(named)) }
    }

    /// Whether its command ends with `|| true`.
    pub(super) fn may_fail(&self) -> bool {
        self.tolerated().is_some()
    }

    /// The command without its trailing `|| true`, if it has one.
    fn tolerated(&self) -> Option<&str> {
        self.command.strip_suffix("true").and_then(|rest| rest.trim_end().strip_suffix("||"))
    }

    /// Sets the program of the service in which the test runs.
    pub(crate) fn run_by(self, program: Option<Program>) -> Self {
        Self { program, ..self }
    }

    /// Gives the test's host the code, files and variables of its service, if it names one. Names, ports and checks stay the service's.
    pub(super) fn in_service(&self, spec: ProgramSpec) -> ProgramSpec {
        let Some(Program { spec: own }) = self.program.clone() else { return spec };
        let ProgramSpec { code, variables, files, copies, directory, extra_hosts, user, groups, .. } = own;
        let ProgramSpec { volumes, uncopied, root, mounts, .. } = own;
        ProgramSpec {
            code,
            variables,
            files,
            copies,
            directory,
            extra_hosts,
            user,
            groups,
            root,
            mounts,
            volumes,
            uncopied,
            ..spec
        }
    }

    pub(crate) fn command(&self) -> &str {
        &self.command
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exec_takes_variables_and_may_fail() {
        let named = |words: &str| Test::new(&format!("docker compose {words}")).service();
        let (command, variables) = (vec!["pytest".into(), "-x".into()], vec![("A".into(), "b=c".into())]);
        let expected = InService { service: "web".into(), command, variables, is_exec: true, may_fail: true };
        assert_eq!(named("exec -T -e A=b=c web pytest -x || true"), Ok(Some(expected)));
        for wrong in ["exec web", "run -e", "run -v a:b web", "up"] {
            assert!(named(wrong).is_err(), "{wrong}");
        }
    }
}
