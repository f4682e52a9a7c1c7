//! What `bugs rerun` tells beside the state of each bug: today's lines of those that fail, new findings, and all that for GitHub.

use dacapo_core::{finding::Diagnosis, readable::readable};
use dacapo_harness::{
    BugBase, Plan, RunOptions, Runner,
    bugbase::KnownBug,
    campaign::result::run_plan,
    finding::Occurrence,
    recorder::Keep,
    report::{FailureReport, Plain, Telling},
};

use crate::{
    github::{Entry, JobReport, Level},
    terminal::{Terminal, bad},
    wording,
};

#[derive(Default)]
pub(super) struct RerunReport {
    entries: Vec<Entry>,
    /// A sentence for each bug.
    pub(super) notes: Vec<String>,
    /// What the saved plans of these bugs have violated besides, unless that is accepted.
    pub(super) others: Vec<Occurrence>,
}

/// The findings that are neither saved nor accepted.
#[derive(Clone, Copy, Default)]
pub(super) struct NewFindings {
    pub(super) all: u64,
    /// A saved plan shows one of them, and not only a new trial.
    pub(super) is_in_saved_plan: bool,
}

impl RerunReport {
    /// Runs the plan that shows a bug once more, in detail, since its lines may have moved.
    pub(super) fn explain(&mut self, runner: &dyn Runner, bug: &KnownBug, plan: &Plan) -> Option<Diagnosis> {
        let options = RunOptions { engine: bug.engine, keep: Keep::All, ..RunOptions::default() };
        let result = run_plan(runner, plan, false, Telling::Story, &options).ok()?.result;
        let (violated, diagnosis, story) = (result.violated()?, result.diagnosis(), Plain::default());
        FailureReport::of(violated, plan).print_briefly_with(&story, result.finding().as_ref(), &diagnosis, "");
        let (statement, notes) = (Entry::statement_of(violated), vec![format!("{} still fails", bug.id)]);
        let entry = Entry { level: Level::Error, diagnosis: diagnosis.clone(), statement, notes, story: story.text() };
        entry.add_to(&mut self.entries);
        Some(diagnosis)
    }

    /// Prints the other findings that are no saved bugs. A fix that trades one bug for another must not pass.
    pub(super) fn tell_of_new(
        &mut self,
        terminal: &Terminal,
        base: &BugBase,
        of_new_trials: impl Iterator<Item = Occurrence>,
    ) -> NewFindings {
        let saved = base.contents().unwrap_or_default().bugs;
        let mut known: Vec<_> = saved.iter().map(|bug| base.occurrence(bug).identity).collect();
        let (mut new, of_saved_plans) = (NewFindings::default(), self.others.len());
        for (nth, other) in self.others.drain(..).chain(of_new_trials).enumerate() {
            if known.iter().any(|known| *known == other.identity || known.is_like(&other.identity)) {
                continue;
            }
            let (identity, seen) =
                (&other.identity, wording::shown(&other.identity.property, &readable(&other.seen())));
            terminal.item(format_args!("{}  {identity}: {seen}", bad("new finding")));
            let line =
                serde_json::json!({ "property": identity.property, "route": identity.route, "message": other.message });
            terminal.object("new_finding", &line);
            self.entries.push(Entry {
                level: Level::Error,
                diagnosis: other.finding.as_ref().map(Diagnosis::of).unwrap_or_default(),
                statement: format!("{} is violated: {seen}", identity.property),
                notes: vec!["It is new; a campaign explains and saves it".to_owned()],
                story: other.message,
            });
            known.push(other.identity);
            new.all += 1;
            new.is_in_saved_plan |= nth < of_saved_plans;
        }
        new
    }

    pub(super) fn publish(self, terminal: &Terminal, verdict: String) {
        if terminal.is_in_github() {
            JobReport { verdict, entries: self.entries, notes: self.notes, routes: String::new() }.publish(terminal);
        }
    }
}
