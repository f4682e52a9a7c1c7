//! Searches the sources for an SQL statement whose stack is not known.
//!
//! A quoted text matches if it is the whole statement, apart from case and spaces. A placeholder stands for one value.
//! Only a unique match counts. Some texts could have produced the statement, and so make another match ambiguous, but are never
//! named themselves: one that the code appends to, one with a placeholder for more than a value, and one in a test.

use std::{collections::BTreeMap, rc::Rc};

use dacapo_picture::detail::{Action, Kind, meaning::Store};

use super::{OwnLine, code, own_files::OwnFiles};
use crate::observe::sql_pieces;

const VERBS: [&str; 7] = ["select", "insert", "update", "delete", "with", "replace", "merge"];

/// If the sources are larger than this, none are searched, to bound time and memory.
const BYTES_MAX: usize = 64 << 20;

/// All quoted texts of the application that begin like a statement.
#[derive(Default)]
pub(super) struct Statements {
    all: Vec<SqlLiteral>,
    found: BTreeMap<String, Option<OwnLine>>,
}

struct SqlLiteral {
    parts: Vec<Part>,
    is_in_test: bool,
    file: String,
    text: Rc<str>,
    offset: usize,
}

#[derive(PartialEq)]
enum Part {
    Token(String),
    /// The database fills it in: `$1`, `?` or `:name`.
    Parameter,
    /// The program fills it in: `{name}` or `%s`.
    Gap,
    /// The program appends more.
    Rest,
}

/// Whether an action is a statement on a table. `BEGIN` and `COMMIT` are not searched for, since drivers send them too.
pub(super) fn is_searchable(action: &Action) -> bool {
    action.kind == Kind::Call
        && !action.is_routine()
        && action.meaning.accesses.iter().any(|it| it.store == Store::Table)
}

/// Whether a lower-case text begins like a statement, and continues with `from`, `into` or `set`.
pub(super) fn is_statement(text: &str) -> bool {
    let mut words = text.split_whitespace();
    words.next().is_some_and(|word| VERBS.contains(&word)) && words.any(|word| matches!(word, "from" | "into" | "set"))
}

impl Statements {
    pub(super) fn of(files: &mut OwnFiles) -> Self {
        let (mut statements, mut bytes) = (Self::default(), 0);
        for file in files.list().iter() {
            let text = files.text(file);
            bytes += text.len();
            if bytes > BYTES_MAX {
                return Self::default();
            }
            let is_compiled = text.lines().next_back().is_some_and(|line| line.starts_with("//# sourceMappingURL="));
            if !is_compiled {
                statements.add(file, &text);
            }
        }
        statements
    }

    pub(super) fn only_match(&mut self, statement: &str) -> Option<OwnLine> {
        let search = || {
            let sent = tokens(statement);
            let mut possible = self.all.iter().filter(|written| matches(&written.parts, &sent, true));
            let (Some(only), None) = (possible.next(), possible.next()) else { return None };
            if only.is_in_test || !matches(&only.parts, &sent, false) {
                return None;
            }
            let number = u32::try_from(only.text[..only.offset].matches('\n').count() + 1).ok()?;
            Some(OwnLine {
                file: only.file.clone(),
                number,
                function: code::name_around(&only.text, number).to_owned(),
            })
        };
        self.found.entry(statement.to_owned()).or_insert_with(search).clone()
    }

    fn add(&mut self, file: &str, text: &Rc<str>) {
        let is_test = file.split(['/', '.', '_']).any(|word| matches!(word, "test" | "tests" | "spec" | "conftest"));
        let tests_from = if is_test { Some(0) } else { text.find("\nmod tests {") };
        for (offset, quote) in code::QUOTES.into_iter().flat_map(|quote| text.match_indices(quote)) {
            if let Some(parts) = statement_at(&text[..offset], quote, &text[offset + 1..]) {
                let is_in_test = tests_from.is_some_and(|start| start <= offset);
                self.all.push(SqlLiteral { parts, is_in_test, file: file.to_owned(), text: Rc::clone(text), offset });
            }
        }
    }
}

