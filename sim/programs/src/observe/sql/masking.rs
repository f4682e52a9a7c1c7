//! Prints a statement with its parameters filled in. A value is masked if the name of its column suggests a secret.

use super::{
    Outline,
    tokens::{Kind, Token},
};
use crate::observe::protocols::secrets::{MASK, is_secret_column};

/// Returns the masked text, and adds the masked values to `secrets`.
pub(super) fn render(tokens: &[Token<'_>], outline: &Outline, secrets: &mut Vec<Vec<u8>>) -> String {
    // `names_secret`: the current expression has a secret's name. `selects_secret`: a `SELECT` fills an `INSERT`'s secret column.
    let (mut text, mut index, mut names_secret, mut selects_secret) = (String::new(), 0, false, false);
    // Whether each column of an `INSERT` is secret, and the index of the column that the current value is for.
    let (mut columns, mut column, mut depth, mut in_values) = (Vec::new(), 0, 0_usize, false);
    let mut is_insert = false;
    for token in tokens {
        let is_secret = if in_values { columns.get(column) == Some(&true) } else { names_secret || selects_secret };
        // A placeholder without a parameter has nothing to hide.
        let has_value = token.kind == Kind::Value && (token.parameter.is_some() || !token.text.starts_with(['$', '?']));
        match token.parameter {
            _ if is_secret && has_value => {
                let sent = token.parameter.and_then(Option::as_deref);
                secrets.push(sent.unwrap_or(token.text.trim_matches(['\'', '"'])).into());
                text.extend(["'", MASK, "'"]);
            }
            Some(Some(number)) if number.parse::<i64>().is_ok_and(|it| it.to_string() == *number) => text += number,
            Some(Some(value)) => text.extend(["'", value, "'"]),
            Some(None) => text += "NULL",
            None => text += token.text,
        }
        match (token.word(), &token.name) {
            ("(", _) => (depth, column) = (depth + 1, if depth == 0 { 0 } else { column }),
            (")", _) => depth = depth.saturating_sub(1),
            (",", _) => (column, names_secret) = (column + usize::from(depth == 1), names_secret && depth > 0),
            ("values", _) if depth == 0 && !columns.is_empty() => in_values = true,
            // The body of a procedure has statements of its own.
            (";", _) => (is_insert, columns, in_values, names_secret, selects_secret) = Default::default(),
            ("and" | "or" | "where" | "from" | "limit", _) => names_secret = false,
            (word, Some(name)) => {
                // The name of the table does not make its values secret.
                names_secret |=
                    (is_secret_column(name) || word == "identified") && !outline.first_table.contains(&index);
                selects_secret |= word == "select" && columns.contains(&true);
                in_values &= depth > 0;
                columns.extend((is_insert && depth == 1 && !in_values).then(|| is_secret_column(name)));
                is_insert |= word == "insert" || (word == "replace" && index == 0);
            }
            _ => {}
        }
        index += usize::from(token.is_code);
    }
    text
}
