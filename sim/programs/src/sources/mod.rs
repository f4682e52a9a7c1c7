//! Finds the source line of the application at which each action of a run was made. Naming no line is better than a wrong one.
//!
//! * An action with a stack gets one of its frames, or no line at all.
//! * Node's stacks come from a hook, which changes the run. So they are taken from a second run.
//! * A statement without a stack is searched for by its text.
//! * The middle of a very long loop gets no lines, which bounds memory and traces.
//!
//! | module | content |
//! |---|---|
//! | `own_files` | which files of the checkout are the application's |
//! | `checkout`, `go` | which of them a frame refers to, if the program still runs that version |
//! | `choice` | which frame of a stack is named |
//! | `search` | the only text in the sources that matches a statement |
//! | `node`, `second_run` | the hook, and which actions of two runs are the same |
//! | `invocations` | the lines that services on a bus report |
//! | `code` | functions, quoted texts and secrets in a source file |

mod checkout;
mod choice;
mod code;
mod go;
pub(crate) mod invocations;
pub(crate) mod node;
mod own_files;
mod search;
pub(crate) mod second_run;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::finding::Source;
use dacapo_picture::detail::{Action, Kind};

pub(crate) use self::checkout::{Checkout, OwnFunction};
use self::{choice::Choice, search::Statements};

/// If one request runs a line very often, only this many of its first and of its last actions name that line.
const LOOP_END_ACTIONS: usize = 1_000;

/// A line in one of the application's own files.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct OwnLine {
    /// The path from the top of the checkout.
    file: String,
    number: u32,
    function: String,
}

/// Sets the source line of each action, where that is certain.
pub(crate) fn add_to(actions: &mut [Action], checkout: &mut Checkout<'_>, secrets: &BTreeSet<String>) {
    let mut choices = choice::from_stacks(actions, checkout);
    let mut statements = None;
    for action in actions.iter().filter(|action| action.meaning.stack.is_empty() && search::is_searchable(action)) {
        let statements = statements.get_or_insert_with(|| Statements::of(&mut checkout.files));
        if let Some(line) = statements.only_match(&action.meaning.content) {
            choices.insert(action.id, Choice { line, caller: None });
        }
    }
    for id in amid_long_loops(actions, &choices) {
        choices.remove(&id);
    }
    let mut shown = BTreeMap::<OwnLine, Source>::new();
    let mut show = |line| Box::new(shown.entry(line).or_insert_with_key(|line| checkout.show(line, secrets)).clone());
    for action in actions {
        if let Some(Choice { line, caller }) = choices.remove(&action.id) {
            action.source.insert(show(line)).caller = caller.map(&mut show);
        }
    }
}

/// Returns the ids of the actions in the middle of long loops. All that a host does outside requests counts as one request.
fn amid_long_loops(actions: &[Action], choices: &BTreeMap<u64, Choice>) -> Vec<u64> {
    let mut loops = BTreeMap::<_, Vec<u64>>::new();
    for action in actions {
        if let Some(Choice { line, caller }) = choices.get(&action.id) {
            loops.entry((&action.host, action.request, line, caller)).or_default().push(action.id);
        }
    }
    let middles =
        loops.values().filter_map(|ids| ids.get(LOOP_END_ACTIONS..ids.len().saturating_sub(LOOP_END_ACTIONS)));
    middles.flatten().copied().collect()
}

/// Whether an action is a statement, a command, a call or the use of a file, and not mere housekeeping.
fn is_work(action: &Action) -> bool {
    (matches!(action.kind, Kind::Call | Kind::Message) || action.is_on_file()) && !action.is_routine()
}

/// The method and the path of each request, by the step at which it began.
fn request_lines(actions: &[Action]) -> BTreeMap<u64, (&str, &str)> {
    let mut lines = BTreeMap::new();
    for action in actions.iter().filter(|action| action.is_http()) {
        if let Some(request) = action.request {
            let method = action.meaning.content.split(' ').next().unwrap_or_default();
            lines.entry(request).or_insert((method, action.object.as_str()));
        }
    }
    lines
}

/// The words of a text that cannot be numbers, ids or times.
fn plain_words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !letter.is_alphanumeric() && !matches!(letter, '_' | '-'));
    words.filter(|word| !word.is_empty() && !word.contains(char::is_numeric))
}
