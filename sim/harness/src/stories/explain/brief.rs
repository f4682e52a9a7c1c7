//! Shortens a story for a campaign's report, where it has to fit a screen. A replay and a page have the whole story.
//!
//! * Each fact appears once. A request that is shown with its event is not listed. Only the likeliest lines show their code.
//! * A request that succeeded, and caused no event of the story, only **sets things up**. All such requests share a line.
//! * A GET that has succeeded has changed nothing. It is left out, unless the violation names it.
//! * The code that creates a line knows whether it repeats another one, and records that in [`Line::brief`]. An empty
//!   text there leaves the line out.

use std::collections::BTreeSet;

use dacapo_core::{
    Event,
    finding::{Diagnosis, Line, Role, as_text, outermost},
};
use dacapo_picture::words::{clipped, count};

use super::origins::Origins;
use crate::basics::text::within;

/// The list of the routes that set things up is at most this long.
const SET_UP_CHARS_MAX: usize = 60;

/// The width of a screen.
const COLUMNS: usize = 100;

/// The lengths at which a value is cut: (in a line that has a role or describes a state, in any other line).
const VALUE_CHARS_MAX: (usize, usize) = (160, 80);

/// The events that a brief story shows.
#[derive(Default)]
pub(super) struct ShownEvents<'a> {
    pub(super) all: Vec<&'a Event>,
    /// The events that are shown together with their request.
    pub(super) with_request: Vec<&'a Event>,
}

/// A request in the list at the beginning of a story.
pub(super) struct ListedRequest {
    pub(super) operation: u64,
    /// Whether its first attempt has succeeded or is still open, and the violation does not name it.
    pub(super) is_plain: bool,
    /// Whether it is a GET that has succeeded, and the violation does not name it.
    pub(super) is_harmless: bool,
    /// Such as `POST /orders/3`.
    pub(super) target: String,
    /// Its line, whose brief text omits the customer.
    pub(super) line: Line,
}

/// Returns the lines of a story's brief form; empty if it has none.
pub(crate) fn text(story: &[Line]) -> Vec<String> {
    if has_brief_form(story) { as_text(&shortened(story)) } else { Vec::new() }
}

/// Returns the brief form of a story, or the whole story if it has none.
pub(crate) fn lines(story: &[Line]) -> Vec<Line> {
    if has_brief_form(story) { shortened(story) } else { story.to_vec() }
}

fn has_brief_form(story: &[Line]) -> bool {
    story.iter().any(|line| line.brief.is_some())
}

fn shortened(story: &[Line]) -> Vec<Line> {
    // A line with a role is a suspect, and the lowest rank is the likeliest. Only a *deciding* line shows its code.
    let likeliest = story.iter().filter_map(|line| Some((line.rank, line.role?))).min();
    let mut lines = Vec::new();
    for mut line in story.iter().filter(|line| line.brief.as_deref() != Some("")).cloned() {
        line.text = line.brief.take().unwrap_or(line.text);
        let is_likeliest = line.role.is_some_and(|role| Some((line.rank, role)) == likeliest);
        line.is_deciding &= is_likeliest || (line.role == Some(Role::StepBefore) && !is_outranked(&line, story));
        lines.push(line);
    }
    lines
}

/// Whether a line's source is missing from the suspects that the report lists under `look at`.
fn is_outranked(line: &Line, story: &[Line]) -> bool {
    let suspects = Diagnosis::of_story(story, None).suspects;
    line.source.as_deref().is_none_or(|source| suspects.iter().all(|suspect| suspect.source != *outermost(source)))
}

/// About how many rows of a screen a line takes in a brief story.
pub(super) fn rows(line: &Line) -> usize {
    let text = line.brief.as_ref().unwrap_or(&line.text);
    if text.is_empty() {
        return 0;
    }
    let source_width = line.source.as_deref().map_or(0, |source| outermost(source).path.len() + " [:000]".len());
    (text.chars().count() + source_width + "      ".len()).div_ceil(COLUMNS)
}

/// Cuts the JSON in the brief text of a line.
pub(super) fn shorten_value(line: &mut Line) {
    let text = line.brief.as_ref().unwrap_or(&line.text);
    let Some((first, last)) = text.find("{\"").zip(text.rfind(['}', '…'])).filter(|(first, last)| first < last)
    else {
        return;
    };
    let end = last + text[last..].chars().next().map_or(0, char::len_utf8);
    let ends_line = end + ".".len() >= text.len();
    let is_relevant = line.role.is_some() || ends_line;
    let chars_max = if is_relevant { VALUE_CHARS_MAX.0 } else { VALUE_CHARS_MAX.1 };
    if text[first..end].chars().count() > chars_max {
        line.brief = Some([&text[..first], &clipped(&text[first..end], chars_max), &text[end..]].concat());
    }
}

/// Marks a line as omitted from the brief story.
pub(super) fn left_out(mut line: Line) -> Line {
    line.brief = Some(String::new());
    line
}

/// The list of requests below its heading. In a brief story, the requests that set things up take the heading's place.
pub(super) fn requests(
    mut heading: Line,
    listed: Vec<ListedRequest>,
    origins: &Origins<'_>,
    shown: &ShownEvents<'_>,
) -> Vec<Line> {
    let requests_of = |events: &[&Event]| -> BTreeSet<u64> {
        events.iter().filter_map(|event| Some(origins.of_event(event)?.operation.id)).collect()
    };
    let (causing, beside_event) = (requests_of(&shown.all), requests_of(&shown.with_request));
    // A story that is not about an id does not know which requests matter.
    let sets_up = |operation| !shown.all.is_empty() && !causing.contains(&operation) && origins.has_events(operation);
    let (mut lines, mut set_up) = (Vec::new(), Vec::new());
    for ListedRequest { operation, is_plain, is_harmless, target, line } in listed {
        if (is_plain && beside_event.contains(&operation)) || (is_harmless && !shown.all.is_empty()) {
            lines.push(left_out(line));
        } else if is_plain && sets_up(operation) {
            set_up.push(target);
            lines.push(left_out(line));
        } else {
            lines.push(line);
        }
    }
    let has_list = lines.iter().any(|line| line.brief.as_deref() != Some(""));
    heading.brief = match (set_up.is_empty(), has_list) {
        (true, true) => Some("Requests:".to_owned()),
        (true, false) => Some(String::new()),
        (false, true) => Some(format!("{}. Others:", describe_setup(&set_up))),
        (false, false) => Some(format!("{}.", describe_setup(&set_up))),
    };
    lines.insert(0, heading);
    lines
}

/// Summarises such requests: `4 requests set things up: POST /users (3 times), POST /accounts`.
fn describe_setup(targets: &[String]) -> String {
    let mut named = Vec::new();
    for alike in targets.chunk_by(|one, next| one == next) {
        named.push(if let [only] = alike { only.clone() } else { format!("{} ({} times)", alike[0], alike.len()) });
    }
    let requests = count(targets.len() as u64, "request sets", "requests set");
    format!("{requests} things up: {}", within(SET_UP_CHARS_MAX, &named))
}
