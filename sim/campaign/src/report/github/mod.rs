//! Reports results to a GitHub Actions job: as annotations on source lines (`commands`), and as its summary (`summary`).
//!
//! Neither changes a verdict or an exit code.

pub(crate) mod commands;
pub(super) mod summary;

use std::{env, path::Path};

use dacapo_terminal::Terminal;

use super::{Entry, Level, Report, build};

/// Whether this process runs in a GitHub Actions job.
pub fn is_job() -> bool {
    env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true")
}

/// Reports to the job, if there is one, why a campaign has no verdict.
pub(crate) fn publish_error(terminal: &Terminal, error: &anyhow::Error) {
    publish(terminal, &build::of_error(error));
}

/// Prints the annotations and adds to the summary, if this is a job.
pub(crate) fn publish(terminal: &Terminal, report: &Report) {
    if !terminal.is_in_github() {
        return;
    }
    for command in commands::annotations(&report.entries) {
        terminal.workflow_command(&command);
    }
    if let Some(file) = env::var_os("GITHUB_STEP_SUMMARY").filter(|file| !file.is_empty())
        && let Err(error) = summary::append(Path::new(&file), report)
    {
        terminal.note(format_args!("warning: cannot write the job summary to {}: {error}", file.display()));
    }
}

fn title(entry: &Entry) -> String {
    entry.group_diagnosis().title.unwrap_or_else(|| statement(entry))
}

/// Returns one sentence about the entry. For a violation, it names the property and what has violated it.
fn statement(entry: &Entry) -> String {
    if entry.level == Level::Violation {
        format!("{} is violated: {}", entry.property, entry.summary)
    } else {
        entry.sentence()
    }
}

/// Returns the further lines about an entry: its id, the findings that are grouped with it, and what to do.
fn notes(entry: &Entry) -> Vec<String> {
    let mut notes = Vec::from_iter(entry.id_and_state().map(|saved| format!("Saved as {saved}")));
    if entry.level.is_warning() && entry.diagnosis.title.is_none() {
        notes.extend(entry.details.first().map(|line| line.trim().to_owned()));
    }
    notes.extend(entry.describe_others().into_iter().map(|(_, line)| line));
    notes.extend(entry.advice.map(|advice| format!("To do: {advice}")));
    if let Some(command) = entry.violation.as_ref().and_then(|violation| violation.repeat_elsewhere.as_ref()) {
        notes.push(format!("To repeat it on your machine, download this job's report, and run in it: {command}"));
    }
    notes
}
