//! Finds the tables that statements of SQL read and write.
//!
//! A table is a name after `FROM`, `JOIN`, `USING` or `TABLE`, after a comma in such a list, or after a verb that writes. Common
//! table expressions, functions and the catalogue are none. What views, triggers and functions use cannot be seen.

use dacapo_core::digest::digest_of;

use super::{
    command::{Action, Command},
    sql,
};

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Token {
    /// Both are in small letters.
    Word(String),
    Quoted(String),
    Sign(char),
    Value,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    Read,
    Write,
}

/// What is known within one pair of parentheses.
#[derive(Clone, Copy, Default)]
struct Scope {
    /// What `FROM` means. It is none among the arguments of a function, as in `EXTRACT(year FROM day)`.
    from: Option<Use>,
    /// The use of the tables in the list that goes on.
    list: Option<Use>,
    expects_table: bool,
}

/// The statements of a text.
pub(super) fn commands(text: &str, is_mysql: bool) -> Vec<Command> {
    tokens(text, is_mysql).split(|token| *token == Token::Sign(';')).filter(|it| !it.is_empty()).map(command).collect()
}

fn tokens(text: &str, is_mysql: bool) -> Vec<Token> {
    let (mut all, mut dollar_quote) = (Vec::new(), None);
    for token in sql::tokens(text, is_mysql) {
        if dollar_quote.is_some() {
            dollar_quote.take_if(|quote: &mut &str| token.contains(*quote));
            continue;
        }
        let Some(first) = token.chars().next().filter(|first| !first.is_whitespace()) else { continue };
        all.push(match first {
            '$' => {
                let quote = token[1..].find('$').map(|end| &token[..end + 2]);
                dollar_quote = quote.filter(|quote| !token[quote.len()..].contains(quote));
                Token::Value
            }
            '\'' | '?' | '0'..='9' => Token::Value,
            '"' if is_mysql => Token::Value,
            '"' | '`' => Token::Quoted(token.trim_matches(first).to_lowercase()),
            _ if first.is_alphabetic() || first == '_' => Token::Word(token.to_lowercase()),
            _ => Token::Sign(first),
        });
    }
    all
}

fn command(tokens: &[Token]) -> Command {
    let names: Vec<&str> = tokens.iter().filter_map(Token::name).collect();
    let (verb, last) = (names.first().copied().unwrap_or_default(), names.last().copied().unwrap_or_default());
    let mut command = Command { verb: verb.to_uppercase(), shape: digest_of(0, &names), ..Command::default() };
    command.action = match verb {
        "begin" | "start" => Action::Begin,
        "commit" | "end" => Action::Commit,
        "rollback" if names.contains(&"to") => Action::RollbackTo(last.to_owned()),
        "rollback" | "abort" => Action::Rollback,
        "savepoint" => Action::Savepoint(last.to_owned()),
        "call" | "do" | "execute" | "create" | "alter" | "drop" | "refresh" | "load" => Action::Unknown,
        "truncate" => Action::Uncounted,
        _ => Action::Counted,
    };
    match verb {
        "select" | "with" | "table" | "values" | "declare" | "insert" | "replace" | "update" | "delete" | "merge"
        | "truncate" | "copy" => find_tables(tokens, &mut command),
        // The names of savepoints and cursors are drawn or counted.
        _ if command.action != Action::Unknown => command.shape = 0,
        _ => {}
    }
    if command.verb == "WITH" {
        "SELECT".clone_into(&mut command.verb);
    }
    command
}

fn find_tables(tokens: &[Token], command: &mut Command) {
    let (mut scope, mut outer, mut expressions) = (Scope::default(), Vec::new(), Vec::new());
    for (at, token) in tokens.iter().enumerate() {
        let (previous, rest) = (tokens[..at].last(), &tokens[at + 1..]);
        if matches!(previous.map_or("", Token::word), "with" | "recursive") || previous == Some(&Token::Sign(',')) {
            expressions.extend(token.name().filter(|_| defines_expression(rest)));
        }
        match (token, token.word()) {
            (Token::Sign('('), _) => {
                outer.push(Scope { expects_table: false, ..scope });
                scope = if scope.expects_table { scope } else { Scope::default() };
            }
            (Token::Sign(')'), _) => scope = outer.pop().unwrap_or_default(),
            (Token::Sign(','), _) => scope.expects_table = scope.list.is_some(),
            _ if previous == Some(&Token::Sign('.')) => {}
            (_, "select" | "with" | "values") => scope = Scope { from: Some(Use::Read), ..Scope::default() },
            (_, "only" | "lateral" | "ignore" | "low_priority" | "high_priority" | "delayed" | "into" | "table")
                if scope.expects_table => {}
            (_, verb @ ("insert" | "replace" | "update" | "delete" | "merge" | "truncate"))
                if at == 0 || (tokens[0].word() == "with" && begins_statement(previous, rest)) =>
            {
                command.verb = verb.to_uppercase();
                if !outer.is_empty() {
                    command.action = Action::Uncounted;
                }
                scope.from = Some(if verb == "delete" { Use::Write } else { Use::Read });
                scope.begin_list((verb != "delete").then_some(Use::Write));
            }
            (_, "copy") if at == 0 => {
                let is_export = rest.iter().any(|token| token.word() == "to");
                scope.begin_list(Some(if is_export { Use::Read } else { Use::Write }));
            }
            (_, "from") if previous.map(Token::word) != Some("distinct") => scope.begin_list(scope.from),
            (_, "join" | "straight_join") => scope.begin_list(scope.list),
            (_, "table") => scope.begin_list(Some(Use::Read)),
            (_, "using") if rest.first() != Some(&Token::Sign('(')) => {
                scope.begin_list(scope.list.and(Some(Use::Read)));
            }
            _ if scope.expects_table => {
                scope.expects_table = false;
                let is_written = scope.list == Some(Use::Write);
                let tables = if is_written { &mut command.writes } else { &mut command.reads };
                let table = table_at(&tokens[at..], is_written).filter(|table| !tables.contains(table));
                tables.extend(table);
            }
            (
                _,
                "where" | "set" | "group" | "order" | "having" | "limit" | "returning" | "window" | "for" | "update",
            ) => {
                scope.list = None;
            }
            _ => {}
        }
    }
    command.reads.retain(|table| !expressions.contains(&table.as_str()));
}

