//! Explains the cause of a violation among programs, from the detail of its run. Here a *step* is one action of a program,
//! such as a statement, a call or a write to a file. The *deciding* steps are those that brought the violation about.
//!
//! | module | content |
//! |---|---|
//! | `focus` | which requests are shown, and why |
//! | `trail` | the wrong item, and which other requests have used it |
//! | `patterns` | the deciding steps, and the name of their pattern |
//! | `roles` | the steps to look at if there is no pattern |
//! | `exception` | what a host has printed about a 5xx |
//! | `choice` | which steps get a line |
//! | `steps`, `abridge` | writing and shortening those lines |
//! | `stall` | what each host of a stuck run did last |
//! | `undone` | what a request that a crash has interrupted would have gone on to do |

mod abridge;
mod choice;
mod exception;
mod focus;
mod patterns;
mod roles;
mod stall;
mod steps;
#[cfg(test)]
mod tests;
mod trail;
mod undone;

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::finding::Line;
use dacapo_picture::detail::{Action, Kind, Request, meaning::Operation};

use self::abridge::{abridged, without_folders, without_times};
pub(crate) use self::undone::add_undone;
use super::Past;
use crate::plans::plan::Trial;

/// The lengths at which a statement or a call on a file is cut, and at which a reply is.
const TEXT_CHARS_MAX: usize = 120;
const REPLY_CHARS_MAX: usize = 60;
/// The length at which an error is cut. A longer one loses its middle, since its cause is often at its end.
pub(super) const ERROR_CHARS_MAX: usize = 300;

/// The part of a story that explains the cause.
#[derive(Default)]
pub(super) struct Cause<'a> {
    /// The requests that it is about, in the order of their letters.
    pub(super) requests: Vec<Request<'a>>,
    pub(super) lines: Vec<Line>,
    /// The actions behind the lines.
    pub(super) shown: BTreeSet<u64>,
    /// The deciding ones among those actions.
    pub(super) deciding: BTreeSet<u64>,
}

/// The detail of a run, indexed for queries.
struct Facts<'a, 'p> {
    past: &'p Past<'a>,
    requests: BTreeMap<u64, Request<'a>>,
    replies: BTreeMap<u64, &'a Action>,
    is_trial: bool,
    /// Whether it is a trial in which work overlaps, and no fault is injected.
    is_race: bool,
    /// The tables that hold state rather than bookkeeping; empty if that is not known.
    state_tables: BTreeSet<String>,
}

impl<'a> Cause<'a> {
    /// `named` are trace steps of the requests that the violation rests on. In a trial they are the requests under test.
    pub(super) fn of(past: &Past<'a>, named: &[u64], trial: Option<&Trial>) -> Self {
        if past.detail.actions.is_empty() || past.is_about_events() {
            return Self::default();
        }
        let facts = Facts {
            past,
            requests: past.detail.requests(past.records),
            replies: past.detail.replies(),
            is_trial: trial.is_some(),
            is_race: trial.is_some_and(|trial| trial.kind().is_race()),
            state_tables: trial.map_or_default(|trial| trial.state_tables.clone()),
        };
        if past.is_stall() {
            return stall::describe(&facts);
        }
        let mut cause = steps::describe(&facts, focus::choose(&facts, named), named);
        if !facts.is_trial {
            steps::add_last_of_host(&facts, &mut cause);
        }
        cause
    }

    /// The label, such as ` [A]`, for the line of the request that began at this step.
    pub(super) fn label(&self, step: u64) -> String {
        let nth = self.requests.iter().position(|request| request.step == step);
        nth.map_or_default(|nth| format!(" [{}]", Request::letter(nth)))
    }
}

impl<'a> Facts<'a, '_> {
    fn reply(&self, call: &Action) -> Option<&'a Action> {
        self.replies.get(&call.id).copied()
    }

    /// The response that a host sent to its own caller before it had the reply to this call, if it did so.
    fn answer_before_reply(&self, call: &Action) -> Option<&'a Action> {
        let answer = *self.replies.get(&call.cause?)?;
        let is_early = self.reply(call).is_none_or(|it| it.read_at.is_none_or(|at| at > answer.at));
        (call.kind == Kind::Call && answer.host == call.host && answer.id > call.id && is_early).then_some(answer)
    }

    /// Describes an action with its reply, such as `GET a → 7` or `syncs /data/log`.
    /// The `deciding` columns and values are the last to be left out.
    fn exchange(&self, action: &Action, deciding: &BTreeSet<&str>) -> String {
        let brief = |it: &Action, chars_max| {
            if it.is_error {
                return it.brief(ERROR_CHARS_MAX);
            }
            abridged(&without_folders(&it.plain(chars_max), &it.object, chars_max), deciding, chars_max)
        };
        let text = brief(action, TEXT_CHARS_MAX);
        let result = |reply| named_row(action, reply, &text, deciding).unwrap_or_else(|| brief(reply, REPLY_CHARS_MAX));
        match self.reply(action) {
            Some(reply) if reply.read_at.is_none() => {
                format!("{text} → {} (the caller never read this reply)", result(reply))
            }
            Some(reply) if reply.text.eq_ignore_ascii_case(&text) => text,
            Some(reply) => format!("{text} → {}", result(reply)),
            None if action.kind == Kind::Call => format!("{text} → no reply"),
            None if action.kind == Kind::Log => format!("prints: {text}"),
            None => text,
        }
    }
}

/// Formats a reply's only row with the names of its columns, unless the statement shows those. Deciding columns come first.
fn named_row(call: &Action, reply: &Action, statement: &str, deciding: &BTreeSet<&str>) -> Option<String> {
    let mut cells: Vec<_> = call.meaning.row.iter().collect();
    let is_clear = !statement.contains(['*', '…']) && reply.text.chars().count() <= REPLY_CHARS_MAX;
    if cells.len() < 2 || is_clear || reply.is_error || call.meaning.row_count > 1 {
        return None;
    }
    // Cells with a time go last. Among the others, the deciding ones go first.
    cells.sort_by_key(|(column, value)| (without_times(value) != *value, !deciding.contains(column.as_str())));
    let cells: Vec<String> = cells.iter().map(|(column, value)| format!("{column} {}", without_times(value))).collect();
    Some(format!("({})", abridged(&cells.join(", "), deciding, REPLY_CHARS_MAX)))
}

/// What all actions of one kind have in common: the verb, and the object without its numbers.
fn shape(action: &Action) -> ((&str, Option<Operation>), String) {
    let words = action.object.split(|it: char| !it.is_alphanumeric()).filter(|it| !it.contains(char::is_numeric));
    if action.is_on_file() {
        return (("", Some(action.meaning.operation)), words.collect());
    }
    let verb = action.meaning.content.split(|it: char| !it.is_alphabetic()).next().unwrap_or_default();
    ((verb, None), words.collect())
}
