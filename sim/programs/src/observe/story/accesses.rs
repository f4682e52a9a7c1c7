//! Finds what a statement or a command means for the data: which rows it chooses, and which values it writes.
//!
//! These values are only compared, and never shown. What is not understood is left out, so that no story rests on it.

use dacapo_picture::detail::meaning::{Access, Cell, Meaning, Operation, Store, Transaction};

use crate::observe::protocols::{
    command::{Action, Command, Outcome},
    conversation::{Protocol, Said},
    sql,
};

/// Of the objects of one message, and of the cells of each kind in one statement.
const ACCESSES_MAX: usize = 16;
const CELLS_MAX: usize = 64;

/// What a message to a database asks for.
pub(super) fn of_call(said: &Said, protocol: Protocol) -> Vec<Access> {
    let (mut all, text) = (Vec::new(), &said.text);
    if protocol == Protocol::Sql {
        let tokens: Vec<&str> = sql::tokens(text, false).filter(|token| !token.trim().is_empty()).collect();
        let mut statements = tokens.split(|token| *token == ";").filter(|tokens| !tokens.is_empty());
        for command in &said.commands {
            all.extend(of_statement(command, statements.next().unwrap_or_default()));
        }
    } else if let [command] = &said.commands[..] {
        all = of_command(command, text);
    }
    all.truncate(ACCESSES_MAX);
    all
}

/// Adds to the meaning of a call what its reply says.
pub(super) fn add_reply(meaning: &mut Meaning, call: &str, reply: &Said) {
    let verb = call.split([' ', ';']).next().unwrap_or_default().to_ascii_uppercase();
    let has_failed = reply.is_error || reply.outcomes.contains(&Outcome::Failed);
    let is_nil = reply.outcomes.last() == Some(&Outcome::Nil);
    // A counter may reach 0, and a field of a hash may have been there.
    let is_uncounted = ["INCR", "DECR", "HSET", "ZADD"].iter().any(|it| verb.contains(it)) && !verb.ends_with("NX");
    meaning.is_empty = is_nil || (reply.outcomes.last() == Some(&Outcome::Empty) && !is_uncounted);
    meaning.transaction = if reply.is_in_transaction == Some(true) || reply.text == "QUEUED" {
        Transaction::Open
    } else if has_failed || matches!(&*verb, "ROLLBACK" | "DISCARD") || (verb == "EXEC" && is_nil) {
        Transaction::RolledBack
    } else {
        Transaction::Committed
    };
}

fn of_command(command: &Command, text: &str) -> Vec<Access> {
    let words: Vec<&str> = text.split(' ').collect();
    let operation = match command.verb.as_str() {
        "FLUSHDB" | "FLUSHALL" => return vec![Access::new(Store::Key, "", Operation::Delete)],
        "SET" if words.iter().skip(3).any(|word| word.eq_ignore_ascii_case("NX")) => Operation::Insert,
        "SETNX" => Operation::Insert,
        "SET" | "SETEX" | "PSETEX" | "MSET" | "HSET" | "HMSET" => Operation::Overwrite,
        "DEL" | "UNLINK" | "GETDEL" => Operation::Delete,
        _ => Operation::Change,
    };
    let reads = command.reads.iter().map(|key| Access::new(Store::Key, key, Operation::Read));
    let writes = command.writes.iter().map(|key| Access::new(Store::Key, key, operation));
    let mut all: Vec<Access> = reads.chain(writes).collect();
    if let ([access], ["HGET" | "HSET" | "HMSET" | "HINCRBY", _, field, ..]) = (&mut all[..], &words[..]) {
        access.conditions.push(("field".to_owned(), (*field).to_owned()));
    }
    all
}

fn of_statement(command: &Command, tokens: &[&str]) -> Vec<Access> {
    let (head, tail) = tokens.split_at(position(tokens, "where").unwrap_or(tokens.len()));
    let access = |table: &str, operation| {
        let mut access = Access::new(Store::Table, table, operation);
        access.conditions = conditions(tail);
        access
    };
    let mut all: Vec<Access> = command.reads.iter().map(|table| access(table, Operation::Read)).collect();
    for table in &command.writes {
        let mut write = access(table, Operation::Change);
        match command.verb.as_str() {
            "DELETE" | "TRUNCATE" => write.operation = Operation::Delete,
            _ if command.action != Action::Counted => {}
            "UPDATE" => add_assignments(&mut write, head),
            "INSERT" if position(tokens, "update").is_none() => {
                (write.operation, write.written) = (Operation::Insert, inserted(head));
            }
            _ => {}
        }
        all.push(write);
    }
    all
}

