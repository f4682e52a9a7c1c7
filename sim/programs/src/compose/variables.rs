//! Interpolates `${…}` in values, and parses the files that define variables, such as `.env`.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use super::{
    ComposeError,
    yaml::{Location, Node, Value},
};

/// The deepest nesting of `${A:-${B:-…}}`.
const DEPTH_MAX: usize = 32;

/// The limit on a value's size. Values that are built from others could double with each line.
const VALUE_BYTES_MAX: usize = 1 << 20;

/// The (name, value) pairs of files of variables, in order.
pub(super) type Pairs = Vec<(String, String)>;

/// The variables that values may name.
#[derive(Debug, Default)]
pub(super) struct Variables {
    pub(super) values: BTreeMap<String, String>,
    /// The variables that were used without a default, and have no value.
    pub(super) unset: BTreeSet<String>,
    /// Notes on values that services get in another form than they are written. They quote no value, since it may be a secret.
    pub(super) surprises: BTreeSet<String>,
    /// The names of all variables that were looked up.
    pub(super) named: RefCell<BTreeSet<String>>,
}

impl Variables {
    /// Returns the value of a variable, and records that it was used.
    pub(super) fn get(&self, name: &str) -> Option<&String> {
        self.named.borrow_mut().insert(name.to_owned());
        self.values.get(name)
    }

    /// Interpolates all values of a tree. Keys stay as they are.
    pub(super) fn fill(&mut self, node: &mut Node) -> Result<(), ComposeError> {
        match &mut node.value {
            Value::Null => Ok(()),
            Value::Text(text) => {
                let filled = self.expand(text, &[], 0).map_err(|why| node.place.error(why))?;
                if filled != *text {
                    node.written = Some(std::mem::replace(text, filled));
                    node.has_type = false;
                }
                Ok(())
            }
            Value::List(items) => items.iter_mut().try_for_each(|item| self.fill(item)),
            Value::Map(entries) => entries.iter_mut().try_for_each(|(_, node)| self.fill(node)),
        }
    }

    /// Interpolates a text. `earlier` holds the assignments above it in a file of variables.
    fn expand(&mut self, text: &str, earlier: &[(String, String)], depth: usize) -> Result<String, String> {
        let (mut filled, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once('$') {
            filled.push_str(before);
            let (expression, length) = match after.strip_prefix('{') {
                Some(inner) => {
                    in_braces(inner).map(|it| (it, it.len() + 2)).ok_or("a `${` is not closed; write `$$` for a `$`")?
                }
                None => (name_in(after), name_in(after).len()),
            };
            // No name follows, as in `$$`, so it is a literal `$`.
            if length == 0 {
                filled.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
                continue;
            }
            filled.push_str(&self.evaluate(expression, earlier, depth)?);
            rest = &after[length..];
            if filled.len() > VALUE_BYTES_MAX || depth > DEPTH_MAX {
                return Err("its variables make a value of more than 1 MiB, or are nested too deeply".to_owned());
            }
        }
        Ok(filled + rest)
    }

    /// Evaluates the expression between `${` and `}`.
    fn evaluate(&mut self, expression: &str, earlier: &[(String, String)], depth: usize) -> Result<String, String> {
        let (name, rest) = expression.split_at(name_in(expression).len());
        let own = || earlier.iter().rev().find(|(other, _)| other == name).map(|(_, value)| value);
        // `rest` is an operator and its text, as in `:-default`. With the colon, an empty value counts as unset.
        let value = self.get(name).or_else(own).filter(|value| !(rest.starts_with(':') && value.is_empty())).cloned();
        let mut letters = rest.strip_prefix(':').unwrap_or(rest).chars();
        let operator = letters.next().filter(|_| !name.is_empty() && depth <= DEPTH_MAX);
        match (operator, value) {
            (None, value) if rest.is_empty() && !name.is_empty() => Ok(value.unwrap_or_else(|| {
                self.unset.insert(name.to_owned());
                String::new()
            })),
            (Some('-' | '?'), Some(value)) => Ok(value),
            (Some('-'), None) | (Some('+'), Some(_)) => self.expand(letters.as_str(), earlier, depth + 1),
            (Some('+'), None) => Ok(String::new()),
            (Some('?'), None) => Err(format!(
                "the variable {name} is needed ({}); set it, or put it into .env or your --env-file",
                letters.as_str()
            )),
            _ => Err(format!(
                "`${{{expression}}}` is no variable; use `${{NAME}}` or `${{NAME:-default}}`, and `$$` for a `$`"
            )),
        }
    }

    /// Parses a file such as `.env`, and appends its variables to `all`. It may refer to those of earlier files.
    pub(super) fn read(&mut self, file: &str, text: &str, is_raw: bool, all: &mut Pairs) -> Result<(), ComposeError> {
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let (mut lines, mut pending) = (text.lines().enumerate(), None);
        while let Some((index, line)) = pending.take().or_else(|| lines.next()) {
            let (place, line) = (Location { file: file.into(), line: index + 1 }, line.trim_start());
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let line = line.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t'])).unwrap_or(line);
            let (name, value) =
                line.split_once(['=', ':']).map_or((line.trim(), None), |(name, value)| (name.trim(), Some(value)));
            if name.is_empty() || name.contains(char::is_whitespace) {
                return Err(place.error("this line names no variable; write NAME=value"));
            }
            if let Some(how) = value.filter(|_| !is_raw).and_then(surprise) {
                self.surprises.insert(format!("{name} of {file} {how}"));
            }
            let value = match value.map(str::trim_start) {
                None => self.get(name).cloned().map(Ok),
                Some(_) if is_raw => value.map(|value| Ok(value.to_owned())),
                Some(quoted) if quoted.starts_with(['"', '\'']) => {
                    let (inner, rest) =
                        parse_quoted(quoted, lines.by_ref().map(|(_, line)| line)).map_err(|why| place.error(why))?;
                    // A further variable may follow in the same line.
                    let is_next =
                        rest.trim().split_once('=').is_some_and(|(name, _)| !name.is_empty() && name == name_in(name));
                    pending = is_next.then_some((index, rest));
                    Some(self.expand(&inner, all, 0))
                }
                Some(plain) => Some(self.expand(plain.split(" #").next().unwrap_or_default().trim_end(), all, 0)),
            };
            all.extend(value.transpose().map_err(|why| place.error(why))?.map(|value| (name.to_owned(), value)));
        }
        Ok(())
    }
}

/// Describes what Compose makes of a value in a file of variables, if that is probably not what its author meant.
fn surprise(value: &str) -> Option<&'static str> {
    if value.starts_with(' ') && value.trim_start().starts_with('#') {
        return Some("has its comment as its value; write '' for an empty one");
    }
    let has_control = [r"\a", r"\b", r"\f", r"\v", r"\0"].iter().any(|it| value.replace(r"\\", "").contains(it));
    (value.trim_start().starts_with('"') && has_control)
        .then_some("has a control character; single quotation marks keep a backslash")
}

