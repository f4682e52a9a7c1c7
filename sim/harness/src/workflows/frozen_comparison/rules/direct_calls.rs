//! Finds *direct calls*, which programs send themselves, that mocks carried out more or less often although the logs agree.

use super::Deviation;
use crate::workflows::frozen_comparison::run::Run;

/// Whether each key has the same steps in the same order, with the same data.
pub(in super::super) fn logs_agree(run: &Run, baseline: &Run) -> bool {
    let histories = |run: &Run| {
        let mut all = Vec::new();
        for key in run.by_key.keys() {
            let steps: Vec<_> = run.on_key(key).map(|step| (step.name(), step.values())).collect();
            all.push(format!("{steps:?}"));
        }
        all.sort();
        all
    };
    let confirmed = |run: &Run| run.requests.values().filter(|it| it.is_confirmed_write()).count();
    run.steps.len() == baseline.steps.len()
        && confirmed(run) == confirmed(baseline)
        && histories(run) == histories(baseline)
}

/// Returns the routes whose number of calls differs from the baseline, where the control baseline confirms that number.
pub(in super::super) fn find(run: &Run, baseline: &Run, control: &Run) -> Vec<Deviation> {
    let mut found = Vec::new();
    for (route, expected) in &baseline.direct_calls {
        let own = run.direct_calls.get(route).copied().unwrap_or_default();
        if own != *expected && control.direct_calls.get(route) == Some(expected) {
            let what = format!("{route} {}", if own > *expected { "takes effect twice" } else { "is lost" });
            let lines = vec![format!("The logs agree, and the mock has carried out {own} calls instead of {expected}")];
            found.push(Deviation { what, place: route.clone(), lines, ..Deviation::default() });
        }
    }
    found
}
