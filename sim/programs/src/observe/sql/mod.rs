//! Reads a statement once, for all databases.
//!
//! `tokens` divides its text, and `tables` walks over those for the verb, the tables and the places of the clauses. That is all
//! that a trial needs. For a story, `cells` takes the values out of those clauses, and `masking` prints the tokens.

mod cells;
mod masking;
mod tables;
#[cfg(test)]
mod tests;
pub(super) mod tokens;

use dacapo_core::digest::digest_of;
use dacapo_picture::detail::Effect;

use self::tokens::Token;
use super::{
    event::{Event, IfEmpty, Operation},
    protocols::message::Query,
};
use crate::script::{Resource, databases::Clarity};

/// Of a longer query the rest is not shown.
const SHOWN_TOKENS_MAX: usize = 4_000;

/// Where the parts of a statement are among its tokens of code. Of each keyword, the first counts.
#[derive(Default)]
struct Outline {
    /// Its name, and that of its schema.
    first_table: Vec<usize>,
    set: Option<usize>,
    values: Option<usize>,
    condition: Option<usize>,
    returning: Option<usize>,
    update: Option<usize>,
}

/// The statements of a query. `anything` stands for all that its server has. Values are read only if `secrets` can take theirs.
pub(super) fn read(query: &mut Query, anything: &Resource, mut secrets: Option<&mut Vec<Vec<u8>>>) -> Vec<Event> {
    let (mut events, mut shown, mut room) = (Vec::new(), String::new(), SHOWN_TOKENS_MAX);
    for tokens in Token::all(query).split_inclusive(|token| token.is_code && token.text == ";") {
        let code: Vec<&Token<'_>> = tokens.iter().filter(|token| token.is_code && token.text != ";").collect();
        let (mut event, outline) = statement(&code, anything);
        if let Some(secrets) = &mut secrets {
            cells::add(&code, &outline, &mut event);
            shown += &masking::shown(&tokens[..tokens.len().min(room)], &outline, secrets);
            room = room.saturating_sub(tokens.len());
        }
        events.extend((!code.is_empty()).then_some(event));
    }
    query.shown = shown;
    events
}

/// How a report classes a statement.
pub(super) fn effect(statement: &Event) -> Effect {
    match (statement.operation, statement.verb.as_str()) {
        (_, "CREATE" | "ALTER" | "DROP") => Effect::Write,
        (Operation::Unknown, _) | (_, "COPY" | "DECLARE") => Effect::Unknown,
        (Operation::Upkeep, verb) if !matches!(verb, "RELEASE" | "LOCK") => Effect::Session,
        (Operation::Read, _) => Effect::Read,
        (Operation::Insert | Operation::Overwrite | Operation::Change | Operation::Delete, _) => Effect::Write,
        _ => Effect::Control,
    }
}

fn statement(code: &[&Token<'_>], anything: &Resource) -> (Event, Outline) {
    let names: Vec<&str> = code.iter().filter_map(|token| token.name.as_deref()).collect();
    let verb = names.first().map_or("", |first| if *first == "with" { "select" } else { first });
    let (mut event, mut outline) = (Event { verb: verb.to_uppercase(), ..Event::default() }, Outline::default());
    // Only what uses data gets a shape, since the names of savepoints and cursors are drawn or counted.
    event.operation = match verb {
        "begin" | "start" => Operation::Begin,
        "commit" | "end" => Operation::Commit,
        "rollback" if names.contains(&"to") => Operation::RollbackTo(digest_of(0, &names.last())),
        "rollback" | "abort" => Operation::Rollback,
        "savepoint" => Operation::Savepoint(digest_of(0, &names.last())),
        "set" | "show" | "use" | "discard" | "reset" | "deallocate" | "release" | "lock" => Operation::Upkeep,
        "fetch" => Operation::Read,
        "select" | "table" | "values" | "declare" | "insert" | "replace" | "update" | "delete" | "merge"
        | "truncate" | "copy" => {
            (event.shape, outline) = (digest_of(0, &names), tables::walk(code, &mut event));
            match event.verb.as_str() {
                "DELETE" | "TRUNCATE" => Operation::Delete,
                "INSERT" if outline.update.is_none() && event.if_empty == IfEmpty::Unchanged => Operation::Insert,
                _ if event.writes.is_empty() => Operation::Read,
                _ => Operation::Change,
            }
        }
        "call" | "do" | "execute" | "create" | "alter" | "drop" | "refresh" | "load" => {
            (event.shape, event.writes, event.if_empty) =
                (digest_of(0, &names), vec![anything.clone()], IfEmpty::Unknown);
            Operation::Unknown
        }
        _ => Operation::Unknown,
    };
    event.names = tables::unexplained_names(code);
    event.clarity = match (event.operation, verb) {
        (_, "listen" | "unlisten" | "notify" | "close" | "move" | "unlock") => Clarity::Parsed,
        (Operation::Unknown, _) => Clarity::Unknown,
        (Operation::Upkeep, _) if names.contains(&"from") => Clarity::UnknownRead,
        _ => Clarity::Parsed,
    };
    (event, outline)
}
