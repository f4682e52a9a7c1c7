//! Compares responses. Of an error only the status counts, and of a redirect the target. A read's 2xx body always counts.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::{FieldClass, FieldPath, FieldScope, PathStep};

use super::{
    Rules,
    diff::{self, Changes},
    difference::{Change, Difference, Origin, Status},
    mapping::{Evidence, Kind, Kinds},
    references::Comparison,
};
use crate::script::{
    Part, RunResponse, ScriptRun,
    places::Places,
    tree::{Node, Syntax},
    words,
};

/// Pairs each response of a trial with the baseline's response to the same request in the same part.
pub(super) fn pairs([run, baseline]: [&ScriptRun; 2]) -> Vec<[&RunResponse; 2]> {
    let others: BTreeMap<_, _> = baseline.responses.iter().map(|it| ((it.part, it.id), it)).collect();
    let own = run.responses.iter().filter(|response| response.part != Part::Unheard);
    own.filter_map(|own| Some([own, *others.get(&(own.part, own.id))?])).collect()
}

impl Rules {
    /// The tree of a response, without what is ignored or unstable.
    pub(super) fn parse_response(&self, response: &RunResponse) -> Node {
        let answer = &response.answer;
        let mut tree = match answer.status {
            200..300 if !status_of(response).shows_error => {
                answer.json().map_or_else(|| self.read_text(&answer.body), |body| Node::of_json(&body))
            }
            300..400 => match answer.location().filter(|target| !self.ignores_line(target)) {
                Some(target) => Node::Record(vec![(PathStep::Url, Node::leaf(target, Syntax::Prose))]),
                None => Node::Null,
            },
            _ => Node::Null,
        };
        self.prune(&FieldScope::Request(response.id), &mut tree);
        tree
    }

    pub(super) fn classified_response(&self, response: &RunResponse) -> Node {
        let mut tree = self.parse_response(response);
        self.mask_noise(&self.scope_of(response.id), &mut tree);
        self.take_identifiers(response, &mut tree);
        self.mark_references(&mut tree);
        tree
    }

    /// Whether two responses to one request are compared at all, and are not byte for byte equal.
    pub(super) fn may_differ(&self, [own, baseline]: [&RunResponse; 2]) -> bool {
        let is_unstable = self.is_unstable(&FieldScope::Request(own.id), &[]);
        // A rate limit also counts the reads that a trial repeats.
        let is_limited = own.is_read && (own.answer.status == 429 || baseline.answer.status == 429);
        let [here, there] = [&own.answer, &baseline.answer].map(|it| (it.status, it.location(), &it.body));
        // Even an unstable response is compared if it has failed in the trial.
        here != there && !is_limited && (!is_unstable || own.answer.has_failed())
    }

    /// Pairs the identifiers that the responses of two runs issue.
    pub(super) fn map_responses(&self, pairs: &[[&RunResponse; 2]], kinds: &mut Kinds) {
        // All responses of a differing route count, since equal ones may show that a pair is not one-to-one.
        let differing: BTreeSet<FieldScope> =
            pairs.iter().filter(|pair| self.may_differ(**pair)).map(|[own, _]| self.scope_of(own.id)).collect();
        for pair in pairs.iter().filter(|pair| pair.iter().all(|response| (200..400).contains(&response.answer.status)))
        {
            let scope = self.scope_of(pair[0].id);
            if !differing.contains(&scope) {
                continue;
            }
            kinds.add_trees(Evidence::Hint, &scope, &pair.map(|response| self.classified_response(response)));
            // A flow may show that this route issues an identifier at a place. The responses are searched only if there is one.
            let mut places = None;
            for class in self.at(&scope, &[]) {
                let FieldClass::Issues { place } = class else { continue };
                let [own, baseline] = places.get_or_insert_with(|| pair.map(|response| Places::of(&response.answer)));
                let Some(ids) = own.at(place).zip(baseline.at(place)) else { continue };
                // A plain word that the test copies, such as the name of a plan, was not issued.
                if words::form_of(&ids.0).and(words::form_of(&ids.1)).is_some() {
                    let (scope, after) = (scope.clone(), place.clone());
                    let kind = Kind { evidence: Evidence::Flow, scope, path: Vec::new(), after };
                    kinds.0.entry(kind).or_default().same.insert(ids);
                }
            }
        }
    }
}

impl Comparison<'_> {
    pub(super) fn diff_responses(&self, pair: [&RunResponse; 2]) -> Vec<Difference> {
        if !self.rules.may_differ(pair) {
            return Vec::new();
        }
        let [here, baseline] = pair.map(status_of);
        let changes =
            if here == baseline { self.diff_body(pair) } else { vec![(Vec::new(), Change::Status { here, baseline })] };
        let RunResponse { part, operation, is_read, ref line, .. } = *pair[0];
        let origin = Origin::Response { operation, is_read, line: line.clone() };
        changes.into_iter().map(|(path, change)| Difference { part, origin: origin.clone(), path, change }).collect()
    }

    fn diff_body(&self, pair: [&RunResponse; 2]) -> Changes {
        let mut trees = pair.map(|response| self.rules.classified_response(response));
        self.relabel(&self.rules.scope_of(pair[0].id), &BTreeMap::new(), &mut trees);
        let mut changes = diff::between(trees.each_ref());
        for (path, change) in &mut changes {
            // A redirect is described by its target.
            if let ([PathStep::Url], Change::Value { here, baseline, .. }) = (&path[..], &*change) {
                let [here, baseline] = [here, baseline].map(|target| format!("<to {}>", target.trim_matches('"')));
                *change = Change::Line { here, baseline };
            }
        }
        if changes.is_empty() {
            let [own, baseline] = trees.each_mut().map(count_identifiers);
            for (path, here) in own {
                let baseline = baseline.get(&path).filter(|baseline| **baseline != here);
                changes.extend(baseline.map(|baseline| (path, Change::Identifiers { counts: [here, *baseline] })));
            }
        }
        changes
    }
}

fn status_of(response: &RunResponse) -> Status {
    let code = response.answer.status;
    Status { code, shows_error: !response.is_read && (200..300).contains(&code) && !response.answer.is_good() }
}

/// How many different identifiers each field has. Under a one-to-one mapping, both runs have equally many.
fn count_identifiers(tree: &mut Node) -> BTreeMap<FieldPath, usize> {
    let mut counts = BTreeMap::new();
    // One selector of a page may have the ids of several kinds.
    for (path, leaves) in
        tree.leaves().into_iter().filter(|(path, _)| !matches!(path.get(1), Some(PathStep::Element { .. })))
    {
        counts.insert(path, leaves.iter().flat_map(|leaf| &leaf.issued).collect::<BTreeSet<_>>().len());
    }
    counts
}
