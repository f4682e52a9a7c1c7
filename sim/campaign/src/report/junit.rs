//! `sim --junit`: writes the result as JUnit XML, which CI servers display. Each property becomes a test case.
//!
//! The XML is written here, in [`document`]. `quick-junit` would add five packages for that one function, and it drops
//! tabs and other control characters from messages.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fmt::Write as _,
    fs, io,
    path::{Path, PathBuf},
};

use dacapo_harness::findings::finding::State;
use dacapo_terminal::{
    exit::{Exit, Usage},
    secrets::masked,
};

use super::{Entry, Level, Outcome, Report, campaign::Property, text::Form};
use crate::output::repository;

/// The test case for everything that is not a property: errors, and whether enough was tested.
const CAMPAIGN_CASE: &str = "campaign";

const UNFINISHED: &str = "the campaign did not end; see its output";

/// The XML element for a note on a case that has passed.
const NOTE: &str = "system-out";

/// The result of a test case that has not simply passed.
#[derive(Clone)]
struct Flaw {
    /// `failure`, `error` or `skipped`; or [`NOTE`].
    element: &'static str,
    message: String,
    text: String,
    /// The source file, relative to the root of the repository, and the line.
    location: Option<(String, u32)>,
}

impl Flaw {
    fn new(element: &'static str, message: impl Into<String>, text: impl Into<String>) -> Self {
        Self { element, message: message.into(), text: text.into(), location: None }
    }

    /// Adds the source location of the entry's finding, if that is known.
    fn at(self, Entry { diagnosis, .. }: &Entry) -> Self {
        Self { location: diagnosis.place().and_then(|it| Some((repository::path_of(&it.path)?, it.line))), ..self }
    }
}

/// The test cases by name. `None` means that the case has passed.
type Cases = BTreeMap<String, Option<Flaw>>;

/// Writes the JUnit file, both while a campaign runs and at its end.
pub(crate) struct Junit {
    path: PathBuf,
    /// The first violation of each property so far.
    seen: RefCell<BTreeMap<String, Flaw>>,
}

impl Junit {
    /// Writes an "unfinished" error, so that the previous result is not mistaken for that of a campaign that dies.
    pub(crate) fn begin(path: &Path) -> anyhow::Result<Self> {
        let junit = Self { path: path.to_owned(), seen: RefCell::default() };
        junit.write_error(UNFINISHED)?;
        Ok(junit)
    }

    /// Adds a violation while the campaign still runs.
    pub(crate) fn write_violation(&self, run: &str, seed: u64, property: &str, message: &str) -> anyhow::Result<()> {
        let flaw = Flaw::new("failure", message, format!("{run} {seed}: {message}"));
        self.seen.borrow_mut().entry(property.to_owned()).or_insert(flaw);
        self.write_error(UNFINISHED)
    }

    /// Writes why there is no result, and the violations so far.
    pub(crate) fn write_error(&self, reason: &str) -> anyhow::Result<()> {
        let flaw = Flaw::new("error", reason.lines().next().unwrap_or_default(), reason);
        let seen = self.seen.borrow();
        let cases = seen.iter().map(|(name, flaw)| (name.clone(), Some(flaw.clone())));
        self.save(&document("dacapo sim", 0.0, &cases.chain([(CAMPAIGN_CASE.to_owned(), Some(flaw))]).collect()))
    }

    /// Writes the result.
    pub(crate) fn write(&self, report: &Report) -> anyhow::Result<()> {
        self.save(&xml(report))
    }

    fn save(&self, document: &str) -> anyhow::Result<()> {
        let folder = self.path.parent().map_or(Ok(()), dacapo_harness::plans::secrets::create_directory);
        let write_error =
            |error: io::Error| Usage::error(format!("--junit: cannot write {}: {error}", self.path.display()));
        // A file is replaced atomically, so that a killed campaign leaves no half of it. A link or device is written directly.
        let temporary = self.path.with_extension("next");
        let replace = || fs::write(&temporary, document).and_then(|()| fs::rename(&temporary, &self.path)).is_ok();
        if self.path.symlink_metadata().is_ok_and(|it| it.is_file()) && replace() {
            return Ok(());
        }
        folder.and_then(|()| fs::write(&self.path, document)).map_err(write_error)
    }
}

pub(super) fn xml(report: &Report) -> String {
    let mut cases = Cases::new();
    for property in &report.campaign.properties {
        cases.insert(property.name.clone(), flaw_of_property(property));
    }
    cases.insert(CAMPAIGN_CASE.to_owned(), flaw_of_verdict(report));
    for entry in report.all_entries() {
        let text = entry.text(Form::Full);
        match entry.level {
            Level::Violation => add_violation(&mut cases, entry, &text),
            Level::Error | Level::Undecided => {
                add_to_case(&mut cases, CAMPAIGN_CASE, Flaw::new("error", &*entry.summary, text));
            }
            Level::Warning | Level::Gap => add_skipped(&mut cases, "warning", entry, text),
            Level::NotTested => add_skipped(&mut cases, "not tested", entry, text),
            Level::Settled => {
                let element = if entry.state == Some(State::Fixed) { NOTE } else { "skipped" };
                add_finding(
                    &mut cases,
                    entry,
                    Flaw::new(element, format!("{}: {}", entry.state_word(), entry.summary), ""),
                );
            }
        }
    }
    document(&report.campaign.subject, report.campaign.wall_s, &cases)
}

