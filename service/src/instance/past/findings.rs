//! The results of a rehearsal: the differences, counted by kind, and the list of accepted ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use dacapo_core::{Position, ServiceName};
use serde::Serialize;

use super::comparison::Difference;

/// If a field differs with more pairs of values than this, they are merged into one finding.
const CASES_MAX: usize = 3;
/// At most this many kinds of difference are kept apart. A limit is needed because field names may be data.
const KINDS_MAX: usize = 1_000;
/// A finding lists at most this many positions.
const POSITIONS_MAX: usize = 1_000;

/// The result of a rehearsal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Rehearsed {
    /// The service.
    pub service: ServiceName,
    /// The code that was rehearsed.
    pub code: u32,
    /// Where the log ended.
    pub position: Position,
    /// The number of decisions: completions and stored responses.
    pub decisions: u64,
    /// How many of the decisions are stored responses.
    pub requests: u64,
    /// Decisions with a difference that is not accepted.
    pub different: u64,
    /// Decisions of which the log does not say enough.
    pub cannot_tell: u64,
    /// Decisions whose findings are all accepted.
    pub accepted: u64,
    /// Differences first, the most frequent at the top.
    pub findings: Vec<Finding>,
    /// What may be a mistake, and changes no verdict: types that are no longer folded, and personal fields that could not be
    /// read once they are forgotten.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The verdict on a finding, or on a whole rehearsal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The code decides otherwise.
    Different,
    /// The log does not say enough, or has no decision at all.
    CannotTell,
    /// The code decides the same, or what differs is accepted.
    Same,
}

impl Rehearsed {
    /// The worst that was found.
    pub fn verdict(&self) -> Verdict {
        let default = if self.decisions == 0 { Verdict::CannotTell } else { Verdict::Same };
        self.findings.first().map_or(default, |worst| worst.verdict)
    }
}

/// Differences of one kind. It is shown without its count: `ConfirmedDebit: fee 0 → 3, first at 4711`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// The verdict on this finding.
    pub verdict: Verdict,
    /// What differs. As a line of [`Accepted`], it accepts this finding.
    pub what: String,
    /// The first case, if the values vary.
    pub example: Option<String>,
    /// How often.
    pub count: u64,
    /// The first thousand positions in the log at which it occurs.
    pub positions: BTreeSet<Position>,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{FIRST_AT}{}", self.what, self.positions.first().copied().unwrap_or_default())?;
        self.example.iter().try_for_each(|example| write!(f, " ({example})"))
    }
}

const FIRST_AT: &str = ", first at ";

impl Finding {
    fn new(verdict: Verdict, what: &str) -> Self {
        Self { verdict, what: what.to_owned(), example: None, count: 0, positions: BTreeSet::new() }
    }

    fn add(&mut self, position: Position) {
        self.count += 1;
        self.positions.insert(position);
        if self.positions.len() > POSITIONS_MAX {
            self.positions.pop_last();
        }
    }
}

/// The findings that are expected, and do not fail a rehearsal.
#[derive(Debug, Clone, Default)]
pub struct Accepted(BTreeSet<String>);

impl Accepted {
    /// Adds one for each line, such as `ConfirmedDebit: fee 0 → 3`, or `ConfirmedDebit: fee differs` for any values. The
    /// count and the position of a printed line may stay, and `->` is an arrow. `#` begins a line of comment.
    pub fn add(&mut self, lines: &str) {
        for line in lines.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
            let is_count = |word: &str| word.bytes().all(|byte| byte.is_ascii_digit() || byte == b',');
            let bare = line.split_once(' ').filter(|(word, _)| is_count(word)).map_or(line, |(_, rest)| rest);
            let bare = bare.rsplit_once(FIRST_AT).map_or(bare, |(what, _)| what);
            self.0.extend([line.to_owned(), bare.replace(" -> ", " → ")]);
        }
    }
}

/// The result of rehearsing one decision.
pub(super) enum Outcome {
    /// The ways in which the decision differs, if any.
    Known(Vec<Difference>),
    /// The reason why the decision cannot be judged.
    Unknown(Difference),
}

/// Collects the outcomes of decisions into a `Rehearsed`.
pub(super) struct Tally<'a> {
    totals: Rehearsed,
    accepted: &'a Accepted,
    /// For each verdict and kind: one finding for the whole kind, and one for each pair of values while there are few.
    kinds: BTreeMap<(Verdict, String), (Finding, Vec<Finding>)>,
}

impl<'a> Tally<'a> {
    pub(super) fn new(service: ServiceName, code: u32, position: Position, accepted: &'a Accepted) -> Self {
        let totals = Rehearsed {
            service,
            code,
            position,
            decisions: 0,
            requests: 0,
            different: 0,
            cannot_tell: 0,
            accepted: 0,
            findings: Vec::new(),
            warnings: Vec::new(),
        };
        Self { totals, accepted, kinds: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, is_request: bool, outcome: Outcome) {
        self.totals.decisions += 1;
        self.totals.requests += u64::from(is_request);
        let worst = match outcome {
            Outcome::Known(differences) => differences.into_iter().map(|it| self.record(Verdict::Different, it)).min(),
            Outcome::Unknown(reason) => Some(self.record(Verdict::CannotTell, reason)),
        };
        match worst {
            Some(Verdict::Different) => self.totals.different += 1,
            Some(Verdict::CannotTell) => self.totals.cannot_tell += 1,
            Some(Verdict::Same) => self.totals.accepted += 1,
            None => {}
        }
    }

    /// Marks all decisions as impossible to judge, unless there already is a finding.
    pub(super) fn doubt_all(&mut self, reason: Difference) {
        if !self.kinds.is_empty() {
            return;
        }
        if self.record(Verdict::CannotTell, reason) == Verdict::Same {
            self.totals.accepted = self.totals.decisions;
        } else {
            self.totals.cannot_tell = self.totals.decisions;
        }
    }

    pub(super) fn record(&mut self, verdict: Verdict, Difference { kind, exact, position }: Difference) -> Verdict {
        let is_accepted = self.accepted.0.contains(&kind) || self.accepted.0.contains(&exact);
        let verdict = if is_accepted { Verdict::Same } else { verdict };
        let mut name = (verdict, kind);
        if self.kinds.len() >= KINDS_MAX && !self.kinds.contains_key(&name) {
            name.1 = "of further kinds".into();
        }
        let (whole, cases) =
            self.kinds.entry(name).or_insert_with_key(|(_, kind)| (Finding::new(verdict, kind), Vec::new()));
        whole.add(position);
        // The example comes from the earliest case. `exact` has the form `subject: values`.
        if whole.positions.first() == Some(&position) {
            whole.example = exact.split_once(": ").map(|(_, values)| values.to_owned());
        }
        // One case more than `CASES_MAX` is kept, which tells `finish` that there were too many.
        if cases.len() <= CASES_MAX && cases.iter().all(|case| case.what != exact) {
            cases.push(Finding::new(verdict, &exact));
        }
        cases.iter_mut().filter(|case| case.what == exact).for_each(|case| case.add(position));
        verdict
    }

    pub(super) fn finish(self) -> Rehearsed {
        let listed =
            |(whole, cases): (Finding, Vec<Finding>)| if cases.len() > CASES_MAX { vec![whole] } else { cases };
        let mut findings: Vec<Finding> = self.kinds.into_values().flat_map(listed).collect();
        findings.sort_by_key(|finding| (finding.verdict, std::cmp::Reverse(finding.count)));
        Rehearsed { findings, ..self.totals }
    }
}
