//! Where verbs print.
//!
//! Results go to stdout; progress, logs and errors go to stderr. With `--json`, stdout carries JSON Lines and nothing
//! else: each is an object with `"v":1` and a `"kind"`. anstream removes colours where they are not wanted (`NO_COLOR`,
//! a pipe), so no information depends on them.

use std::{
    fmt::Display,
    io::{self, Write},
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use crate::{github, width};
use anstyle::{AnsiColor, Style};
use dacapo_core::{duration, json, readable::readable};
use serde::Serialize;

/// The version of the JSON Lines.
const JSON_VERSION: u32 = 1;

const GOOD: Style = AnsiColor::Green.on_default().bold();
const BAD: Style = AnsiColor::Red.on_default().bold();
const STRONG: Style = Style::new().bold();
const FAINT: Style = Style::new().dimmed();

/// The width of the label column in [`Terminal::status`].
const STATUS_WIDTH: usize = 11;

/// The least and the greatest indentation of an item's continuation lines.
const ITEM_INDENT: usize = 4;
const ITEM_INDENT_MAX: usize = 16;

/// Where verbs print.
#[derive(Debug)]
pub struct Terminal {
    json: bool,
    /// Whether the lines for people go to stderr, because they are progress and not a result.
    to_stderr: bool,
    /// Whether GitHub's runner reads the output, and executes the workflow commands in it.
    is_in_github: bool,
    /// Nothing more is written to stdout: its reader has closed it, as `| head` does, or it cannot take more.
    closed: AtomicBool,
    /// Whether a write to stdout failed for a reason other than a closed pipe, such as a full disk.
    cut_short: AtomicBool,
    /// The labels and texts that were recorded by `record_learned`.
    learned: Mutex<Vec<(String, String)>>,
    /// Whether stderr has already warned that a plan with secrets was printed.
    has_warned: AtomicBool,
}

#[derive(Serialize)]
struct JsonLine<'a, T> {
    v: u32,
    kind: &'a str,
    #[serde(flatten)]
    body: &'a T,
}

impl Terminal {
    /// With `json`, stdout carries JSON Lines and [`line`](Self::line) prints nothing.
    pub fn new(json: bool) -> Self {
        Self {
            json,
            to_stderr: false,
            is_in_github: false,
            closed: AtomicBool::new(false),
            cut_short: AtomicBool::new(false),
            has_warned: AtomicBool::new(false),
            learned: Mutex::default(),
        }
    }

    /// Marks the output as that of a GitHub Actions job, where no text may be mistaken for a workflow command.
    #[must_use]
    pub fn in_github_if(self, is_in_github: bool) -> Self {
        Self { is_in_github, ..self }
    }

    /// A terminal that prints its lines for people on stderr.
    #[must_use]
    pub fn on_stderr(&self) -> Self {
        Self { to_stderr: true, is_in_github: self.is_in_github, ..Self::new(self.json) }
    }

    pub fn is_in_github(&self) -> bool {
        self.is_in_github
    }

    /// A command for GitHub's runner: on stdout, unless that carries JSON.
    pub fn workflow_command(&self, command: &str) {
        if self.json {
            let _ = writeln!(anstream::stderr().lock(), "{command}");
        } else {
            self.write_stdout(|out| writeln!(out, "{command}"));
        }
    }

    /// Whether JSON Lines were asked for.
    pub fn is_json(&self) -> bool {
        self.json
    }

