//! `sim --junit`: the result as the XML of JUnit, which CI servers show.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fmt::Write as _,
    fs, io,
    path::{Path, PathBuf},
};

use dacapo_harness::{
    campaign::{tally::Tally, verdict::Conclusion},
    finding::{Identity, State},
    report::{Plain, Violated},
};

use super::{
    failure,
    groups::{self, Group},
    report::Found,
    summary::CampaignInfo,
    summary_text,
};
use crate::{bugs::state::QuietFinding, exit::Usage, repository};

/// The case that stands for all that is no property: errors, and whether enough was tested.
const CAMPAIGN: &str = "campaign";

const UNFINISHED: &str = "the campaign did not end; see its output";

/// The element with the text of a case that has passed.
const NOTE: &str = "system-out";

/// What came of a case, unless it simply passed.
#[derive(Clone)]
struct Flaw {
    /// `failure`, `error` or `skipped`; or [`NOTE`].
    element: &'static str,
    message: String,
    text: String,
    /// The file, from the root of the repository, and the line.
    place: Option<(String, u32)>,
}

impl Flaw {
    fn new(element: &'static str, message: impl Into<String>, text: impl Into<String>) -> Self {
        Self { element, message: message.into(), text: text.into(), place: None }
    }

    /// At the line of a finding, if that is known.
    fn at(self, found: &Found<'_>) -> Self {
        let diagnosis = groups::diagnosis(found);
        Self { place: diagnosis.place().and_then(|it| Some((repository::path_of(&it.path)?, it.line))), ..self }
    }
}

/// The file.
pub(super) struct Junit {
    path: PathBuf,
    /// The first violation of each property so far.
    seen: RefCell<BTreeMap<String, Flaw>>,
}

impl Junit {
    /// Writes that the campaign has not ended, so that no former result is taken for that of a campaign that dies.
    pub(super) fn begin(path: &Path) -> anyhow::Result<Self> {
        let junit = Self { path: path.to_owned(), seen: RefCell::default() };
        junit.write_error(UNFINISHED)?;
        Ok(junit)
    }

    /// Adds a violation while the campaign still runs.
    pub(super) fn write_seen(
        &self,
        run: &str,
        seed: u64,
        Violated { property, message, .. }: &Violated,
    ) -> anyhow::Result<()> {
        let flaw = Flaw::new("failure", message, format!("{run} {seed}: {message}"));
        self.seen.borrow_mut().entry(property.clone()).or_insert(flaw);
        self.write_error(UNFINISHED)
    }

    /// Writes why there is no result, and the violations so far.
    pub(super) fn write_error(&self, why: &str) -> anyhow::Result<()> {
        let flaw = Flaw::new("error", why.lines().next().unwrap_or_default(), why);
        let seen = self.seen.borrow();
        let cases = seen.iter().map(|(name, flaw)| (name.as_str(), Some(flaw.clone())));
        self.save(&document("dacapo sim", 0.0, &cases.chain([(CAMPAIGN, Some(flaw))]).collect()))
    }

