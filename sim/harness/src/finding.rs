//! What makes two violations one finding.

use std::fmt;

use crate::plan::Plan;

/// What a finding is known by.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Identity {
    /// The violated property.
    pub property: String,
    /// The route whose work was held or struck; none outside trials.
    pub route: Option<String>,
}

impl Identity {
    /// That of a violation in this plan.
    pub fn of(plan: &Plan, property: &str, _message: &str) -> Self {
        Self { property: property.to_owned(), route: plan.details().trial.map(|trial| trial.route) }
    }

    /// What differs from calm runs, such as `likes of GET /stats`.
    pub fn differs(&self) -> Vec<String> {
        Vec::new()
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.route {
            Some(route) => write!(f, "{route} ({})", self.property),
            None => f.write_str(&self.property),
        }
    }
}

/// The message of a violation without the line that names what differs.
pub fn told(message: &str) -> &str {
    message
}
