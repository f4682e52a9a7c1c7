//! Pretty-prints a JSON text.

/// The text with a line for each field and item, two spaces further in for each level. Everything else stays as it was
/// written, numbers to the last digit.
pub fn pretty(text: &str) -> String {
    let (mut output, mut depth) = (String::with_capacity(text.len() * 2), 0_usize);
    let (mut in_string, mut is_escaped) = (false, false);
    let mut chars = text.chars().peekable();
    while let Some(ch) = chars.next() {
        if in_string {
            output.push(ch);
            match ch {
                _ if is_escaped => is_escaped = false,
                '\\' => is_escaped = true,
                '"' => in_string = false,
                _ => {}
            }
            continue;
        }
        match ch {
            ' ' | '\t' | '\r' | '\n' => {}
            '{' | '[' => {
                output.push(ch);
                while chars.next_if(|next| matches!(next, ' ' | '\t' | '\r' | '\n')).is_some() {}
                if let Some(end) = chars.next_if(|next| matches!(next, '}' | ']')) {
                    output.push(end);
                } else {
                    depth += 1;
                    new_line(&mut output, depth);
                }
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                new_line(&mut output, depth);
                output.push(ch);
            }
            ',' => {
                output.push(ch);
                new_line(&mut output, depth);
            }
            ':' => output.push_str(": "),
            _ => {
                in_string = ch == '"';
                output.push(ch);
            }
        }
    }
    output
}

/// The indentation is capped, or the output for a deep text would grow with the square of its size.
fn new_line(output: &mut String, depth: usize) {
    const DEPTH_SHOWN_MAX: usize = 128;
    output.push('\n');
    output.extend(std::iter::repeat_n("  ", depth.min(DEPTH_SHOWN_MAX)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_and_items_stand_on_lines_of_their_own() {
        let text = r#"{"b": [1.0E10, 12345678901234567890123],"a":{ },"c":"x, \"{y}: \\","d":[[]]}"#;
        let expected = "{\n  \"b\": [\n    1.0E10,\n    12345678901234567890123\n  ],\n  \"a\": {},\n  \
                        \"c\": \"x, \\\"{y}: \\\\\",\n  \"d\": [\n    []\n  ]\n}";
        assert_eq!(pretty(text), expected);
        let value: serde_json::Value = serde_json::from_str(r#"{"a":[1,{"b":null}],"c":[]}"#).expect("is JSON");
        assert_eq!(pretty(&value.to_string()), serde_json::to_string_pretty(&value).expect("is JSON"));
    }
}
