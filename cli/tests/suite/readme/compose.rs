//! The README's compose file loses an update, and its control does not.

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
    // Without faults each seed has it, and shrinking would take a minute.
    let words = [
        "sim",
        "--compose",
        "compose.yaml",
        "--profile",
        "calm",
        "--operations",
        "12",
        "-n",
        "1",
        "--no-shrink",
        "--keep-going",
    ];
    let Some(found) = with_drivers(scratch.path(), &words, &[]) else { return };
    let shown = Page::of("README.md").block("lost update");
    let violated = shown.iter().find(|line| line.starts_with("VIOLATED")).expect("it is shown");
    assert_prints(&found, 1, &[violated, "transfer {\"amount\":", "(bank): the total was 300, and then"]);
    assert_prints(
        &with_drivers(scratch.path(), &words, &[("CONTROL", "1")]).expect("it is installed"),
        0,
        &["among them bank"],
    );
}
