//! Parses the user's commands: where to hold a run, and what to do there.

use std::path::PathBuf;

use dacapo_core::duration;

use crate::attendance::Target;

pub(super) const HELP: &str = "  exec HOST [COMMAND…]       run a command or a shell inside the host
  copy HOST DIR              copy the host's own files out
  gdb HOST|PID [ARGUMENT…]   attach gdb
  continue [TIME|STEP]       go on, and hold again there
  quit";

#[derive(Debug, Clone)]
pub(super) enum Action {
    Exec(String, Vec<String>),
    Copy(String, PathBuf),
    Gdb(String, Vec<String>),
    Continue(Option<Target>),
    Help,
    Quit,
}

impl Action {
    pub(super) fn parse(words: &[String]) -> Result<Self, String> {
        let (verb, rest) = words.split_first().map_or(("help", words), |(verb, rest)| (verb.as_str(), rest));
        Ok(match (verb, rest) {
            ("exec", [host, command @ ..]) => Self::Exec(host.clone(), command.to_vec()),
            ("copy", [host, folder]) => Self::Copy(host.clone(), folder.into()),
            ("gdb", [host, arguments @ ..]) => Self::Gdb(host.clone(), arguments.to_vec()),
            ("continue" | "c", []) => Self::Continue(None),
            ("continue" | "c", [when]) => Self::Continue(Some(parse_target(when)?)),
            ("help" | "?", _) => Self::Help,
            ("quit" | "q" | "exit", []) => Self::Quit,
            _ => return Err(format!("`{}` cannot be done at a hold; these can:\n{HELP}", words.join(" "))),
        })
    }
}

pub(super) fn parse_target(text: &str) -> Result<Target, String> {
    let time = || duration::parse(text).map(|time| Target::Time(time.as_micros() as u64));
    let target = text.parse().ok().map(Target::Step).or_else(time);
    target.ok_or_else(|| format!("cannot hold at `{text}`; name a time such as 2.5s, or a step such as 120"))
}
