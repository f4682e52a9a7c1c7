//! Finds the tables that SQL statements read and write.
//!
//! A table is a name after `FROM`, `JOIN`, `USING` or `TABLE`, after a comma in such a list, or after a verb that writes. Common
//! table expressions, functions and catalogue tables do not count. The server is asked what views, triggers and functions use.

use super::{Outline, tokens::Token};
use crate::{
    observe::event::{Event, IfEmpty},
    script::Resource,
};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    Read,
    Write,
}

/// What is known within one pair of parentheses.
#[derive(Clone, Copy, Default)]
struct Scope {
    /// How the tables after `FROM` are used. `None` among the arguments of a function, as in `EXTRACT(year FROM day)`.
    from: Option<Use>,
    /// How the tables in the current list are used.
    list: Option<Use>,
    expects_table: bool,
}

/// Sets the event's tables, and its verb if that follows a `WITH`. Returns the positions of the clauses.
pub(super) fn walk(tokens: &[&Token<'_>], event: &mut Event) -> Outline {
    let (mut scope, mut outer, mut expressions) = (Scope::default(), Vec::new(), Vec::new());
    let mut outline = Outline::default();
    for (at, token) in tokens.iter().enumerate() {
        let (previous, rest) = (tokens[..at].last().map_or("", |it| it.word()), &tokens[at + 1..]);
        if matches!(previous, "with" | "recursive" | ",") && token.name.is_some() && defines_expression(rest) {
            expressions.extend(token.name.clone().map(Resource::Table));
        }
        outline.record(token.word(), at);
        match token.word() {
            "(" => {
                outer.push(Scope { expects_table: false, ..scope });
                scope = if scope.expects_table { scope } else { Scope::default() };
            }
            ")" => scope = outer.pop().unwrap_or_default(),
            "," => scope.expects_table = scope.list.is_some(),
            _ if previous == "." => {
                // This continues the first table's name, as in `schema.table`, if the last part of that is two tokens back.
                let is_continued = outline.first_table.last().is_some_and(|last| last + 2 == at);
                if is_continued {
                    outline.first_table.push(at);
                }
            }
            "select" | "with" | "values" => scope = Scope { from: Some(Use::Read), ..Scope::default() },
            "only" | "lateral" | "ignore" | "low_priority" | "high_priority" | "delayed" | "into" | "table"
                if scope.expects_table => {}
            verb @ ("insert" | "replace" | "update" | "delete" | "merge" | "truncate")
                if at == 0 || (tokens[0].word() == "with" && begins_statement(previous, rest)) =>
            {
                event.verb = verb.to_uppercase();
                // The count of rows in the reply says nothing about a nested write, or about a `TRUNCATE`.
                if !outer.is_empty() || verb == "truncate" {
                    event.if_empty = IfEmpty::Unknown;
                }
                scope.from = Some(if verb == "delete" { Use::Write } else { Use::Read });
                scope.begin_list((verb != "delete").then_some(Use::Write));
            }
            "copy" if at == 0 => {
                let is_export = rest.iter().any(|token| token.word() == "to");
                scope.begin_list(Some(if is_export { Use::Read } else { Use::Write }));
            }
            "from" if previous != "distinct" => scope.begin_list(scope.from),
            "join" | "straight_join" => scope.begin_list(scope.list),
            "table" => scope.begin_list(Some(Use::Read)),
            "using" if word(rest, 0) != "(" => scope.begin_list(scope.list.and(Some(Use::Read))),
            _ if scope.expects_table => {
                scope.expects_table = false;
                let is_written = scope.list == Some(Use::Write);
                let tables = if is_written { &mut event.writes } else { &mut event.reads };
                let table = table_at(&tokens[at..], is_written);
                outline.first_table.extend((table.is_some() && outline.first_table.is_empty()).then_some(at));
                tables.extend(table.filter(|table| !tables.contains(table)));
            }
            "where" | "set" | "group" | "order" | "having" | "limit" | "returning" | "window" | "for" | "update" => {
                scope.list = None;
            }
            _ => {}
        }
    }
    event.reads.retain(|table| !expressions.contains(table));
    outline
}

/// The names that may be those of functions, or of tables that only seem to belong to the catalogue.
pub(super) fn unexplained_names(tokens: &[&Token<'_>]) -> Vec<String> {
    let mut names = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        let Some(name) = &token.name else { continue };
        if (word(tokens, at + 1) == "(" || name.starts_with("pg_")) && !names.contains(name) {
            names.push(name.clone());
        }
    }
    names
}

/// Returns the keyword or sign at an index.
pub(super) fn word<'a>(tokens: &[&'a Token<'_>], at: usize) -> &'a str {
    tokens.get(at).map_or("", |token| token.word())
}

/// Whether a verb between these tokens is neither a function nor a part of `FOR UPDATE` or `DO UPDATE`.
fn begins_statement(previous: &str, rest: &[&Token<'_>]) -> bool {
    matches!(previous, "(" | ")") && rest.first().is_some_and(|next| next.name.is_some())
}

/// Whether these tokens follow the name of a common table expression: perhaps its columns, and then `AS (`.
fn defines_expression(mut rest: &[&Token<'_>]) -> bool {
    if word(rest, 0) == "(" {
        rest = rest.splitn(2, |token| token.word() == ")").nth(1).unwrap_or_default();
    }
    word(rest, 0) == "as" && matches!(word(rest, 1), "(" | "materialized" | "not")
}

/// The table whose name begins here, without its schema.
fn table_at(mut tokens: &[&Token<'_>], may_have_columns: bool) -> Option<Resource> {
    let first = tokens.first()?.name.as_deref()?;
    while word(tokens, 1) == "." {
        tokens = &tokens[2..];
    }
    let is_function = !may_have_columns && word(tokens, 1) == "(";
    let is_of_catalogue = matches!(first, "pg_catalog" | "information_schema" | "performance_schema" | "dual")
        || (!may_have_columns && first.starts_with("pg_"));
    tokens.first()?.name.clone().filter(|_| !is_function && !is_of_catalogue).map(Resource::Table)
}

impl Scope {
    const fn begin_list(&mut self, list: Option<Use>) {
        (self.list, self.expects_table) = (list, list.is_some());
    }
}

impl Outline {
    fn record(&mut self, word: &str, at: usize) {
        let first = match word {
            "set" => &mut self.set,
            "values" => &mut self.values,
            "where" => &mut self.condition,
            "returning" => &mut self.returning,
            "update" => &mut self.update,
            _ => return,
        };
        first.get_or_insert(at);
    }
}
