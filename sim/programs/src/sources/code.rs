//! Reads what it can from a source file without knowing its language: lines, quoted texts, and functions by their indentation.

use dacapo_harness::plans::secrets::code::quoted;
pub(super) use dacapo_harness::plans::secrets::code::{QUOTES, shown, until_quote, words};

/// At most this many lines of a call and its arguments are read.
const CALL_LINES_MAX: usize = 12;

/// Returns the line with this number, or an empty string if there is none.
pub(super) fn line(text: &str, number: u32) -> &str {
    number.checked_sub(1).and_then(|index| text.lines().nth(index as usize)).unwrap_or_default()
}

/// Returns the quoted texts of the call that begins at a line, in lower case.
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

/// Returns `None` for a line that begins nothing: a comment, a bracket, or an empty line.
fn indentation(line: &str) -> Option<usize> {
    let code = line.trim_start();
    (!code.is_empty() && !code.starts_with(['#', '/', ')', ']', '{', '}'])).then(|| line.len() - code.len())
}
