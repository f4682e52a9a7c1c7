//! Parses a `CREATE TABLE` statement, which is all that SQLite's catalogue stores about a table.

use serde_json::Value;

use crate::{
    observe::{
        sql::tokens::{pieces, unquoted},
        values,
    },
    script::{Column, Role},
};

/// The keywords that begin a table constraint, and those that only begin a column constraint.
const TABLE_KEYWORDS: [&str; 5] = ["constraint", "primary", "unique", "check", "foreign"];
const COLUMN_KEYWORDS: [&str; 7] = ["not", "null", "default", "collate", "references", "generated", "as"];

/// SQLite's own limit for the depth of expressions.
const DEPTH_MAX: usize = 1_000;

/// What the records of a table hold.
#[derive(Default)]
pub(crate) struct Definition {
    /// In the order of a record's fields, so without virtual columns. A reference to a primary key may name no column.
    pub(crate) columns: Vec<Column>,
    /// The default of each column, for records that were written before the column was added.
    pub(crate) defaults: Vec<Value>,
    /// The column that is an alias of the rowid. Records store null for it.
    pub(crate) rowid_column: Option<usize>,
    pub(crate) has_rowid: bool,
}

/// A piece of a statement.
enum Term {
    /// A keyword, a name, a number or a sign.
    Bare(String),
    Quoted(String),
    /// The terms inside a pair of parentheses.
    Group(Vec<Term>),
}

/// A column, while its table is being parsed.
struct ColumnDefinition {
    column: Column,
    type_name: String,
    default: Value,
}

impl Definition {
    /// Returns `None` if the statement is not understood.
    pub(crate) fn of(sql: &str) -> Option<Self> {
        let statement = terms(sql)?;
        let start = statement.iter().position(|term| matches!(term, Term::Group(_)))?;
        let (mut all, mut key) = (Vec::<ColumnDefinition>::new(), Vec::new());
        for item in statement[start].items() {
            let (first, rest) = item.split_first()?;
            if first.is_any(&TABLE_KEYWORDS) {
                key.extend(names_after(item, "primary"));
                for (nth, name) in names_after(item, "foreign").into_iter().enumerate() {
                    if let Some(declared) = all.iter_mut().find(|it| it.column.name.eq_ignore_ascii_case(name)) {
                        declared.column.role = reference(item, nth)?;
                    }
                }
            } else if !is_virtual(rest) {
                key.extend(after(rest, "primary").map(|_| first.text()));
                all.push(ColumnDefinition::parse(first.text(), rest));
            }
        }
        Some(Self::with_key(all, &key, after(&statement[start..], "without").is_none()))
    }

    fn with_key(mut all: Vec<ColumnDefinition>, key: &[&str], has_rowid: bool) -> Self {
        let index_in_key = |column: &Column| key.iter().position(|name| name.eq_ignore_ascii_case(&column.name));
        if !has_rowid {
            all.sort_by_key(|it| index_in_key(&it.column).unwrap_or(usize::MAX));
        }
        let mut definition = Self { has_rowid, ..Self::default() };
        for ColumnDefinition { mut column, type_name, default } in all {
            column.is_key = index_in_key(&column).is_some();
            // A lone `INTEGER PRIMARY KEY` is the rowid, which SQLite issues.
            if has_rowid && column.is_key && key.len() == 1 && type_name == "integer" {
                definition.rowid_column = Some(definition.columns.len());
                if column.role == Role::Plain {
                    column.role = Role::Issued;
                }
            }
            definition.columns.push(column);
            definition.defaults.push(default);
        }
        definition
    }
}

impl ColumnDefinition {
    fn parse(name: &str, rest: &[Term]) -> Self {
        let of_type = rest.iter().take_while(|term| !term.begins_constraint());
        let type_name = of_type.map(Term::text).collect::<Vec<_>>().join(" ").to_ascii_lowercase();
        let role = reference(rest, 0).unwrap_or(if type_name.contains("time") { Role::Time } else { Role::Plain });
        let default = after(rest, "default").map_or(Value::Null, |terms| constant(terms, &type_name));
        Self { column: Column { name: name.to_owned(), role, is_key: false }, type_name, default }
    }
}

