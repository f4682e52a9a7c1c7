//! A script's function that fails says nothing about the system under test. Its run is unusable, but is no violation.

use crate::{plans::plan::PlanError, runs::run::Outcome};

/// A pseudo-property that marks such a mistake. It is needed because a property can end a run only by a violation.
pub(crate) const MISTAKE: &str = "mistake_in_the_script";

impl Outcome {
    /// Returns the outcome, or an error if a mistake in a script has ended the run.
    pub fn unless_mistaken(self) -> Result<Self, PlanError> {
        match self.violation {
            Some(violation) if violation.property == MISTAKE => Err(PlanError::Malformed(violation.message)),
            _ => Ok(self),
        }
    }
}
