//! Prints the story of a violation early, while the further runs for its full report are still going on.
//!
//! * The story of a run of programs is printed before any further run.
//! * Any other story is held back for a moment, so that a quick failure is printed only once.
//! * If the report of a shrunk plan follows, only a short preview (a *glimpse*) is printed.

use std::{
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use dacapo_core::finding::{Line, LineKind, as_text, reworded, whole_sentences};
use dacapo_picture::words::{clipped, says_more};

use crate::{
    campaigns::result::SeedResult,
    findings::report::{FailureReport, Layout, Printer, Style},
    plans::plan::Plan,
};

const MOMENT: Duration = Duration::from_secs(2);

/// Shrinking a plan nearly always costs at least this many runs of it.
const SHRINKING_RUNS_LEAST: u32 = 4;

/// A glimpse has at most this many lines, each at most `COLUMNS` wide.
const GLIMPSE_LINES_MAX: usize = 12;
const COLUMNS: usize = 98;

/// How long to wait for the full report before printing the story of this plan. `took` is the duration of one run.
pub fn patience(plan: &Plan, took: Duration) -> Duration {
    let is_slow = plan.is_of_programs() || took >= MOMENT / SHRINKING_RUNS_LEAST;
    if is_slow { Duration::ZERO } else { MOMENT }
}

/// Does the work, and calls `report` meanwhile if that takes longer than the patience.
pub fn unless_done<T>(patience: Duration, report: &(dyn Fn() + Sync), work: impl FnOnce() -> T) -> T {
    if patience.is_zero() {
        report();
        return work();
    }
    thread::scope(|scope| {
        let (_working, ended) = mpsc::channel::<()>();
        // If the thread cannot be spawned, the story is simply printed with the report.
        let _ = thread::Builder::new().spawn_scoped(scope, move || {
            if ended.recv_timeout(patience) == Err(RecvTimeoutError::Timeout) {
                report();
            }
        });
        work()
    })
}

/// Prints the story of a result's violation, and then `next`, which says what the user is waiting for.
pub fn print(out: &dyn Printer, result: &SeedResult, plan: &Plan, next: &str) {
    let Some(violated) = result.violated() else { return };
    out.blank();
    let report = FailureReport::of(violated, plan);
    match &result.brief_story()[..] {
        [] => report.print_beginning(out, result.finding().as_ref(), &result.diagnosis()),
        story => report.print_abridged_beginning(out, story, &result.diagnosis()),
    }
    out.print(Layout::Sentence, next);
}

/// Prints a glimpse of a violation whose plan is being shrunk: what is violated, the lines nearest to it, and where to look.
pub fn print_glimpse(out: &dyn Printer, result: &SeedResult) {
    const LABEL: &str = "look at     ";
    let Some(violated) = result.violated() else { return };
    let (finding, diagnosis) = (result.finding(), result.diagnosis());
    let message = finding.as_ref().map_or_else(|| violated.message.clone(), |it| reworded(&it.to_string()));
    let is_sentence_shown = says_more(&violated.sentence, &violated.property);
    let title = diagnosis.title.filter(|title| !message.starts_with(title.trim_end_matches('…')));
    let headline = if is_sentence_shown && finding.is_some() { reworded(&violated.sentence) } else { message };
    let headline = format!("{}: {}", violated.property, headline.lines().next().unwrap_or_default());

    // The blank line, the headline and the last sentence are always there.
    let room = GLIMPSE_LINES_MAX - 3 - usize::from(title.is_some()) - diagnosis.suspects.len();
    // The story of a trial begins with what went wrong. Any other ends with it.
    let story = match finding.filter(|it| !it.story.is_empty()) {
        Some(finding) => as_text(&whole_sentences(&finding.story)).into_iter().take(room).collect(),
        None => last_rows(result.brief_lines(), room),
    };

    out.blank();
    if let Some(title) = title {
        out.print(Layout::Sentence, &out.styled(Style::Strong, &clipped(&title, COLUMNS)));
    }
    let headline = clipped(&headline, COLUMNS - "VIOLATED ".len());
    out.print(Layout::Sentence, &format!("{} {headline}", out.styled(Style::Bad, &"VIOLATED")));
    for sentence in story {
        out.print(Layout::Item, &clipped(&format!("  {sentence}"), COLUMNS));
    }
    for (index, suspect) in diagnosis.suspects.iter().enumerate() {
        let label = if index == 0 { LABEL.trim_end() } else { "" };
        out.print(Layout::Status(label), &clipped(&suspect.to_string(), COLUMNS - LABEL.len()));
    }
    out.print(Layout::Sentence, WHILE_SHRINKING);
}

/// The last rows of a story's text before its failure, at most `rows_max`. The first sentence may lose some details.
fn last_rows(mut story: Vec<Line>, rows_max: usize) -> Vec<String> {
    if let Some(failure) = story.iter().rposition(|line| line.kind == LineKind::Failure) {
        story.truncate(failure);
    }
    story.retain(|line| line.kind != LineKind::Omission);
    let mut rows = as_text(&story);
    let cut = rows.len().saturating_sub(rows_max);
    // If the cut falls among details, the first row is replaced by the sentence that they belong to.
    let sentences = story.iter().enumerate().filter(|(_, line)| !is_detail(line));
    // A line that shows its code takes two rows.
    let sentence_rows = sentences.map(|(index, _)| as_text(&story[..index]).len());
    if let Some(sentence) = sentence_rows.take_while(|row| *row <= cut).last() {
        rows.swap(sentence, cut);
    }
    rows.split_off(cut)
}

fn is_detail(line: &Line) -> bool {
    matches!(line.kind, LineKind::Detail | LineKind::Step | LineKind::Difference | LineKind::FurtherRow)
}

/// What follows the story of a plan that is being shrunk.
const WHILE_SHRINKING: &str = "That is the run as it was found. A shorter one follows when it is shrunk.";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_story_is_reported_before_slow_work_ends_and_never_for_quick_work() {
        let (sender, receiver) = mpsc::sync_channel(1);
        let report = || sender.send(()).unwrap();
        assert!(unless_done(Duration::ZERO, &report, || receiver.try_recv().is_ok()));
        unless_done(Duration::from_millis(1), &report, || receiver.recv().unwrap());
        unless_done(Duration::from_hours(24), &report, || ());
        assert!(receiver.try_recv().is_err());
    }

    #[test]
    fn a_glimpse_has_the_sentences_before_the_failure() {
        let story = vec![
            LineKind::Sentence.line("A."),
            LineKind::Sentence.line("B."),
            LineKind::Detail.line("one"),
            LineKind::Detail.line("two"),
            LineKind::Detail.line("three"),
            LineKind::Omission.line("Two more."),
            LineKind::Failure.line("It fails."),
            LineKind::Sentence.line("Later."),
        ];
        assert_eq!(last_rows(story.clone(), 3), ["B.", "    two", "    three"]);
        assert_eq!(last_rows(story.clone(), 9), as_text(&story[..5]));
        assert_eq!(last_rows(Vec::new(), 3), [""; 0]);
    }

    #[test]
    fn a_story_that_a_journal_has_as_text_is_printed_alike_and_has_a_glimpse() {
        let text = ["A.", "    one", "(Not listed: 2 other steps.)", "paid fails for order-1 at rest. [a.lua:3]"];
        let mut stored = serde_json::json!(SeedResult::default());
        stored["brief_story"] = serde_json::json!(text);
        let result: SeedResult = serde_json::from_value(stored).expect("is read");
        assert_eq!(result.brief_story(), text);
        assert_eq!(last_rows(result.brief_lines(), 9), text[..2]);
    }
}
