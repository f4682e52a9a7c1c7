//! Records what baselines have shown to be usual. The plan of a finding stores this, so it holds only names and digests.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    digest::digest_of,
    workflow::{CallResult, StepKind},
};

use super::{
    run::{Run, TracedStep, TracedWorkflow},
    values::without_ids,
};
use crate::plan::ending::UsualBehaviour;

impl UsualBehaviour {
    pub(super) fn learn(&mut self, baseline: &Run) {
        let ended = baseline.workflows.iter().filter(|workflow| workflow.is_final());
        self.shapes.extend(ended.map(|workflow| shape_of(baseline, workflow)));
        self.learn_types(baseline);
    }

    /// Learns everything from a baseline except the shapes of its workflows.
    pub(super) fn learn_types(&mut self, baseline: &Run) {
        for workflow in &baseline.workflows {
            // `together` has the types of each workflow, and `repeated` those that occur more than once on a key.
            self.together.insert(workflow.steps.iter().map(|step| baseline.steps[*step].event_type.clone()).collect());
        }
        let mut seen = BTreeSet::new();
        for step in &baseline.steps {
            if !seen.insert((&step.key, &step.event_type)) {
                self.repeated.insert(step.event_type.clone());
            }
            if step.kind == StepKind::Response(CallResult::Refused) {
                self.refusals.insert(reaction_to(baseline, step));
            }
            let own = step.fields();
            // Of each type, only the fields that all its steps have are kept.
            self.fields.entry(step.event_type.clone()).or_insert_with(|| own.clone()).retain(|it| own.contains(it));
        }
    }

    pub(super) fn has_shape(&self, shape: &str) -> bool {
        self.shapes.contains(shape)
    }

    pub(super) fn has_type(&self, step: &TracedStep) -> bool {
        self.fields.contains_key(&step.event_type)
    }

    pub(super) fn occur_together(&self, one: &TracedStep, other: &TracedStep) -> bool {
        self.together.iter().any(|types| types.contains(&one.event_type) && types.contains(&other.event_type))
    }

    pub(super) fn is_reaction_to_refusal(&self, reaction: &str) -> bool {
        self.refusals.contains(reaction)
    }

    pub(super) fn is_once_per_key(&self, step: &TracedStep) -> bool {
        !self.repeated.contains(&step.event_type)
    }

    pub(super) fn always_has_field(&self, step: &TracedStep, field: &str) -> bool {
        self.fields.get(&step.event_type).is_some_and(|fields| fields.contains(field))
    }
}

/// A digest of the type of a response, and of the steps that it has caused.
pub(super) fn reaction_to(run: &Run, response: &TracedStep) -> String {
    let steps: Vec<_> = response.effects.iter().map(|it| (run.steps[*it].label(), run.steps[*it].words())).collect();
    format!("{:016x}", digest_of(0, &(&response.event_type, steps)))
}

/// A digest of all that the rules check in a workflow: what each request led to, and how each key ended.
pub(super) fn shape_of(run: &Run, workflow: &TracedWorkflow) -> String {
    if workflow.is_endless {
        let names: BTreeSet<String> = workflow.steps.iter().map(|step| run.steps[*step].name()).collect();
        return format!("{:016x}", digest_of(1, &names));
    }
    let mut by_request: BTreeMap<Option<u64>, Vec<_>> = BTreeMap::new();
    let mut by_key: BTreeMap<_, Vec<&TracedStep>> = BTreeMap::new();
    for step in workflow.steps.iter().map(|step| &run.steps[*step]).filter(|step| step.kind != StepKind::Timer) {
        by_request.entry(step.request).or_default().push((step.name(), step.fields(), step.effective_call().is_some()));
        by_key.entry(&step.key).or_default().push(step);
    }
    // The seeds 0, 1 and 2 keep three kinds of part apart: a request without steps, a request's steps, and a key's ending.
    let mut parts = Vec::new();
    for id in workflow.requests.iter().filter(|id| !by_request.contains_key(&Some(**id))) {
        parts.push(digest_of(0, &without_ids(&run.requests[id].path)));
    }
    for mut steps in by_request.into_values() {
        steps.sort();
        parts.push(digest_of(1, &steps));
    }
    for steps in by_key.values() {
        if let [earlier @ .., last] = &steps[..] {
            // `root` is the index of the first step of a correlation, so a higher one has begun later.
            let was_overtaken = earlier.iter().any(|step| step.root > last.root);
            parts.push(digest_of(2, &(last.name(), was_overtaken)));
        }
    }
    parts.sort_unstable();
    format!("{:016x}", digest_of(0, &parts))
}