    /// Whether stdout was closed by its reader; a verb that streams ends then.
    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Relaxed)
    }

    /// Whether a part of the output is missing, though its reader wanted it.
    pub fn is_cut_short(&self) -> bool {
        self.cut_short.load(Ordering::Relaxed)
    }

    /// A line for people, on stdout.
    pub fn line(&self, text: impl Display) {
        if self.json {
            return;
        }
        if self.to_stderr {
            self.note(text);
        } else {
            self.write_stdout(|out| writeln!(out, "{}", self.escaped(text)));
        }
    }

    /// A sentence for people, in lines that fit the terminal.
    pub fn sentence(&self, text: impl Display) {
        self.line(width::wrapped(&text.to_string(), 0, width::columns()));
    }

    /// Prints a list item or a record, with its continuation lines indented.
    pub fn item(&self, text: impl Display) {
        let text = text.to_string();
        let own_indent = text.len() - text.trim_start_matches(' ').len();
        self.line(width::wrapped_from(
            0,
            &text,
            (own_indent + 2).clamp(ITEM_INDENT, ITEM_INDENT_MAX),
            width::columns(),
        ));
    }

    /// Prints a sentence after a label in a column of its own. An empty label continues the line above.
    pub fn status(&self, name: &str, text: impl Display) {
        let text = width::wrapped(&text.to_string(), STATUS_WIDTH + 1, width::columns());
        self.line(format_args!("{} {text}", label(name, STATUS_WIDTH)));
    }

    /// Prints what was learned about a test, for people and as JSON, and stores it for the campaign's report page.
    pub fn print_learned(&self, name: &str, text: &str) {
        self.status_lines(name, text);
        self.record_learned(name, text);
    }

    /// Prints several lines after one label.
    pub fn status_lines(&self, name: &str, text: &str) {
        for (index, line) in text.split('\n').enumerate() {
            self.status(if index == 0 { name } else { "" }, readable(line));
        }
    }

    /// Like `print_learned`, but prints no lines for people.
    pub fn record_learned(&self, name: &str, text: &str) {
        let lines: Vec<_> = text.split('\n').map(readable).collect();
        self.object("learned", &serde_json::json!({ "about": name, "text": text }));
        self.learned.lock().unwrap_or_else(PoisonError::into_inner).push((name.to_owned(), lines.join("\n")));
    }

    /// The labels and texts of everything that was learned so far.
    pub fn learned_lines(&self) -> Vec<(String, String)> {
        self.learned.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Prints a command after a label, without wrapping it, so that it can be copied.
    pub fn command(&self, name: &str, command: impl Display) {
        self.line(format_args!("{} {command}", label(name, STATUS_WIDTH)));
    }

    /// An object for programs, on stdout.
    pub fn object<T: Serialize>(&self, kind: &str, body: &T) {
        if self.json {
            self.write_stdout(|out| {
                let line = serde_json::to_string(&JsonLine { v: JSON_VERSION, kind, body })?;
                let (line, warning) = crate::secrets::masked_line(line);
                if let Some(warning) = warning.filter(|_| !self.has_warned.swap(true, Ordering::Relaxed)) {
                    self.note(format_args!("warning: {warning}"));
                }
                let line = if self.is_in_github { github::escape_json_commands(&line) } else { line };
                writeln!(out, "{}", json::one_line(line))
            });
        }
    }

    /// A completion script or a manual page: printed as it is, in both modes.
    pub fn raw(&self, bytes: &[u8]) {
        self.write_stdout(|out| out.write_all(bytes));
    }

    /// A line about progress, on stderr.
    pub fn note(&self, text: impl Display) {
        // A closed stderr is no reason to stop.
        let _ = writeln!(anstream::stderr().lock(), "{}", self.escaped(text));
    }

    /// Prints a note on stderr, in lines that fit the terminal.
    pub fn aside(&self, text: impl Display) {
        self.note(width::wrapped(&text.to_string(), 0, width::columns()));
    }

    /// An error, on stderr; with `--json` on stdout as well.
    pub fn error(&self, error: &anyhow::Error) {
        let sentence = dacapo_backends::location::without_passwords(&error_chain(error));
        self.note(format_args!("{} {sentence}", bad("error:")));
        self.object("error", &serde_json::json!({ "message": sentence }));
    }

    /// In a GitHub job, escapes text that the runner would take for a workflow command.
    fn escaped(&self, text: impl Display) -> String {
        if self.is_in_github { github::escape_commands(text.to_string()) } else { text.to_string() }
    }

    fn write_stdout(&self, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) {
        if self.is_closed() {
            return;
        }
        let mut out = anstream::stdout().lock();
        let result = write(&mut out).and_then(|()| out.flush());
        if let Err(error) = result {
            self.closed.store(true, Ordering::Relaxed);
            if error.kind() != io::ErrorKind::BrokenPipe {
                self.cut_short.store(true, Ordering::Relaxed);
                self.note(format_args!("{} the output is incomplete: {error}", bad("error:")));
            }
        }
    }
}

/// An error with its causes. A cause that the text already contains is not repeated.
fn error_chain(error: &anyhow::Error) -> String {
    let mut sentence = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !sentence.contains(&cause) {
            sentence.push_str(": ");
            sentence.push_str(&cause);
        }
    }
    sentence
}

fn styled(style: Style, text: impl Display) -> String {
    format!("{style}{text}{style:#}")
}

/// Green: success.
pub fn good(text: impl Display) -> String {
    styled(GOOD, text)
}

/// Red: failure.
pub fn bad(text: impl Display) -> String {
    styled(BAD, text)
}

/// Bold: the subject of a line.
pub fn strong(text: impl Display) -> String {
    styled(STRONG, text)
}

/// Bold, in a column of this width.
pub fn label(text: impl Display, width: usize) -> String {
    // Padded before it is styled: escape sequences would count as characters.
    strong(format_args!("{:<width$}", text.to_string()))
}

/// Faint: details.
pub fn faint(text: impl Display) -> String {
    styled(FAINT, text)
}

/// A duration in seconds, for people: `0.8 s`, `12 s`, `3 min 5 s`, `2 h 4 min`.
pub fn span(seconds: f64) -> String {
    duration::show(Duration::from_secs_f64(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_said_once() {
        let full = || anyhow::anyhow!("the disk is full");
        assert_eq!(error_chain(&full().context("cannot write a.json")), "cannot write a.json: the disk is full");
        let error = full().context("cannot write a.json: the disk is full; free some space");
        assert_eq!(error_chain(&error), "cannot write a.json: the disk is full; free some space");
    }
}