/// Returns the variable name with which a text begins. It may be empty.
fn name_in(text: &str) -> &str {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
    if text.starts_with(|c: char| c.is_ascii_digit()) { "" } else { &text[..end] }
}

/// Returns the text before the brace that closes an already open one, or else before the last closing brace.
fn in_braces(text: &str) -> Option<&str> {
    let mut depth = 1;
    let end = text.find(|c| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        depth == 0
    });
    end.or_else(|| text.rfind('}')).map(|end| &text[..end])
}

/// Parses a quoted text, which may continue in `further` lines. Returns its content and the rest of its last line.
/// A literal `$` is doubled, so that interpolation leaves it alone.
fn parse_quoted<'a>(first: &'a str, further: impl Iterator<Item = &'a str>) -> Result<(String, &'a str), String> {
    let (quote, mut text) = (if first.starts_with('"') { '"' } else { '\'' }, String::new());
    for line in [&first[1..]].into_iter().chain(further) {
        let mut letters = line.char_indices().peekable();
        while let Some((at, letter)) = letters.next() {
            // An octal escape has the form `\0123`.
            let octal = || u8::from_str_radix(line[at..].strip_prefix(r"\0")?.get(..3)?, 8).ok().filter(u8::is_ascii);
            if quote == '"'
                && let Some(byte) = octal()
            {
                text.push(byte.into());
                letters.nth(3);
                continue;
            }
            let escapes = if quote == '"' { "abtnvfr\\$\"" } else { "\\'" };
            match (letter, letters.next_if(|(_, next)| letter == '\\' && escapes.contains(*next)).map(|it| it.1)) {
                (_, Some('$')) => text.push_str("$$"),
                (_, Some('\\')) if quote == '\'' => text.push_str(r"\\"),
                // These letters stand for the characters 7 to 13.
                (_, Some(escaped)) => text.push("abtnvfr".find(escaped).map_or(escaped, |n| (7 + n as u8).into())),
                ('$', _) if quote == '\'' => text.push_str("$$"),
                _ if letter == quote => return Ok((text, &line[at + 1..])),
                _ => text.push(letter),
            }
        }
        text.push('\n');
    }
    Err("a quotation mark is not closed".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables() -> Variables {
        let values = [("A", "a"), ("EMPTY", "")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        Variables { values: values.into(), ..Variables::default() }
    }

    #[test]
    fn each_form_of_a_variable_has_its_value() {
        for (text, expected) in [
            ("$A/${A}x $$A $ $1 $NONE.", "a/ax $A $ $1 ."),
            ("${EMPTY-x},${EMPTY:-x},${NONE-x},${NONE:-${NONE:-$A}}", ",x,x,a"),
            ("${EMPTY+x},${EMPTY:+x},${NONE+x},${A:?why}${EMPTY?why}", "x,,,a"),
            ("${NONE:-{\"a\":1}}", "{\"a\":1}"),
        ] {
            assert_eq!(variables().expand(text, &[], 0).as_deref(), Ok(expected));
        }
        for (text, expected) in [
            ("${EMPTY:?why}", "is needed (why)"),
            ("${A", "not closed"),
            ("${A/x}", "is no variable"),
            ("${}", "is no variable"),
        ] {
            assert!(variables().expand(text, &[], 0).is_err_and(|why| why.contains(expected)), "{text}");
        }
    }

    #[test]
    fn a_file_of_variables_has_quotes_comments_and_several_lines() {
        let text = "# c\r\nexport B = x#y $A # c\r\nC=\"1\\n\\$B $B\r\n2\" # c\r\n\r\nD='$B\\n\\''\r\nA\r\nNONE\r\nE=";
        let mut all = Pairs::new();
        variables().read(".env", text, false, &mut all).unwrap();
        let read: Vec<String> = all.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(read, ["B=x#y a", "C=1\n$B x#y a\n2", "D=$B\\n'", "A=a", "E="]);
        let error = variables().read(".env", "A=1\nB='x", false, &mut all).unwrap_err();
        assert_eq!(error.to_string(), ".env:2: a quotation mark is not closed");
    }
}
