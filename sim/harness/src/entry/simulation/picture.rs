//! The picture of a failure: the run of the smallest plan as one HTML page, which needs no server.

use std::path::PathBuf;

use dacapo_picture::{detail::Detail, file, run::Run};
use dacapo_properties::Scenario;

use super::failure::Failure;
use crate::{findings::report::minimality::Minimality, runs::run::Outcome, stories::recording};

/// Renders the run of a failure with its records. `steps` are those that lead to the violation.
pub(super) fn draw(
    scenario: &dyn Scenario,
    failure: &Failure,
    steps: Vec<u64>,
    outcome: Outcome,
    detail: &Detail,
) -> String {
    let name = format!("seed {}", failure.seed);
    let mut manifest = recording::manifest(name, &failure.plan, failure.engine, &outcome);
    if failure.minimality == Some(Minimality::Minimal) {
        manifest.faults.iter_mut().for_each(|fault| fault.needed = Some(true));
    }
    if let Some(violation) = &mut manifest.violation {
        violation.steps = steps;
    }
    recording::explain_in_detail(&mut manifest, scenario, &failure.plan, &outcome, detail);
    manifest.commands = failure.repeat().into_iter().map(|command| ("find it again".to_owned(), command)).collect();
    let run = Run { id: String::new(), path: PathBuf::new(), manifest, records: outcome.records.into() };
    file::page(&run, detail, None, &[])
}