/// Whether a verb between these tokens is neither a function nor a part of `FOR UPDATE` or `DO UPDATE`.
fn begins_statement(previous: Option<&Token>, rest: &[Token]) -> bool {
    matches!(previous, Some(Token::Sign('(' | ')'))) && rest.first().and_then(Token::name).is_some()
}

/// Whether these tokens follow the name of a common table expression: perhaps its columns, and then `AS (`.
fn defines_expression(mut rest: &[Token]) -> bool {
    if rest.first() == Some(&Token::Sign('(')) {
        rest = rest.splitn(2, |token| *token == Token::Sign(')')).nth(1).unwrap_or_default();
    }
    let [first, second, ..] = rest else { return false };
    first.word() == "as" && (*second == Token::Sign('(') || matches!(second.word(), "materialized" | "not"))
}

/// The table whose name begins here, without its schema.
fn table_at(mut tokens: &[Token], may_have_columns: bool) -> Option<String> {
    let first = tokens.first()?.name()?;
    while let [_, Token::Sign('.'), rest @ ..] = tokens {
        tokens = rest;
    }
    let is_function = !may_have_columns && tokens.get(1) == Some(&Token::Sign('('));
    let is_of_catalogue = matches!(first, "pg_catalog" | "information_schema" | "performance_schema" | "dual")
        || (!may_have_columns && first.starts_with("pg_"));
    tokens.first()?.name().filter(|_| !is_function && !is_of_catalogue).map(str::to_owned)
}

impl Scope {
    const fn begin_list(&mut self, list: Option<Use>) {
        (self.list, self.expects_table) = (list, list.is_some());
    }
}

impl Token {
    fn name(&self) -> Option<&str> {
        if let Self::Word(name) | Self::Quoted(name) = self { Some(name) } else { None }
    }

    /// Its text if it may be a keyword.
    fn word(&self) -> &str {
        if let Self::Word(word) = self { word } else { "" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(text: &str) -> String {
        let one = |it: &Command| format!("{} {}>{}", it.verb, it.reads.join(","), it.writes.join(","));
        commands(text, text.contains('`')).iter().map(one).collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn all_tables_of_a_statement_are_found_and_nothing_else() {
        for (text, expected) in [
            (r#"SELECT a.x, y FROM "s"."A" a LEFT JOIN b USING (i, j), c ORDER BY x, y"#, "SELECT a,b,c>"),
            ("select (select 1 from a), x from (select x, y from b) q, (c join d on c.set = 1)", "SELECT a,b,c,d>"),
            ("select extract(year from day), x is distinct from y from a, unnest(z) for update of a, q", "SELECT a>"),
            ("select 'from x', $q$ ; from y $q$ from pg_catalog.pg_type union table a;", "SELECT a>"),
            ("insert into a (x, y) select x, y from b on conflict (x) do update set x = 1, y = 2", "INSERT b>a"),
            ("insert ignore `a` values (1), (2) on duplicate key update x = replace(x, 1, 2), y = 2", "INSERT >a"),
            ("update only a set x = 1, y = 2 from b where i in (select i from a) returning x, y", "UPDATE b,a>a"),
            ("update `a` join b on a.i = b.i set b.x = 1", "UPDATE >a,b"),
            ("delete from a using b, c where 1", "DELETE b,c>a"),
            ("with q (x) as (select 1 from a), r as (delete from b returning *) select * from q, r", "DELETE a>b"),
            ("with recursive q as materialized (select 1 from a for update) update b set x = 1 from q", "UPDATE a>b"),
            ("merge into a using b on x when matched then update set x = 1, y = 2", "MERGE b>a"),
            ("begin; truncate table a, b; copy c (x) from stdin; end", "BEGIN >; TRUNCATE >a,b; COPY >c; END >"),
        ] {
            assert_eq!(told(text), expected, "{text}");
            (0..text.len()).for_each(|length| drop(told(&text[..length])));
        }
    }

    #[test]
    fn values_are_no_part_of_a_shape() {
        let shape = |condition: &str| commands(&format!("select 1 from a where {condition}"), false)[0].shape;
        assert_eq!(shape("x in (1, 'a')"), shape("x in ($1)"));
        assert_ne!(shape("x = 1"), shape("y = 1"));
    }
}
