//! Formats an entry as lines of text. The terminal prints them, and the other outputs quote them.

use dacapo_core::{finding::LineKind, readable::readable};
use dacapo_harness::findings::report::{FailureReport, Layout, Plain, Printer, Style};

use super::{Entry, LabelledLines, Level, Violation};

/// A timeline with more requests and faults than this is shown only by a replay, provided that there is a story.
const TIMELINE_MAX: usize = 6;

/// A story mentions the faults of its run if there are at most this many.
const FAULTS_IN_STORY_MAX: usize = 4;

/// How much of a violation is shown. Each form adds to the one before it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// The story without repeated differences, and one command.
    OneOfMany,
    /// The story, and one command.
    Story,
    /// Also its faults and its files, for a campaign that has no page.
    WithFiles,
    /// Also its whole timeline, and every command.
    Full,
    /// Also its records.
    WithRecords,
}

impl Entry {
    pub(super) fn text(&self, form: Form) -> String {
        let plain = Plain::default();
        self.write(&plain, form);
        plain.text()
    }

    pub(super) fn write(&self, out: &dyn Printer, form: Form) {
        if let Some(violation) = &self.violation {
            return self.write_violation(out, violation, form);
        }
        let (sentence, kind) = (self.sentence(), self.property.replace('_', " "));
        let (first, further) = match self.level {
            Level::Violation | Level::Error | Level::Undecided | Level::Warning => (Layout::Sentence, Layout::Item),
            Level::Settled => (Layout::Status(self.state_word()), Layout::Status("")),
            Level::NotTested => (Layout::Status(&kind), Layout::Status("")),
            Level::Gap => (Layout::Status("WARNING"), Layout::Status("")),
        };
        if self.level == Level::Warning {
            out.print(first, &format!("{} {sentence}", out.styled(Style::Strong, &"WARNING")));
        } else {
            out.print(first, &sentence);
        }
        for line in &self.details {
            out.print(further, line);
        }
        for (label, line) in self.describe_others() {
            out.print(Layout::Status(label), &line);
        }
        if let Some(advice) = self.advice {
            out.print(Layout::Status("to do"), advice);
        }
        if let Some(command) = &self.repeat_command {
            out.print(Layout::Command("repeat"), command);
        }
    }

    /// Returns the summary. The summary of a settled finding is only a reason, so the finding's name is put before it.
    pub(super) fn sentence(&self) -> String {
        match &self.identity {
            Some(identity) if self.level == Level::Settled => {
                let id = self.id.as_ref().map_or_default(|id| format!(", {id}"));
                format!("{}{id}: {}", readable(&identity.to_string()), self.summary)
            }
            _ => self.summary.to_string(),
        }
    }

    /// Returns the summary, followed by the details.
    pub(super) fn message(&self) -> String {
        let mut message = self.summary.to_string();
        for line in &self.details {
            message.extend(["\n", line]);
        }
        message
    }

    pub(super) fn state_word(&self) -> &'static str {
        self.state.map_or("", dacapo_harness::findings::finding::State::word)
    }

    /// Returns the id and the state of the saved bug, such as `bug-c5a89819 (new)`.
    pub(super) fn id_and_state(&self) -> Option<String> {
        Some(format!("{} ({})", self.id.as_ref()?, self.state_word()))
    }

    fn write_violation(&self, out: &dyn Printer, violation: &Violation, form: Form) {
        // The copies are cut down to what `form` shows. `violated.told` holds the lines of the story.
        let mut violated = violation.violated.clone();
        let mut finding = violation.finding.clone();
        let has_story = !violated.told.is_empty();
        let hides_timeline = form == Form::WithFiles && violated.timeline.len() > TIMELINE_MAX && has_story;
        if hides_timeline {
            violated.timeline.clear();
        }
        let is_abridged = !violation.brief_story.is_empty() && matches!(form, Form::Story | Form::WithFiles);
        if is_abridged {
            violated.told.clone_from(&violation.brief_story);
        }
        if let Some(finding) = &mut finding
            && form == Form::OneOfMany
        {
            finding.story.retain(|line| !matches!(line.kind, LineKind::DifferencesHeading | LineKind::FurtherRow));
        }

        let mut report = FailureReport::of(&violated, &violation.plan);
        report.regression = violation.regression.as_deref();
        report.shrunk =
            violation.bug.as_ref().zip(violation.unshrunk.as_ref()).map(|(bug, (_, how_far))| (&bug.plan, *how_far));
        let shrink_hint = format!("to go on: {}", violation.shrink_command.as_deref().unwrap_or_default());
        let shrink_hint = [shrink_hint.as_str()];
        report.shrink_further = &shrink_hint;
        report.facts = self.describe_others();
        report.commands.extend(self.repeat_command.clone().map(|command| ("repeat", command)));
        if matches!(form, Form::OneOfMany | Form::Story) {
            let state = self.state.map_or_default(|state| format!(" ({})", state.word()));
            return report.print_briefly_with(out, finding.as_ref(), &self.group_diagnosis(), &state);
        }

        report.with_records = form == Form::WithRecords;
        let needs_no_fault = violated.faults.is_empty() || violated.without_faults == Some(true);
        // This chooses the run whose faults are listed, if any. `unshrunk` is the run as it was found, if its plan was shrunk.
        report.faults_of = match &violation.unshrunk {
            // An abridged story already says that no fault is needed, or mentions the few faults of a shrunk plan.
            _ if is_abridged && needs_no_fault => None,
            Some(_) if is_abridged && violated.faults.len() <= FAULTS_IN_STORY_MAX => None,
            None => Some(&violated),
            Some((as_found, _)) if report.with_records => Some(as_found),
            Some(_) if hides_timeline && !violated.faults.is_empty() => Some(&violated),
            Some(_) => None,
        };
        report.otherwise = violation.other_failure.as_ref().map(|(message, id)| (message.as_str(), id.clone()));
        report.picture = violation.picture.as_ref().map(|(page, _)| Ok(page.as_path()));
        report.facts.extend_from_slice(&violation.facts);
        if form != Form::WithFiles {
            report.facts.extend_from_slice(&violation.further_facts);
            report.commands.clone_from(&violation.commands);
        }
        report.commands.extend(acceptances(self.group()));
        if is_abridged {
            report.print_abridged(out, &violated.told, &self.group_diagnosis());
        } else {
            report.print_with(out, finding.as_ref(), &self.group_diagnosis());
        }
    }
}

/// The lines that say how to accept these findings, each once.
pub(super) fn acceptances<'a>(entries: impl Iterator<Item = &'a Entry>) -> LabelledLines {
    let mut lines = Vec::new();
    for violation in entries.filter_map(|entry| entry.violation.as_ref()) {
        for line in &violation.acceptance {
            if !lines.contains(line) {
                lines.push(line.clone());
            }
        }
    }
    lines
}
