//! Saved trials and recordings of `sim --test`.

#![cfg(target_os = "linux")]

use std::{collections::BTreeSet, fs, path::Path};

use super::{RELEASED, SINCE_0_5, flags_when_fixed, folder, json, put, put_text, sample, text};
use crate::support::{Scratch, code, programs::scratch, run, skip, stderr, stdout};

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
    for release in sample(&RELEASED[3..]) {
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
        let replayed = run(&club, &[&["replay", "as_if_in_turn.json"], flags_when_fixed()].concat());
        assert_eq!(code(&replayed), 0, "{release}: {replayed:?}");
    }
}

#[test]
fn a_recording_still_shows_its_lost_update() {
    for release in sample(&RELEASED[3..]) {
        let Some(club) = club("released-recording") else { return };
        put(release, "test.har", &club.join("test.har"));
        let mut arguments = vec!["sim", "--test", "test.har", "--no-shrink", "--seeds", "2"];
        arguments.extend(
            ["/login", "/seats", "/seats/*", "/chair", "/reports", "/logo"]
                .iter()
                .flat_map(|route| ["--test-read", route]),
        );
        let found = run(&club, &arguments);
        assert!(code(&found) == 1 && stdout(&found).contains("votes is 1, expected 2"), "{release}: {found:?}");
    }
}

/// A folder with the market that `released/make` has tested.
fn market(test: &str) -> Option<Scratch> {
    let scratch = club(test)?;
    put_text("market.yaml", &scratch.join("compose.yaml"));
    put_text("market.py", &scratch.join("market.py"));
    Some(scratch)
}

#[test]
fn saved_trials_of_each_kind_fail_under_their_ids_until_their_acceptances_are_given() {
    for release in RELEASED[dacapo_testkit::repeats(RELEASED.len(), 4)..].iter().chain(SINCE_0_5) {
        let Some(market) = market("released-kinds") else { return };
        fs::create_dir(market.join("bugs")).expect("can be made");
        let mut ids = Vec::new();
        for file in fs::read_dir(folder(release).join("market/bugs")).expect("is there").flatten() {
            fs::copy(file.path(), market.join("bugs").join(file.file_name())).expect("can be copied");
            let bug = json(release, &format!("market/bugs/{}", file.file_name().display()));
            ids.push(bug["id"].as_str().expect("has one").to_owned());
        }
        assert_eq!(ids.len(), 7, "{release}: a hold, a timing, a strike, and two each of providers and webhooks");
        let campaign = || run(&market, &["sim", "--strict", "--no-shrink", "--seeds", "1", "--bugs", "bugs"]);
        let failed = campaign();
        for id in &ids {
            assert!(stderr(&failed).contains(&format!("still fails {id}")), "{release}: {id}: {failed:?}");
        }

        let accepted = text(release, "market/accept.yaml")
            .replace("\"reason\": \"\"", "\"reason\": \"known\"")
            .replace("- {", "    - {");
        fs::write(market.join("compose.override.yaml"), format!("x-dacapo:\n  accept:\n{accepted}"))
            .expect("can be written");
        let covered = campaign();
        // One trial is too few for a strict campaign to pass.
        assert!(code(&covered) == 3 && !stderr(&covered).contains("still fails"), "{release}: {covered:?}");
        assert!(ids.iter().all(|id| stdout(&covered).contains(id)), "{release}: {covered:?}");
    }
}

#[test]
fn a_recording_still_brings_the_rows_of_its_fixture() {
    for release in sample(&RELEASED[4..]) {
        let Some(market) = market("released-fixture") else { return };
        put(release, "market/test.har", &market.join("test.har"));
        let found = run(&market, &["sim", "--test", "test.har", "--no-shrink", "--seeds", "1"]);
        assert!(code(&found) == 1 && stdout(&found).contains("stock is 39, expected 38"), "{release}: {found:?}");
        let again = run(&market, &["replay", "1", "--test", "test.har"]);
        assert!(code(&again) == 1 && !stderr(&again).contains("lacks"), "its seed needs no other flag: {again:?}");
    }
}
