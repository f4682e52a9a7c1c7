//! What runs have shown that fails no campaign, as values.

use dacapo_core::finding::Diagnosis;

use crate::judging::policy::Needs;

/// A finding that is no violation.
#[doc(hidden)]
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Warning {
    /// Its property, or else a name for its kind.
    pub property: String,
    /// What its campaign lacks to fail for it.
    pub needs: Needs,
    /// A heading, and any further lines.
    pub text: String,
    /// The route or host that a trial has found it in.
    pub about: Option<String>,
    /// The number of that trial.
    pub trial: Option<u64>,
    /// Only one with a story has that.
    pub diagnosis: Option<Diagnosis>,
}

impl Warning {
    pub(crate) fn new(property: &str, needs: Needs, text: String) -> Self {
        Self { property: property.to_owned(), needs, text, about: None, trial: None, diagnosis: None }
    }
}
