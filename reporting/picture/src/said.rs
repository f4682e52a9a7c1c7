//! Renders the output of programs as text of a page.

use dacapo_core::{Timestamp, readable::readable};
use maud::{Html, html};

use crate::{calendar, words::clipped};

/// Longer lines are cut; a click shows the rest.
const CHARS_MAX: usize = 180;
/// A program may have read its clock up to this long before it printed a line.
const TOLERANCE_US: u64 = 50_000;
const DAY_US: u64 = 86_400_000_000;

/// Renders a program's text. A long text is cut, and expands on a click.
pub(crate) fn full_text(text: &str) -> Html {
    let text = readable(text);
    let short = clipped(&text, CHARS_MAX);
    html! {
        @if short == text { (text) }
        @else { details.whole { summary { span { (short) } } (text) } }
    }
}

/// Renders a log line without its timestamp if that matches `at`, which is shown beside it. Runs begin at midnight.
pub(crate) fn log_line(text: &str, at: Timestamp) -> Html {
    let text = readable(text);
    let stamped = text.trim_start().split_once(' ').and_then(|(stamp, rest)| {
        let time = calendar::parse(stamp).filter(|_| stamp.contains('T'))?;
        ((time.0 % DAY_US).abs_diff(at.0 % DAY_US) <= TOLERANCE_US).then(|| rest.trim_start())
    });
    full_text(stamped.unwrap_or(&text))
}
