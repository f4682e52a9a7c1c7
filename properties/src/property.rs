//! Properties, and the report of a violated one.

use std::fmt;

use dacapo_core::{Timestamp, trace::Record};
use dacapo_service::invariants::Reading;
use serde::Serialize;

use crate::kinds::Kinds;

/// A promise was broken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The property's name.
    pub property: &'static str,
    /// The property's sentence.
    pub sentence: &'static str,
    /// The step at which it was seen; 0 at the end of the run.
    pub step: u64,
    /// Who did what, in sentences, with the values.
    pub message: String,
    /// The other steps that are evidence for it, oldest first.
    pub steps: Vec<u64>,
}

/// A step and its time, as messages name them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment {
    /// The record's number.
    pub step: u64,
    /// The run's time.
    pub at: Timestamp,
}

impl From<&Record> for Moment {
    fn from(record: &Record) -> Self {
        Self { step: record.step, at: record.at }
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "step {}, {}", self.step, self.at)
    }
}

/// What is promised: a name, a sentence and where the sentence is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Promise {
    /// Its name, such as `no_overdraft`.
    pub name: &'static str,
    /// One sentence that a person can check.
    pub sentence: &'static str,
    /// Where the rule is written.
    pub source: &'static str,
}

impl Promise {
    /// Reports that the promise is broken at this record. `earlier` are the other moments that are evidence for it.
    pub fn broken(&self, record: &Record, message: impl Into<String>, earlier: &[Moment]) -> Verdict {
        self.violation(record.step, message.into(), earlier)
    }

    /// The promise is not kept at the end of the run.
    pub fn broken_at_end(&self, message: impl Into<String>, earlier: &[Moment]) -> Verdict {
        self.violation(0, message.into(), earlier)
    }

    fn violation(&self, step: u64, message: String, earlier: &[Moment]) -> Verdict {
        let mut steps: Vec<u64> = earlier.iter().map(|moment| moment.step).filter(|earlier| *earlier != step).collect();
        steps.sort_unstable();
        steps.dedup();
        Err(Box::new(Violation { property: self.name, sentence: self.sentence, step, message, steps }))
    }
}

/// The result of checking a record or a run.
pub type Verdict = Result<(), Box<Violation>>;

/// A promise, judged incrementally from the records of a run.
pub trait Property: Send {
    /// Its name, such as `no_overdraft`.
    fn name(&self) -> &'static str;
    /// One sentence that a person can check.
    fn sentence(&self) -> &'static str;
    /// Where the rule is written.
    fn source(&self) -> &'static str;
    /// The records that it has to see; the others change nothing for it.
    fn looks_at(&self) -> Kinds {
        Kinds::ALL
    }
    /// Checks one record.
    fn observe(&mut self, record: &Record) -> Verdict;
    /// Makes the final check at the end of a run. What must happen eventually is judged here.
    fn finish(&mut self) -> Verdict {
        Ok(())
    }
    /// How often it was in a position to fail; a property that never was has proved nothing.
    fn checks(&self) -> u64;
    /// Interesting situations, and how often each happened.
    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![]
    }
    /// For an invariant of a user, the types, fields and variables that it has read.
    #[doc(hidden)]
    fn reading(&self) -> Option<Reading> {
        None
    }
    /// For a checker of the histories of clients, the values of `f` that it knows.
    #[doc(hidden)]
    fn functions(&self) -> &'static [&'static str] {
        &[]
    }

    /// Tells it that the user has not asked for forgettings. A check that cannot tell erased values from wrong ones then
    /// does not judge a run that has one.
    #[doc(hidden)]
    fn yield_to_forgettings(&mut self) {}

    /// Tells it that the run has a restore which the user has not asked for. A check that compares the log with the calls
    /// of mocks then does not judge it, since no service can know of the calls that the log has lost.
    #[doc(hidden)]
    fn yield_to_restore(&mut self) {}
}
