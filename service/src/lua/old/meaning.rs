//! Decides which *meaning* a script has: the semantics of the old platform, or the current ones.

use std::fmt;

use super::{reading::Source, trial};
use crate::lua::{LuaLimits, Script, vm::Vm};

/// The end of an error message about something that only old scripts may do.
pub(in crate::lua) const HINT: &str =
    "a script of the old platform runs with --old, or with the comment `-- dacapo: old`";

/// Whether a script has the semantics of the old platform, and why. It is displayed as a sentence for the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Meaning {
    is_old: bool,
    reason: String,
}

impl Meaning {
    /// The meaning of the old platform, for a reason such as "--old was given".
    pub fn old(why: impl Into<String>) -> Self {
        Self { is_old: true, reason: why.into() }
    }

    fn current(why: impl Into<String>) -> Self {
        Self { is_old: false, reason: why.into() }
    }

    /// Whether this is the meaning of the old platform.
    pub fn is_old(&self) -> bool {
        self.is_old
    }

    /// Returns the meaning that a comment `-- dacapo: old` or `-- dacapo: today` in the script declares.
    pub fn said_by(script: &Script) -> Option<Self> {
        Source::of(script.text()).comments.iter().find_map(|(line, comment)| {
            let word = comment.trim().strip_prefix("dacapo:")?.split_whitespace().next()?;
            let reason = format!("the comment at {}:{line} says so", script.file());
            ["old", "today"].contains(&word).then(|| Self { is_old: word == "old", reason })
        })
    }

    /// Detects the meaning. A script is treated as old only if it would fail otherwise.
    pub(in crate::lua) fn detect(script: &Script, limits: &LuaLimits) -> Self {
        if let Some(said) = Self::said_by(script) {
            return said;
        }
        let source = Source::of(script.text());
        if let Some((line, name)) = source.first_new_call() {
            return Self::current(format!("{}:{line} uses {name}, which the old platform did not have", script.file()));
        }
        let evidence = match Vm::load(script, limits) {
            Ok(vm) => {
                let line = source.write_in_a_route(script.file(), &vm.registered);
                line.map(|line| format!("{}:{line} writes state in a route", script.file()))
                    .or_else(|| trial::find_evidence(&vm))
            }
            // It does not load with the current meaning. It is old if it loads as a working service with the old one.
            Err(error) => Vm::load_as(script, limits, true)
                .is_ok_and(|vm| vm.registered.name.is_some() && !vm.registered.is_idle())
                .then(|| failure_reason(&error.to_string())),
        };
        evidence.map_or_else(|| Self::current(format!("nothing in it asks for the old one; {HINT}")), Self::old)
    }
}

/// Turns an error message into a reason, without its advice.
pub(super) fn failure_reason(error: &str) -> String {
    format!("it would fail otherwise ({})", error.split("; ").next().unwrap_or(error))
}

impl fmt::Display for Meaning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} meaning holds, because {}", if self.is_old { "the old" } else { "today's" }, self.reason)
    }
}
