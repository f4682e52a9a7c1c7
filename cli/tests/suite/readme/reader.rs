//! Follows a tutorial as its reader does: saves its files, makes its edits, and runs its commands.
//!
//! A block after the marker `the file NAME` is saved, and one after `the edit of NAME` is applied as a diff. Blocks of the language
//! `console` have commands with their output. Other blocks, such as those that install packages, are not followed.

use std::{fs, path::Path};

use super::pages::{Page, words};

/// Goes through the page in a directory. `run` gets the words of each command, and the output that the page shows.
pub(crate) fn follow(page: &Page, directory: &Path, mut run: impl FnMut(&[&str], &str)) {
    let text = page.text();
    let mut parts = text.split("```");
    while let (Some(prose), Some(block)) = (parts.next(), parts.next()) {
        let (language, content) = block.split_once('\n').expect("a block has lines");
        if let Some(name) = marked(prose, "<!-- the file ") {
            let file = directory.join(name);
            fs::create_dir_all(file.parent().expect("has one")).expect("can be made");
            fs::write(file, content).expect("can be written");
        } else if let Some(name) = marked(prose, "<!-- the edit of ") {
            edit(&directory.join(name), content);
        } else if language == "console" {
            for command in block.split("\n$ ").skip(1) {
                let (line, shown) = command.split_once('\n').expect("each command shows its output");
                run(&words(line).iter().map(String::as_str).collect::<Vec<_>>(), shown.trim());
            }
        }
    }
}

/// The name in the marker with which this prose ends.
fn marked<'a>(prose: &'a str, marker: &str) -> Option<&'a str> {
    prose.lines().last()?.strip_prefix(marker)?.split(':').next()
}

fn edit(file: &Path, diff: &str) {
    let without = |sign: char| -> String {
        diff.split_inclusive('\n').filter(|line| !line.starts_with(sign)).map(|line| &line[1..]).collect()
    };
    let (before, after) = (without('+'), without('-'));
    let source = fs::read_to_string(file).expect("was saved");
    assert_eq!(source.matches(&before).count(), 1, "{} has one place for {diff}", file.display());
    fs::write(file, source.replace(&before, &after)).expect("can be written");
}

/// The exit code that belongs to the shown output.
pub(crate) fn code_of(shown: &str) -> i32 {
    i32::from(shown.contains("\nfailed: "))
}

/// Asserts that what is shown was printed, in that order. `…` stands for any text. Spacing, numbers and ids may differ.
#[track_caller]
pub(super) fn assert_shows(shown: &str, printed: &str) {
    let printed = printed.replace(env!("CARGO_BIN_EXE_dacapo"), "dacapo");
    assert_eq!(first_missing(shown, &printed), None, "{printed}");
}

fn first_missing<'a>(shown: &'a str, printed: &str) -> Option<&'a str> {
    let printed = comparable(printed);
    let mut rest = printed.as_str();
    for part in shown.split(['…', '\n']) {
        let Some((_, after)) = rest.split_once(&comparable(part)) else { return Some(part) };
        rest = after;
    }
    None
}

/// The text without spacing, and without the digits of numbers and hexadecimal ids.
fn comparable(text: &str) -> String {
    let mut kept = String::new();
    for piece in text.split_inclusive(|letter: char| !letter.is_alphanumeric()) {
        let word = piece.trim_end_matches(|letter: char| !letter.is_alphanumeric());
        let is_id = word.len() >= 8 && word.chars().all(|letter| letter.is_ascii_hexdigit());
        kept += if is_id { &piece[word.len()..] } else { piece };
    }
    kept.replace(|letter: char| letter.is_whitespace() || letter.is_ascii_digit(), "")
}

#[test]
fn shown_output_may_differ_in_numbers_but_not_in_words_or_order() {
    let shown = "saved  bug-5ad5b0a1 in …\n19 passed";
    assert_eq!(first_missing(shown, "saved bug-c5a89819\nin a file\n7 passed"), None);
    assert_eq!(first_missing(shown, "saved bug-c5a89819 in a file\n7 failed"), Some("19 passed"));
    assert_eq!(first_missing(shown, "7 passed\nsaved bug-c5a89819 in a file"), Some("19 passed"));
}
