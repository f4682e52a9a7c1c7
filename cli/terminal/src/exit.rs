//! The exit codes. Scripts branch on them, so they are as much an interface as the flags.

use std::{fmt, process::ExitCode};

use dacapo_harness::campaigns::verdict::Conclusion;

/// How the program ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// The verb did what was asked, and every property held.
    Passed = 0,
    /// A property is violated.
    Violated = 1,
    /// The command line, or a file that it names, cannot be used.
    Usage = 2,
    /// A coverage mark was never reached, or time ran out: nothing is proved.
    Inconclusive = 3,
    /// Two runs of one plan differ.
    NotDeterministic = 4,
    /// The two runs that `diff` compares differ, or rehearsed decisions, or the stores of a `join`.
    Differ = 5,
    /// Dacapo itself failed: a port, a disk, a bug in the simulator.
    Failed = 70,
    /// A bus's store is gone, or its restore is unfinished. A restart does not help.
    StoreGone = 72,
    /// The bus refuses a service or a following backup, and an operator must act.
    Refused = 77,
    /// Ctrl-C.
    Interrupted = 130,
}

/// The table in `--help`.
pub const HELP: &str = "\
Exit codes:
    0  passed
    1  a property is violated
    2  usage error: a wrong argument, or a file that cannot be used
    3  inconclusive: something was never tested, or time ran out
    4  not deterministic: two runs of one plan differ
    5  `diff` or `rehearse` found a difference, or `join` a conflict
   70  Dacapo itself failed: a port, a disk, a bug in the simulator
   72  the store of a bus is missing, or its restore is unfinished
   77  the bus refuses a service (types, name, token, protocol) or a follower
  130  interrupted

`dacapo help COMMAND` explains a command.";

impl From<Conclusion> for Exit {
    fn from(conclusion: Conclusion) -> Self {
        match conclusion {
            Conclusion::Passed => Self::Passed,
            Conclusion::Inconclusive => Self::Inconclusive,
            Conclusion::Interrupted => Self::Interrupted,
            Conclusion::Unusable => Self::Usage,
            Conclusion::SimulatorFailed => Self::Failed,
            Conclusion::NotDeterministic => Self::NotDeterministic,
            Conclusion::Violated => Self::Violated,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

impl Exit {
    /// The code for an error: a [`Usage`] anywhere in its chain is something that the user can correct.
    pub fn from_error(error: &anyhow::Error) -> Self {
        match error {
            _ if error.chain().any(<dyn std::error::Error>::is::<Usage>) => Self::Usage,
            _ if error.is::<StoreGone>() => Self::StoreGone,
            _ if error.downcast_ref().and_then(dacapo_service::RunError::refusal).is_some() => Self::Refused,
            _ if matches!(
                error.downcast_ref(),
                Some(dacapo_service::RunError::Driver(dacapo_service::driver::DriverError::BusTooOld(_)))
            ) =>
            {
                Self::Refused
            }
            _ => Self::Failed,
        }
    }
}

/// An error that the user can correct; the sentence says how.
#[derive(Debug)]
pub struct Usage(String);

impl Usage {
    /// An error with this sentence.
    pub fn error(sentence: impl Into<String>) -> anyhow::Error {
        anyhow::Error::new(Self(sentence.into()))
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Usage {}

/// A bus's store is gone, or not restored yet; the sentence says what happened.
#[derive(Debug)]
pub struct StoreGone(pub String);

impl fmt::Display for StoreGone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for StoreGone {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_names_every_code() {
        for code in [
            Exit::Passed,
            Exit::Violated,
            Exit::Usage,
            Exit::Inconclusive,
            Exit::NotDeterministic,
            Exit::Failed,
            Exit::StoreGone,
            Exit::Refused,
            Exit::Interrupted,
        ] {
            let number = format!("{:>5}  ", code as u8);
            assert!(HELP.contains(&number), "{code:?} is missing from the table");
        }
    }

    #[test]
    fn a_mistake_of_the_caller_is_distinguished_from_one_of_ours() {
        assert_eq!(Exit::from_error(&Usage::error("give a seed")), Exit::Usage);
        assert_eq!(Exit::from_error(&Usage::error("give a seed").context("reading the plan")), Exit::Usage);
        assert_eq!(Exit::from_error(&anyhow::anyhow!("the port is taken")), Exit::Failed);
    }
}
