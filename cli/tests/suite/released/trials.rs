//! Saved trials and recordings of `sim --test`.

#![cfg(target_os = "linux")]

use std::{collections::BTreeSet, fs, path::Path};

use super::{RELEASED, folder, put, put_text};
use crate::{
    programs::scratch,
    support::{Scratch, code, run, skip, stdout},
};

/// A folder with the club that `released/make` has tested.
fn club(test: &str) -> Option<Scratch> {
    if !Path::new("/usr/bin/python3").exists() {
        skip("there is no /usr/bin/python3");
        return None;
    }
    let scratch = scratch(test);
    put_text("club.yaml", &scratch.join("compose.yaml"));
    Some(scratch)
}

#[test]
fn saved_trials_fail_as_they_did_and_a_race_passes_once_it_is_corrected() {
    for release in &RELEASED[3..] {
        let Some(club) = club("released-trials") else { return };
        let mut properties = BTreeSet::new();
        for file in fs::read_dir(folder(release).join("trials")).expect("is there").flatten() {
            let name = file.file_name().into_string().expect("is text");
            let (property, _) = name.split_once('-').expect("is named after its property");
            fs::copy(file.path(), club.join(format!("{property}.json"))).expect("can be copied");
            let replayed = run(&club, &["replay", &format!("{property}.json")]);
            assert!(stdout(&replayed).contains(&format!("VIOLATED {property}")), "{release}/{name}: {replayed:?}");
            properties.insert(property.to_owned());
        }
        assert_eq!(properties.len(), 5, "{release}: {properties:?}");

        let source = fs::read_to_string(club.join("club.py")).expect("can be read");
        fs::write(club.join("club.py"), source.replace("bool(os.environ.get(\"CAREFUL\"))", "True"))
            .expect("can be written");
        let replayed = run(&club, &["replay", "as_if_in_turn.json"]);
        assert_eq!(code(&replayed), 0, "{release}: {replayed:?}");
    }
}

#[test]
fn a_recording_still_shows_its_lost_update() {
    for release in &RELEASED[3..] {
        let Some(club) = club("released-recording") else { return };
        put(release, "test.har", &club.join("test.har"));
        let mut arguments = vec!["sim", "--test", "test.har", "--no-shrink", "--seeds", "2"];
        arguments.extend(
            ["/login", "/seats", "/seats/*", "/chair", "/reports", "/logo"]
                .iter()
                .flat_map(|route| ["--test-read", route]),
        );
        let found = run(&club, &arguments);
        assert!(code(&found) == 1 && stdout(&found).contains("votes is 1, but 2"), "{release}: {found:?}");
    }
}
