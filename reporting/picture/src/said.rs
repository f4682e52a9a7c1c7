//! What programs wrote, as text of a page.

use dacapo_core::{Timestamp, readable::readable};
use maud::{Markup, html};

use crate::{calendar, words::clipped};

/// Longer lines are cut; a click shows the rest.
const CHARS_MAX: usize = 180;
/// A program may have looked at its clock so long before it wrote.
const STAMP_US: u64 = 50_000;
const DAY_US: u64 = 86_400_000_000;

/// A text of a program; the rest of a long one on demand.
pub(crate) fn whole(text: &str) -> Markup {
    let text = readable(text);
    let short = clipped(&text, CHARS_MAX);
    html! {
        @if short == text { (text) }
        @else { details.whole { summary { span { (short) } } (text) } }
    }
}

/// A line of a log, without its time if that is the run's, which stands beside it. Runs begin at midnight.
pub(crate) fn line(text: &str, at: Timestamp) -> Markup {
    let text = readable(text);
    let stamped = text.trim_start().split_once(' ').and_then(|(stamp, rest)| {
        let time = calendar::parse(stamp).filter(|_| stamp.contains('T'))?;
        ((time.0 % DAY_US).abs_diff(at.0 % DAY_US) <= STAMP_US).then(|| rest.trim_start())
    });
    whole(stamped.unwrap_or(&text))
}
