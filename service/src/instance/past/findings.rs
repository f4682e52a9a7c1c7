//! What a rehearsal has found: differences counted by kind, and those that are wanted.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use dacapo_core::{Position, ServiceName};
use serde::Serialize;

use super::comparison::Difference;

/// A field that differs in more ways than these is one finding.
const WAYS_MAX: usize = 3;
/// Kinds of differences that are told apart. Names of fields may be data.
const KINDS_MAX: usize = 1_000;
/// Positions that a finding lists.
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
    /// Completions and kept answers.
    pub decisions: u64,
    /// Of these, kept answers.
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

/// What a finding, or a whole rehearsal, comes to.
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
        let without = if self.decisions == 0 { Verdict::CannotTell } else { Verdict::Same };
        self.findings.first().map_or(without, |worst| worst.verdict)
    }
}

/// Differences of one kind. It is shown without its count: `ConfirmedDebit: fee 0 → 3, first at 4711`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// What it comes to.
    pub verdict: Verdict,
    /// What differs. As a line of [`Accepted`], it accepts this finding.
    pub what: String,
    /// The first case, if the values vary.
    pub example: Option<String>,
    /// How often.
    pub count: u64,
    /// The first thousand places in the log.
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

/// Findings that are wanted.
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

/// What became of one decision.
pub(super) enum Outcome {
    /// How it differs, if at all.
    Known(Vec<Difference>),
    /// Why nobody can tell.
    Unknown(Difference),
}

pub(super) struct Tally<'a> {
    sum: Rehearsed,
    accepted: &'a Accepted,
    /// Each kind as a whole, and by its values while they are few.
    kinds: BTreeMap<(Verdict, String), (Finding, Vec<Finding>)>,
}

impl<'a> Tally<'a> {
    pub(super) fn new(service: ServiceName, code: u32, position: Position, accepted: &'a Accepted) -> Self {
        let sum = Rehearsed {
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
        Self { sum, accepted, kinds: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, is_request: bool, outcome: Outcome) {
        self.sum.decisions += 1;
        self.sum.requests += u64::from(is_request);
        let worst = match outcome {
            Outcome::Known(differences) => differences.into_iter().map(|it| self.note(Verdict::Different, it)).min(),
            Outcome::Unknown(why) => Some(self.note(Verdict::CannotTell, why)),
        };
        match worst {
            Some(Verdict::Different) => self.sum.different += 1,
            Some(Verdict::CannotTell) => self.sum.cannot_tell += 1,
            Some(Verdict::Same) => self.sum.accepted += 1,
            None => {}
        }
    }

    /// Nobody can tell of any decision, unless something was found.
    pub(super) fn doubt_all(&mut self, why: Difference) {
        if !self.kinds.is_empty() {
            return;
        }
        if self.note(Verdict::CannotTell, why) == Verdict::Same {
            self.sum.accepted = self.sum.decisions;
        } else {
            self.sum.cannot_tell = self.sum.decisions;
        }
    }

    pub(super) fn note(&mut self, verdict: Verdict, Difference { kind, exact, position }: Difference) -> Verdict {
        let is_wanted = self.accepted.0.contains(&kind) || self.accepted.0.contains(&exact);
        let verdict = if is_wanted { Verdict::Same } else { verdict };
        let mut name = (verdict, kind);
        if self.kinds.len() >= KINDS_MAX && !self.kinds.contains_key(&name) {
            name.1 = "of further kinds".into();
        }
        let (whole, ways) =
            self.kinds.entry(name).or_insert_with_key(|(_, kind)| (Finding::new(verdict, kind), Vec::new()));
        whole.add(position);
        if whole.positions.first() == Some(&position) {
            whole.example = exact.split_once(": ").map(|(_, values)| values.to_owned());
        }
        if ways.len() <= WAYS_MAX && ways.iter().all(|way| way.what != exact) {
            ways.push(Finding::new(verdict, &exact));
        }
        ways.iter_mut().filter(|way| way.what == exact).for_each(|way| way.add(position));
        verdict
    }

    pub(super) fn finish(self) -> Rehearsed {
        let listed = |(whole, ways): (Finding, Vec<Finding>)| if ways.len() > WAYS_MAX { vec![whole] } else { ways };
        let mut findings: Vec<Finding> = self.kinds.into_values().flat_map(listed).collect();
        findings.sort_by_key(|finding| (finding.verdict, std::cmp::Reverse(finding.count)));
        Rehearsed { findings, ..self.sum }
    }
}