    /// Writes the result.
    pub(super) fn write(&self, tally: &Tally, found: &[Found<'_>], info: &CampaignInfo<'_>) -> anyhow::Result<()> {
        let findings = cases_of_findings(found, info)?;
        let never = || Flaw::new("skipped", "it was never checked", "");
        let checked = tally.checks.iter().map(|(name, checks)| (name.as_str(), (*checks == 0).then(never)));
        let built_in = info.subject.built_in_properties().iter();
        let mut cases: BTreeMap<&str, Option<Flaw>> = checked.chain(built_in.map(|(name, _)| (*name, None))).collect();
        let verdict =
            summary_text::without_failure(tally, info).filter(|_| info.verdict.conclusion != Conclusion::Passed);
        let unproved =
            verdict.map(|(word, why)| Flaw::new("error", format!("{word}: {why}"), info.verdict.untested.join("\n")));
        cases.insert(CAMPAIGN, unproved);
        for (finding, sentence) in
            tally.cut_short.by_finding().into_keys().zip(tally.cut_short.sentences_about(info.subject.run_noun()))
        {
            let flaw = cases.entry(&finding.property).or_default().get_or_insert_with(never);
            flaw.message = format!("accepted: {}", finding.reason);
            flaw.text.extend([sentence.as_str(), "\n"]);
        }
        cases.extend(findings.iter().map(|(name, flaw)| (name.as_str(), Some(flaw.clone()))));
        for one @ (result, saved) in found {
            let plain = Plain::default();
            failure::write(&plain, &Group::alone(one), info)?;
            let (text, violated) = (plain.text(), failure::smallest(result, saved.as_ref()).violated());
            let (name, element, message) = match violated {
                Some(violated) => (result.failed().unwrap_or(CAMPAIGN), "failure", violated.message.as_str()),
                None => (CAMPAIGN, "error", text.lines().next().unwrap_or_default()),
            };
            match cases.entry(name).or_default() {
                Some(first) if first.element == element => first.text.extend(["\n\n", &text]),
                case => *case = Some(Flaw::new(element, message, &text).at(one)),
            }
        }
        self.save(&document(&dacapo_harness::secrets::masked_flags(&info.subject.to_string()), info.wall_s, &cases))
    }

    fn save(&self, document: &str) -> anyhow::Result<()> {
        let folder = self.path.parent().map_or(Ok(()), dacapo_harness::secrets::create_directory);
        let refused =
            |error: io::Error| Usage::error(format!("--junit: cannot write {}: {error}", self.path.display()));
        // A campaign that is killed must not leave half a file. A link or a device is written as it is.
        let next = self.path.with_extension("next");
        let replace = || fs::write(&next, document).and_then(|()| fs::rename(&next, &self.path)).is_ok();
        if self.path.symlink_metadata().is_ok_and(|it| it.is_file()) && replace() {
            return Ok(());
        }
        folder.and_then(|()| fs::write(&self.path, document)).map_err(refused)
    }
}

/// A case for each finding of trials, and for each saved bug that does not fail. Its message begins with its state.
fn cases_of_findings(found: &[Found<'_>], info: &CampaignInfo<'_>) -> anyhow::Result<BTreeMap<String, Flaw>> {
    let mut cases = BTreeMap::new();
    let mut add = |identity: &Identity, bug: Option<&String>, flaw| {
        let mut name = identity.to_string();
        if identity.route.is_none() || cases.contains_key(&name) {
            name.extend([" ", &bug.cloned().unwrap_or_else(|| identity.differs().join(", "))]);
        }
        cases.insert(name, flaw);
    };
    for one @ (result, saved) in found {
        if let Some((finding, saved)) = result.finding().zip(saved.as_ref()) {
            let title = groups::diagnosis(one).title.unwrap_or_default();
            let (plain, message) = (Plain::default(), format!("{}: {title}. {finding}", saved.state.word()));
            failure::write(&plain, &Group::alone(one), info)?;
            add(&saved.identity, Some(&saved.added.bug.id), Flaw::new("failure", message, plain.text()).at(one));
        }
    }
    for QuietFinding { identity, state, bug, reason } in &info.review.quiet {
        let element = if *state == State::Fixed { NOTE } else { "skipped" };
        add(identity, bug.as_ref(), Flaw::new(element, format!("{}: {reason}", state.word()), ""));
    }
    Ok(cases)
}

fn document(suite: &str, wall_s: f64, cases: &BTreeMap<&str, Option<Flaw>>) -> String {
    let count = |element| cases.values().flatten().filter(|flaw| flaw.element == element).count();
    let (tests, failures, errors, skipped) = (cases.len(), count("failure"), count("error"), count("skipped"));
    let counts = format!(r#"tests="{tests}" failures="{failures}" errors="{errors}""#);
    let suite = escaped(suite);
    let mut xml = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"dacapo\" {counts}>\n");
    let _ = writeln!(xml, r#"  <testsuite name="{suite}" {counts} skipped="{skipped}" time="{wall_s:.3}">"#);
    for (name, flaw) in cases {
        let _ = write!(xml, r#"    <testcase classname="{suite}" name="{}" time="0""#, escaped(name));
        if let Some(Flaw { place: Some((file, line)), .. }) = flaw {
            let _ = write!(xml, r#" file="{}" line="{line}""#, escaped(file));
        }
        let _ = match flaw {
            None => writeln!(xml, "/>"),
            Some(Flaw { element: NOTE, message, .. }) => {
                writeln!(xml, ">\n      <{NOTE}>{}</{NOTE}>\n    </testcase>", escaped(message))
            }
            Some(Flaw { element, message, text, .. }) => {
                let (message, text) = (escaped(message), escaped(text));
                writeln!(xml, ">\n      <{element} message=\"{message}\">{text}</{element}>\n    </testcase>")
            }
        };
    }
    xml + "  </testsuite>\n</testsuites>\n"
}

/// Text for an attribute or an element. XML has no spelling for most control characters.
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
