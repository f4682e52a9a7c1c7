//! A finding of trials while its application and its test change.

use crate::support::apps::shelf::{FIX, MISTAKE, SIM, Shelf};

#[test]
fn a_password_that_is_also_a_name_is_masked_and_neither_it_nor_other_words_change_a_bug() {
    let Some(shelf) = Shelf::of("lasting-password") else { return };
    let shelf_py = shelf.read("shelf.py");
    shelf.edit("shelf.py", "books", "volumes");
    let found = shelf.says(&format!("{SIM} -n 1 --bugs control"), 1, &["volumes of table shelf"]);
    let id = &found[found.find("bug-").expect("it is saved")..][..12];
    shelf.edit("compose.yaml", "app: {", "app: { environment: { DB_PASSWORD: volumes },");
    let masked = shelf.says(&format!("{SIM} -n 1"), 1, &["(new)", &format!("replay {id}"), "*** of table shelf"]);
    let file = format!(".dacapo/bugs/as_if_in_turn-{id}.json");
    let trace = shelf.read(&format!(".dacapo/runs/{id}/trace.jsonl"));
    assert!(trace.contains(r#""compared":"#) && trace.contains(r#""found":"#), "{trace}");
    for text in [masked, trace, shelf.read(&file), shelf.read(&format!(".dacapo/runs/{id}/story.json"))] {
        assert!(!text.contains("volumes"), "{text}");
    }
    shelf.edit(&file, "POST /loans was sent", "Somebody sent it");
    shelf.edit(&file, "Differs: ", "Wrong: ");
    shelf.says("bugs rerun", 1, &["POST /loans (as_if_in_turn)", "original plan still fails"]);
    shelf.0.write("shelf.py", &shelf_py.replace(MISTAKE, FIX).replace("books", "volumes"));
    shelf.says("bugs rerun", 0, &["fixed: "]);
}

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
