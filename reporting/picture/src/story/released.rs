//! Parses stories of which only the text is known, as in the runs and journals of earlier releases.

use dacapo_core::finding::{Line, LineKind};

/// Reads the kinds of lines from their indentation and first words.
pub fn lines_of(texts: &[impl AsRef<str>], is_trial: bool) -> Vec<Line> {
    let mut lines: Vec<Line> = texts.iter().map(|text| parse_line(text.as_ref())).collect();
    // A trial's story begins with its request, and goes on with what "was" done to it.
    if lines.get(1).is_some_and(|line| line.to_string().starts_with("was ")) {
        lines[0] = LineKind::Request.line(lines[0].to_string());
    }
    // The steps are the first block of details, in a trial or if one of its lines has the letter of a request.
    let has_letter = |line: &Line| line.text.starts_with("A ") || line.text.starts_with("A?");
    let is_of_steps =
        |block: &&mut [Line]| block[0].kind == LineKind::Detail && (is_trial || block.iter().any(has_letter));
    for line in lines.chunk_by_mut(|one, other| one.kind == other.kind).find(is_of_steps).unwrap_or_default() {
        line.kind = LineKind::Step;
    }
    lines
}

fn parse_line(text: &str) -> Line {
    if let Some(text) = text.strip_prefix("    ") {
        LineKind::Detail.line(text)
    } else if let Some(text) = text.strip_prefix("  ") {
        LineKind::Difference.line(text)
    } else if text.starts_with("What followed") {
        LineKind::DifferencesHeading.line(text)
    } else if text.starts_with("Pattern: ") {
        LineKind::Pattern.line(text)
    } else if text.starts_with("(Not listed") {
        LineKind::Omission.line(text)
    } else if text.split_once(' ').is_some_and(|(_name, rest)| rest.starts_with("fails for ")) {
        LineKind::Failure.line(text)
    } else {
        LineKind::Sentence.line(text)
    }
}
