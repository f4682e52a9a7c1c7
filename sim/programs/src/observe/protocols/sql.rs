//! Statements and rows of SQL in words, for all databases: parameters in their places, and secrets masked.

use dacapo_picture::{detail::Effect, words::count};

use super::{
    conversation::Said,
    secrets::{MASK, is_secret_column},
};

/// Rows of a result that are told.
const ROWS_MAX: u64 = 3;

/// Of a longer statement the rest is not read.
const TOKENS_MAX: usize = 4_000;

/// A statement, or several, with these parameters for `$1` or `?`. In `MySQL` a backslash escapes, and `"` encloses a text.
pub(crate) fn statement(sql: &str, parameters: &[String], is_mysql: bool) -> Said {
    let (mut said, mut next) = (Said::request(String::new(), Effect::Session), parameters.iter());
    let (mut verb, mut last, mut names_secret, mut table_end) = (String::new(), String::new(), false, 0);
    // The columns of an `INSERT`, and where its values are.
    let (mut columns, mut column, mut depth, mut in_values) = (Vec::new(), 0, 0_usize, false);
    let mut selects_secret = false;
    for token in tokens(sql, is_mysql).take(TOKENS_MAX) {
        let parameter = match token {
            "?" if is_mysql => next.next(),
            _ => token.strip_prefix('$').and_then(|n| parameters.get(n.parse::<usize>().ok()?.checked_sub(1)?)),
        };
        let shown = parameter.map_or(token, String::as_str);
        let is_value = parameter.is_some()
            || token.starts_with(|it: char| it.is_ascii_digit() || it == '\'' || (is_mysql && it == '"'));
        if is_value && if in_values { columns.get(column) == Some(&true) } else { names_secret || selects_secret } {
            said.secrets.push(shown.trim_matches(['\'', '"']).into());
            said.text.extend(["'", MASK, "'"]);
            continue;
        }
        said.text.push_str(shown);
        let word = token.trim_matches(['"', '`']).to_ascii_lowercase();
        match word.as_str() {
            _ if is_value || token.trim().is_empty() => continue,
            ";" => (verb, columns, in_values, names_secret, selects_secret) = Default::default(),
            "(" => (depth, column) = (depth + 1, if depth == 0 { 0 } else { column }),
            ")" => depth = depth.saturating_sub(1),
            "," => (column, names_secret) = (column + usize::from(depth == 1), names_secret && depth > 0),
            "values" if depth == 0 && !columns.is_empty() => in_values = true,
            "and" | "or" | "where" | "from" | "limit" => names_secret = false,
            // A schema stands before its table.
            "." if table_end + 1 == said.text.len() => {
                (said.object, last) = (String::new(), "from".to_owned());
                continue;
            }
            _ if word.starts_with(|it: char| it.is_alphabetic() || it == '_') => {
                if verb.is_empty() || (verb == "with" && last != "for" && effect_of(&word) == Effect::Write) {
                    said.effect = said.effect.max(effect_of(&word));
                    verb.clone_from(&word);
                }
                if said.object.is_empty() && matches!(last.as_str(), "from" | "into" | "update") {
                    (said.object, table_end) = (word.clone(), said.text.len());
                } else {
                    names_secret |= is_secret_column(&word) || word == "identified";
                }
                selects_secret |= word == "select" && columns.contains(&true);
                in_values &= depth > 0;
                let is_column = matches!(verb.as_str(), "insert" | "replace") && depth == 1 && !in_values;
                columns.extend(is_column.then(|| is_secret_column(&word)));
            }
            _ => {}
        }
        last = word;
    }
    Said { commands: super::tables::commands(sql, is_mysql), ..said }
}

fn effect_of(verb: &str) -> Effect {
    match verb {
        "set" | "show" | "use" | "discard" | "reset" | "deallocate" => Effect::Session,
        "begin" | "start" | "commit" | "end" | "rollback" | "savepoint" | "release" | "lock" => Effect::Control,
        "select" | "with" | "fetch" | "table" => Effect::Read,
        "insert" | "update" | "delete" | "replace" | "merge" | "create" | "alter" | "drop" | "truncate" => {
            Effect::Write
        }
        _ => Effect::Unknown,
    }
}

/// Words, quoted texts and single signs. A comment is a space.
pub(crate) fn tokens(mut sql: &str, is_mysql: bool) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let is_of_word = |it: char| it.is_alphanumeric() || matches!(it, '_' | '$');
        if let Some((_, end)) = [("--", "\n"), ("/*", "*/")].iter().find(|(start, _)| sql.starts_with(start)) {
            sql = sql.split_once(end).map_or("", |(_, rest)| rest);
            return Some(" ");
        }
        let mut is_escaped = false;
        let length = match sql.chars().next()? {
            quote @ ('\'' | '"' | '`') => {
                let ends = |letter| {
                    let ends = letter == quote && !is_escaped;
                    is_escaped = is_mysql && letter == '\\' && !is_escaped;
                    ends
                };
                sql[1..].find(ends).map(|end| end + 2)
            }
            first if is_of_word(first) => sql.find(|it| !is_of_word(it)),
            first => Some(first.len_utf8()),
        };
        let token;
        (token, sql) = sql.split_at(length.unwrap_or(sql.len()));
        Some(token)
    })
}

/// A parameter as it would stand in a statement.
pub(super) fn literal(value: Option<String>) -> String {
    match value {
        None => "NULL".to_owned(),
        Some(number) if number.parse::<i64>().is_ok_and(|it| it.to_string() == number) => number,
        Some(text) => format!("'{text}'"),
    }
}

/// The name of a column, and its type in the numbers of its database.
pub(super) type Column = (String, u32);

/// The first rows of a result, and the count of all.
#[derive(Default)]
pub(super) struct Rows {
    first: Vec<String>,
    count: u64,
    /// The first row of the last result, with the names of its columns.
    pub(super) named: Vec<(String, String)>,
}

impl Rows {
    /// Counts a row. Its values are read only if they are told.
    pub(super) fn add(&mut self, columns: &[Column], values: impl FnOnce() -> Option<Vec<Option<String>>>) {
        self.count += 1;
        let Some(values) = (self.count <= ROWS_MAX).then(values).flatten() else { return };
        let shown = values.iter().enumerate().map(|(n, value)| match value {
            None => "NULL",
            Some(_) if columns.get(n).is_some_and(|(name, _)| is_secret_column(name)) => MASK,
            Some(value) => value,
        });
        if self.count == 1 {
            self.named =
                columns.iter().map(|(name, _)| name.to_lowercase()).zip(shown.clone().map(str::to_owned)).collect();
        }
        self.first.push(format!("({})", shown.collect::<Vec<_>>().join(", ")));
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn take(&mut self) -> String {
        let (first, all) = (std::mem::take(&mut self.first), std::mem::take(&mut self.count));
        match all {
            0 => "no rows".to_owned(),
            _ if all == first.len() as u64 => first.join(" "),
            _ => format!("{}: {} …", count(all, "row", "rows"), first.join(" ")),
        }
    }
}
