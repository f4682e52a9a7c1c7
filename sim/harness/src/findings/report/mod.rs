//! Prints the report of a failure, in a test or at the command line: which property failed, what happened, and with which plan.
//! The caller adds the closing commands, and what it has saved.
//!
//! | module | content |
//! |---|---|
//! | `violated` | the facts of a violation, and the extra runs that establish them |
//! | `faults` | the faults that were involved, in words |
//! | `difference` | two runs of one plan that differ, in words |
//! | `warning` | what a campaign that passed has not tested, and the keys that it parked |
//! | `minimality` | whether a shrunk plan could be smaller |
//! | `printer` | where the lines go |

pub(crate) mod difference;
mod faults;
pub mod minimality;
mod printer;
mod violated;
mod warning;

use std::path::Path;

use dacapo_core::{
    Timestamp,
    finding::{Diagnosis, Finding, reworded, whole_sentences},
};
use dacapo_picture::words::{count, says_more};

use self::minimality::Minimality;
pub(crate) use self::warning::{warn_of_parked, warn_of_suspicious};
pub(crate) use self::{violated::story, warning::has_remedy};
use dacapo_core::finding::as_text;
pub use {
    self::printer::{Layout, Plain, Printer, Style},
    self::violated::{FaultLine, Thoroughness, Violated},
    self::warning::warn,
};

use crate::{findings::finding::released, plans::plan::Plan};

