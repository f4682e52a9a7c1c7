//! Where the lines of a report go: to a terminal, with its colours and its width, or into plain text.

use std::{cell::RefCell, fmt::Display};

/// How a line is laid out.
#[derive(Debug, Clone, Copy)]
pub enum Layout<'a> {
    /// A sentence.
    Sentence,
    /// An item of a list, or a record.
    Item,
    /// A text after a label. An empty label continues the line above.
    Status(&'a str),
    /// A text after a label. It is never wrapped, so that it can be copied.
    Command(&'a str),
}

/// How words stand out. No information may depend on it.
#[derive(Debug, Clone, Copy)]
pub enum Style {
    /// A failure.
    Bad,
    /// The subject of a line.
    Strong,
    /// A detail.
    Faint,
}

/// Takes the lines of a report.
pub trait Printer {
    /// Prints one line.
    fn print(&self, layout: Layout<'_>, text: &str);

    /// Returns the text in this style.
    fn styled(&self, style: Style, text: &dyn Display) -> String;

    /// Prints an empty line.
    fn blank(&self) {
        self.print(Layout::Sentence, "");
    }
}

/// Collects the lines as plain text, for the message of a test.
#[derive(Default)]
pub struct Plain(RefCell<Vec<String>>);

impl Plain {
    /// The lines, without a line break after the last one.
    pub fn text(self) -> String {
        self.0.into_inner().join("\n")
    }
}

impl Printer for Plain {
    fn print(&self, layout: Layout<'_>, text: &str) {
        self.0.borrow_mut().push(match layout {
            Layout::Sentence | Layout::Item => text.to_owned(),
            Layout::Status(label) | Layout::Command(label) => format!("{label:<10} {text}"),
        });
    }

    fn styled(&self, _: Style, text: &dyn Display) -> String {
        text.to_string()
    }
}
