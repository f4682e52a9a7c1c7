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
    let example = "sim -n 1 --profile calm --operations 9 --lasting 1s";
    shelf.says(example, 0, &["--compose compose.yaml --test COMMAND"]);
    shelf.says(&format!("{example} --strict"), 3, &["this was the example bank"]);
}
