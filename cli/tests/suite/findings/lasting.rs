//! A finding of trials while its application and its test change.

use crate::support::apps::shelf::{FIX, MISTAKE, Shelf};

#[test]
fn nothing_passes_for_what_was_not_tried() {
    let Some(shelf) = Shelf::of("lasting-untried") else { return };
    shelf.edit("shelf.py", MISTAKE, FIX);
    shelf.says("sim -n 1 --strict", 3, &["no crash was tried"]);
    shelf.says("bugs rerun --bugs misspelt", 2, &["there is no directory misspelt"]);
    shelf.0.write("cut.json", "{");
    shelf.says("bugs rerun --bugs .", 2, &["is not a saved bug"]);
    shelf.edit("compose.yaml", "x-dacapo", "x-other");
    shelf.says("sim", 2, &["to test compose.yaml, add `--test COMMAND`"]);
}
