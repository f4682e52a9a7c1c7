//! What can be read from a source file without knowing its language: lines, quoted texts, and functions by their indentation.

use std::collections::BTreeSet;

use dacapo_core::readable::readable;
use dacapo_harness::secrets::{in_path, is_distinctive, is_secret, masked, of_variable};
use dacapo_picture::words::clipped;

pub(super) const QUOTES: [char; 3] = ['"', '\'', '`'];

const LINE_CHARS_MAX: usize = 240;
/// Of a call with its arguments.
const CALL_LINES_MAX: usize = 12;

/// The words that stand before a credential in a header `Authorization`.
const SCHEMES: [&str; 4] = ["Basic", "Bearer", "Token", "token"];
/// A shorter line of letters and digits may be a name.
const KEY_ROW_BYTES_MIN: usize = 40;

/// It is empty if the text has no line of this number.
pub(super) fn line(text: &str, number: u32) -> &str {
    number.checked_sub(1).and_then(|index| text.lines().nth(index as usize)).unwrap_or_default()
}

pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty())
}

/// The quoted texts of the call that begins at a line, in small letters.
pub(super) fn texts_of_call(text: &str, number: u32) -> String {
    let mut call = String::new();
    for line in text.lines().skip(number as usize - 1).take(CALL_LINES_MAX) {
        call.extend([line, " "]);
        // What follows a brace is the body of a callback.
        if call.matches('(').count() <= call.matches(')').count() || line.ends_with('{') {
            break;
        }
    }
    quoted(&call).join(" ").to_lowercase()
}

/// The name of the function that a line declares.
pub(super) fn declared_name(line: &str) -> Option<&str> {
    let mut rest = line.trim_start();
    loop {
        let (word, later) = rest.split_once(' ')?;
        if matches!(word, "def" | "fn" | "fun" | "func" | "function") {
            // A method of Go begins with its receiver.
            let is_method = word == "func" && later.starts_with('(');
            let named = if is_method { later.split_once(") ")?.1 } else { later.trim_start_matches("self.") };
            return words(named).next().filter(|name| named.starts_with(name));
        }
        let is_modifier = word.chars().all(|letter| letter.is_ascii_lowercase()) || word.starts_with("pub(");
        rest = is_modifier.then_some(later)?;
    }
}

/// The name of the function around a line. It is empty if there is none.
pub(super) fn name_around(text: &str, number: u32) -> &str {
    let lines: Vec<&str> = text.lines().collect();
    declared_name(lines[head_of(&lines, number as usize - 1)]).unwrap_or_default()
}

/// The lines of the function around a line, with its decorators. Outside of a function they are those of the outermost statement.
pub(super) fn function_around(text: &str, number: u32) -> Vec<&str> {
    let (lines, index) = (text.lines().collect::<Vec<_>>(), number as usize - 1);
    let head = head_of(&lines, index);
    let decorators = lines[..head].iter().rev().take_while(|line| line.trim_start().starts_with('@')).count();
    let is_inside = |line: &&&str| indentation(line).is_none_or(|own| Some(own) > indentation(lines[head]));
    let last = index + lines[index + 1..].iter().take_while(is_inside).count();
    lines[head - decorators..=last].iter().copied().filter(|line| !line.trim().is_empty()).collect()
}

/// A line as a report shows it. Besides what other texts lose, it loses quoted tokens and what is assigned to a secret's name.
pub(super) fn shown(line: &str, known: &BTreeSet<String>) -> String {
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
        for name in words(before).filter(|name| is_in_capitals(name)).chain(words(assigned).filter(|it| is_secret(it)))
        {
            secrets.extend(of_variable(name, text));
        }
    }
    secrets
}

/// A line of nothing but Base64, as a private key has many.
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

/// What stands before the closing quote.
pub(super) fn until_quote<'a>(text: &'a str, quote: &str) -> Option<&'a str> {
    text.match_indices(quote).map(|(end, _)| &text[..end]).find(|inside| !inside.ends_with('\\'))
}

fn quoted(mut text: &str) -> Vec<&str> {
    let mut all = Vec::new();
    while let Some(start) = text.find(QUOTES)
        && let Some(inside) = until_quote(&text[start + 1..], &text[start..=start])
    {
        all.push(inside);
        text = &text[start + inside.len() + 2..];
    }
    all
}

/// The index of the nearest line around this one that declares a function, or else of the outermost.
fn head_of(lines: &[&str], index: usize) -> usize {
    let mut head = index;
    while declared_name(lines[head]).is_none() {
        let own = indentation(lines[head]).unwrap_or(usize::MAX);
        match lines[..head].iter().rposition(|line| indentation(line).is_some_and(|other| other < own)) {
            Some(outer) => head = outer,
            None => break,
        }
    }
    head
}

/// None for a line that begins nothing: a comment, a bracket, or an empty one.
fn indentation(line: &str) -> Option<usize> {
    let code = line.trim_start();
    (!code.is_empty() && !code.starts_with(['#', '/', ')', ']', '{', '}'])).then(|| line.len() - code.len())
}
