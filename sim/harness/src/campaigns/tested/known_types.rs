//! What the services of a scenario declare about their event types, before any run.

use std::collections::BTreeSet;

use dacapo_properties::Scenario;

/// The former names of event types. No run of the current releases has them, and that is not a gap.
pub(super) fn aliases(scenario: &dyn Scenario) -> Vec<String> {
    let of_services = scenario.services().into_iter().flat_map(|spec| spec.sample().known_types().aliases());
    of_services.map(|alias| alias.to_string()).collect()
}

/// Names the types that an update drops.
pub(super) fn doubts(scenario: &dyn Scenario) -> BTreeSet<String> {
    let (former_releases, mut sentences) = (scenario.former_releases(), BTreeSet::new());
    for spec in scenario.services() {
        let known = spec.sample().known_types();
        for former in former_releases.iter().filter(|former| former.name == spec.name) {
            sentences.extend(known.dropped_since(&former.sample().known_types(), &spec.name));
        }
    }
    sentences
}
