//! A finding and its acceptance, while the application and its test change.

#![cfg(target_os = "linux")]

use crate::support::apps::{
    gallery::Gallery,
    shelf::{FIX, MISTAKE, Shelf},
};

const SIM: &str = "sim -j 1 --profile calm --no-shrink";

#[test]
fn the_offered_acceptance_hides_no_other_value_and_is_named_once_it_is_idle() {
    let Some(shelf) = Shelf::of("lasting-accepted") else { return };
    let found = shelf.says(&format!("{SIM} -n 1"), 1, &[]);
    let offered = &found[found.find("- { ").expect("is offered")..found.find(r#""" }"#).expect("has no reason")];
    shelf.edit("compose.yaml", "x-dacapo:", &format!("x-dacapo:\n  accept:\n  {offered}harmless }}"));
    shelf.says(&format!("{SIM} -n 1"), 3, &["accepted POST /loans (as_if_in_turn)"]);
    let worse = r#"books = ?, coins = ?", [left - 1, 50 - left]"#;
    shelf.edit("shelf.py", MISTAKE, worse);
    shelf.says(&format!("{SIM} -n 1"), 1, &["(new)", "coins of table shelf"]);
    shelf.edit("shelf.py", worse, FIX);
    shelf.says(SIM, 0, &["(harmless) matches nothing"]);
}

#[test]
fn a_token_that_is_a_key_of_a_response_has_no_part_in_a_bug() {
    let id_with = |token: &str| {
        let shelf = Shelf::of("lasting-token")?;
        shelf.edit("shelf.py", "'books'", &format!("'{token}'"));
        shelf.edit("compose.yaml", "app: {", &format!("app: {{ environment: {{ API_TOKEN: {token} }},"));
        let found = shelf.says(&format!("{SIM} -n 1"), 1, &["*** of GET /shelf"]);
        let id = found[found.find("bug-").expect("it is saved")..][..12].to_owned();
        let saved = shelf.read(&format!(".dacapo/bugs/as_if_in_turn-{id}.json"));
        assert!(!saved.contains(token) && !saved.contains(r#""digest""#), "{saved}");
        Some(id)
    };
    assert_eq!(id_with("made_up_token"), id_with("another_token"));
}

#[test]
fn a_bug_outlasts_edits_is_fixed_only_by_new_trials_and_is_noticed_when_it_returns() {
    let Some(shelf) = Shelf::of("lasting-edits") else { return };
    let found = shelf.says(&format!("{SIM} -n 1"), 1, &["(new)", "ended early after 1"]);
    let id = &found[found.find("bug-").expect("it is saved")..][..12];
    shelf.edit("shelf.py", "  lend(db)", "  db.execute('update shelf set coins = coins + 2'); lend(db)");
    shelf.says("bugs rerun", 1, &["not fixed: a new trial shows it"]);
    shelf.edit("shelf.py", "'books'", "'stock'");
    shelf.says("bugs rerun", 1, &["still fails"]);
    shelf.says("bugs list", 0, &["known books of table shelf, stock of GET /shelf"]);
    shelf.edit("shelf.py", "/loans", "/rentals");
    shelf.edit("test.sh", "/loans", "/rentals");
    shelf.says("bugs rerun", 3, &["undecided: the test no longer sends POST /loans"]);
    shelf.says(SIM, 1, &["(known)", &format!("replay {id}")]);

    shelf.edit("shelf.py", MISTAKE, FIX);
    shelf.says(&format!("{SIM} --junit out.xml"), 0, &["fixed POST /rentals (as_if_in_turn)"]);
    assert!(shelf.read("out.xml").contains("<system-out>fixed: "));
    shelf.says("bugs list", 0, &["POST /rentals (as_if_in_turn): fixed"]);
    shelf.says(&format!("bugs promote {id}"), 0, &[]);

    shelf.edit("shelf.py", FIX, MISTAKE);
    shelf.edit("test.sh", "/rentals", "/fees");
    shelf.says(&format!("{SIM} -n 1 --bugs own --partition 1/1"), 1, &[]);
    shelf.says("bugs merge .dacapo/partitions --no-shrink --bugs merged", 1, &["(known)", "the regression"]);
}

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
fn a_finding_is_accepted_or_fixed_whatever_else_its_route_shows() {
    let Some(gallery) = Gallery::of("lines-apart", "app/sign") else { return };
    gallery.says(
        &format!("{SIM} --strict"),
        1,
        &[
            "Server error after a race in POST /sign VIOLATED no_error_in_race",
            "look at app.py:16",
            "VIOLATED as_if_in_turn",
        ],
    );

    let compose = gallery.read("compose.yaml");
    let acceptance = "{ property: no_error_in_race, message: 'POST /sign was **', reason: rare }";
    gallery.write("compose.yaml", &format!("{compose}  accept: [{acceptance}]"));
    let [text, _] = gallery.says(&format!("{SIM} --bugs other"), 1, &["accepted POST /sign (no_error_in_race)"]);
    assert!(!text.contains("strict") && !text.contains("matches nothing"), "{text}");

    gallery.write("compose.yaml", &compose);
    gallery.write("app.py", &gallery.read("app.py").replace("insert into", "insert or ignore into"));
    gallery.says("bugs rerun", 1, &["shows another finding", "fixed: ", "1 of 2 bugs still fails"]);
}
