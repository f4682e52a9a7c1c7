//! What can be read from a source file without knowing its language: lines, quoted texts, and functions by their indentation.

use std::collections::BTreeSet;

use dacapo_core::readable::readable;
use dacapo_harness::secrets::{in_path, is_distinctive, is_secret, masked};
use dacapo_picture::words::clipped;

pub(super) const QUOTES: [char; 3] = ['"', '\'', '`'];

const LINE_CHARS_MAX: usize = 240;
/// Of a call with its arguments.
const CALL_LINES_MAX: usize = 12;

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
    let assigns_secret = line.split_once('=').is_some_and(|(names, _)| words(names).any(is_secret));
    let mut secrets = known.clone();
    for text in quoted(line) {
        let is_name = text.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_');
        if is_name || text.contains(' ') {
            continue;
        }
        secrets.extend(in_path(text));
        secrets.extend((assigns_secret && is_distinctive(text)).then(|| text.to_owned()));
    }
    clipped(&readable(&masked(line.trim_end(), &secrets)), LINE_CHARS_MAX)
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
