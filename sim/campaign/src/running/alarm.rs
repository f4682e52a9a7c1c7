//! Saves and announces a violation as soon as it is seen, before the further runs that explain it.

use dacapo_harness::campaigns::result::SeedResult;
use dacapo_properties::Scenario;
use dacapo_terminal::{Terminal, bad};

use crate::{
    bugs::{base::saver::FailureSaver, save},
    output::provenance::Provenance,
    report::{Wording, junit::Junit},
    subject::Subject,
};

/// The outputs to which a violation is reported immediately.
pub(super) struct Alarm<'a> {
    pub(super) terminal: &'a Terminal,
    pub(super) subject: &'a Subject,
    pub(super) scenario: &'a dyn Scenario,
    pub(super) provenance: &'a Provenance,
    pub(super) junit: Option<&'a Junit>,
}

impl Alarm<'_> {
    /// Saves the violation, and then prints it. A write that fails here is retried with the final report, which shows the error.
    pub(super) fn raise(&self, saver: Option<&mut FailureSaver>, result: &SeedResult) {
        let Some(violated) = result.violated() else { return };
        let finding = result.finding();
        let saved = saver.and_then(|saver| {
            save::set_inputs(saver, self.subject);
            let origin = || save::origin(self.provenance, self.subject);
            saver.keep_provisionally(self.scenario, result.engine, (violated, finding.as_ref()), &origin).ok()?;
            Some(format!("; saved in {}", saver.directory().display()))
        });
        // The terminal leaves a trial's differences to its story. The JUnit file gets them, as it may be all that a killed job leaves.
        let summary = finding.as_ref().map(Wording::of_finding);
        let brief = finding.map_or_else(|| violated.message.clone(), |finding| format!("found in {}", finding.route));
        let (run, property) = (self.subject.run_noun(), &violated.property);
        let brief = Wording::about(property, &brief);
        if let Some(junit) = self.junit {
            let message: &Wording = summary.as_ref().unwrap_or(&brief);
            let _ = junit.write_violation(run, result.seed, property, message);
        }
        let first_line = brief.lines().next().unwrap_or_default();
        let saved = saved.unwrap_or_default();
        self.terminal.aside(format_args!("{} {run} {}: {property}: {first_line}{saved}", bad("failed"), result.seed));
    }
}
