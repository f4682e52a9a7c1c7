//! The first tutorial, on its way without a container tool. `tools/nightly images` runs the same bank in its images.
//!
//! Only the first trial runs, before and after the fix. With `DACAPO_THOROUGH`, each command runs as it is printed.

use std::{fs, path::Path};

use super::{
    pages::Page,
    reader::{assert_shows, code_of, follow},
};
use crate::support::{programs::with_drivers, scratch_for_programs, trial::assert_prints};

const TUTORIAL: &str = "docs/tutorials/first-bug.md";

#[test]
fn an_update_is_lost_until_the_rows_are_locked() {
    let scratch = scratch_for_programs("readme-compose");
    let runs_all_trials = dacapo_testkit::repeats(false, true);
    let mut is_installed = true;
    follow(&Page::of(TUTORIAL), scratch.path(), |words, shown| {
        let result = match words {
            _ if !is_installed => return,
            ["dacapo", "sim", .., "--strict"] if !runs_all_trials => return,
            ["dacapo", "sim", ..] if !runs_all_trials => first_trial_as_in_ci(scratch.path(), &words[1..]),
            ["dacapo", "bugs", "rerun"] if !runs_all_trials => return assert_first_trial_passes(scratch.path()),
            ["dacapo", arguments @ ..] => with_drivers(scratch.path(), arguments, &[]),
            _ => panic!("{words:?} is not tried"),
        };
        is_installed = result.is_some();
        if let Some((code, printed)) = result {
            assert_eq!(code, code_of(shown), "{words:?}: {printed}");
            assert_shows(shown, &printed);
        }
    });
}

fn assert_first_trial_passes(directory: &Path) {
    let passed = with_drivers(directory, &["sim", "--test", "pytest", "--seed", "1"], &[]).expect("it is installed");
    assert_prints(&passed, 0, &["1 of 1 route (1 in races)", "every property held"]);
}

/// One run stands for the tutorial's first campaign, for the nightly command of the recipe for CI, and for the README's command.
fn first_trial_as_in_ci(directory: &Path, arguments: &[&str]) -> Option<(i32, String)> {
    let text = Page::of("docs/guides/ci.md").text().replace("\"$EXTENT\"", "--strict");
    let in_ci = text.lines().find_map(|line| line.trim().strip_prefix("- run: dacapo ")).expect("has a step for CI");
    let words: Vec<&str> = in_ci.split(' ').chain(["--seeds", "1"]).collect();
    assert!(words.starts_with(arguments), "{in_ci} only adds flags to {arguments:?}");

    let found = with_drivers(directory, &words, &[])?;
    for line in Page::of("README.md").block("lost update").iter().skip(1) {
        assert_prints(&found, 1, &[&line.replace('…', "").split_whitespace().collect::<Vec<_>>().join(" ")]);
    }
    assert!(fs::read_to_string(directory.join(".dacapo/report/junit.xml")).expect("is written").contains("<failure"));
    assert!(directory.join(".dacapo/report/repeat/test_bank.py").is_file());
    Some((found.0, found.1.replace(".dacapo/report/index.html", ".dacapo/runs/index.html")))
}
