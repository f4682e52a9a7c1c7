//! What a campaign shows of the project's earlier findings.

use crate::bugs::state::QuietFinding;

/// What has become of saved, promoted and accepted findings.
#[derive(Default)]
pub(crate) struct Review {
    /// By state.
    pub(crate) quiet: Vec<QuietFinding>,
    /// Sentences on acceptances that match nothing, and on bugs that do not fit the campaign.
    pub(crate) warnings: Vec<String>,
}
