//! The story in a campaign's report, which has to fit a screen. A replay and a page have the whole story.
//!
//! * Each fact is told once. So a request that stands beside its event is not listed, and only the likeliest lines have their code.
//! * A request that has succeeded, and of which no told event has come, only **sets things up**. All those share a line.
//! * Whoever makes a line knows whether it repeats another one, and says so in [`Line::brief`].

use std::collections::BTreeSet;

use dacapo_core::{
    Event,
    finding::{Line, Role, as_text},
};
use dacapo_picture::words::count;

use super::origins::Origins;
use crate::report::within;

/// The routes that set things up are named within this length.
const SET_UP_CHARS_MAX: usize = 150;

/// The events that a brief story tells.
#[derive(Default)]
pub(super) struct ToldEvents<'a> {
    pub(super) all: Vec<&'a Event>,
    /// Those that are told with their request.
    pub(super) with_request: Vec<&'a Event>,
}

/// A request in the list at the beginning of a story.
pub(super) struct Listed {
    pub(super) operation: u64,
    /// Its first attempt has succeeded or is still open, and the violation does not name it.
    pub(super) is_plain: bool,
    /// Such as `POST /orders/3`.
    pub(super) target: String,
    /// Its brief text is without its customer.
    pub(super) line: Line,
}

/// Is empty if the story has no brief form.
pub(crate) fn text(story: &[Line]) -> Vec<String> {
    if story.iter().all(|line| line.brief.is_none()) {
        return Vec::new();
    }
    let likeliest = story.iter().filter_map(|line| line.role).min();
    let mut lines = Vec::new();
    for mut line in story.iter().filter(|line| line.brief.as_deref() != Some("")).cloned() {
        line.text = line.brief.take().unwrap_or(line.text);
        line.is_deciding &= line.role.is_some() && (line.role == likeliest || line.role == Some(Role::StepBefore));
        lines.push(line);
    }
    as_text(&lines)
}

/// Marks a line that only a replay and a page have.
pub(super) fn left_out(mut line: Line) -> Line {
    line.brief = Some(String::new());
    line
}

/// The list of requests below its heading. In a brief story, the requests that set things up take the heading's place.
pub(super) fn requests(
    mut heading: Line,
    listed: Vec<Listed>,
    origins: &Origins<'_>,
    told: &ToldEvents<'_>,
) -> Vec<Line> {
    let behind = |events: &[&Event]| -> BTreeSet<u64> {
        events.iter().filter_map(|event| Some(origins.of_event(event)?.operation.id)).collect()
    };
    let (leading, beside_event) = (behind(&told.all), behind(&told.with_request));
    // A story that is not about an id does not know which requests matter.
    let sets_up = |operation| !told.all.is_empty() && !leading.contains(&operation) && origins.has_events(operation);
    let (mut lines, mut set_up) = (Vec::new(), Vec::new());
    for Listed { operation, is_plain, target, line } in listed {
        if is_plain && beside_event.contains(&operation) {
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
        (false, true) => Some(format!("{}. Others:", setting_up(&set_up))),
        (false, false) => Some(format!("{}.", setting_up(&set_up))),
    };
    lines.insert(0, heading);
    lines
}

/// `4 requests set things up: POST /users (3 times), POST /accounts`
fn setting_up(targets: &[String]) -> String {
    let mut named = Vec::new();
    for alike in targets.chunk_by(|one, next| one == next) {
        named.push(if let [only] = alike { only.clone() } else { format!("{} ({} times)", alike[0], alike.len()) });
    }
    let requests = count(targets.len() as u64, "request sets", "requests set");
    format!("{requests} things up: {}", within(SET_UP_CHARS_MAX, &named))
}
