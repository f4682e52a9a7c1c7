//! Patterns for the messages of violations, and for the names that a scenario exempts.
//! In a pattern for a message, `*` matches within one word, and `**` matches any text.

/// How many lines of a message count. Panics and script errors begin with their location, and later lines are details.
pub(crate) const LINES: usize = 2;

/// A number after one of these words says what went wrong, and is the same in every run.
const BEFORE_A_CODE: [&str; 5] = ["code", "errno", "error", "signal", "status"];

/// The pattern for a message: each number, id and value becomes a star, except for error codes and source locations.
pub(crate) fn of(message: &str, is_value: &dyn Fn(&str) -> bool) -> String {
    let is_symbol = |letter: char| !letter.is_alphanumeric();
    let (mut pattern, mut is_code) = (Vec::new(), false);
    for word in words(message) {
        let bare = word.trim_matches(is_symbol);
        // Line numbers of a workload change when an acceptance is written above them.
        let may_move = word.contains(".lua:");
        let stays = is_code || (!may_move && is_place(bare) && bare.contains(char::is_alphabetic));
        let starred = word.split_inclusive(is_symbol).map(|part| {
            if stays || !(part.contains(char::is_numeric) || is_value(part.trim_end_matches(is_symbol))) {
                return part.to_owned();
            }
            // A part is a run of letters and digits, and the symbol after it. The star replaces all but that symbol.
            format!("*{}", part.trim_start_matches(char::is_alphanumeric))
        });
        pattern.push(starred.collect::<String>());
        is_code = BEFORE_A_CODE.contains(&bare.to_lowercase().as_str());
    }
    let mut pattern = pattern.join(" ");
    // Stars of the message itself must not stand for any text.
    while pattern.contains("**") {
        pattern = pattern.replace("**", "*");
    }
    pattern
}

/// A pattern that matches what either of these does: their common beginning and end.
pub(crate) fn covering(one: &str, other: &str) -> String {
    if one == other {
        return one.to_owned();
    }
    let (one, other): (Vec<&str>, Vec<&str>) = (one.split(' ').collect(), other.split(' ').collect());
    let first = one.iter().zip(&other).take_while(|(one, other)| one == other).count();
    let last =
        one[first..].iter().rev().zip(other[first..].iter().rev()).take_while(|(one, other)| one == other).count();
    format!("{}**{}", one[..first].join(" "), one[one.len() - last..].join(" "))
}

/// Whether a pattern matches the whole message.
pub(crate) fn matches(pattern: &str, message: &str) -> bool {
    let (pattern, text) = (words(pattern).join(" "), words(message).join(" ").into_bytes());
    // `fits[n]` says whether the pattern so far matches the first `n` bytes of the text.
    let mut fits: Vec<bool> = (0..=text.len()).map(|length| length == 0).collect();
    let mut pattern = pattern.bytes().peekable();
    while let Some(wanted) = pattern.next() {
        if wanted == b'*' {
            let spans_words = pattern.next_if_eq(&b'*').is_some();
            for (at, byte) in text.iter().enumerate() {
                fits[at + 1] |= fits[at] && (spans_words || *byte != b' ');
            }
        } else {
            for (at, byte) in text.iter().enumerate().rev() {
                fits[at + 1] = fits[at] && *byte == wanted;
            }
            fits[0] = false;
        }
    }
    fits[text.len()]
}

fn words(message: &str) -> Vec<&str> {
    message.lines().take(LINES).flat_map(str::split_whitespace).collect()
}

/// Whether a word is a source location, such as `shop.lua:17` or `src/main.rs:12:5`.
pub(crate) fn is_place(word: &str) -> bool {
    let mut parts = word.split(':');
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_file = parts.next().is_some_and(|file| file.contains('.'));
    let has_line = parts.clone().next().is_some();
    is_file && has_line && parts.all(is_number)
}

/// Whether the list has this name. An entry that ends with a star stands for all names that begin like it.
pub(crate) fn is_exempt(exempt: &[String], name: &str) -> bool {
    exempt.iter().any(|it| it.strip_suffix('*').map_or(it == name, |begin| name.starts_with(begin)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(message: &str) -> String {
        super::of(message, &|word| word == "mug")
    }

    #[test]
    fn one_pattern_fits_a_violation_as_it_was_found_and_shrunk() {
        for messages in
            [["shelf-mug: lacks 1 item now", "shelf-mug: lacks 2, 3 items now"], ["mug is gone", "mug 1 is gone"]]
        {
            let pattern = covering(&of(messages[0]), &of(messages[1]));
            assert!(messages.iter().all(|it| matches(&pattern, &it.replace("mug", "tea"))), "{pattern}");
            assert!(!matches(&pattern, "shelf-mug: has 1 item"), "{pattern}");
        }
    }

    #[test]
    fn the_pattern_of_a_message_fits_other_numbers_and_nothing_else() {
        let message = "db-0 ended with code 3 at log.c:12:\n*** block 7fa3 is torn";
        let pattern = of(message);
        assert_eq!(pattern, "db-* ended with code 3 at log.c:12: * block * is torn");
        assert!(matches(&pattern, &message.replace("db-0", "db-12").replace("7fa3", "beef")));
        for (part, other) in
            [("db", "app"), ("code 3", "code 4"), (":12", ":13"), ("7fa3", "1 of 2"), ("torn", "torn up")]
        {
            assert!(!matches(&pattern, &message.replace(part, other)), "{other}");
        }
        assert_eq!(of("it is wrong (w.lua:9)"), "it is wrong (w.lua:*)");
        assert_eq!(of("w.lua:9: gone"), "w.lua:*: gone");
        assert!(matches("db-0 ** torn", message));
    }
}
