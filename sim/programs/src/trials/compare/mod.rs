//! Compares a trial's run with a baseline: their responses, rows, and calls to providers.
//!
//! 1. **Parse** (`tree`, `markup`, `words`). Each becomes a tree whose leaves have paths. Lists have no order.
//! 2. **Classify** each path of each route, table and provider's route (`rules`):
//!
//!    | class | evidence | how it is compared |
//!    |---|---|---|
//!    | ignored | the user has said so | not at all |
//!    | noise | it differs between baselines there (`noise`), or its column's type is a time | only whether it is null |
//!    | identifier | the catalogue, a flow, a provider's response, or a hint (`identifiers`) | one to one (`mapping`) |
//!    | state | none is needed | exactly, but for the identifiers that it mentions (`references`) |
//!
//! 3. **Diff** (`diff`). The heads of `responses`, `rows` and `calls` say what is compared of each.
//! 4. **Describe** each difference (`difference`, `sentence`, `harm`), and all that was left out (`summary`). The judge weighs
//!    the differences, and a finding is identified by their `places`.
//!
//! A `Part` is the role of a request in a run. In the order of parts, `Look`, the follow-up reads, comes after the tried requests.

pub(super) mod calls;
mod diff;
mod difference;
mod effects;
mod harm;
mod identifiers;
mod mapping;
mod noise;
mod places;
mod references;
mod repeats;
mod responses;
mod rows;
mod rules;
mod sentence;
mod summary;
#[cfg(test)]
pub(super) mod tests;

use std::collections::BTreeSet;

pub(super) use self::{
    difference::{CallExcess, Change, Difference, Origin},
    harm::worst_harm,
    places::wrong_values,
    rules::Rules,
};
use self::{
    mapping::{Evidence, Kinds, Mapping},
    references::Comparison,
};
use crate::script::{Part, RunResponse, ScriptRun};

impl Rules {
    /// All differences from the follow-up reads on, in the order of the run. Within a part come responses, rows, and then calls.
    pub(super) fn between(&self, run: &ScriptRun, baseline: &ScriptRun) -> Vec<Difference> {
        self.compare([run, baseline], &|comparison| comparison.diff_runs([run, baseline]))
    }

    /// The differences between two responses of these runs, such as those of racing requests.
    pub(super) fn between_responses(&self, runs: [&ScriptRun; 2], responses: [&RunResponse; 2]) -> Vec<Difference> {
        self.compare(runs, &|comparison| comparison.diff_responses(responses))
    }

    /// Whether a table is still compared at the last reading. If not, a lack of differences there says nothing.
    pub(super) fn compares_to_the_end(&self, runs: [&ScriptRun; 2], name: &str) -> bool {
        let readings = || runs.into_iter().flat_map(|run| &run.readings);
        let mut versions = readings().flat_map(|reading| &reading.tables).filter(|table| table.name == name);
        if versions.any(|table| readings().any(|last| last.part == Part::After && last.is_unread(table))) {
            return false;
        }
        let mapping = self.mapping(runs);
        let comparison = Comparison { rules: self, mapping: &mapping };
        let mut changes = responses::pairs(runs).into_iter().filter(|[own, _]| own.part >= Part::Look && !own.is_read);
        !changes.any(|pair| comparison.is_misled(pair))
    }

    /// Computes `differences`. Most runs are equal as they are, so identifiers are mapped only if something differs.
    fn compare(
        &self,
        runs: [&ScriptRun; 2],
        differences: &dyn Fn(&Comparison<'_>) -> Vec<Difference>,
    ) -> Vec<Difference> {
        let unmapped = differences(&Comparison { rules: self, mapping: &Mapping::default() });
        if unmapped.is_empty() {
            return unmapped;
        }
        let mapping = self.mapping(runs);
        if mapping.is_identity() {
            return unmapped;
        }
        let mut rules = self.clone();
        // If identifiers have other values in the two runs, numbers that only look like them must be known as quantities.
        for run in runs.into_iter().filter(|_| !mapping.moved.is_empty()) {
            rules.learn_quantities(run);
        }
        differences(&Comparison { rules: &rules, mapping: &mapping })
    }

    fn mapping(&self, runs: [&ScriptRun; 2]) -> Mapping {
        let mut kinds = Kinds::default();
        self.map_responses(&responses::pairs(runs), &mut kinds);
        // What the user ignores still issues identifiers to which other things refer.
        let unignored = Self { ignored: Vec::new(), ..self.clone() };
        for tables in rows::pairs(runs) {
            kinds.add_trees(Evidence::Catalogue, &tables.scope(), &tables.classified(&unignored));
        }
        for route in calls::by_route(&unignored, runs, &|_| true) {
            route.map(self, &mut kinds);
        }
        kinds.finish()
    }
}

impl Comparison<'_> {
    fn diff_runs(&self, runs: [&ScriptRun; 2]) -> Vec<Difference> {
        let providers: BTreeSet<_> = runs.iter().flat_map(|run| &run.calls).map(|call| &call.provider).collect();
        let (mut found, mut misled_in) = (Vec::new(), None);
        for pair @ [own, _] in responses::pairs(runs).into_iter().filter(|[own, _]| own.part >= Part::Look) {
            // Skip reads of a provider's list of calls. The calls themselves are compared, by rules that such a list does not follow.
            let asks_provider = self.rules.requests.get(&own.id).is_some_and(|(to, _)| providers.contains(to));
            match (self.is_misled(pair), own.is_read) {
                // A change has gone to different objects, so nothing from here on can be compared.
                (true, false) => {
                    misled_in = Some(own.part);
                    break;
                }
                // A read of different objects says nothing, but leaves later requests comparable.
                (true, true) => {}
                (false, true) if asks_provider => {}
                (false, _) => found.extend(self.diff_responses(pair)),
            }
        }
        let is_comparable = |part: Part| misled_in.is_none_or(|misled| part < misled);
        let tables = rows::pairs(runs);
        for pair in tables.iter().filter(|pair| is_comparable(pair.part)) {
            found.extend(self.diff_tables(pair, &tables));
        }
        for route in calls::by_route(self.rules, runs, &is_comparable) {
            found.extend(self.diff_calls(&route));
        }
        found.sort_by_key(|difference| difference.part);
        found.dedup();
        found
    }

    /// Whether an id that is hard-coded in the test means a different object in each run.
    fn is_misled(&self, [own, baseline]: [&RunResponse; 2]) -> bool {
        if own.part == Part::Retry || own.fixed_ids.is_empty() {
            return false;
        }
        let mut evidence = vec![Evidence::Flow, Evidence::Hint];
        // Nearly always some table has skipped a small number. So that evidence counts only if just one run misses the object.
        let [here, there] = [own, baseline].map(|response| matches!(response.answer.status, 400 | 404 | 422));
        evidence.extend((here != there).then_some(Evidence::Catalogue));
        !self.mapping.skipped(&evidence).is_disjoint(&own.fixed_ids)
    }
}
