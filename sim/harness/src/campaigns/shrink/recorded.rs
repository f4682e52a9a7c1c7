//! Shrinks a [`Trial`] by removing requests around the tried one. Its fault, its rests and the sources of its values stay.

use std::collections::BTreeSet;

use dacapo_core::trace::{Record, What};
use dacapo_properties::Violation;

use super::{Shrinker, ddmin::ddmin};
use crate::{
    basics::deadline::OutOfTime,
    plans::plan::{Piece, Plan, Trial, TrialRequest},
};

/// The ids of the requests on which a violation is based.
pub(super) fn named(records: &[Record], violation: &Violation) -> Vec<u32> {
    let id = |record: &Record| match record.what {
        // An operation's id is that of its request, plus `IDS` for each time that it was sent before.
        What::OperationSent { operation, .. } => Some((operation % Trial::IDS) as u32),
        _ => None,
    };
    records.iter().filter(|record| violation.steps.contains(&record.step)).filter_map(id).collect()
}

impl Shrinker<'_> {
    pub(super) fn shrink_trial(&mut self, trial: &Trial, named: &[u32]) -> Result<(), OutOfTime> {
        let whole = self.plan.clone();
        // A trial is judged at its end.
        self.trials.steps_max = None;
        let with = |ids: &[u32]| whole.with_trial(with_only(trial, ids));
        let changing = trial.requests.iter().filter(|it| !it.is_read && trial.before.contains(&it.id)).map(|it| it.id);
        // First try the named requests alone, and then with those before the tried one that change something.
        let guesses = [named.to_vec(), changing.chain(named.iter().copied()).collect()];
        let mut ids = match self.take_first(guesses.iter().map(|ids| with(ids)))? {
            Some(index) => guesses[index].clone(),
            None => trial.requests.iter().map(|request| request.id).collect(),
        };
        // The named requests always stay, since the report shows the read that differs.
        ids.retain(|id| !named.contains(id) && !trial.tried.contains(id));
        ddmin(&mut ids, &mut |candidates| self.take_first(candidates.map(|ids| with(&[&ids, named].concat()))))?;
        while self.try_these(without_repetitions(&self.plan))? {}
        self.take_kinds_of_variations_out()
    }
}

/// A read in `look` may also occur in `before` or `after`. Each of these plans drops one of the two occurrences.
fn without_repetitions(plan: &Plan) -> Vec<Plan> {
    let trial = plan.trial().cloned().unwrap_or_default();
    let is_source = |id: u32| trial.requests.iter().flat_map(TrialRequest::pieces).any(|it| it.source() == Some(id));
    let mut plans = Vec::new();
    for id in trial.look.iter().filter(|id| trial.before.contains(id) || trial.after.contains(id)) {
        let (mut only_in_look, mut not_in_look) = (trial.clone(), trial.clone());
        for part in [&mut only_in_look.before, &mut only_in_look.after, &mut not_in_look.look] {
            part.retain(|other| other != id);
        }
        plans.extend((!is_source(*id)).then(|| plan.with_trial(only_in_look)));
        plans.push(plan.with_trial(not_in_look));
    }
    plans
}

/// The trial with only these requests, the tried ones, and those whose responses supply their values.
fn with_only(trial: &Trial, ids: &[u32]) -> Trial {
    let (mut wanted, mut kept) = ([ids, &trial.tried].concat(), BTreeSet::new());
    while let Some(id) = wanted.pop() {
        if let Some(request) = trial.request(id).filter(|_| kept.insert(id)) {
            wanted.extend(request.pieces().filter_map(Piece::source));
        }
    }
    let mut trial = trial.clone();
    for part in [&mut trial.before, &mut trial.look, &mut trial.after] {
        part.retain(|id| kept.contains(id));
    }
    trial
}
