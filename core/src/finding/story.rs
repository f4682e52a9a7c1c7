//! The lines of a story, which explains a violation. The terminal and the viewer's pages lay them out by their kinds.

use std::{
    fmt,
    hash::{Hash, Hasher},
};

use serde::{Deserialize, Serialize};

use super::{Comparison, Role, Source, outermost, reworded};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Line {
    pub kind: LineKind,
    pub text: String,
    /// Whether it describes one of the few steps that decide the outcome.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_deciding: bool,
    /// Where the application has made that step, if that is certain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Box<Source>>,
    /// The part that its step plays in the mistake.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// Of two lines with a role, that with the lower rank is the likelier mistake. Equal ranks go by their roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rank: Option<u8>,
    /// The values of a difference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Box<Comparison>>,
    /// The name of a pattern, as the beginning of a title: `Lost update of accounts.balance`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mistake: Option<String>,
    /// A shorter text for a campaign's report. If it is empty, only a replay and a page show the line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub brief: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum LineKind {
    /// The request under test. The next line completes its sentence.
    Request,
    Sentence,
    /// The heading above the differences.
    DifferencesHeading,
    /// A difference from a calm run.
    Difference,
    /// A difference in rows that the summary does not name. It mostly repeats what a response shows.
    FurtherRow,
    /// A heading above steps or details.
    Heading,
    /// A step of the requests that the story describes. A page draws these side by side.
    Step,
    /// It belongs to the line above, as the output of a program does.
    Detail,
    /// It counts the steps, requests or faults that the story leaves out.
    Omission,
    /// It says that a declared workflow, invariant or rule fails.
    Failure,
    /// The name of the mistake, with its remedy.
    Pattern,
}

impl LineKind {
    /// A line of this kind.
    pub fn line(self, text: impl Into<String>) -> Line {
        Line {
            kind: self,
            text: text.into(),
            is_deciding: false,
            source: None,
            role: None,
            rank: None,
            comparison: None,
            mistake: None,
            brief: None,
        }
    }
}

/// Only its kind and its text are part of a fingerprint.
impl Hash for Line {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.kind, &self.text).hash(state);
    }
}

/// As plain text, which shows kinds by indentation.
impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let indentation = match self.kind {
            LineKind::Difference | LineKind::FurtherRow => "  ",
            LineKind::Step | LineKind::Detail => "    ",
            _ => "",
        };
        write!(f, "{indentation}{}", self.text)
    }
}

/// A story as it is shown: the request under test is joined with what was done to it, and sentences are [`reworded`].
pub fn whole_sentences(story: &[Line]) -> Vec<Line> {
    let mut story = story.to_vec();
    for line in &mut story {
        if !matches!(line.kind, LineKind::Request | LineKind::Step | LineKind::Detail) {
            line.text = reworded(&line.text);
        }
    }
    match &story[..] {
        [request, done, rest @ ..] if request.kind == LineKind::Request => {
            [&[done.kind.line(format!("{request} {done}"))], rest].concat()
        }
        _ => story,
    }
}

/// A story as plain text. The source of a deciding step is printed below it, with its code. Any other source is only
/// named, and so is one that was shown before.
pub fn as_text(story: &[Line]) -> Vec<String> {
    const INDENTATION: &str = "         ";
    let (mut text, mut shown) = (Vec::new(), Vec::new());
    for line in story {
        let Some(source) = line.source.as_deref() else {
            text.push(line.to_string());
            continue;
        };
        let place = outermost(source);
        if !line.is_deciding || shown.contains(&place) {
            text.push(format!("{line} [{}:{}]", place.path, place.line));
            continue;
        }
        shown.push(place);
        text.extend([line.to_string(), format!("{INDENTATION}{place}: {}{}", place.text.trim(), helpers(source))]);
    }
    text
}

/// ` [through shop.lua:6, kit.lua:3]`, in the order of the calls. It is empty for a source without a caller.
fn helpers(mut source: &Source) -> String {
    let mut helpers = Vec::new();
    while let Some(caller) = &source.caller {
        helpers.insert(0, source.to_string());
        source = caller;
    }
    if helpers.is_empty() { String::new() } else { format!(" [through {}]", helpers.join(", ")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_of_a_line_is_shown_once() {
        let source = Some(Box::new(Source::new("app.py", 7, "like", "    get()")));
        let step = Line { is_deciding: true, source, ..LineKind::Step.line("GET a") };
        let text = as_text(&[step.clone(), step]);
        assert_eq!(text, ["    GET a", "         app.py:7 in like: get()", "    GET a [app.py:7]"]);
    }
}
