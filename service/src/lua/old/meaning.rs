//! Which of the two meanings a script has, and why.

use std::fmt;

use super::{reading::Source, trial};
use crate::lua::{LuaLimits, Script, vm::Vm};

/// How an error ends for something that only old scripts may do.
pub(in crate::lua) const HINT: &str =
    "a script of the old platform runs with --old, or with the comment `-- dacapo: old`";

/// Whether a script means what it did on the old platform, and why. It is shown as a sentence for the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Meaning {
    is_old: bool,
    why: String,
}

impl Meaning {
    /// The old platform's, for a reason such as "--old was given".
    pub fn old(why: impl Into<String>) -> Self {
        Self { is_old: true, why: why.into() }
    }

    fn of_today(why: impl Into<String>) -> Self {
        Self { is_old: false, why: why.into() }
    }

    /// Whether it is the old platform's.
    pub fn is_old(&self) -> bool {
        self.is_old
    }

    /// What a comment `-- dacapo: old` or `-- dacapo: today` in the script says.
    pub fn said_by(script: &Script) -> Option<Self> {
        Source::of(script.text()).comments.iter().find_map(|(line, comment)| {
            let word = comment.trim().strip_prefix("dacapo:")?.split_whitespace().next()?;
            let why = format!("the comment at {}:{line} says so", script.file());
            ["old", "today"].contains(&word).then(|| Self { is_old: word == "old", why })
        })
    }

    /// Finds it out. A script is taken for an old one only if it would fail otherwise.
    pub(in crate::lua) fn of(script: &Script, limits: &LuaLimits) -> Self {
        if let Some(said) = Self::said_by(script) {
            return said;
        }
        let source = Source::of(script.text());
        if let Some((line, name)) = source.call_of_today() {
            return Self::of_today(format!(
                "{}:{line} uses {name}, which the old platform did not have",
                script.file()
            ));
        }
        let sign = match Vm::load(script, limits) {
            Ok(vm) => {
                let line = source.write_in_a_route(script.file(), &vm.registered);
                line.map(|line| format!("{}:{line} writes state in a route", script.file()))
                    .or_else(|| trial::sign(&vm))
            }
            Err(error) => Vm::load_as(script, limits, true)
                .is_ok_and(|vm| vm.registered.name.is_some() && !vm.registered.is_idle())
                .then(|| refused(&error.to_string())),
        };
        sign.map_or_else(|| Self::of_today(format!("nothing in it asks for the old one; {HINT}")), Self::old)
    }
}

/// An error as a reason, without its advice.
pub(super) fn refused(error: &str) -> String {
    format!("it would fail otherwise ({})", error.split("; ").next().unwrap_or(error))
}

impl fmt::Display for Meaning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} meaning holds, because {}", if self.is_old { "the old" } else { "today's" }, self.why)
    }
}
