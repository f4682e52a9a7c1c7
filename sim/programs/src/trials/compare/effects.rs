//! Counts what happens more often in one run than in another: calls with the same content, items, and amounts.

use std::collections::BTreeMap;

use dacapo_core::ServiceName;

use super::{CallExcess, Difference, Origin, Rules, calls, difference::Change};
use crate::script::{Call, ScriptRun, places::LONG, tree::NOISE};

/// Identifies calls that are equal except for times and tokens. Baselines may never make them, so their noise cannot be learned.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::trials) struct CallKind {
    provider: ServiceName,
    route: String,
    path: String,
    body: String,
}

/// The calls of a run that count, by their kinds.
pub(in crate::trials) struct Tally<'a>(pub(in crate::trials) BTreeMap<CallKind, Vec<&'a Call>>);

impl Rules {
    pub(in crate::trials) fn tally<'a>(&self, run: &'a ScriptRun, counts: &dyn Fn(&Call) -> bool) -> Tally<'a> {
        let mut kinds: BTreeMap<CallKind, Vec<&Call>> = BTreeMap::new();
        // `by_route` groups the calls of two runs, so this run is given twice and only its first side is read.
        for of_route in calls::by_route(self, [run, run], &|_| true) {
            for call in of_route.calls[0].iter().filter(|call| counts(call)) {
                let (path, body) = (without_tokens(&call.path), without_tokens(&call.body));
                let kind = CallKind { provider: call.provider.clone(), route: of_route.route.clone(), path, body };
                kinds.entry(kind).or_default().push(call);
            }
        }
        Tally(kinds)
    }

    /// Builds the difference for calls like `call`, which a trial and a baseline have made `counts` times.
    pub(in crate::trials) fn surplus_of(&self, kind: &CallKind, call: &Call, counts: [usize; 2]) -> Difference {
        let body = calls::body_of(call, self);
        let like = if body.is_empty() { String::new() } else { super::sentence::in_brief(&body) };
        Difference {
            part: crate::script::Part::After,
            origin: Origin::Call {
                provider: kind.provider.clone(),
                excess: CallExcess::Extra,
                route: kind.route.clone(),
            },
            path: Vec::new(),
            change: Change::Copies { like, counts },
        }
    }
}

impl Tally<'_> {
    pub(in crate::trials) fn count(&self, kind: &CallKind) -> usize {
        self.0.get(kind).map_or(0, Vec::len)
    }

    /// All calls to the same route as `kind`.
    pub(in crate::trials) fn on_route(&self, kind: &CallKind) -> Vec<&Call> {
        let of_route = self.0.iter().filter(|(it, _)| (&it.provider, &it.route) == (&kind.provider, &kind.route));
        of_route.flat_map(|(_, calls)| calls).copied().collect()
    }
}

impl Difference {
    /// Whether a request gets a 5xx or no response, and does not in the baseline.
    pub(in crate::trials) const fn is_breakdown(&self) -> bool {
        let Change::Status { here, baseline } = self.change else { return false };
        // The code is 0 if no response came.
        matches!(here.code, 0 | 500..) && matches!(baseline.code, 1..500)
    }

    /// Whether the trial gets a 401, a 403 or a redirect, as for a lost session.
    pub(in crate::trials) const fn is_denial(&self) -> bool {
        matches!(self.change, Change::Status { here, .. } if matches!(here.code, 302 | 303 | 401 | 403))
    }

    /// The count or number in the trial, and that in the baseline. For two lines, these are the first numbers that differ, or else
    /// the word counts if the trial's line is longer.
    pub(in crate::trials) fn amounts(&self) -> Option<[f64; 2]> {
        let number = |text: &str| text.trim_matches('"').parse::<f64>().ok();
        let counted = |[here, baseline]: [usize; 2]| (here > baseline).then_some([here as f64, baseline as f64]);
        match &self.change {
            Change::Items { counts, .. }
            | Change::Lines { counts, .. }
            | Change::Copies { counts, .. }
            | Change::Duplicates { counts } => counted(*counts),
            Change::Value { here, baseline, .. } => Some([number(here)?, number(baseline)?]),
            Change::Line { here, baseline } => {
                let [here, baseline] = [here, baseline].map(|line| line.split(is_separator).collect::<Vec<_>>());
                if here.len() != baseline.len() {
                    return counted([here.len(), baseline.len()]);
                }
                let (here, baseline) = here.into_iter().zip(baseline).find(|(here, baseline)| here != baseline)?;
                Some([number(here)?, number(baseline)?])
            }
            _ => None,
        }
    }

    /// Whether the difference vanishes when `name` is replaced by `usual`.
    pub(in crate::trials) fn is_only_of_name(&self, name: &str, usual: &str) -> bool {
        let (Change::Value { here, baseline, .. } | Change::Line { here, baseline }) = &self.change else {
            return false;
        };
        here.replace(name, usual) == baseline.replace(name, usual)
    }

    /// Whether `other`, a difference between two other runs of the same requests, is in the same field.
    pub(in crate::trials) fn is_at(&self, other: &Self) -> bool {
        self.has_origin_of(other) && self.path == other.path
    }

    /// Whether `other` is in the same response, table or route of a provider.
    pub(in crate::trials) fn has_origin_of(&self, other: &Self) -> bool {
        let has_same_origin = match (&self.origin, &other.origin) {
            (Origin::Response { operation: one, .. }, Origin::Response { operation: other, .. }) => {
                // The id of an operation, modulo `Trial::IDS`, is that of its request.
                one.abs_diff(*other).is_multiple_of(dacapo_harness::plans::plan::Trial::IDS)
            }
            (Origin::Table { name: one, .. }, Origin::Table { name: other, .. }) => one == other,
            (one, other) => one == other,
        };
        has_same_origin && self.part == other.part
    }
}

fn is_separator(letter: char) -> bool {
    !letter.is_alphanumeric() && !"-_.@".contains(letter)
}

fn without_tokens(text: &str) -> String {
    let is_token = |word: &str| word.len() >= LONG && word.contains(char::is_numeric) && !word.contains('@');
    let words = text.split(|letter| is_separator(letter) && letter != ':');
    words.map(|word| if is_token(word) { NOISE } else { word }).collect::<Vec<_>>().join(" ")
}
