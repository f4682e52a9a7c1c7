//! Keeps GitHub's runner from taking printed text for a workflow command.

const OLDER_FORM: &str = "##[";

/// Escapes `text` so that the runner finds no command in it. Text that needs no escaping keeps its colours.
pub fn escape_commands(text: String) -> String {
    let plain = anstream::adapter::strip_str(&text).to_string();
    let mut safe = String::new();
    for line in plain.split_inclusive(['\n', '\r']) {
        let is_command = line.trim_start().starts_with("::");
        let line = if is_command { line.replacen("::", ": :", 1) } else { line.to_owned() };
        safe.push_str(&line.replace(OLDER_FORM, "## ["));
    }
    if safe == plain { text } else { safe }
}

/// Escapes a line of JSON so that the runner finds no command in it. Its value stays the same.
pub(crate) fn escape_json_commands(line: &str) -> String {
    line.replace(OLDER_FORM, r"##\u005b")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_program_has_printed_is_no_command() {
        for (text, safe) in [
            ("a\n  ::notice::b\r::debug::c", "a\n  : :notice::b\r: :debug::c"),
            ("\x1b[1m:\x1b[0m:notice::b", ": :notice::b"),
            ("prints: ###[group]b", "prints: ### [group]b"),
            ("\x1b[1mstd::io\x1b[0m", "\x1b[1mstd::io\x1b[0m"),
        ] {
            assert_eq!(escape_commands(text.to_owned()), safe);
        }
        let json = escape_json_commands("\"##[group]\"");
        assert!(!json.contains(OLDER_FORM) && serde_json::from_str::<String>(&json).unwrap() == "##[group]");
    }
}