/// All that is known of a violated property.
pub struct FailureReport<'a> {
    /// The violation, in the run of `plan`.
    pub violated: &'a Violated,
    /// The smallest plan that was run: it is the easiest to understand.
    pub plan: &'a Plan,
    /// The seed that the plan was drawn from.
    pub seed: u64,
    /// Whether to print the records also where the story has sentences.
    pub with_records: bool,
    /// The regression that failed, if it was one.
    pub regression: Option<&'a Path>,
    /// The backtrace of a panic.
    pub backtrace: Option<&'a str>,
    /// The run whose faults are named.
    pub faults_of: Option<&'a Violated>,
    /// The plan that `plan` was shrunk from, and how far.
    pub shrunk: Option<(&'a Plan, Minimality)>,
    /// How to get a smaller plan, if the time for shrinking ran out.
    pub shrink_further: &'a [&'a str],
    /// What the caller has found out and saved, as (label, text).
    pub facts: Vec<(&'static str, String)>,
    /// The closing commands, as (label, command).
    pub commands: Vec<(&'static str, String)>,
    /// The message of a still smaller plan that violates the property in another way, and where that plan is.
    pub otherwise: Option<(&'a str, String)>,
    /// The file with the picture of the run, or why it could not be written.
    pub picture: Option<Result<&'a Path, &'a str>>,
}

impl<'a> FailureReport<'a> {
    /// A report that knows only the violation and its plan.
    pub fn of(violated: &'a Violated, plan: &'a Plan) -> Self {
        Self {
            violated,
            plan,
            seed: plan.seed,
            with_records: false,
            regression: None,
            backtrace: None,
            faults_of: None,
            shrunk: None,
            shrink_further: &[],
            facts: Vec::new(),
            commands: Vec::new(),
            otherwise: None,
            picture: None,
        }
    }

    /// Prints the whole report.
    pub fn print_with(&self, out: &dyn Printer, finding: Option<&Finding>, diagnosis: &Diagnosis) {
        self.print_beginning(out, finding, diagnosis);
        let Violated { timeline, told, .. } = self.violated;
        let unprinted: Vec<&String> =
            timeline.iter().filter(|line| !told.iter().any(|it| it.trim_start() == *line)).collect();
        if !unprinted.is_empty() {
            for line in unprinted {
                out.print(Layout::Item, &format!("  {line}"));
            }
            out.blank();
        }
        self.print_facts(out, finding);
        if !self.commands.is_empty() {
            out.blank();
        }
        self.print_commands(out);
    }

    /// Prints a [brief story](crate::campaigns::result::SeedResult::brief_story) instead of the whole one, and no timeline.
    pub fn print_abridged(&self, out: &dyn Printer, story: &[String], diagnosis: &Diagnosis) {
        self.print_abridged_beginning(out, story, diagnosis);
        self.print_facts(out, None);
        self.print_commands(out);
    }

    /// Prints the title, a brief story and the lines to look at.
    pub(crate) fn print_abridged_beginning(&self, out: &dyn Printer, story: &[String], diagnosis: &Diagnosis) {
        self.print_title(out, diagnosis);
        let seen = self.print_headline(out, None, "");
        let seen = seen.filter(|seen| diagnosis.title.as_ref() != Some(seen));
        for sentence in story.iter().chain(&seen) {
            out.print(Layout::Item, &format!("  {sentence}"));
        }
        print_suspects(out, diagnosis);
        out.blank();
    }

    fn print_facts(&self, out: &dyn Printer, finding: Option<&Finding>) {
        let faults =
            self.faults_of.filter(|_| !is_trial_story(finding)).map_or_default(|violated| faults::lines(violated, out));
        for (index, line) in faults.iter().enumerate() {
            out.print(Layout::Status(if index == 0 { "faults" } else { "" }), line);
        }
        self.print_plan(out);
        self.facts.iter().for_each(|(label, fact)| out.print(Layout::Status(label), fact));
    }

    fn print_commands(&self, out: &dyn Printer) {
        self.commands.iter().for_each(|(label, command)| out.print(Layout::Command(label), command));
        if let Some((message, place)) = &self.otherwise {
            out.print(Layout::Status("also"), "a smaller plan violates the same property in another way:");
            out.print(Layout::Status(""), &format!("{message} ({place})"));
        }
        match self.picture {
            Some(Ok(file)) => out.print(Layout::Status("picture"), &out.styled(Style::Strong, &file.display())),
            Some(Err(error)) => out.print(Layout::Status(""), &format!("cannot save the picture: {error}")),
            None => {}
        }
    }

    /// Prints it as one of several findings: the story, and the commands. `remark` follows the headline.
    pub fn print_briefly_with(
        &self,
        out: &dyn Printer,
        finding: Option<&Finding>,
        diagnosis: &Diagnosis,
        remark: &str,
    ) {
        self.print_title(out, diagnosis);
        let seen = self.print_headline(out, finding, remark);
        self.print_sentences(out, finding);
        if let Some(seen) = seen {
            out.print(Layout::Item, &format!("  {seen}"));
        }
        print_suspects(out, diagnosis);
        self.facts.iter().for_each(|(label, fact)| out.print(Layout::Status(label), fact));
        if self.shrunk.is_some() {
            self.print_plan(out);
        }
        self.commands.iter().for_each(|(label, command)| out.print(Layout::Command(label), command));
    }

    /// Prints the title, the story and the lines to look at.
    pub fn print_beginning(&self, out: &dyn Printer, finding: Option<&Finding>, diagnosis: &Diagnosis) {
        // `told` is the story in sentences, and `story` has the records behind it. Step 0 means the end of the run.
        let Violated { step, at_us, told, story, .. } = self.violated;
        self.print_title(out, diagnosis);
        let seen = self.print_headline(out, finding, "");
        out.blank();
        if !told.is_empty() {
            self.print_sentences(out, finding);
            print_suspects(out, diagnosis);
            out.blank();
        }
        let when = if *step == 0 { "at the end of the run".to_owned() } else { format!("at step {step}") };
        let run = if self.plan.has_trial() { "trial" } else { "seed" };
        let when = format!("{when}, {}, of {run} {}", Timestamp(*at_us), self.seed);
        out.print(Layout::Sentence, &seen.map_or_else(|| format!("Seen {when}."), |seen| format!("{seen} ({when})")));
        if let Some(backtrace) = self.backtrace {
            out.print(Layout::Sentence, &format!("stack backtrace:\n{backtrace}"));
        }
        if self.with_records || told.is_empty() {
            for line in story {
                out.print(Layout::Item, &line.to_string());
            }
        }
        out.blank();
    }

    /// A title that only repeats the headline is left out.
    fn print_title(&self, out: &dyn Printer, diagnosis: &Diagnosis) {
        let Violated { property, sentence, message, .. } = self.violated;
        let Some(title) = &diagnosis.title else { return };
        if says_more(sentence, property) || !message.starts_with(title.trim_end_matches('…')) {
            out.print(Layout::Sentence, &out.styled(Style::Strong, title));
        }
    }

    /// Prints the headline. Returns the violation's message, unless the headline or the story already contains it.
    fn print_headline(&self, out: &dyn Printer, finding: Option<&Finding>, remark: &str) -> Option<String> {
        let Violated { property, sentence, message, .. } = self.violated;
        let message = finding.map_or_else(|| message.clone(), |finding| reworded(&finding.to_string()));
        let (headline, seen) =
            if says_more(sentence, property) { (reworded(sentence), Some(message)) } else { (message, None) };
        let (violated, property) = (out.styled(Style::Bad, &"VIOLATED"), out.styled(Style::Strong, property));
        out.print(Layout::Sentence, &format!("{violated} {property}: {headline}{remark}"));
        if let Some(file) = self.regression {
            let again = format!("this bug was fixed before: the regression {} fails again", file.display());
            out.print(Layout::Sentence, &again);
        }
        seen.filter(|_| !is_trial_story(finding))
    }

    fn print_sentences(&self, out: &dyn Printer, finding: Option<&Finding>) {
        let of_finding = finding.map(|finding| as_text(&whole_sentences(&finding.story)));
        for sentence in of_finding.as_ref().unwrap_or(&self.violated.told) {
            out.print(Layout::Item, &format!("  {sentence}"));
        }
    }

    pub(crate) fn parsed_finding(&self) -> Option<Finding> {
        released::finding_with_story(self.plan, self.violated)
    }

    fn print_plan(&self, out: &dyn Printer) {
        let (shrunk, advice) = match self.shrunk {
            None => (String::new(), &[][..]),
            Some((whole, Minimality::Minimal)) => (format!("; minimal, shrunk from {}", size(whole)), &[][..]),
            Some((whole, Minimality::TimeRanOut)) => (
                format!("; shrunk from {}, and shrinking stopped early, so it may not be minimal", size(whole)),
                self.shrink_further,
            ),
        };
        out.print(Layout::Status("plan"), &format!("{}{shrunk}", size(self.plan)));
        for line in advice {
            out.print(Layout::Status(""), line);
        }
    }
}

fn print_suspects(out: &dyn Printer, diagnosis: &Diagnosis) {
    for (index, suspect) in diagnosis.suspects.iter().enumerate() {
        out.print(Layout::Status(if index == 0 { "look at" } else { "" }), &suspect.to_string());
    }
}

/// Whether the story is that of a trial rather than a timeline. Such a story already contains the message and the fault.
fn is_trial_story(finding: Option<&Finding>) -> bool {
    finding.is_some_and(|finding| !finding.story.is_empty())
}

/// Describes the size of a plan, as in `3 operations, 1 fault`.
pub(crate) fn size(plan: &Plan) -> String {
    format!("{}, {}", plan.operation_words(), count(plan.faults.len() as u64, "fault", "faults"))
}
