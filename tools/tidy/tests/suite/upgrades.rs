//! An upgrade step excuses no break. Each new one names a test in which a user ignores it and goes on working, or says which
//! wrong result it corrects.

use std::path::Path;

use crate::tree::{files, read};

/// The steps of this release and earlier ones are older than the rule. It stays when a release is added.
const EXEMPT_FROM: &str = "\n## 0.6.0 ";

/// Followed by a link, whose text is the name of the test and whose target is its file.
const TESTED: &str = "Safe to ignore: [`";

/// Followed by a sentence of at least [`CORRECTION_WORDS_MIN`] words.
const CORRECTS: &str = "Corrects: ";
const CORRECTION_WORDS_MIN: usize = 5;

#[test]
fn every_new_upgrade_step_is_safe_to_ignore_or_corrects_a_result() {
    let refused = refused_steps(&read("CHANGELOG.md"));
    assert!(
        refused.is_empty(),
        "these upgrade steps may be breaks. Undo the break, and end the step with \"{TESTED}TEST`](FILE).\"; or end it \
         with \"{CORRECTS}\" and the wrong result:\n{}",
        refused.join("\n")
    );
}

#[test]
fn the_breaks_of_0_6_are_refused_under_a_later_release() {
    let changelog = read("CHANGELOG.md").replace(EXEMPT_FROM, "\n## 0.7.0 ").replace("\n## 0.5.0 ", EXEMPT_FROM);
    let refused = refused_steps(&changelog);
    for words in ["`decide`", "are now kept", "in this order", "`/healthz`", "file of headers", "its own variables"] {
        assert!(refused.iter().any(|step| step.contains(words)), "{words}");
    }
}

#[test]
fn a_step_needs_a_test_that_exists_or_a_wrong_result() {
    let count = |steps: &str| refused_steps(&format!("### Upgrading\n\n**If so**\n\n{steps}\n{EXEMPT_FROM}")).len();
    let tested = |name: &str| format!("1. Do it.\n   {TESTED}{name}`](tools/tidy/tests/suite/upgrades.rs).");
    assert_eq!(count(&tested("a_step_needs_a_test_that_exists_or_a_wrong_result")), 0);
    assert_eq!(count(&tested("no_such_test")), 1);
    assert_eq!(count(&tested("refused_steps")), 1);
    assert_eq!(count("1. Do it. Corrects: a customer was charged twice."), 0);
    assert_eq!(count("1. Do it. Corrects: a bug.\n* Do it.\n\n#### More\n\nDo it."), 3);
}

fn refused_steps(changelog: &str) -> Vec<String> {
    let (newer, _) = changelog.split_once(EXEMPT_FROM).expect("the changelog has that release");
    let mut steps = steps(newer);
    steps.retain(|step| !names_a_test(step) && !names_a_wrong_result(step));
    steps
}

/// The items and paragraphs below a heading about upgrading, and the numbered items below any other.
fn steps(text: &str) -> Vec<String> {
    let (mut steps, mut is_upgrade) = (Vec::new(), false);
    for block in blocks(text) {
        if block.starts_with("## ") || block.starts_with("### ") {
            is_upgrade = block.to_lowercase().contains("upgrad");
        } else if is_numbered(&block) || (is_upgrade && !is_introduction(&block)) {
            steps.push(block);
        }
    }
    steps
}

/// Headings, items and paragraphs, each as one line.
fn blocks(text: &str) -> Vec<String> {
    let mut blocks: Vec<String> = Vec::new();
    let mut is_open = false;
    for line in text.lines() {
        let begins = is_numbered(line) || ["#", "* ", "- "].iter().any(|mark| line.starts_with(mark));
        match blocks.last_mut() {
            _ if line.is_empty() => {}
            Some(block) if line.starts_with(' ') || (is_open && !begins) => block.extend([" ", line.trim()]),
            _ => blocks.push(line.to_owned()),
        }
        is_open = !line.is_empty() && !line.starts_with('#');
    }
    blocks
}

fn is_numbered(line: &str) -> bool {
    line.split_once(". ").is_some_and(|(number, _)| number.parse::<u32>().is_ok())
}

fn is_introduction(block: &str) -> bool {
    let is_title = block.starts_with("**") && block.ends_with("**") && !block.contains('.');
    is_title || block.starts_with('#') || block.starts_with("From an older release, first follow")
}

fn names_a_wrong_result(step: &str) -> bool {
    step.split_once(CORRECTS).is_some_and(|(_, result)| result.split_whitespace().count() >= CORRECTION_WORDS_MIN)
}

fn names_a_test(step: &str) -> bool {
    let Some((_, link)) = step.split_once(TESTED) else { return false };
    let Some((name, target)) = link.split_once("`](") else { return false };
    let Some((file, _)) = target.split_once(')') else { return false };
    files().iter().any(|path| path == Path::new(file)) && defines_test(&read(file), name)
}

/// Knows the tests of Rust, Python and TypeScript, and the scenarios.
fn defines_test(source: &str, name: &str) -> bool {
    if let Some((before, _)) = source.split_once(&format!("fn {name}(")) {
        let attributes = before.rsplit("\n\n").next().unwrap_or_default();
        return attributes.contains("#[test]") || attributes.contains("#[tokio::test");
    }
    source.contains(&format!("def {name}(")) || source.contains(&format!("test(\"{name}\""))
}
