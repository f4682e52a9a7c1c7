//! Helpers that recognise work which was done more than once.

use super::{
    Rules, calls,
    difference::{Change, Difference, Origin},
};
use crate::script::ScriptRun;

impl Rules {
    /// How the calls of a run differ from the same calls without the one at this position. Nothing differs if that call does
    /// not count, as with an idempotency key.
    pub(in crate::trials) fn surplus_of_call(&self, run: &ScriptRun, position: usize) -> Vec<Difference> {
        let [all, mut fewer] = [(); 2].map(|()| ScriptRun { calls: run.calls.clone(), ..ScriptRun::default() });
        fewer.calls.remove(position);
        self.compare([&all, &fewer], &|comparison| {
            calls::by_route(self, [&all, &fewer], &|_| true).iter().flat_map(|it| comparison.diff_calls(it)).collect()
        })
    }
}

impl Difference {
    /// Whether both are about one field of a response or a table, or about one route of a provider.
    pub(in crate::trials) fn has_place_of(&self, other: &Self) -> bool {
        let is_within = self.path.starts_with(&other.path) || other.path.starts_with(&self.path) || other.is_of_count();
        match (&self.origin, &other.origin) {
            (Origin::Response { line: own, .. }, Origin::Response { line: others, .. })
            | (Origin::Table { name: own, .. }, Origin::Table { name: others, .. }) => own == others && is_within,
            (Origin::Call { route: own, .. }, Origin::Call { route: others, .. }) => own == others,
            _ => false,
        }
    }

    /// Whether the runs have different numbers of items, rows or calls.
    const fn is_of_count(&self) -> bool {
        matches!(self.change, Change::Items { .. } | Change::Duplicates { .. } | Change::Copies { .. })
    }

    /// How many more such rows or calls the trial has.
    pub(in crate::trials) const fn surplus(&self) -> usize {
        if let Change::Copies { counts: [own, baseline], .. } = self.change { own.saturating_sub(baseline) } else { 0 }
    }

    /// Whether the baseline has a row or a call several times, and the trial less often, but at least once.
    pub(in crate::trials) const fn lacks_only_a_repeat(&self) -> bool {
        matches!(self.change, Change::Copies { counts: [own, baseline], .. } if 0 < own && own < baseline)
    }

    /// Whether the difference is in a single value that is not a number.
    pub(in crate::trials) fn is_of_text(&self) -> bool {
        matches!(&self.change, Change::Value { here, .. } if here.trim_matches('"').parse::<f64>().is_err())
    }

    /// Whether a number is what a count of attempts or of retries would be after a second attempt.
    pub(in crate::trials) fn is_second_attempt(&self) -> bool {
        let Change::Value { here, baseline, .. } = &self.change else { return false };
        matches!([here, baseline].map(|it| it.trim_matches('"')), ["2", "1"] | ["1", "0"])
    }
}
