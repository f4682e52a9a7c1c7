//! The summary of a job, in GitHub's Markdown.

use std::{
    fs::File,
    io::{self, Write as _},
    path::Path,
};

use dacapo_core::{finding::Comparison, readable::readable};

use super::{notes, statement, title};
use crate::report::{Entry, Level, Outcome, Report, text::Form};

/// GitHub drops the whole summary of a step that has written more.
const BYTES_MAX: usize = 1 << 20;

const CUT_NOTICE: &str = "The rest does not fit here. The log of the step has it.\n\n";

/// Appends as much of the summary as fits. Other commands of the step may have written to the file before.
pub(super) fn append(file: &Path, report: &Report) -> io::Result<()> {
    let mut file = File::options().create(true).append(true).open(file)?;
    let room = BYTES_MAX.saturating_sub(usize::try_from(file.metadata()?.len()).unwrap_or(BYTES_MAX));
    file.write_all(markdown(report, room).as_bytes())
}

/// Renders as many whole sections as fit into `room` bytes.
pub(in crate::report) fn markdown(report: &Report, room: usize) -> String {
    let Outcome { word, reason, .. } = &report.outcome;
    let verdict = if reason.is_empty() { (*word).to_owned() } else { format!("{word}: {reason}") };
    let mut sections = vec![format!("\n## Dacapo {}\n\n", escaped(&verdict))];
    let (mut settled, mut untested) = (Vec::new(), Vec::new());
    for entry in &report.entries {
        let advice = entry.advice.map_or_default(|advice| format!("; {advice}"));
        match entry.level {
            Level::Violation | Level::Error => sections.push(section("", entry)),
            Level::Undecided | Level::Warning => sections.push(section("Warning: ", entry)),
            Level::Settled => settled.push(format!("{}: {}", entry.state_word(), entry.sentence())),
            Level::NotTested => untested.push(entry.message() + &advice),
            Level::Gap => untested.push(format!("Warning: {}{advice}", entry.message())),
        }
    }
    for (heading, items) in [("Findings that do not fail", settled), ("Not tested", untested)] {
        if !items.is_empty() {
            sections.push(format!("### {heading}\n\n{}", list(&items)));
        }
    }
    if !report.campaign.routes.is_empty() {
        sections.push(collapsed("Routes", &report.campaign.route_table.text()));
    }
    let mut text = String::new();
    for section in sections {
        if text.len() + section.len() + CUT_NOTICE.len() > room {
            return if text.is_empty() { text } else { text + CUT_NOTICE };
        }
        text.push_str(&section);
    }
    text
}

fn section(prefix: &str, entry: &Entry) -> String {
    let diagnosis = entry.group_diagnosis();
    let mut parts = vec![format!("### {prefix}{}\n\n", escaped(&title(entry)))];
    parts.extend(diagnosis.title.is_some().then(|| paragraph(&statement(entry))));
    parts.push(table(&diagnosis.comparisons));
    for suspect in &diagnosis.suspects {
        parts.extend([paragraph(&format!("Look at {suspect}:")), fenced(suspect.source.text.trim())]);
    }
    parts.extend(diagnosis.pattern.as_deref().map(paragraph));
    parts.extend([list(&notes(entry)), collapsed("What happened", &entry.text(Form::Story))]);
    parts.concat()
}

fn table(comparisons: &[Comparison]) -> String {
    let mut rows = String::new();
    for Comparison { subject, expected, actual, condition, .. } in comparisons {
        let cells = [subject, &format!("{expected} {condition}"), actual].map(|cell| escaped(cell));
        rows.extend(["| ", &cells.join(" | "), " |\n"]);
    }
    if rows.is_empty() { rows } else { format!("| What | Expected | Actual |\n|---|---|---|\n{rows}\n") }
}

fn paragraph(text: &str) -> String {
    escaped(text) + "\n\n"
}

fn list(items: &[String]) -> String {
    items.iter().map(|item| ["* ", &paragraph(item)].concat()).collect()
}

fn collapsed(heading: &str, text: &str) -> String {
    format!("<details><summary>{heading}</summary>\n\n{}</details>\n\n", fenced(text))
}

/// Renders a code block, whose fence is longer than any run of backticks in the text.
fn fenced(text: &str) -> String {
    let longest = text.split(|letter| letter != '`').map(str::len).max().unwrap_or_default();
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}text\n{}\n{fence}\n\n", text.trim_matches('\n'))
}

/// Escapes `text` as one line without any markup.
fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    for letter in readable(&text.trim().replace('\n', " ")).chars() {
        match letter {
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '&' => escaped.push_str("&amp;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '#' | '|' | '~' | '$' => escaped.extend(['\\', letter]),
            _ => escaped.push(letter),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_users_stays_text() {
        assert_eq!(escaped("<b>a</b>\n# ![c](d) \\| `e`"), r"&lt;b&gt;a&lt;/b&gt; \# !\[c\](d) \\\| \`e\`");
        assert_eq!(fenced("a\n```\nb"), "````text\na\n```\nb\n````\n\n");
    }

    #[test]
    fn a_summary_keeps_to_its_room_with_whole_sections() {
        let report = Report::failing_with((0..20).map(|_| Entry::saying(Level::Error, "lost")).collect());
        for room in (0..1_000).step_by(37) {
            let text = markdown(&report, room);
            assert!(text.len() <= room && (text.is_empty() || text.ends_with(CUT_NOTICE)), "{text}");
            assert_eq!(text.matches("###").count(), text.matches("</details>").count());
        }
        assert_eq!(markdown(&report, BYTES_MAX).matches("###").count(), 20);
    }
}
