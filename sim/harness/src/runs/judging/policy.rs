//! Decides which findings fail a campaign, for `sim`, `cargo test`, `replay` and `bugs merge`.
//!
//! A violation fails every campaign. A finding that only states a doubt is a *gap*, and makes a strict campaign inconclusive.
//! [The table of properties](super::properties) says which is which.

use dacapo_core::finding::{Severity, Verdict};

use super::properties;
use crate::plans::plan::{Aim, Trial};

/// When a finding fails a campaign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Enforcement {
    Always,
    /// It is a doubt, and no violation.
    AsGap,
    /// If `--check` names its property.
    WithCheck,
    /// If `--test-webhook` names its route.
    WithWebhook,
    WithVerify,
    Never,
}

impl Enforcement {
    /// Its word in tables.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Always => "always",
            Self::AsGap => "gap",
            Self::WithCheck => "--check",
            Self::WithWebhook => "--test-webhook",
            Self::WithVerify => "--verify",
            Self::Never => "never",
        }
    }
}

/// What a verdict means for the campaign of its trial.
pub fn severity_of(verdict: Verdict, trial: &Trial) -> Severity {
    let is_webhook = matches!(trial.aim, Some(Aim::Twice { is_named: true } | Aim::Swapped { is_named: true }));
    match properties::enforcement_of(verdict.name()) {
        // If the state is right, two confirmed copies may be a repeat that the application has recognised.
        _ if verdict == Verdict::OneIsRefused && trial.races_copy() => Severity::Gap,
        Enforcement::Always => Severity::Violation,
        Enforcement::WithWebhook if is_webhook => Severity::Violation,
        Enforcement::AsGap => Severity::Gap,
        _ => Severity::Warning,
    }
}
