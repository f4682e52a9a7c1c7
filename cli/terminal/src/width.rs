//! Wraps text to the width of a terminal. In a pipe or a file, a line may have any length.

use std::env;

/// A narrower terminal gets lines of this width, which it breaks itself.
const WIDTH_MIN: usize = 40;

/// Returns the value of `COLUMNS`, or else the terminal's width, or `None` if stdout is not a terminal.
pub(super) fn columns() -> Option<usize> {
    let from_env = env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
    let columns =
        from_env.or_else(|| terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| usize::from(width.0)));
    columns.map(|columns: usize| columns.max(WIDTH_MIN))
}

/// Wraps `text` between words to `columns`. The first line begins at the column `indent`, and the others are indented to it.
pub(super) fn wrapped(text: &str, indent: usize, columns: Option<usize>) -> String {
    wrapped_from(indent, text, indent, columns)
}

/// Breaks a text whose first line begins at the column `start`.
pub(super) fn wrapped_from(start: usize, text: &str, indent: usize, columns: Option<usize>) -> String {
    let Some(columns) = columns else { return text.to_owned() };
    let mut out = String::with_capacity(text.len());
    let mut column = start;
    for (index, word) in text.split(' ').enumerate() {
        let width = display_width(word);
        if index > 0 && column + 1 + width > columns {
            out.push('\n');
            out.extend(std::iter::repeat_n(' ', indent));
            column = indent;
        } else if index > 0 {
            out.push(' ');
            column += 1;
        }
        out.push_str(word);
        column = word.rsplit_once('\n').map_or(column + width, |(_, last)| display_width(last));
    }
    out
}

/// Returns how many columns a word takes. Colour codes take none.
fn display_width(word: &str) -> usize {
    let (mut width, mut escaped) = (0, false);
    for letter in word.chars() {
        match letter {
            '\x1b' => escaped = true,
            'm' if escaped => escaped = false,
            _ if escaped => {}
            _ => width += 1,
        }
    }
    width
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_broken_between_words_and_go_on_below_the_text() {
        let text = "one two three four";
        assert_eq!(wrapped(text, 2, None), text);
        assert_eq!(wrapped(text, 2, Some(80)), text);
        assert_eq!(wrapped(text, 2, Some(10)), "one two\n  three\n  four");
        assert_eq!(wrapped("a-very-long-word b", 0, Some(5)), "a-very-long-word\nb", "no word is cut");
    }

    #[test]
    fn colours_take_no_room() {
        let text = "\x1b[1mone\x1b[0m two";
        assert_eq!(wrapped(text, 0, Some(7)), text);
    }
}