fn flaw_of_property(property: &Property) -> Option<Flaw> {
    if property.is_also_violated && property.violations == 0 {
        return Some(Flaw::new("failure", "it is also broken, in a run that has failed for another property", ""));
    }
    if let Some((reason, _)) = property.accepted.last() {
        let text: String = property.accepted.iter().flat_map(|(_, sentence)| [sentence.as_str(), "\n"]).collect();
        return Some(Flaw::new("skipped", format!("accepted: {reason}"), text));
    }
    (property.checks == Some(0)).then(|| Flaw::new("skipped", "it was never checked", ""))
}

/// Returns an error for a campaign that has not passed, although no run has failed.
fn flaw_of_verdict(report: &Report) -> Option<Flaw> {
    let Outcome { exit, word, reason } = &report.outcome;
    let has_failed_run =
        report.entries.iter().any(|entry| matches!(entry.level, Level::Violation | Level::Error | Level::Undecided));
    if *exit == Exit::Passed || has_failed_run {
        return None;
    }
    let untested = report.entries.iter().filter(|entry| entry.level == Level::NotTested);
    Some(Flaw::new("error", format!("{word}: {reason}"), untested.map(Entry::message).collect::<Vec<_>>().join("\n")))
}

/// Fails the case of the entry's property. A finding of trials also gets its own case, whose message begins with its state.
fn add_violation(cases: &mut Cases, entry: &Entry, text: &str) {
    add_to_case(cases, &entry.property, Flaw::new("failure", entry.message(), text).at(entry));
    if entry.violation.as_ref().is_some_and(|violation| violation.finding.is_some()) {
        let title = entry.diagnosis.title.as_deref().unwrap_or_default();
        let message = format!("{}: {title}. {}", entry.state_word(), entry.summary);
        add_finding(cases, entry, Flaw::new("failure", message, text).at(entry));
    }
}

/// Appends to the text of the case's flaw if that is of the same kind, and otherwise replaces the flaw.
fn add_to_case(cases: &mut Cases, name: &str, flaw: Flaw) {
    match cases.entry(name.to_owned()).or_default() {
        Some(first) if first.element == flaw.element => first.text.extend(["\n\n", &flaw.text]),
        case => *case = Some(flaw),
    }
}

/// Adds the case of a finding. A finding without an identity appears only in the case of its property.
fn add_finding(cases: &mut Cases, entry: &Entry, flaw: Flaw) {
    let Some(identity) = &entry.identity else { return };
    let mut name = identity.to_string();
    // Where the name alone could be ambiguous, the finding's id or what differs is appended.
    if identity.route.is_none() || cases.contains_key(&name) {
        name.extend([" ", &entry.id.clone().unwrap_or_else(|| identity.differs().join(", "))]);
    }
    cases.insert(name, Some(flaw));
}

/// Adds a skipped case, which fails nothing, but whose message CI servers show.
fn add_skipped(cases: &mut Cases, prefix: &str, entry: &Entry, text: String) {
    let name = match &entry.about {
        Some(about) => format!("{prefix}: {about} ({})", entry.property),
        None => format!("{prefix}: {}", entry.property),
    };
    add_to_case(cases, &name, Flaw::new("skipped", &*entry.summary, text).at(entry));
}

fn document(suite: &str, wall_s: f64, cases: &Cases) -> String {
    let count = |element| cases.values().flatten().filter(|flaw| flaw.element == element).count();
    let (tests, failures, errors, skipped) = (cases.len(), count("failure"), count("error"), count("skipped"));
    let counts = format!(r#"tests="{tests}" failures="{failures}" errors="{errors}""#);
    let suite = escaped(suite);
    let mut xml = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"dacapo\" {counts}>\n");
    let _ = writeln!(xml, r#"  <testsuite name="{suite}" {counts} skipped="{skipped}" time="{wall_s:.3}">"#);
    for (name, flaw) in cases {
        let _ = write!(xml, r#"    <testcase classname="{suite}" name="{}" time="0""#, escaped(name));
        if let Some(Flaw { location: Some((file, line)), .. }) = flaw {
            let _ = write!(xml, r#" file="{}" line="{line}""#, escaped(file));
        }
        let _ = match flaw {
            None => writeln!(xml, "/>"),
            Some(Flaw { element: NOTE, message, .. }) => {
                writeln!(xml, ">\n      <{NOTE}>{}</{NOTE}>\n    </testcase>", escaped(&masked(message)))
            }
            Some(Flaw { element, message, text, .. }) => {
                let (message, text) = (escaped(&masked(message)), escaped(&masked(text)));
                writeln!(xml, ">\n      <{element} message=\"{message}\">{text}</{element}>\n    </testcase>")
            }
        };
    }
    xml + "  </testsuite>\n</testsuites>\n"
}

/// Escapes text for an attribute or an element. XML cannot represent most control characters, so they get Rust's escapes.
fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\t' | '\n' => escaped.push(character),
            '\0'..' ' | '\u{fffe}' | '\u{ffff}' => escaped.extend(character.escape_default()),
            _ => escaped.push(character),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_users_stays_text() {
        assert_eq!(escaped("<a b=\"c\">&\u{1b}[0m]]>\né"), "&lt;a b=&quot;c&quot;&gt;&amp;\\u{1b}[0m]]&gt;\né");
    }
}
