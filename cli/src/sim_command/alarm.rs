//! What happens the moment that a violation is seen, before any run that explains it.

use dacapo_harness::{bugbase::saver::FailureSaver, campaign::result::SeedResult};
use dacapo_properties::Scenario;

use crate::{
    bugs::save,
    provenance::Provenance,
    report::{Wording, junit::Junit},
    subject::Subject,
    terminal::{Terminal, bad},
};

/// Where a violation goes at once.
pub(super) struct Alarm<'a> {
    pub(super) terminal: &'a Terminal,
    pub(super) subject: &'a Subject,
    pub(super) scenario: &'a dyn Scenario,
    pub(super) provenance: &'a Provenance,
    pub(super) junit: Option<&'a Junit>,
}

impl Alarm<'_> {
    /// Saves it, and then prints it. What cannot be written now is tried again, and told, with the report.
    pub(super) fn raise(&self, saver: Option<&mut FailureSaver>, result: &SeedResult) {
        let Some(violated) = result.violated() else { return };
        let finding = result.finding();
        let saved = saver.and_then(|saver| {
            save::describe(saver, self.subject);
            let origin = || save::origin(self.provenance, self.subject);
            saver.keep_provisionally_with(self.scenario, result.engine, (violated, finding.as_ref()), &origin).ok()?;
            Some(format!("; saved in {}", saver.directory().display()))
        });
        // The terminal leaves the differences of a trial to its story. The file may be all that is left of a killed job.
        let summary = finding.as_ref().map(Wording::of_finding);
        let seen = finding.map_or_else(|| violated.message.clone(), |finding| format!("found in {}", finding.route));
        let (run, property) = (self.subject.run_noun(), &violated.property);
        let seen = Wording::about(property, &seen);
        let message: &Wording = summary.as_ref().unwrap_or(&seen);
        let _ = self.junit.map(|junit| junit.write_seen(run, result.seed, property, message));
        let (seen, saved) = (seen.lines().next().unwrap_or_default(), saved.unwrap_or_default());
        self.terminal.aside(format_args!("{} {run} {}: {property}: {seen}{saved}", bad("failed"), result.seed));
    }
}
