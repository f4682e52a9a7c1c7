//! What is known of a campaign besides the results of its runs.

use std::rc::Rc;

use dacapo_harness::{
    Engine, Engines, Plan,
    campaigns::{
        detailed::{DetailedRun, DetailedRuns},
        end::CampaignEnd,
        verdict::Verdict,
    },
    findings::report::Thoroughness,
    runs::marks::Mark,
};

use crate::{bugs::review::Review, output::provenance::Provenance, subject::Subject};

/// How a campaign was started and how it ended.
pub(crate) struct CampaignInfo<'a> {
    /// What is simulated.
    pub(crate) subject: &'a Subject,
    pub(crate) profile: &'a str,
    pub(crate) engines: Engines,
    /// Why it ended.
    pub(crate) ended: CampaignEnd,
    /// The planted bug, if any.
    pub(crate) bug: Option<&'a str>,
    /// The marks that could have been reached.
    pub(crate) expected: &'a [Mark],
    /// Whether the plan is the one generated from the seed, so that the seed repeats it.
    pub(crate) as_drawn: bool,
    /// Whether to print every counter.
    pub(crate) verbose: bool,
    /// Whether it is the one run of `replay`.
    pub(crate) is_replay: bool,
    /// The wall-clock time.
    pub(crate) wall_s: f64,
    /// The version of the command.
    pub(crate) version: &'static str,
    /// The code that was run.
    pub(crate) provenance: &'a Provenance,
    /// When the campaign began, if that is known. A replay has no date.
    pub(crate) began: Option<&'a str>,
    /// The directory in which the runs of its failures are recorded.
    pub(crate) runs_directory: &'a std::path::Path,
    /// The detailed runs that were made of its failures.
    pub(crate) detailed: &'a DetailedRuns,
    /// The campaign's verdict.
    pub(crate) verdict: Verdict,
    /// What has happened to the project's earlier findings.
    pub(crate) review: &'a Review,
    /// What was left untried, if the campaign was cut short.
    pub(crate) cut: Option<String>,
    /// How to run the rest, if a flag has left trials out.
    pub(crate) incomplete: Option<String>,
}

impl CampaignInfo<'_> {
    /// Runs a plan in detail, or returns the cached run.
    pub(crate) fn detailed_run(
        &self,
        plan: &Plan,
        engine: Engine,
        telling: Thoroughness,
    ) -> anyhow::Result<Rc<DetailedRun>> {
        Ok(self.detailed.of(&*self.subject.runner()?, plan, engine, telling)?)
    }
}