/// The values after `=` and `IN`, each with the last column before it. With an `OR`, none says which rows are meant.
fn conditions(tokens: &[&str]) -> Vec<Cell> {
    let (mut cells, mut column, mut is_equal) = (Vec::new(), String::new(), false);
    for (at, token) in tokens.iter().enumerate().skip(1) {
        let (word, previous) = (name(token), tokens[at - 1]);
        match word.as_str() {
            "or" | "select" => return Vec::new(),
            "=" | "in" => is_equal = !matches!(&*name(previous), "<" | ">" | "!" | "not"),
            _ if is_value(token) => cells.extend(is_equal.then(|| (column.clone(), unquoted(token)))),
            // These are casts and functions.
            _ if previous == ":" || (tokens.get(at + 1) == Some(&"(") && word != "and") => {}
            "(" | ")" | "," | ":" => {}
            _ => (column, is_equal) = (if word.starts_with(char::is_alphabetic) { word } else { column }, false),
        }
    }
    cells.truncate(CELLS_MAX);
    cells
}

fn add_assignments(write: &mut Access, head: &[&str]) {
    let Some(start) = position(head, "set") else { return };
    let end = position(head, "returning").filter(|end| *end > start).unwrap_or(head.len());
    for assignment in items(&head[start + 1..end]) {
        let Some(sign @ 1..) = position(assignment, "=") else { continue };
        let column = name(assignment[sign - 1]);
        if let Some(value) = literal(&assignment[sign + 1..]) {
            write.operation = Operation::Overwrite;
            write.written.push((column.clone(), value));
        }
        write.replaced.push((column, String::new()));
    }
}

/// The first row of an `INSERT`.
fn inserted(tokens: &[&str]) -> Vec<Cell> {
    let Some(at) = position(tokens, "values") else { return Vec::new() };
    let columns = position(&tokens[..at], "(").map(|open| items(&tokens[open + 1..])).unwrap_or_default();
    let mut cells = Vec::new();
    for (n, value) in items(tokens.get(at + 2..).unwrap_or_default()).into_iter().enumerate() {
        let column = columns.get(n).and_then(|tokens| tokens.last()).map(|token| name(token));
        cells.extend(literal(value).map(|value| (column.unwrap_or_default(), value)));
    }
    cells
}

/// What commas separate, up to a parenthesis that was opened before.
fn items<'t, 'a>(tokens: &'t [&'a str]) -> Vec<&'t [&'a str]> {
    let (mut all, mut start, mut depth) = (Vec::new(), 0, 0);
    for (at, token) in tokens.iter().chain([&")"]).enumerate() {
        match *token {
            "," | ")" if depth == 0 => {
                all.push(&tokens[start..at]);
                start = at + 1;
                if *token == ")" || all.len() == CELLS_MAX {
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

/// The value of an expression that is only a value, perhaps with a cast.
fn literal(mut tokens: &[&str]) -> Option<String> {
    if let Some(cast) = position(tokens, ":") {
        tokens[cast..].iter().all(|it| it.starts_with(|it: char| it == ':' || it.is_alphabetic())).then_some(())?;
        tokens = &tokens[..cast];
    }
    let is_plain = tokens.iter().all(|token| is_value(token) || matches!(*token, "-" | "."));
    (is_plain && !tokens.is_empty()).then(|| unquoted(&tokens.concat()))
}

fn is_value(token: &str) -> bool {
    token.starts_with(|first: char| first == '\'' || first.is_ascii_digit())
        || ["true", "false", "null"].iter().any(|word| token.eq_ignore_ascii_case(word))
}

fn position(tokens: &[&str], word: &str) -> Option<usize> {
    tokens.iter().position(|token| token.eq_ignore_ascii_case(word))
}

fn name(token: &str) -> String {
    token.trim_matches(['"', '`']).to_lowercase()
}

fn unquoted(value: &str) -> String {
    value.trim_matches('\'').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(text: &str) -> String {
        let cells = |all: &[Cell]| all.iter().map(|(column, value)| format!("{column}={value}")).collect::<Vec<_>>();
        let one = |it: &Access| {
            format!(
                "{:?} {} {}>{}",
                it.operation,
                it.object,
                cells(&it.conditions).join(","),
                cells(&it.written).join(",")
            )
        };
        of_call(&sql::statement(text, &[], false), Protocol::Sql).iter().map(one).collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn only_plain_conditions_and_values_are_taken_from_a_statement() {
        for (text, expected) in [
            (r#"SELECT 1 FROM "t" WHERE (UPPER("t"."a"::text) = UPPER('x') AND b >= 2) LIMIT 21"#, "Read t a=x>"),
            ("select 1 from t where a in (1, 2) and b not in (3)", "Read t a=1,a=2>"),
            ("delete from t where a = 1 or b = 2", "Delete t >"),
            ("begin; update t set a = -1.5, b = f(b, 1), c = 'x'::text where i = 7", "Overwrite t i=7>a=-1.5,c=x"),
            ("update t set a = a - 1, b = 1::int + b", "Change t >"),
            ("insert into t (a, b, c) values (1, now(), 'x'), (2, 3, 4)", "Insert t >a=1,c=x"),
            ("insert into t values (1) on conflict (a) do update set b = 2", "Change t >"),
        ] {
            assert_eq!(told(text), expected, "{text}");
            (0..text.len()).for_each(|length| drop(told(&text[..length])));
        }
    }
}
