//! Splits SQL into tokens. A parameter is a value like any other, and its text is never read as SQL.

use crate::observe::protocols::message::Query;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Word,
    QuotedName,
    Sign,
    Value,
    Space,
}

pub(super) struct Token<'a> {
    pub(super) kind: Kind,
    pub(super) text: &'a str,
    /// The text of a word or a quoted name, in lower case.
    pub(super) name: Option<String>,
    pub(super) parameter: Option<&'a Option<String>>,
    /// Whether it is neither white space nor inside dollar quotes.
    pub(super) is_code: bool,
    is_mysql: bool,
}

impl<'a> Token<'a> {
    pub(super) fn all(query: &'a Query) -> Vec<Self> {
        let (mut all, mut dollar_quote, mut next) = (Vec::new(), None::<&str>, query.parameters.iter());
        for text in pieces(&query.sql, query.is_mysql) {
            let first = text.chars().next().unwrap_or(' ');
            let (kind, name) = match first {
                '$' | '\'' | '?' | '0'..='9' => (Kind::Value, None),
                '"' if query.is_mysql => (Kind::Value, None),
                '"' | '`' => (Kind::QuotedName, Some(text.trim_matches(first).to_lowercase())),
                _ if first.is_alphabetic() || first == '_' => (Kind::Word, Some(text.to_lowercase())),
                _ if first.is_whitespace() => (Kind::Space, None),
                _ => (Kind::Sign, None),
            };
            let (is_code, mut parameter) = (dollar_quote.is_none() && kind != Kind::Space, None);
            if dollar_quote.is_some() {
                dollar_quote.take_if(|quote| text.contains(*quote));
            } else if first == '$' {
                // `$tag$` opens a quote, unless the same piece closes it again. `$1` is a parameter.
                let quote = text[1..].find('$').map(|end| &text[..end + 2]);
                dollar_quote = quote.filter(|quote| !text[quote.len()..].contains(quote));
                parameter = text[1..].parse::<usize>().ok().and_then(|nth| query.parameters.get(nth.checked_sub(1)?));
            } else if first == '?' && query.is_mysql {
                parameter = next.next();
            }
            all.push(Self { kind, text, name, parameter, is_code, is_mysql: query.is_mysql });
        }
        all
    }

    /// Returns its text in lower case if it is a sign or may be a keyword, and otherwise an empty string.
    pub(super) fn word(&self) -> &str {
        match (self.kind, &self.name) {
            (Kind::Word, Some(word)) => word,
            (Kind::Sign, _) => self.text,
            _ => "",
        }
    }

    /// The value that it stands for, if that is known.
    pub(super) fn value(&self) -> Option<String> {
        match (self.parameter, self.kind, self.text.chars().next()?) {
            (Some(parameter), ..) => Some(parameter.as_deref().unwrap_or("NULL").to_owned()),
            (None, Kind::Value, '\'' | '"') => unquoted(self.text, self.is_mysql),
            (None, Kind::Value, '0'..='9') => Some(self.text.to_owned()),
            _ => matches!(self.word(), "true" | "false" | "null").then(|| self.text.to_owned()),
        }
    }
}

/// Splits SQL into words, quoted texts and single signs. A comment becomes a space.
pub(crate) fn pieces(mut sql: &str, is_mysql: bool) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let is_of_word = |it: char| it.is_alphanumeric() || matches!(it, '_' | '$');
        if let Some((_, end)) = [("--", "\n"), ("/*", "*/")].iter().find(|(start, _)| sql.starts_with(start)) {
            sql = sql.split_once(end).map_or("", |(_, rest)| rest);
            return Some(" ");
        }
        let length = match sql.chars().next()? {
            '\'' | '"' | '`' => read_quoted(sql, is_mysql, drop),
            first if is_of_word(first) => sql.find(|it| !is_of_word(it)),
            first => Some(first.len_utf8()),
        };
        let piece;
        (piece, sql) = sql.split_at(length.unwrap_or(sql.len()));
        Some(piece)
    })
}

/// Returns the text between the quotes of a piece, or `None` if they are not closed.
pub(crate) fn unquoted(piece: &str, is_mysql: bool) -> Option<String> {
    let mut text = String::new();
    read_quoted(piece, is_mysql, |letter| text.push(letter)).and(Some(text))
}

/// Passes each character of the quoted text at the start to `take`, and returns its length. A doubled quote stands for one.
fn read_quoted(sql: &str, is_mysql: bool, mut take: impl FnMut(char)) -> Option<usize> {
    let mut letters = sql.chars();
    let quote = letters.next()?;
    loop {
        match letters.next()? {
            letter if letter == quote && !letters.as_str().starts_with(quote) => {
                return Some(sql.len() - letters.as_str().len());
            }
            letter if letter == quote || (is_mysql && letter == '\\') => take(letters.next()?),
            letter => take(letter),
        }
    }
}
