//! Counts the runs of seeds that have begun from a snapshot of ready programs. The count changes no trace.

use serde::{Deserialize, Serialize};

/// How snapshots were used, by one run or by many.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SnapshotUse {
    /// The runs that began from a snapshot.
    pub runs: u64,
    /// Those that were repeated from cold, with an equal result.
    pub repeated: u64,
    /// Why a run could not use a snapshot.
    pub refusal: Option<String>,
    /// A run has differed from its cold run, after others had counted unchecked.
    pub is_in_doubt: bool,
}

impl SnapshotUse {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.runs += other.runs;
        self.repeated += other.repeated;
        self.refusal = self.refusal.take().or_else(|| other.refusal.clone());
        self.is_in_doubt |= other.is_in_doubt;
    }

    /// Returns labels and lines for a campaign's summary.
    pub(crate) fn summary(&self) -> impl Iterator<Item = (&'static str, String)> {
        let Self { runs, repeated, .. } = self;
        let used = format!("{runs} of the seeds began with ready programs; {repeated} repeated from cold, and equal");
        let refused = self.refusal.as_ref().map(|why| ("cold", format!("seeds could not use a snapshot: {why}")));
        (*runs > 0).then_some(("snapshots", used)).into_iter().chain(refused)
    }

    /// Returns why the campaign cannot pass, if snapshots may have hidden a violation.
    pub(crate) fn doubt(&self) -> Option<String> {
        let why =
            "a run from a snapshot differed from its cold run, which is a bug of Dacapo; set DACAPO_SNAPSHOT_MB=0";
        self.is_in_doubt.then(|| why.to_owned())
    }
}
