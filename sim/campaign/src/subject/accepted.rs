//! Reads the findings that a project accepts, from `x-dacapo` in its compose files and from comments in its workload.

use dacapo_harness::{Plan, campaigns::result::SeedResult, findings::acceptance::Acceptance};
use dacapo_terminal::{exit::Usage, files};

use crate::subject::Subject;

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

/// Returns the lines of a report that say how to accept a violation, as `(label, text)`. With `may_name_fault`, the
/// `shrunk` plan is minimal, and a further run finds out whether its fault is needed.
pub fn advice(
    subject: &Subject,
    found: &SeedResult,
    shrunk: Option<&SeedResult>,
    may_name_fault: bool,
) -> Option<Vec<(&'static str, String)>> {
    let (violated, smallest) = (found.violated()?, shrunk.unwrap_or(found).violated()?);
    let (plan, small) = (Plan::from_json(&violated.plan).ok()?, Plan::from_json(&smallest.plan).ok()?);
    if let Some(of_trials) = Acceptance::of_finding(&shrunk.unwrap_or(found).occurrence()?.identity) {
        return Some(lines(subject, &of_trials));
    }
    let runner = subject.runner().ok()?;
    let (as_found, as_shrunk) = ((violated.message.as_str(), &plan), (smallest.message.as_str(), &small));
    let mut acceptance = Acceptance::suggested(runner.scenario(), &violated.property, as_found, as_shrunk)?;
    if may_name_fault {
        acceptance = acceptance.after_needed_fault(&*runner, found.engine, &plan, &small);
    }
    let mut lines = lines(subject, &acceptance);
    if !may_name_fault && !smallest.faults.is_empty() && !lines.is_empty() {
        lines.push(("", "that holds under all faults; `shrink` names the one that is needed".to_owned()));
    }
    Some(lines)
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
