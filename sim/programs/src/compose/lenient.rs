//! Repairs files that Compose reads although YAML 1.2 forbids them. The repairs change no value and no line number.

use std::borrow::Cow;

use saphyr_parser::{Parser, ScanError};

/// A file is parsed again after each repair, up to this many bytes in total.
const PARSED_BYTES_MAX: usize = 32 << 20;

/// The indentation that a repair adds. It is deeper than any key of a real file.
const INDENT: usize = 32;

/// Returns the text without the errors that Compose tolerates. Its lines must end with line feeds alone.
pub(super) fn repaired(text: &str) -> Cow<'_, str> {
    let (mut text, mut parsed, mut last) = (Cow::Borrowed(text), 0, None);
    // It also stops if a repair has left the same error.
    while parsed < PARSED_BYTES_MAX
        && let Some(error) = Parser::new_from_str(&text).find_map(Result::err)
        && last.replace(error.clone()).as_ref() != Some(&error)
        && let Some(better) = repair(&text, &error)
    {
        parsed += better.len();
        text = better.into();
    }
    text
}

/// Repairs one error. The parser has no error kinds, so errors are told apart by their messages.
fn repair(text: &str, error: &ScanError) -> Option<String> {
    // `line` is the byte offset of the error's line, and `at` that of the error itself.
    let line: usize = text.split_inclusive('\n').take(error.marker().line().checked_sub(1)?).map(str::len).sum();
    let at = line + text[line..].char_indices().nth(error.marker().col())?.0;
    let ((before, rest), indent) = (text.split_at(at), " ".repeat(INDENT));
    let in_quotes = |change: &dyn Fn(&str) -> String| {
        let (quoted, after) = rest.split_at(closing_quote(rest)?);
        Some([before, &change(quoted), after].concat())
    };
    let indented = || (!text[line..].starts_with(&indent)).then(|| [&text[..line], &indent, &text[line..]].concat());
    match error.info() {
        "invalid indentation" | "invalid indentation in flow construct" | "tab cannot be used as indentation" => {
            indented()
        }
        "tabs disallowed within this context (block indentation)" if is_in_brackets(before) => indented(),
        "invalid indentation in quoted scalar" => in_quotes(&|it| it.replace('\n', &format!("\n{indent}"))),
        "while parsing a quoted scalar, found unknown escape character" => {
            in_quotes(&|it| it.split(r"\\").map(|part| part.replace(r"\'", "'")).collect::<Vec<_>>().join(r"\\"))
        }
        "comments must be separated from other tokens by whitespace" if rest.starts_with('#') => {
            Some(format!("{before} {rest}"))
        }
        "plain scalar cannot start with '-' followed by ,[]{}" => {
            let after = rest.strip_prefix('-').filter(|_| before.trim_end().ends_with(['[', ',']))?;
            Some(format!("{before}'-'{after}"))
        }
        _ => None,
    }
}

fn is_in_brackets(before: &str) -> bool {
    before.matches(['[', '{']).count() > before.matches([']', '}']).count()
}

/// For a text that begins with a quotation mark, returns the byte offset of the closing one.
fn closing_quote(text: &str) -> Option<usize> {
    let mut letters = text.char_indices().peekable();
    let (_, quote) = letters.next().filter(|(_, first)| matches!(first, '"' | '\''))?;
    while let Some((at, letter)) = letters.next() {
        // An escape counts as one letter: `\x` in double quotes, and `''` in single ones.
        let is_pair = |(_, next): &(usize, char)| matches!((quote, letter, next), ('"', '\\', _) | ('\'', '\'', '\''));
        if letters.next_if(is_pair).is_none() && letter == quote {
            return Some(at);
        }
    }
    None
}