impl Term {
    fn text(&self) -> &str {
        match self {
            Self::Bare(text) | Self::Quoted(text) => text,
            Self::Group(_) => "",
        }
    }

    fn is_any(&self, keywords: &[&str]) -> bool {
        matches!(self, Self::Bare(word) if keywords.iter().any(|it| it.eq_ignore_ascii_case(word)))
    }

    fn begins_constraint(&self) -> bool {
        self.is_any(&TABLE_KEYWORDS) || self.is_any(&COLUMN_KEYWORDS)
    }

    /// Splits a group at its commas.
    fn items(&self) -> Vec<&[Self]> {
        let Self::Group(terms) = self else { return Vec::new() };
        terms.split(|term| term.is_any(&[","])).collect()
    }

    fn names(&self) -> Vec<&str> {
        self.items().into_iter().filter_map(<[Self]>::first).map(Self::text).collect()
    }
}

fn after<'a>(terms: &'a [Term], keyword: &str) -> Option<&'a [Term]> {
    Some(&terms[terms.iter().position(|term| term.is_any(&[keyword]))? + 1..])
}

/// The columns of `PRIMARY KEY (…)` or `FOREIGN KEY (…)`.
fn names_after<'a>(terms: &'a [Term], keyword: &str) -> Vec<&'a str> {
    if let Some([_, group, ..]) = after(terms, keyword) { group.names() } else { Vec::new() }
}

fn is_virtual(column: &[Term]) -> bool {
    match after(column, "as") {
        Some([_, storage, ..]) => !storage.is_any(&["stored"]),
        expression => expression.is_some(),
    }
}

/// What the `nth` column of a foreign key refers to.
fn reference(terms: &[Term], nth: usize) -> Option<Role> {
    let (table, rest) = after(terms, "references")?.split_first()?;
    let columns = rest.first().map_or_default(Term::names);
    let column = columns.get(nth).copied().unwrap_or_default().to_owned();
    Some(Role::Reference { table: table.text().to_lowercase(), column })
}

/// The constant with which these terms begin, as a column of this type stores it.
fn constant(terms: &[Term], type_name: &str) -> Value {
    let is_text = ["char", "clob", "text"].iter().any(|part| type_name.contains(part));
    let is_numeric = !is_text && !type_name.is_empty() && !type_name.contains("blob");
    let literal = &terms[..terms.iter().position(Term::begins_constraint).unwrap_or(terms.len())];
    let text: String = literal.iter().map(Term::text).collect();
    match literal {
        [] => Value::Null,
        [Term::Group(inner)] => constant(inner, type_name),
        [word] if word.is_any(&["true", "false"]) => u8::from(word.is_any(&["true"])).into(),
        [prefix, Term::Quoted(digits)] if prefix.is_any(&["x"]) => values::binary(&values::from_hex(digits)),
        [Term::Quoted(_)] if !is_numeric => values::text(&text),
        _ if is_text || text.parse::<f64>().is_err() => values::text(&text),
        _ => values::number(&text),
    }
}

/// Parses a statement into terms. Returns `None` if a parenthesis or a quotation is not closed.
fn terms(sql: &str) -> Option<Vec<Term>> {
    let (mut outer, mut current) = (Vec::new(), Vec::new());
    let mut rest = pieces(sql, false);
    while let Some(token) = rest.next() {
        match token.chars().next()? {
            '(' if outer.len() == DEPTH_MAX => return None,
            '(' => outer.push(std::mem::take(&mut current)),
            ')' => {
                let group = std::mem::replace(&mut current, outer.pop()?);
                current.push(Term::Group(group));
            }
            '[' => current.push(Term::Quoted(rest.by_ref().take_while(|it| *it != "]").collect())),
            '\'' | '"' | '`' => current.push(Term::Quoted(unquoted(token, false)?)),
            space if space.is_whitespace() => {}
            _ => current.push(Term::Bare(token.to_owned())),
        }
    }
    outer.is_empty().then_some(current)
}
