//! Collects the report of `bugs rerun`: each bug's state, the current source lines of those that fail, and new findings.

use dacapo_core::{finding::Diagnosis, readable::readable};
use dacapo_harness::{
    Plan, RunOptions, Runner,
    campaigns::result::run_plan,
    findings::{
        finding::{Identity, Occurrence},
        report::Thoroughness,
    },
    runs::recorder::Keep,
};
use dacapo_terminal::{Terminal, bad};

use super::{
    base::{BugBase, KnownBug, standing::Standing},
    state::QuietFinding,
};
use crate::report::{self, Entry, Outcome, Wording, build, github};

#[derive(Default)]
pub(super) struct RerunReport {
    entries: Vec<Entry>,
    /// Other violations that the saved plans have shown, unless they are accepted.
    pub(super) others: Vec<Occurrence>,
}

/// The findings that are neither saved nor accepted.
#[derive(Clone, Copy, Default)]
pub(super) struct NewFindings {
    pub(super) total: u64,
    /// Whether a saved plan shows one of them, and not only a new trial.
    pub(super) is_in_saved_plan: bool,
}

impl RerunReport {
    /// Adds a bug that still fails. `plan` is run once more, in detail, since the bug's source lines may have moved.
    pub(super) fn add_failing(
        &mut self,
        runner: &dyn Runner,
        bug: &KnownBug,
        identity: &Identity,
        plan: Option<&Plan>,
    ) -> Option<Diagnosis> {
        let options = RunOptions { engine: bug.engine, keep: Keep::All, ..RunOptions::default() };
        let run = plan.and_then(|plan| run_plan(runner, plan, false, Thoroughness::Story, &options).ok());
        let result = run.map(|run| run.result).filter(|result| result.violated().is_some());
        self.entries.push(build::still_failing(&bug.id, identity, result.as_ref()));
        Some(result?.diagnosis())
    }

    /// Adds a bug that does not fail.
    pub(super) fn add_passing(&mut self, bug: &KnownBug, identity: &Identity, standing: &Standing) {
        let (identity, bug, reason) = (identity.clone(), Some(bug.id.clone()), standing.reason.clone());
        self.entries.push(build::settled(&QuietFinding { identity, state: standing.state, bug, reason }));
    }

    /// Prints the other findings that are not saved as bugs. A fix that trades one bug for another must not pass.
    pub(super) fn print_new(
        &mut self,
        terminal: &Terminal,
        base: &BugBase,
        from_trials: impl Iterator<Item = Occurrence>,
    ) -> NewFindings {
        let saved = base.contents().unwrap_or_default().bugs;
        let mut known: Vec<_> = saved.iter().map(|bug| base.occurrence(bug).identity).collect();
        let (mut new, from_plans) = (NewFindings::default(), self.others.len());
        for (nth, other) in self.others.drain(..).chain(from_trials).enumerate() {
            if known.iter().any(|known| *known == other.identity || known.is_like(&other.identity)) {
                continue;
            }
            let (identity, seen) = (&other.identity, readable(&Wording::of_occurrence(&other)).into_owned());
            terminal.item(format_args!("{}  {identity}: {seen}", bad("new finding")));
            let line =
                serde_json::json!({ "property": identity.property, "route": identity.route, "message": other.message });
            terminal.object("new_finding", &line);
            self.entries.push(build::new_finding(&other));
            known.push(other.identity);
            new.total += 1;
            new.is_in_saved_plan |= nth < from_plans;
        }
        new
    }

    /// Publishes the report. Each bug was printed as soon as it had run, so the terminal gets only the verdict.
    pub(super) fn publish(self, terminal: &Terminal, outcome: Outcome) {
        let report = build::of_entries(outcome, self.entries);
        github::publish(terminal, &report);
        report::terminal::write_verdict(terminal, &report);
    }
}