/// The statement that begins after a quote, if one does.
fn statement_at(before: &str, quote: &str, after: &str) -> Option<Vec<Part>> {
    let first_word = after.trim_start().split(|letter: char| !letter.is_ascii_alphabetic()).next()?;
    VERBS.iter().find(|verb| first_word.eq_ignore_ascii_case(verb))?;
    let line = before.rsplit('\n').next()?.trim_start();
    if ["//", "#", "* ", "/*", "--"].iter().any(|comment| line.starts_with(comment)) {
        return None;
    }
    // A raw string of Rust ends with `"#`, and a long one of Python with three quotes.
    let closing = match before {
        _ if before.ends_with("r#") => format!("{quote}#"),
        _ if before.ends_with(&quote.repeat(2)) => quote.repeat(3),
        _ => quote.to_owned(),
    };
    let inside = code::until_quote(after, &closing)?;
    let mut parts = parts(&tokens(&inside.replace("\\n", " ").replace("\\t", " ").replace('\\', "")));
    let next = after[inside.len() + closing.len()..].trim_start();
    let is_open = inside.ends_with(' ') && !inside.contains('\n');
    // The program appends more if the text ends with a space, or is followed by `+`, another text, or PHP's `.`.
    if is_open || next.starts_with(['+', '"', '\'']) || next.starts_with(". ") {
        parts.push(Part::Rest);
    }
    Some(parts)
}

/// Splits SQL into lower-case words, values and signs. The pieces of `1.5` are one token.
fn tokens(sql: &str) -> Vec<String> {
    let is_number = |token: &str| token.starts_with(|letter: char| letter.is_ascii_digit());
    let mut all: Vec<String> = Vec::new();
    for piece in sql_pieces(sql.trim_end().trim_end_matches(';'), false).filter(|piece| !piece.trim().is_empty()) {
        match all.last_mut() {
            Some(last) if is_number(last) && (piece == "." || last.ends_with('.')) => last.push_str(piece),
            _ if piece.starts_with('\'') => all.push(piece.to_owned()),
            _ => all.push(piece.to_lowercase()),
        }
    }
    all
}

fn parts(tokens: &[String]) -> Vec<Part> {
    let tokens: Vec<&str> = tokens.iter().map(String::as_str).collect();
    let (mut all, mut rest) = (Vec::new(), &tokens[..]);
    while let Some(first) = rest.first() {
        let is_cast = matches!(all.last(), Some(Part::Token(last)) if last == ":");
        let (part, length) = match rest {
            ["{", ..] | ["$" | "#", "{", ..] => (Part::Gap, rest.iter().position(|it| *it == "}").unwrap_or(0) + 1),
            ["%", "(", _, ")", "s", ..] => (Part::Parameter, 5),
            ["%", "s" | "d" | "v", ..] => (Part::Gap, 2),
            [":" | "@", name, ..] if !is_cast && name.starts_with(char::is_alphabetic) => (Part::Parameter, 2),
            _ if first.starts_with(['$', '?']) => (Part::Parameter, 1),
            _ if ["'{", "'$", "'#{", "'%s"].iter().any(|start| first.starts_with(start)) => (Part::Parameter, 1),
            _ => (Part::Token((*first).to_owned()), 1),
        };
        all.push(part);
        rest = &rest[length..];
    }
    all
}

/// Whether a literal matches the tokens that were sent. With `is_open`, the program may have filled in or appended anything.
fn matches(parts: &[Part], sent: &[String], is_open: bool) -> bool {
    // The numbers of tokens that the parts so far can stand for, in ascending order.
    let mut ends = vec![0];
    for part in parts {
        let Some(&first) = ends.first() else { return false };
        ends = match part {
            Part::Token(token) => ends.iter().filter(|end| sent.get(**end) == Some(token)).map(|end| end + 1).collect(),
            Part::Gap | Part::Rest if is_open => (first..=sent.len()).collect(),
            Part::Rest => ends,
            Part::Gap | Part::Parameter => {
                ends.iter().filter_map(|end| Some(end + value_length(&sent[*end..])?)).collect()
            }
        };
    }
    ends.contains(&sent.len())
}

/// How many tokens the value at the start has.
fn value_length(tokens: &[String]) -> Option<usize> {
    let sign = usize::from(tokens.first()? == "-");
    let token = tokens.get(sign)?.as_str();
    let is_literal = token.starts_with(|letter: char| letter.is_ascii_digit() || matches!(letter, '\'' | '$' | '?'));
    (is_literal || matches!(token, "null" | "true" | "false")).then_some(sign + 1)
}
