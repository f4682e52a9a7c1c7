//! A `SAFETY` comment states the condition that holds, instead of pointing at another place.

use crate::tree::{read, rust_files};

/// Words that stand in for a condition.
const REFERRALS: &[&str] = &["as promised", "as above", "as before", "as below", "see above", "the same", "ditto"];

/// The `SAFETY` comments of a file: the number of the first line, and the text of all its lines.
fn comments(text: &str) -> Vec<(usize, String)> {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let comment = |index: usize| {
        let first = lines[index].strip_prefix("// SAFETY:")?;
        let rest = lines[index + 1..].iter().map_while(|line| line.strip_prefix("//"));
        Some((index + 1, [first].into_iter().chain(rest).collect()))
    };
    (0..lines.len()).filter_map(comment).collect()
}

/// Whether a comment is empty, or has a clause that is nothing but a referral.
fn is_vague(comment: &str) -> bool {
    let comment = comment.to_lowercase();
    comment.trim().is_empty() || comment.split([',', ';', ':', '.']).any(|clause| REFERRALS.contains(&clause.trim()))
}

#[test]
fn every_safety_comment_states_its_condition() {
    let (mut count, mut vague) = (0, Vec::new());
    for path in rust_files() {
        for (line, comment) in comments(&read(&path)) {
            count += 1;
            if is_vague(&comment) {
                vague.push(format!("{}:{line}:{comment}", path.display()));
            }
        }
    }
    assert!(vague.is_empty(), "name the pointer, length or thread, and who guarantees it:\n{}", vague.join("\n"));
    assert!(count > 100, "comments were looked at: {count}");
}

#[test]
fn a_referral_is_told_from_a_condition() {
    let verdicts = |text: &str| comments(text).iter().map(|(_, comment)| is_vague(comment)).collect::<Vec<_>>();
    for vague in ["as promised.", "As above", "as promised, throughout.", "it is open; as\n// above.", ""] {
        assert_eq!(verdicts(&format!("    // SAFETY: {vague}\n    work();")), [true], "{vague}");
    }
    for stated in ["the caller guarantees four bytes at `to`.", "the same thread has mapped it\n// above."] {
        assert_eq!(verdicts(&format!("    // SAFETY: {stated}\n    work();")), [false], "{stated}");
    }
}
