//! What happens the moment that a violation is seen, before any run that explains it.

use dacapo_core::{finding::with_expected, readable::readable};
use dacapo_harness::{bugbase::saver::FailureSaver, campaign::result::SeedResult};
use dacapo_properties::Scenario;

use super::junit::Junit;
use crate::{
    bugs::save,
    provenance::Provenance,
    subject::Subject,
    terminal::{Terminal, bad},
    wording,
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
        let _ = self.junit.map(|junit| junit.write_seen(self.subject.run_noun(), result.seed, violated));
        let (story, saved) = (finding.map(|finding| finding.story).unwrap_or_default(), saved.unwrap_or_default());
        let message = with_expected(violated.message.lines().next().unwrap_or_default(), &story);
        self.terminal.aside(format_args!(
            "{} {} {}: {}: {}{saved}",
            bad("failed"),
            self.subject.run_noun(),
            result.seed,
            violated.property,
            wording::shown(&violated.property, &readable(&message))
        ));
    }
}
