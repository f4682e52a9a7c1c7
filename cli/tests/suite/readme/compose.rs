//! The README's compose file loses an update, and its control does not. Nor does it after the fix of the tutorial.

use std::fs;

use super::pages::{Page, root};
use crate::{clients::assert_prints, compose::with_drivers, support::scratch_for_programs};

#[test]
fn an_update_is_lost_until_the_rows_are_locked() {
    let scratch = scratch_for_programs("readme-compose");
    for file in
        fs::read_dir(root().join("examples/known/web")).expect("is there").flatten().filter(|it| it.path().is_file())
    {
        fs::copy(file.path(), scratch.path().join(file.file_name())).expect("can be copied");
    }
    // Tests have only tiny images.
    fs::rename(scratch.join("installed.yaml"), scratch.join("compose.override.yaml")).expect("is there");
    let tutorial = Page::of("docs/TUTORIAL.md");
    let commands = tutorial.commands();
    let [before, after] = [0, 1].map(|n| commands[n].of_dacapo().expect("is ours"));
    let text = tutorial.text();
    let in_ci = text.lines().find_map(|line| line.strip_prefix("- run: dacapo ")).expect("has a step for CI");
    let words: Vec<&str> = in_ci.split(' ').chain(["--seeds", "1", "--no-shrink"]).collect();
    assert!(words.starts_with(&before), "one run stands for the first command too");
    let Some(found) = with_drivers(scratch.path(), &words, &[]) else { return };
    for line in Page::of("README.md").block("lost update").iter().skip(1).filter(|line| !line.starts_with('…')) {
        assert_prints(&found, 1, &[&line.replace('…', "").split_whitespace().collect::<Vec<_>>().join(" ")]);
    }
    assert!(fs::read_to_string(scratch.join("junit.xml")).expect("is written").contains("<failure"));
    assert!(scratch.join(".dacapo/report/repeat/test_bank.py").is_file());

    let control = ["sim", "--test", ".dacapo/test.har", "--seed", "1"];
    let passed = with_drivers(scratch.path(), &control, &[("CONTROL", "1")]).expect("it is installed");
    assert_prints(&passed, 0, &["POST /transfers 1 0 none"]);

    let source = fs::read_to_string(scratch.join("bank_app.py")).expect("is there");
    let mistake = source.lines().find(|line| line.starts_with("    lock = ")).expect("is there");
    fs::write(scratch.join("bank_app.py"), source.replace(mistake, &tutorial.block("fix")[0])).expect("can be written");
    assert_prints(
        &with_drivers(scratch.path(), &after, &[]).expect("it is installed"),
        0,
        &["POST /transfers 1 0 none"],
    );
}
