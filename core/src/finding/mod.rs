//! What a trial has found, as plain data. Code that groups, accepts or shows a finding reads its fields, never its wording.
//!
//! The judge of trials creates a finding, and the last record of the run carries it. [Masking](Finding::mask) hides secrets
//! in what is shown and saved, but changes nothing that identifies the finding.

mod diagnosis;
mod location;
mod source;
mod story;
mod title;
mod verdict;
mod wording;

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

pub use self::{
    diagnosis::{Comparison, Diagnosis, Role, Suspect, outermost},
    location::{Location, Name},
    source::Source,
    story::{Line, LineKind, as_text, whole_sentences},
    verdict::{Severity, Verdict},
    wording::{reworded, with_expected},
};
use crate::digest::digest_of;

/// How a trial differs from all calm runs, which are those without faults.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Finding {
    /// A digest of the verdict, the route and the fields that differ. A new bug is named after it.
    pub id: u32,
    pub verdict: Verdict,
    pub severity: Severity,
    /// The route whose work was delayed or interrupted. Acceptances name it, so it is never masked.
    pub route: String,
    pub kind: TrialKind,
    /// The host, if the verdict is about that and not about the route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Each wrong value, with the locations that show it.
    pub differs: Vec<Vec<Location>>,
    /// What was done and what followed, as the rest of a sentence that begins with the route.
    pub summary: String,
    /// Its worst difference, as the beginning of a title: `Missing row of orders`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub harm: Option<String>,
    /// The HTTP statuses of the requests under test; 0 for no response.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub statuses: Vec<u16>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub story: Vec<Line>,
}

/// What a trial does. Only Dacapo's crates match it, and a new kind must not compile until each of them handles it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TrialKind {
    /// Two requests start together.
    Timing,
    /// A step is held while a rival is served.
    Hold,
    /// A call to a provider takes long, and then a rival is served.
    SlowCall,
    /// A step is held, and no rival is sent.
    Delay,
    /// A fault of the plan interrupts the request.
    Strike,
    /// A provider refuses a call.
    Unavailable,
    /// A provider carries a call out, and never responds.
    Silence,
    /// A webhook comes twice.
    Twice,
    /// Two webhooks come in the other order.
    Swapped,
    /// The test runs calmly, with one change that must not matter.
    Circumstance,
}

impl Finding {
    /// A finding without any text yet. The locations must not be masked, since its id is derived from them.
    pub fn new(
        verdict: Verdict,
        severity: Severity,
        route: &str,
        kind: TrialKind,
        mut differs: Vec<Vec<Location>>,
    ) -> Self {
        for value in &mut differs {
            value.sort_by_cached_key(Location::to_string);
        }
        differs.sort_by_cached_key(|value| value.iter().map(Location::to_string).collect::<Vec<_>>());
        let fields: BTreeSet<String> = differs.iter().flatten().map(Location::part_of_id).collect();
        // The id is the upper half of the digest.
        let id = (digest_of(digest_of(0, &verdict.name()), &(route, fields)) >> 32) as u32;
        let (host, summary, harm, statuses, story) = Default::default();
        Self { id, verdict, severity, route: route.to_owned(), kind, host, differs, summary, harm, statuses, story }
    }

    /// Passes its texts, and the names in its locations, through a function that hides secrets.
    pub fn mask(&mut self, masked: &dyn Fn(&str) -> String) {
        self.summary = masked(&self.summary);
        self.harm = self.harm.as_deref().map(masked);
        for line in &mut self.story {
            line.text = masked(&line.text);
            if let Some(comparison) = &mut line.comparison {
                comparison.rewrite(masked);
            }
            if let Some(source) = &mut line.source {
                source.mask(masked);
            }
        }
        for location in self.differs.iter_mut().flatten() {
            location.mask(masked);
        }
    }

    /// Whether this finding is the violation of `property`. After a warning, a run may also fail for another reason.
    pub fn violates(&self, property: &str) -> bool {
        self.severity == Severity::Violation && self.verdict.name() == property
    }
}

/// The whole finding in one sentence.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.route, self.summary)
    }
}

impl TrialKind {
    /// Whether the trial only changes when things happen, and injects no failure.
    pub const fn is_race(self) -> bool {
        match self {
            Self::Timing | Self::Hold | Self::SlowCall | Self::Delay | Self::Twice | Self::Swapped => true,
            Self::Strike | Self::Unavailable | Self::Silence | Self::Circumstance => false,
        }
    }
}
