//! The part of a report that says what was run: figures, properties and routes.

use std::collections::BTreeMap;

use dacapo_harness::{campaigns::tested::TrialKind, runs::judging::ledger::Ledger};

use super::{LabelledLines, Wording, json, passage::Passage};
use crate::output::provenance::Provenance;

/// The kinds of trials, as `(kind, heading, description)`.
pub(super) const KINDS: [(TrialKind, &str, &str); 6] = [
    (TrialKind::Hold, "Paused", "a race in which one request is paused while the other is served"),
    (TrialKind::Timing, "Sent at once", "a race in which two requests start together"),
    (TrialKind::Strike, "Crashes", "a host is killed or loses power, or a reply is lost"),
    (TrialKind::Provider, "External services", "a call to an external service fails or is slow"),
    (TrialKind::Webhook, "Webhooks", "a webhook comes twice or out of order"),
    (TrialKind::Circumstance, "Circumstances", "one thing is as in production, such as a second click or a restart"),
];

#[derive(Default)]
pub(super) struct Campaign {
    /// What was simulated, without secrets.
    pub(super) subject: String,
    pub(super) kind: Kind,
    pub(super) profile: String,
    pub(super) planted_bug: Option<String>,
    /// When the campaign began, in RFC 3339.
    pub(super) began: Option<String>,
    pub(super) provenance: Option<Provenance>,
    pub(super) fingerprint: String,
    pub(super) wall_s: f64,
    /// Whether each failed seed has a page, as with `--report`.
    pub(super) has_seed_pages: bool,
    pub(super) detail: Detail,
    /// What was run and checked, in as many lines as `detail` asks for.
    pub(super) counts: Passage,
    /// The table of statuses.
    pub(super) responses: Passage,
    /// The main figures, each with its name.
    pub(super) figures: LabelledLines,
    /// The properties: violated ones first, then the user's own.
    pub(super) properties: Vec<Property>,
    /// How often each planned kind of fault began.
    pub(super) faults: BTreeMap<String, u64>,
    pub(super) expected_marks: usize,
    /// The name and the risk of each expected mark that was not reached.
    pub(super) missing_marks: Vec<(&'static str, &'static str)>,
    pub(super) routes: Vec<Route>,
    pub(super) route_table: Passage,
    pub(super) ledger: Option<Ledger>,
    /// What trials have ignored and needs no action, such as noise, as `(heading, text)`.
    pub(super) ignored: Vec<(String, Wording)>,
    /// Everything else that was learned from the test, as `(label, text)`.
    pub(super) learned: Vec<(String, Wording)>,
    pub(super) totals: Option<json::Totals>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Kind {
    #[default]
    Services,
    Programs,
    Trials,
}

/// How much detail the terminal prints.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Detail {
    /// Only what a reader can act on.
    #[default]
    Brief,
    /// Each finding in full, as in a replay.
    Full,
    /// Also records and every counter, as with `--stats`.
    Stats,
}

#[derive(Default)]
pub(super) struct Property {
    pub(super) name: String,
    /// The description, or `None` if it says no more than the name.
    pub(super) sentence: Option<Wording>,
    /// How often its situation arose, if that was counted.
    pub(super) checks: Option<u64>,
    /// In how many runs it was violated.
    pub(super) violations: u64,
    /// Whether it was violated in a run whose report is about another property.
    pub(super) is_also_violated: bool,
    /// The reason of each accepted finding, and a sentence on the runs that it has stopped.
    pub(super) accepted: Vec<(String, String)>,
}

pub(super) struct Route {
    pub(super) name: String,
    /// How many trials of each kind were run, and how many of them failed.
    pub(super) trials: BTreeMap<TrialKind, (u64, u64)>,
    pub(super) is_tested: bool,
    /// `not raced` or `partly raced`, if that is so.
    pub(super) shortfall: Option<&'static str>,
    pub(super) has_warning: bool,
}

impl Campaign {
    pub(super) fn has_test(&self) -> bool {
        self.kind == Kind::Trials
    }

    pub(super) fn run_noun(&self) -> &'static str {
        if self.has_test() { "trial" } else { "seed" }
    }
}
