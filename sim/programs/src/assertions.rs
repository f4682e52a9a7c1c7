//! Parses and judges the assertions that programs write as JSON lines of Antithesis's SDKs. Each counts as a property.

use std::collections::BTreeMap;

use dacapo_core::{
    NodeName,
    digest::digest_of,
    trace::{Assertion, Evaluation},
};
use dacapo_harness::basics::intern::intern;
use dacapo_picture::words::clipped;
pub(crate) use dacapo_preload::output::ASSERTIONS;
use dacapo_properties::{Judged, Violation};
use serde_json::Value;

/// The environment variables that tell an SDK, or a program without one, where to write its assertions.
pub(crate) const VARIABLES: [(&str, &str); 2] =
    [("ANTITHESIS_SDK_LOCAL_OUTPUT", ASSERTIONS), ("ANTITHESIS_OUTPUT_DIR", "/run")];

/// The longest name of a property. It is limited because it becomes part of file names.
const NAME_CHARS_MAX: usize = 48;
const DETAILS_CHARS_MAX: usize = 400;

/// A message that an SDK has written.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Line {
    Assertion(Assertion),
    /// The program's set-up is complete.
    SetUp,
    /// The SDK's version, or hints for a search. These are ignored.
    Other,
    /// An assertion that cannot be judged, and why.
    Unreadable(String),
    /// Text that begins like an assertion, but is not valid JSON.
    Damaged,
}

/// Parses all SDK messages on a line, since two threads may share one. Other output without a newline may precede them.
pub(crate) fn parse(line: &str) -> Vec<Line> {
    let (mut found, mut rest) = (Vec::new(), line);
    while let Some(at) = rest.find("\"antithesis_") {
        // A message begins at the `{` before its only field. If there is none, the search goes on behind this quote.
        let begin = rest[..at].trim_end().strip_suffix('{').map(str::len);
        let mut end = at + 1;
        if let Some(begin) = begin {
            let text = with_finite_numbers(&rest[begin..]);
            let mut values = serde_json::Deserializer::from_str(&text).into_iter();
            match values.next() {
                Some(Ok(value)) => {
                    found.extend(parse_message(&value));
                    end = begin + values.byte_offset();
                }
                _ => found.extend(rest[at..].starts_with("\"antithesis_assert\"").then_some(Line::Damaged)),
            }
        }
        rest = &rest[end..];
    }
    found
}

/// Replaces the non-finite numbers that Python and C++ write, and JSON lacks, with strings of the same length.
fn with_finite_numbers(json: &str) -> String {
    const WORDS: [(&str, &str); 7] = [
        ("-Infinity", "\"-inf\"   "),
        ("Infinity", "\"inf\"   "),
        ("NaN", "\"?\""),
        ("-nan", "\"?\" "),
        ("nan", "\"?\""),
        ("-inf", "\"?\" "),
        ("inf", "\"?\""),
    ];
    let (mut text, mut is_quoted, mut is_escaped) = (String::with_capacity(json.len()), false, false);
    // Replacements keep the length, so `text.len()` is also the offset in `json`.
    while let Some(letter) = json[text.len()..].chars().next() {
        match WORDS.iter().find(|(word, _)| !is_quoted && json[text.len()..].starts_with(word)) {
            Some((_, replacement)) => text.push_str(replacement),
            None => text.push(letter),
        }
        is_quoted ^= letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
    }
    text
}

fn parse_message(value: &Value) -> Option<Line> {
    let (kind, content) = value.as_object()?.iter().next()?;
    match kind.as_str() {
        "antithesis_assert" => Some(parse_assertion(content).map_or_else(Line::Unreadable, Line::Assertion)),
        "antithesis_setup" if content["status"] == "complete" => Some(Line::SetUp),
        "antithesis_setup" | "antithesis_sdk" | "antithesis_guidance" => Some(Line::Other),
        _ => None,
    }
}

fn parse_assertion(line: &Value) -> Result<Assertion, String> {
    let text = |field: &str| line[field].as_str().filter(|text| !text.is_empty());
    let flag = |field: &str| line[field].as_bool().ok_or_else(|| format!("its {field:?} is neither true nor false"));
    let id = text("id").or(text("message")).ok_or("it has neither an \"id\" nor a \"message\"")?;
    // An SDK also writes a line that only declares an assertion, with `hit` false. `must_hit` says that a run must meet it.
    let (is_hit, must_hit) = (flag("hit")?, flag("must_hit")?);
    let met_or = |otherwise| Ok::<_, String>(if is_hit && flag("condition")? { Evaluation::Met } else { otherwise });
    let (kind, evaluation) = match text("assert_type") {
        Some("always") => ("always", met_or(Evaluation::Violated)?),
        Some("sometimes") => ("sometimes", met_or(Evaluation::Unmet)?),
        Some("reachability") if must_hit => ("reachable", Evaluation::Met),
        Some("reachability") => ("unreachable", Evaluation::Violated),
        _ => return Err("its \"assert_type\" is not \"always\", \"sometimes\" or \"reachability\"".to_owned()),
    };
    let mut assertion = Assertion::default();
    assertion.name = property_name(id);
    text("message").unwrap_or(id).clone_into(&mut assertion.message);
    kind.clone_into(&mut assertion.kind);
    assertion.is_due = must_hit;
    if is_hit {
        assertion.evaluation = evaluation;
    }
    if let Some(file) = line["location"]["file"].as_str().filter(|file| !file.is_empty()) {
        let number = line["location"]["begin_line"].as_u64().unwrap_or_default();
        assertion.place = format!("{}:{number}", file.rsplit('/').next().unwrap_or(file));
    }
    if assertion.evaluation == Evaluation::Violated && line["details"].as_object().is_some_and(|it| !it.is_empty()) {
        assertion.details = clipped(&line["details"].to_string(), DETAILS_CHARS_MAX);
    }
    Ok(assertion)
}

