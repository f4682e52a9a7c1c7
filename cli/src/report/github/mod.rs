//! Results in a job of GitHub Actions: annotations at the lines of findings (`commands`), and the job's summary (`summary`).
//!
//! Neither changes a verdict or an exit code.

pub(crate) mod commands;
mod summary;

use std::{env, path::Path};

use dacapo_core::finding::Diagnosis;
use dacapo_harness::report::Violated;

use crate::{secrets::masked_error, terminal::Terminal, wording};

/// What a job is told.
pub(crate) struct JobReport {
    /// Such as `failed: 2 findings`.
    pub(crate) verdict: String,
    /// The worst first.
    pub(crate) entries: Vec<Entry>,
    /// Sentences on all else, such as a bug that is fixed.
    pub(crate) notes: Vec<String>,
    /// The table of routes as the terminal has it, or nothing.
    pub(crate) routes: String,
}

/// One finding, or several with the same lines.
pub(crate) struct Entry {
    pub(crate) level: Level,
    pub(crate) diagnosis: Diagnosis,
    /// The property, and what has violated it.
    pub(crate) statement: String,
    /// Its id, and the findings that are shown with it.
    pub(crate) notes: Vec<String>,
    /// Its report as the terminal has it.
    pub(crate) story: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Level {
    Error,
    Warning,
}

/// Whether this process is part of such a job.
pub(crate) fn is_job() -> bool {
    env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true")
}

/// Tells the job, if there is one, why a campaign has no verdict.
pub(crate) fn publish_error(terminal: &Terminal, error: &anyhow::Error) {
    if !terminal.is_in_github() {
        return;
    }
    let story = masked_error(error);
    let statement = story.lines().next().unwrap_or_default().to_owned();
    let entry = Entry { level: Level::Error, diagnosis: Diagnosis::default(), statement, notes: Vec::new(), story };
    let verdict = "ended with an error".to_owned();
    JobReport { verdict, entries: vec![entry], notes: Vec::new(), routes: String::new() }.publish(terminal);
}

impl JobReport {
    /// Prints the annotations, and adds to the summary.
    pub(crate) fn publish(&self, terminal: &Terminal) {
        for command in commands::annotations(&self.entries) {
            terminal.workflow_command(&command);
        }
        if let Some(file) = env::var_os("GITHUB_STEP_SUMMARY").filter(|file| !file.is_empty())
            && let Err(error) = summary::append(Path::new(&file), self)
        {
            terminal.note(format_args!("warning: cannot write the job summary to {}: {error}", file.display()));
        }
    }
}

impl Entry {
    pub(crate) fn statement_of(violated: &Violated) -> String {
        let message = violated.message.lines().next().unwrap_or_default();
        format!("{} is violated: {}", violated.property, wording::shown(&violated.property, message))
    }

    /// If one of these has the same lines, it becomes a note of that.
    pub(crate) fn add_to(self, entries: &mut Vec<Self>) {
        match entries.iter_mut().find(|it| it.level == self.level && it.diagnosis.has_lines_of(&self.diagnosis)) {
            Some(same) => {
                same.notes.push(format!("The same lines decide: {}", self.title()));
                same.notes.extend(self.notes);
            }
            None => entries.push(self),
        }
    }

    fn title(&self) -> &str {
        self.diagnosis.title.as_deref().unwrap_or(&self.statement)
    }

    /// One whose texts are all this one.
    #[cfg(test)]
    fn saying(text: &str) -> Self {
        let [statement, story] = [text, text].map(str::to_owned);
        Self { level: Level::Error, diagnosis: Diagnosis::default(), statement, notes: Vec::new(), story }
    }
}

impl Level {
    const fn word(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
        }
    }
}
