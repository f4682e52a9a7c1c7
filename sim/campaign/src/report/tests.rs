//! All outputs tell the same.

use dacapo_harness::findings::report::Plain;

use super::*;

const LEVELS: [Level; 7] =
    [Level::Violation, Level::Error, Level::Undecided, Level::Warning, Level::Settled, Level::NotTested, Level::Gap];

impl Entry {
    pub(super) fn saying(level: Level, text: &str) -> Self {
        let mut entry = Self::new(level, "paid_once", &Wording::verbatim(text));
        if level == Level::Settled {
            (entry.identity, entry.state) = (Some(Identity::default()), Some(State::Fixed));
        }
        entry
    }
}

impl Report {
    pub(super) fn failing_with(entries: Vec<Entry>) -> Self {
        build::of_entries(Outcome { exit: Exit::Violated, word: "failed", reason: String::new() }, entries)
    }
}

fn sentence(level: Level) -> String {
    format!("an entry of the level {level:?}")
}

fn report_of(levels: &[Level]) -> Report {
    Report::failing_with(levels.iter().rev().map(|level| Entry::saying(*level, &sentence(*level))).collect())
}

fn on_terminal(report: &Report) -> String {
    let plain = Plain::default();
    terminal::write(&plain, report, None);
    plain.text()
}

#[test]
fn an_entry_of_each_level_is_in_all_five_outputs() {
    for kind in [campaign::Kind::Services, campaign::Kind::Programs, campaign::Kind::Trials] {
        let mut report = report_of(&LEVELS);
        report.campaign.kind = kind;
        for (output, text) in [
            ("terminal", on_terminal(&report)),
            ("page", page::document(&report)),
            ("JSON", serde_json::to_string(&json::summary(&report)).unwrap()),
            ("JUnit", junit::xml(&report)),
            ("GitHub", github::summary::markdown(&report, usize::MAX)),
        ] {
            for level in LEVELS {
                assert!(text.contains(&sentence(level)), "{output} lacks {level:?}: {text}");
            }
        }
    }
}

#[test]
fn findings_stand_before_what_was_not_tested() {
    let text = on_terminal(&report_of(&LEVELS));
    assert!(LEVELS.map(|level| text.find(&sentence(level))).is_sorted(), "{text}");
}

#[test]
fn a_warning_fails_no_test_case() {
    let mut report = report_of(&[Level::Warning, Level::NotTested, Level::Gap]);
    report.outcome.exit = Exit::Passed;
    assert!(junit::xml(&report).contains(r#"failures="0" errors="0""#));
}
