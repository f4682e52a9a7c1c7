//! The trace records that occur only when unmodified programs are simulated.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Meeting, history::Entry};
use crate::{finding::Finding, time::Timestamp};

/// Something that the supervisor of programs has seen.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum InProgram {
    /// The time of the plan begins. All records before this one have the time 0.
    Begun {
        /// How long the programs took to start.
        after_us: u64,
        /// The hosts that were not ready when the limit was reached.
        not_ready: Vec<String>,
    },
    /// The headers of the response that this customer's next record describes.
    Headers {
        /// The operation's id.
        operation: u64,
        /// Lower-case names, and their values.
        headers: Vec<(String, String)>,
    },
    /// The simulator has refused a system call.
    Refused {
        /// Which, such as `io_uring_setup`.
        call: String,
    },
    /// A program has ended with an error, although nobody stopped it.
    Exited {
        /// Its exit code.
        code: i32,
        /// The most informative line of its last output.
        said: String,
    },
    /// A power cut has changed a file.
    Lost {
        /// Its path on the simulated machine.
        file: String,
        /// What became of it, as the rest of a sentence: `is gone`.
        change: String,
    },
    /// The simulated system has done something that Linux may do and need not, such as a switch of threads. Only a shrunk
    /// plan has these records.
    Variation {
        /// Its number in the plan. It is the same wherever a program comes to the same place again.
        id: u32,
        /// What happened, as a sentence.
        text: String,
    },
    /// A folder was created, because a program has used it without creating it.
    Appeared {
        /// Its path on the simulated machine.
        folder: String,
    },
    /// A client has printed a line of its history.
    History(Entry),
    /// A program has declared or evaluated an assertion.
    Assertion(Assertion),
    /// A program has done what is probably a mistake. It is a violation only where its property is demanded.
    Warning {
        /// The name of that property.
        property: String,
        /// What the program did, as the rest of a sentence.
        text: String,
    },
    /// The clients are done, and none of them has reached another program.
    NoServerReached,
    /// This run is a trial of a recorded test.
    Trial {
        /// The route of the request under test.
        route: String,
        /// Whether it races with another request. Otherwise a fault interrupts it.
        is_race: bool,
        /// Why the trial can show little, if that is so.
        untested: Option<String>,
    },
    /// A trial was compared with calm runs, and differs from all of them.
    Compared {
        /// If that is no violation: the warning with its meaning, and the route or host that it is about.
        warning: Option<(String, String)>,
        /// All of it in one sentence.
        text: String,
        /// The request and what was done to it, in lines.
        done: Vec<String>,
        /// What differs, in lines.
        difference: Vec<String>,
    },
    /// The finding that the [preceding record](Self::Compared) puts into words.
    #[doc(hidden)]
    Found(Box<Finding>),
    /// Whether the requests of this trial's race have met.
    #[doc(hidden)]
    Raced(Meeting),
}

/// An assertion in a program.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Assertion {
    /// Its name as a property.
    pub name: String,
    /// What it says.
    pub message: String,
    /// `always`, `sometimes`, `reachable` or `unreachable`.
    pub kind: String,
    /// Whether some run of a campaign must meet it.
    pub is_due: bool,
    /// What came of it this time.
    pub evaluation: Evaluation,
    /// Its file and line, if the program says so.
    pub place: String,
    /// What the program adds, as JSON; empty if it adds nothing.
    pub details: String,
}

/// What came of an assertion.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Evaluation {
    /// It was only declared, not evaluated.
    #[default]
    Declared,
    /// It is true, or was reached as it should be.
    Met,
    /// It is false, which is allowed.
    Unmet,
    /// It is false or was reached, which is not allowed.
    Violated,
}

impl fmt::Display for InProgram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Begun { after_us, not_ready } => {
                let after = Timestamp(*after_us);
                match &not_ready[..] {
                    [] => write!(f, "the programs are ready after {after}; the time of the plan begins"),
                    hosts => write!(f, "not ready after {after}: {}; the time of the plan begins", hosts.join(", ")),
                }
            }
            Self::Headers { headers, .. } => {
                f.write_str("gets the headers")?;
                headers.iter().try_for_each(|(name, value)| write!(f, " {name}: {value};"))
            }
            Self::Refused { call } => write!(f, "refused {call}"),
            Self::Exited { code, said } if said.is_empty() => write!(f, "ends with code {code}"),
            Self::Exited { code, said } => write!(f, "ends with code {code}: {said}"),
            Self::Lost { file, change } => write!(f, "after the power cut, {file} {change}"),
            Self::Variation { text, .. } | Self::Warning { text, .. } => f.write_str(text),
            Self::Compared { text, .. } => f.write_str(&crate::finding::reworded(text)),
            Self::Trial { route, is_race: true, .. } => write!(f, "a trial begins, in which {route} is raced"),
            Self::Trial { route, .. } => write!(f, "a trial begins, in which {route} may meet a fault"),
            Self::Appeared { folder } => write!(f, "uses the directory {folder}, which nobody has made"),
            Self::NoServerReached => f.write_str("the clients are done, and none has reached a server"),
            Self::Raced(meeting) => meeting.fmt(f),
            Self::Found(finding) => write!(f, "the verdict on the trial is {}", finding.verdict.name()),
            Self::History(entry) => entry.fmt(f),
            Self::Assertion(Assertion { kind, message, evaluation, .. }) => {
                let verb = match evaluation {
                    Evaluation::Declared => "declares",
                    Evaluation::Met => "meets",
                    Evaluation::Unmet => "does not meet",
                    Evaluation::Violated => "violates",
                };
                write!(f, "{verb} its assertion `{kind}`: {message}")
            }
        }
    }
}
