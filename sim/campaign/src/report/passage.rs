//! A buffer for lines of a report that are laid out once, and printed later.

use std::{cell::RefCell, fmt::Display};

use dacapo_harness::findings::report::{Layout, Plain, Printer, Style};

/// Buffered lines, each with an optional label. Styles such as colours are dropped.
#[derive(Default)]
pub(super) struct Passage(RefCell<Vec<(Option<String>, String)>>);

impl Passage {
    /// Adds a labelled line.
    pub(super) fn status(&self, label: &str, text: impl Display) {
        self.print(Layout::Status(label), &text.to_string());
    }

    pub(super) fn write(&self, out: &dyn Printer) {
        for (label, text) in &*self.0.borrow() {
            out.print(label.as_deref().map_or(Layout::Item, Layout::Status), text);
        }
    }

    pub(super) fn text(&self) -> String {
        let plain = Plain::default();
        self.write(&plain);
        plain.text()
    }
}

impl Printer for Passage {
    fn print(&self, layout: Layout<'_>, text: &str) {
        let label = match layout {
            Layout::Sentence | Layout::Item => None,
            Layout::Status(label) | Layout::Command(label) => Some(label.to_owned()),
        };
        self.0.borrow_mut().push((label, text.to_owned()));
    }

    fn styled(&self, _: Style, text: &dyn Display) -> String {
        text.to_string()
    }
}
