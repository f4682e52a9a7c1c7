//! Prints the harness's reports on the terminal.

use std::fmt::Display;

use dacapo_harness::findings::report::{Layout, Printer, Style};

use crate::{Terminal, bad, faint, strong};

impl Printer for Terminal {
    fn print(&self, layout: Layout<'_>, text: &str) {
        match layout {
            Layout::Sentence => self.sentence(text),
            Layout::Item => self.item(text),
            Layout::Status(label) => self.status(label, text),
            Layout::Command(label) => self.command(label, text),
        }
    }

    fn styled(&self, style: Style, text: &dyn Display) -> String {
        match style {
            Style::Bad => bad(text),
            Style::Strong => strong(text),
            Style::Faint => faint(text),
        }
    }
}
