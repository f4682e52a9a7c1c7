//! Masks the secrets in a line of source code, in any language.

use std::collections::BTreeSet;

use dacapo_core::readable::readable;
use dacapo_picture::words::clipped;

use super::{in_path, is_distinctive, is_secret, masked, of_variable};

pub const QUOTES: [char; 3] = ['"', '\'', '`'];

const LINE_CHARS_MAX: usize = 240;

/// The words that precede a credential in an `Authorization` header.
const SCHEMES: [&str; 4] = ["Basic", "Bearer", "Token", "token"];
/// A line of letters and digits that is shorter than this may be a name rather than part of a key.
const KEY_ROW_BYTES_MIN: usize = 40;

/// A source line as a report shows it. Besides the usual secrets, quoted tokens and values assigned to secret names are masked.
pub fn shown(line: &str, known: &BTreeSet<String>) -> String {
    let mut secrets = known.clone();
    secrets.extend(quoted(line).into_iter().flat_map(|text| secrets_in(text, line)));
    secrets.extend(row_of_key(line).map(str::to_owned));
    clipped(&readable(&masked(line.trim_end(), &secrets)), LINE_CHARS_MAX)
}

/// The secrets in a quoted text of a line.
fn secrets_in(text: &str, line: &str) -> Vec<String> {
    if let Some((scheme, credential)) = text.split_once(' ') {
        let is_credential = SCHEMES.contains(&scheme) && is_distinctive(credential) && is_encoded(credential);
        return Vec::from_iter(is_credential.then(|| credential.to_owned()));
    }
    // A text in capitals is the name of a variable.
    if is_in_capitals(text) {
        return Vec::new();
    }
    let mut secrets: Vec<String> = in_path(text).collect();
    let assigned = line.split_once('=').map_or("", |(names, _)| names);
    if words(assigned).any(is_secret) && is_distinctive(text) {
        secrets.push(text.to_owned());
    }
    // The value of a constant, or the default of a variable. A text such as "password" only names a field.
    if !is_secret(text) {
        let before = line.rsplit_once(text).map_or("", |(before, _)| before);
        let constants = words(before).filter(|name| is_in_capitals(name));
        for name in constants.chain(words(assigned).filter(|it| is_secret(it))) {
            secrets.extend(of_variable(name, text));
        }
    }
    secrets
}

/// The content of a line that is nothing but Base64, like the lines of a private key.
fn row_of_key(line: &str) -> Option<&str> {
    let row = line.trim().trim_end_matches([',', '+', ' ']).trim_matches(QUOTES).trim_end_matches("\\n");
    let is_base64 = is_encoded(row) && !row.contains(['.', '_', '-']) && row.contains(char::is_numeric);
    (is_base64 && row.len() >= KEY_ROW_BYTES_MIN).then_some(row)
}

fn is_encoded(text: &str) -> bool {
    text.chars().all(|letter| letter.is_ascii_alphanumeric() || "+/=._-".contains(letter))
}

fn is_in_capitals(text: &str) -> bool {
    text.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_')
}

/// The text before the closing quote.
pub fn until_quote<'a>(text: &'a str, quote: &str) -> Option<&'a str> {
    text.match_indices(quote).map(|(end, _)| &text[..end]).find(|inside| !inside.ends_with('\\'))
}

/// The quoted texts of a line.
pub fn quoted(mut text: &str) -> Vec<&str> {
    let mut all = Vec::new();
    while let Some(start) = text.find(QUOTES)
        && let Some(inside) = until_quote(&text[start + 1..], &text[start..=start])
    {
        all.push(inside);
        text = &text[start + inside.len() + 2..];
    }
    all
}

/// The names and numbers of a text.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty())
}
