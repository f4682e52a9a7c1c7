//! Reads the findings that a project accepts, from `x-dacapo` in its compose files and from comments in its workload.

use dacapo_harness::{Plan, campaign::result::SeedResult, simulation::Acceptance};

use crate::{exit::Usage, files, subject::Subject};

/// The prefix of such a comment, which must be followed by a JSON object.
const ACCEPT_PREFIX: &str = "-- accept:";

pub(crate) fn read_all(subject: &Subject) -> anyhow::Result<Vec<Acceptance>> {
    let mut all = subject.compose_settings().accepted;
    let Some(workload) = subject.workload() else { return Ok(all) };
    for (number, line) in (1..).zip(files::read(workload, "the workload")?.lines()) {
        let Some(json) = line.trim().strip_prefix(ACCEPT_PREFIX).filter(|it| it.trim_start().starts_with('{')) else {
            continue;
        };
        let read = serde_json::from_str(json).map_err(|error| format!("{error}; copy the line that the report prints"));
        let invalid = |why| Usage::error(format!("{}:{number}: cannot accept this finding: {why}", workload.display()));
        all.push(read.and_then(Acceptance::checked).map_err(invalid)?);
    }
    Ok(all)
}

/// Returns the lines of a report that say how to accept a violation, as `(label, text)`.
pub(crate) fn advice(
    subject: &Subject,
    result: &SeedResult,
    plan: &Plan,
    is_shrunk: bool,
) -> Vec<(&'static str, String)> {
    let Some((violated, occurrence)) = result.violated().zip(result.occurrence()) else { return Vec::new() };
    let of_trials = Acceptance::of_finding(&occurrence.identity);
    let Some(finding) = of_trials.or_else(|| Acceptance::suggested(violated, plan, is_shrunk)) else {
        return Vec::new();
    };
    let mut lines = lines(subject, &finding);
    // `after` is the fault that the finding needs.
    let is_fault_guessed = finding.after.is_some() && !is_shrunk && violated.faults.len() > 1;
    if is_fault_guessed && !lines.is_empty() {
        lines.push(("", "its fault is a guess; `shrink` finds the one that is needed".to_owned()));
    }
    lines
}

/// Returns the lines that say into which file this acceptance goes, and how it is written there.
pub(crate) fn lines(subject: &Subject, finding: &Acceptance) -> Vec<(&'static str, String)> {
    let json = finding.to_json();
    let (location, line) = match (subject, subject.workload()) {
        (Subject::Programs(programs), _) if !programs.arguments.compose.is_empty() => {
            ("`accept:` in the top-level `x-dacapo:`", format!("- {}", json.replace('$', "$$")))
        }
        (_, Some(_)) => ("the workload", format!("{ACCEPT_PREFIX} {json}")),
        (Subject::Programs(_), None) => ("a new file for --workload", format!("{ACCEPT_PREFIX} {json}")),
        _ => return Vec::new(),
    };
    vec![("accept", format!("add this with a reason to {location}:")), ("", line)]
}
