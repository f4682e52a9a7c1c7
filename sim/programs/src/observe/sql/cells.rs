//! Extracts the values from the clauses of a statement. What is not understood is left out, so that no story depends on it.

use dacapo_picture::detail::meaning::Cell;

use super::{Outline, tables::word, tokens::Token};
use crate::observe::event::{Event, IfEmpty, Operation, Values};

/// At most this many cells of each kind are taken from one statement.
const CELLS_MAX: usize = 64;

type Tokens<'a> = &'a [&'a Token<'a>];

/// Sets the event's values. `if_empty` is `Unchanged` unless the statement writes inside a `WITH`, or truncates.
pub(super) fn add(tokens: Tokens<'_>, outline: &Outline, event: &mut Event) {
    let (head, tail) = tokens.split_at(outline.condition.unwrap_or(tokens.len()));
    let values = event.values.insert(Values { conditions: conditions(tail), ..Values::default() });
    if let (Operation::Insert, Some(at)) = (event.operation, outline.values) {
        values.written = inserted(&tokens[..at], head.get(at + 2..).unwrap_or_default());
    } else if let ("UPDATE", IfEmpty::Unchanged, Some(at)) = (event.verb.as_str(), event.if_empty, outline.set) {
        let end = outline.returning.map_or(head.len(), |end| end.min(head.len()));
        for assignment in items(head.get(at + 1..end).unwrap_or_default()) {
            let Some(sign @ 1..) = assignment.iter().position(|token| token.word() == "=") else { continue };
            let column = assignment[sign - 1].name.clone().unwrap_or_default();
            if let Some(value) = literal(&assignment[sign + 1..]) {
                event.operation = Operation::Overwrite;
                values.written.push((column.clone(), value));
            }
            values.replaced.push((column, String::new()));
        }
    }
}

/// Returns the values after `=` and `IN`, each with the last column before it. With an `OR`, none identifies the rows.
fn conditions(mut tokens: Tokens<'_>) -> Vec<Cell> {
    // `is_equal` says whether the next value is one that `column` must equal. A `-` after a value ends that.
    let (mut cells, mut column, mut previous, mut is_equal) = (Vec::new(), "", "", false);
    while let [token, rest @ ..] = tokens {
        if let Some((value, after)) = value_at(tokens) {
            cells.extend((is_equal && cells.len() < CELLS_MAX).then(|| (column.to_owned(), value)));
            (tokens, previous, is_equal) = (after, "", is_equal && word(after, 0) != "-");
            continue;
        }
        match token.word() {
            "or" | "select" => return Vec::new(),
            "=" | "in" => is_equal = !matches!(previous, "<" | ">" | "!" | "not"),
            // These are casts and functions.
            other if previous == ":" || (word(rest, 0) == "(" && other != "and") => {}
            "(" | ")" | "," | ":" => {}
            _ => (column, is_equal) = (token.name.as_deref().unwrap_or(column), false),
        }
        (tokens, previous) = (rest, token.word());
    }
    cells
}

/// Returns the cells of the first row of an `INSERT`.
fn inserted(head: Tokens<'_>, row: Tokens<'_>) -> Vec<Cell> {
    let columns = items(head.splitn(2, |token| token.word() == "(").nth(1).unwrap_or_default());
    let mut cells = Vec::new();
    for (index, value) in items(row).into_iter().enumerate() {
        let column = columns.get(index).and_then(|tokens| tokens.last()?.name.clone());
        cells.extend(literal(value).map(|value| (column.unwrap_or_default(), value)));
    }
    cells
}

/// Splits tokens at top-level commas, up to the `)` that closes an enclosing parenthesis.
fn items(tokens: Tokens<'_>) -> Vec<Tokens<'_>> {
    let (mut all, mut start, mut depth) = (Vec::new(), 0, 0);
    for (at, word) in tokens.iter().map(|token| token.word()).chain([")"]).enumerate() {
        match word {
            "," | ")" if depth == 0 => {
                all.push(&tokens[start..at]);
                start = at + 1;
                if word == ")" || all.len() == CELLS_MAX {
                    break;
                }
            }
            "(" => depth += 1,
            ")" => depth -= 1,
            _ => {}
        }
    }
    all
}

/// Returns the value of an expression that is only a literal, perhaps with a cast.
fn literal(tokens: Tokens<'_>) -> Option<String> {
    let (value, rest) = value_at(tokens)?;
    let is_cast = word(rest, 0) == ":" && rest.iter().all(|token| token.word() == ":" || token.name.is_some());
    (rest.is_empty() || is_cast).then_some(value)
}

/// Returns the value at the start, and the remaining tokens. It may have a sign and a fraction, or the `E` of an escape string.
fn value_at(tokens: Tokens<'_>) -> Option<(String, Tokens<'_>)> {
    let sign = if word(tokens, 0) == "-" { "-" } else { "" };
    match &tokens[usize::from(matches!(word(tokens, 0), "-" | "e"))..] {
        [whole, dot, part, rest @ ..] if dot.word() == "." => {
            Some((format!("{sign}{}.{}", whole.value()?, part.value()?), rest))
        }
        [only, rest @ ..] => Some((format!("{sign}{}", only.value()?), rest)),
        [] => None,
    }
}
