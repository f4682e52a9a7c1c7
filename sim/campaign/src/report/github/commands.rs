//! Workflow commands: the lines of a step's output that GitHub's runner executes.
//!
//! The runner reads both stdout and stderr. It executes a line that begins with `::` after any spaces, and the older form
//! `##[` anywhere in a line. Reports quote the output of programs, so both forms are escaped in all other output.

use dacapo_core::finding::{Comparison, Source};
use dacapo_picture::words::clipped;
use dacapo_terminal::github::escape_commands;

use super::{Entry, Level, notes, statement, title};
use crate::output::repository;

/// GitHub shows at most this many errors of a step, and as many warnings.
const ANNOTATIONS_MAX: usize = 10;
const TITLE_CHARS_MAX: usize = 255;
const MESSAGE_CHARS_MAX: usize = 4_096;

/// Returns the commands that annotate the entries. Each finding gets one annotation before any gets a second.
pub(super) fn annotations(entries: &[Entry]) -> Vec<String> {
    let mut commands = Vec::new();
    for word in ["error", "warning"] {
        let (mut firsts, mut further) = (Vec::new(), Vec::new());
        for entry in entries.iter().filter(|entry| command_of(entry.level) == Some(word)) {
            let diagnosis = entry.group_diagnosis();
            let mut places = Vec::from_iter(diagnosis.place());
            firsts.push(annotation(word, entry, diagnosis.place()));
            for suspect in &diagnosis.suspects {
                if !places.contains(&&suspect.source) {
                    places.push(&suspect.source);
                    further.push(annotation(word, entry, Some(&suspect.source)));
                }
            }
        }
        if firsts.len() > ANNOTATIONS_MAX {
            let all = firsts.len();
            commands
                .push(format!("::notice::Only {ANNOTATIONS_MAX} of {all} {word}s are annotated. See the job summary."));
        }
        commands.extend(firsts.into_iter().chain(further).take(ANNOTATIONS_MAX));
    }
    commands
}

/// Returns the command that annotates an entry of this level. Entries without one appear only in the job's summary.
const fn command_of(level: Level) -> Option<&'static str> {
    match level {
        Level::Violation | Level::Error => Some("error"),
        Level::Undecided | Level::Warning | Level::Gap => Some("warning"),
        Level::Settled | Level::NotTested => None,
    }
}

fn annotation(command: &str, entry: &Entry, place: Option<&Source>) -> String {
    let position = place
        .and_then(|place| Some(format!("file={},line={},", as_param(&repository::path_of(&place.path)?), place.line)));
    let title = as_param(&clipped(&title(entry), TITLE_CHARS_MAX));
    let message = as_message(&clipped(&message(entry), MESSAGE_CHARS_MAX));
    format!("::{command} {}title={title}::{message}", position.unwrap_or_default())
}

fn message(entry: &Entry) -> String {
    let diagnosis = entry.group_diagnosis();
    let mut lines = vec![statement(entry)];
    for Comparison { subject, expected, actual, condition, .. } in &diagnosis.comparisons {
        lines.push(format!("{subject}: actual {actual}, expected {expected} {condition}"));
    }
    lines.extend(diagnosis.suspects.iter().map(|suspect| format!("Look at {suspect}.")));
    lines.extend(diagnosis.pattern.into_iter().chain(notes(entry)));
    lines.join("\n")
}

fn as_message(text: &str) -> String {
    percent_encode(text, &['%', '\r', '\n'])
}

fn as_param(text: &str) -> String {
    percent_encode(text, &['%', '\r', '\n', ':', ','])
}

fn percent_encode(text: &str, special: &[char]) -> String {
    let encode = |it: char| if special.contains(&it) { format!("%{:02X}", u32::from(it)) } else { it.to_string() };
    escape_commands(text.to_owned()).chars().map(encode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_users_ends_neither_a_property_nor_a_command() {
        let mut entry = Entry::saying(Level::Error, "5%0A, a::b");
        (entry.diagnosis.title, entry.diagnosis.pattern) = (Some("5%0A, a::b\r\nc".to_owned()), Some("\rc".to_owned()));
        assert_eq!(annotations(&[entry]), ["::error title=5%250A%2C a%3A%3Ab%0D%0Ac::5%250A, a::b%0A%0Dc"]);
    }

    #[test]
    fn what_github_would_drop_is_counted() {
        let commands =
            annotations(&(0..12).map(|_| Entry::saying(Level::Error, &"é".repeat(5_000))).collect::<Vec<_>>());
        assert!(commands.len() == 11 && commands[0].starts_with("::notice::Only 10 of 12 errors"));
        assert_eq!(commands[1].rsplit_once("::").unwrap().1.chars().count(), MESSAGE_CHARS_MAX);
    }
}
