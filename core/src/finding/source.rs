//! The line of the application's source code that made a step.
//!
//! A source is only shown. It is no part of a finding's id or of a run's fingerprint, so an edit that moves a line changes neither.

use std::fmt;

use serde::{Deserialize, Serialize};

/// This many lines are shown on each side of a source.
const LINES_AROUND: usize = 3;

/// A line of the checkout. Its texts are masked, and have no control characters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Source {
    /// The file, relative to the directory in which Dacapo runs.
    pub path: String,
    /// The number of the line, from 1.
    pub line: u32,
    /// The function that has the line. It is empty if it has no name, or if that is not known.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub function: String,
    /// The line, with its indentation.
    pub text: String,
    /// A few lines above it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub before: Vec<String>,
    /// A few lines below it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
    /// The calling line, if this line is in a helper that has several callers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caller: Option<Box<Source>>,
}

impl Source {
    /// A line without its surroundings.
    pub fn new(path: &str, line: u32, function: &str, text: &str) -> Self {
        Self { path: path.to_owned(), line, function: function.to_owned(), text: text.to_owned(), ..Self::default() }
    }

    /// Takes the line and its surroundings from the text of its file.
    pub fn quote(&mut self, file: &str) {
        let index = (self.line as usize).saturating_sub(1);
        let mut lines = file.lines().skip(index.saturating_sub(LINES_AROUND)).map(str::to_owned);
        self.before = lines.by_ref().take(index.min(LINES_AROUND)).collect();
        self.text = lines.next().unwrap_or_default();
        self.after = lines.take(LINES_AROUND).collect();
    }

    /// The line and those around it, each with its number.
    pub fn excerpt(&self) -> impl Iterator<Item = (u32, &str)> {
        let first = self.line.saturating_sub(u32::try_from(self.before.len()).unwrap_or(u32::MAX));
        (first..=u32::MAX).zip(self.before.iter().chain([&self.text]).chain(&self.after).map(String::as_str))
    }

    /// Passes its texts through a function that hides secrets.
    pub fn mask(&mut self, masked: &dyn Fn(&str) -> String) {
        for text in self.before.iter_mut().chain([&mut self.text]).chain(&mut self.after) {
            *text = masked(text);
        }
        if let Some(caller) = &mut self.caller {
            caller.mask(masked);
        }
    }
}

/// `shop/views.py:47 in wallet`
impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.path, self.line)?;
        if self.function.is_empty() { Ok(()) } else { write!(f, " in {}", self.function) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{digest::digest_of, finding::LineKind};

    #[test]
    fn a_source_changes_no_digest() {
        let plain = LineKind::Step.line("GET likes");
        let mut placed = plain.clone();
        (placed.source, placed.is_deciding) = (Some(Box::new(Source::new("app.py", 7, "like", "get()"))), true);
        assert_eq!(digest_of(0, &plain), digest_of(0, &placed));
    }

    #[test]
    fn an_excerpt_is_numbered_around_its_line() {
        let source = Source { before: vec!["a".into()], after: vec!["c".into()], ..Source::new("app.py", 7, "", "b") };
        assert_eq!(source.excerpt().collect::<Vec<_>>(), [(6, "a"), (7, "b"), (8, "c")]);
        assert_eq!(source.to_string(), "app.py:7");
    }
}
