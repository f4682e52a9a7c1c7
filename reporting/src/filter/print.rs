//! Prints a filter in a form that parses back to the same filter.

use std::fmt;

use super::{
    Bound, Filter, Pattern, Status, Term, What,
    parse::{CURLY, format_time, is_of_path, may_be_one_number},
};

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, term) in self.terms.iter().enumerate() {
            if index > 0 {
                f.write_str(" ")?;
            }
            term.fmt(f)?;
        }
        Ok(())
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.negated {
            f.write_str("-")?;
        }
        match &self.what {
            What::Field(field, values) => write!(f, "{}:{}", field.name(), list(values)),
            What::Service(values) => write!(f, "service:{}", list(values)),
            What::Status(values) => {
                let names: Vec<&str> = values.iter().copied().map(Status::name).collect();
                write!(f, "status:{}", names.join(","))
            }
            What::After(bound) => write!(f, "after:{bound}"),
            What::Before(bound) => write!(f, "before:{bound}"),
            What::Payload { path, comparison, values } => {
                let is_plain = !path.starts_with('-') && path.chars().all(|it| is_of_path(it) && is_plain(it));
                let path = if is_plain { path.clone() } else { quoted(&Pattern::exact(path)) };
                // `=1,200` would be refused, and `=[a,b` read as one value.
                let plain = list(values);
                let is_misread = may_be_one_number(*comparison, &plain) || plain.starts_with(['[', '{']);
                let values = if is_misread { quoted_list(values) } else { plain };
                write!(f, "{path}{}{values}", comparison.sign())
            }
            What::Text(texts) => quoted_list(texts).fmt(f),
        }
    }
}

impl fmt::Display for Bound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Position(position) => position.fmt(f),
            Self::Time(time) => f.write_str(&format_time(*time)),
            Self::Since(micros) => {
                let text = format!("{}.{:06}", micros / 1_000_000, micros % 1_000_000);
                write!(f, "{}s", text.trim_end_matches('0').trim_end_matches('.'))
            }
        }
    }
}

fn list(values: &[Pattern]) -> String {
    values.iter().map(quote_if_needed).collect::<Vec<_>>().join(",")
}

fn quoted_list(values: &[Pattern]) -> String {
    values.iter().map(quoted).collect::<Vec<_>>().join(",")
}

fn quote_if_needed(value: &Pattern) -> String {
    if value.pieces.concat().chars().all(is_plain) { value.pieces.join("*") } else { quoted(value) }
}

/// Whether a character of a value has no meaning in the language.
fn is_plain(letter: char) -> bool {
    !letter.is_whitespace() && !matches!(letter, '"' | ',' | '\\' | '=' | '*') && !CURLY.contains(&letter)
}

fn quoted(value: &Pattern) -> String {
    let escaped = |piece: &String| piece.replace('\\', "\\\\").replace('"', "\\\"").replace('*', "\\*");
    format!("\"{}\"", value.pieces.iter().map(escaped).collect::<Vec<_>>().join("*"))
}
