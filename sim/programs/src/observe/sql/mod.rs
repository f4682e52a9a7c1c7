//! Parses an SQL statement into an event, in one way for all databases.
//!
//! `tokens` splits the text, and `tables` walks the tokens to find the verb, the tables and the positions of the clauses. That is
//! all that a trial needs. For a story, `cells` extracts the values from those clauses, and `masking` prints the tokens.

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

/// The rest of a longer query is not shown.
const SHOWN_TOKENS_MAX: usize = 4_000;

/// The positions of a statement's parts among its code tokens. For each keyword, the first occurrence counts.
#[derive(Default)]
struct Outline {
    /// The positions of the first table's name, and of its schema's.
    first_table: Vec<usize>,
    set: Option<usize>,
    values: Option<usize>,
    condition: Option<usize>,
    returning: Option<usize>,
    update: Option<usize>,
}

/// Returns an event per statement. `anything` stands for all data of the server. Values are read only if `secrets` is given.
pub(super) fn read(query: &mut Query, anything: &Resource, mut secrets: Option<&mut Vec<Vec<u8>>>) -> Vec<Event> {
    let (mut events, mut shown, mut room) = (Vec::new(), String::new(), SHOWN_TOKENS_MAX);
    for tokens in Token::all(query).split_inclusive(|token| token.is_code && token.text == ";") {
        let code: Vec<&Token<'_>> = tokens.iter().filter(|token| token.is_code && token.text != ";").collect();
        let (mut event, outline) = statement(&code, anything);
        if let Some(secrets) = &mut secrets {
            cells::add(&code, &outline, &mut event);
            shown += &masking::render(&tokens[..tokens.len().min(room)], &outline, secrets);
            room = room.saturating_sub(tokens.len());
        }
        events.extend((!code.is_empty()).then_some(event));
    }
    query.shown = shown;
    events
}

/// Returns how a report classifies a statement.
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
    // Only statements that use data get a shape, since the names of savepoints and cursors are random or counted.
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
                // An upsert is no plain insert, and neither is one inside a `WITH`, for which `if_empty` is `Unknown`.
                "INSERT" if outline.update.is_none() && event.if_empty == IfEmpty::Unchanged => Operation::Insert,
                _ if event.writes.is_empty() => Operation::Read,
                _ => Operation::Change,
            }
        }
        "call" | "do" | "execute" | "create" | "alter" | "drop" | "refresh" | "load" => {
            event.shape = digest_of(0, &names);
            (event.writes, event.if_empty) = (vec![anything.clone()], IfEmpty::Unknown);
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
