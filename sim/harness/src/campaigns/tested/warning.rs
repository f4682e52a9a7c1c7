//! The type for a problem that runs have shown, but that does not fail the campaign.

use dacapo_core::finding::Diagnosis;

/// A finding that is no violation.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Warning {
    /// Its property, or else a name for its kind.
    pub property: String,
    /// A heading, and any further lines.
    pub text: String,
    /// The route or host in which a trial found the problem.
    pub about: Option<String>,
    /// The number of that trial.
    pub trial: Option<u64>,
    /// Only a warning that has a story has a diagnosis.
    pub diagnosis: Option<Diagnosis>,
}

impl Warning {
    pub(crate) fn new(property: &str, text: String) -> Self {
        Self { property: property.to_owned(), text, about: None, trial: None, diagnosis: None }
    }
}
