//! `dacapo bugs list`: prints the saved bugs.

use dacapo_campaign::bugs::{
    all,
    base::{BugBase, KnownBug, standing::Standing},
};
use dacapo_core::readable::readable;
use dacapo_harness::findings::finding::State;
use dacapo_picture::words::{count, list_some};
use dacapo_terminal::{Terminal, exit::Exit, faint, strong};
use serde::Serialize;

/// A bug, for `--json`.
#[derive(Serialize)]
pub(super) struct BugLine<'a> {
    id: &'a str,
    property: &'a str,
    seed: u64,
    scenario: &'a str,
    profile: &'a str,
    engine: dacapo_harness::Engine,
    bug: Option<&'a str>,
    count: u64,
    first_seen: &'a str,
    last_seen: &'a str,
    operations: usize,
    faults: usize,
    small_operations: Option<usize>,
    small_faults: Option<usize>,
    minimality: Option<dacapo_harness::Minimality>,
    message: &'a str,
    file: String,
    commit: &'a str,
    command: &'a str,
    #[serde(flatten)]
    standing: Standing,
    route: Option<String>,
    differs: Vec<String>,
}

impl<'a> BugLine<'a> {
    pub(super) fn new(base: &BugBase, bug: &'a KnownBug) -> Self {
        let (small, identity) = (bug.small.as_ref(), base.occurrence(bug).identity);
        let untried = || Standing::new(if bug.count == 1 { State::New } else { State::Known }, "");
        Self {
            standing: Standing::saved_in(&base.path(bug)).unwrap_or_else(untried),
            differs: identity.differs(),
            route: identity.route,
            id: &bug.id,
            property: &bug.property,
            seed: bug.seed,
            scenario: &bug.scenario,
            profile: &bug.plan.profile,
            engine: bug.engine,
            bug: bug.plan.bug.map(dacapo_core::planted::Bug::name),
            count: bug.count,
            first_seen: &bug.first_seen,
            last_seen: &bug.last_seen,
            operations: bug.plan.operation_count() as usize,
            faults: bug.plan.faults.len(),
            small_operations: small.map(|small| small.plan.operation_count() as usize),
            small_faults: small.map(|small| small.plan.faults.len()),
            minimality: small.map(|small| small.minimality),
            message: &bug.message,
            file: base.path(bug).display().to_string(),
            commit: &bug.provenance.commit,
            command: &bug.provenance.command,
        }
    }
}

/// Lists the saved failures, each with the state that it had when it was last tried.
pub(super) fn run(terminal: &Terminal, base: &BugBase) -> anyhow::Result<Exit> {
    let bugs = all(terminal, base)?;
    if bugs.is_empty() {
        terminal.line("no failure is saved here");
    }
    for bug in &bugs {
        let planted = bug.plan.bug.map_or_default(|bug| format!(", planted: {bug}"));
        let (line, identity) = (BugLine::new(base, bug), base.occurrence(bug).identity);
        terminal.line(format_args!("{}  {identity}{planted}: {}", strong(&bug.id), line.standing.state.word()));
        let differs = list_some(line.differs.iter().cloned());
        for text in [&differs, &line.standing.reason].into_iter().filter(|text| !text.is_empty()) {
            terminal.item(format_args!("              {}", readable(text)));
        }
        let plan = bug.smallest();
        terminal.line(faint(format_args!(
            "              {} and {}, {} {}, found {}, last {}",
            plan.operation_words(),
            count(plan.faults.len() as u64, "fault", "faults"),
            if plan.has_trial() { "trial" } else { "seed" },
            bug.seed,
            count(bug.count, "time", "times"),
            bug.last_seen,
        )));
        terminal.object("bug", &line);
    }
    Ok(Exit::Passed)
}