/// Turns an id into a name like `balance_is_never_negative`. If that may lose what makes the id unique, a hash is appended.
fn property_name(id: &str) -> String {
    let words = id.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    let name = words.collect::<Vec<_>>().join("_").to_lowercase();
    let is_plain = id.chars().all(|c| c.is_alphanumeric() || " _-.,:;'\"`/".contains(c));
    if is_plain && (1..=NAME_CHARS_MAX).contains(&name.chars().count()) {
        return name;
    }
    format!("{}_{:04x}", name.chars().take(NAME_CHARS_MAX).collect::<String>(), digest_of(0, id) >> 48)
}

/// The assertions of a run, by name.
#[derive(Debug, Default)]
pub(crate) struct Assertions(BTreeMap<&'static str, Judged>);

impl Assertions {
    /// Records an assertion that a host declared or evaluated at `step`. Returns the violation, if it is one.
    pub(crate) fn observe(&mut self, host: &NodeName, step: u64, assertion: &Assertion) -> Option<Violation> {
        let Assertion { name, message, kind, evaluation, place, details, .. } = assertion;
        let (name, sentence) = (intern(name), intern(message));
        let new = || Judged { name, sentence, source: "the program", checks: 0, sometimes: Vec::new() };
        // A correct run only ever declares an `unreachable`, so the declaration counts as its check.
        let is_checked = matches!(evaluation, Evaluation::Met | Evaluation::Violated) || kind == "unreachable";
        self.0.entry(name).or_insert_with(new).checks += u64::from(is_checked);
        (*evaluation == Evaluation::Violated).then(|| {
            let part = |words: &str, text: &str| if text.is_empty() { String::new() } else { format!("{words}{text}") };
            let how = if kind == "always" { "is false" } else { "was reached" };
            let message = format!("{host}: the `{kind}`{} {how}{}", part(" at ", place), part(", with ", details));
            Violation { property: name, sentence, step, message, steps: Vec::new() }
        })
    }

    pub(crate) fn into_judged(self) -> impl Iterator<Item = Judged> {
        self.0.into_values()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_kind_is_met_or_violated_as_the_protocol_says() {
        use Evaluation::{Declared, Met, Unmet, Violated};
        for (kind, must_hit, expected) in [
            ("always", true, [Declared, Violated, Met]),
            ("always", false, [Declared, Violated, Met]),
            ("sometimes", true, [Declared, Unmet, Met]),
            ("reachability", true, [Declared, Met, Met]),
            ("reachability", false, [Declared, Violated, Violated]),
        ] {
            let found = [(false, false), (true, false), (true, true)].map(|(hit, condition)| {
                let line =
                    json!({ "id": "m", "assert_type": kind, "must_hit": must_hit, "hit": hit, "condition": condition });
                let Some(Line::Assertion(it)) = parse(&format!("loading… {{ \"antithesis_assert\": {line}}}")).pop()
                else {
                    panic!("{line}")
                };
                assert_eq!(it.is_due, must_hit);
                it.evaluation
            });
            assert_eq!(found, expected, "{kind}");
        }
    }

    #[test]
    fn other_output_stays_output_and_a_broken_assertion_is_named() {
        assert_eq!(
            [r#"writes "antithesis_assert""#, r#"{"antithesis_x":1}"#, r#"{"antithesis_assert":"#].map(parse),
            [vec![], vec![], vec![Line::Damaged]]
        );
        assert_eq!(parse(r#"{"antithesis_setup":{"status":"complete"}}"#), [Line::SetUp]);
        assert!(
            matches!(parse(r#"{"antithesis_assert":{"id":"m"}}"#).pop(), Some(Line::Unreadable(why)) if why.contains("hit"))
        );
    }

    #[test]
    fn assertions_are_read_behind_others_and_with_numbers_that_json_lacks() {
        let line = r#"{"antithesis_assert":{"id":"é \" NaN","assert_type":"always","must_hit":true,"hit":true,"condition":false,"details":{"a":[NaN,-Infinity]}}}"#;
        let [Line::Assertion(first), Line::Damaged, Line::Assertion(last)] =
            &parse(&[line, &line[..22], line].concat())[..]
        else {
            panic!("two are whole")
        };
        assert_eq!((first, &*last.message, &*last.details), (last, "é \" NaN", r#"{"a":["?","-inf"]}"#));
    }

    #[test]
    fn assertions_that_differ_have_different_names() {
        assert_eq!(property_name("Balance is never negative."), "balance_is_never_negative");
        assert_ne!(property_name("x < 0"), property_name("x > 0"));
        assert_ne!(property_name(&"long ".repeat(20)), property_name(&"long ".repeat(21)));
    }
}
