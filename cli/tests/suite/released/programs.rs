//! Plans, bugs and recorded runs of programs.

#![cfg(target_os = "linux")]

use std::fs;

use super::{RELEASED, SINCE_0_5, WITH_ANNEXES, flags_when_fixed, open_run, put, put_bug, put_text, sample};
use crate::support::{
    code,
    programs::{compiled, scratch},
    run, stdout,
};

/// `notes.c` does not sync, and loses a note at a power cut.
const PROPERTY: &str = "written_is_there";

/// The files of this campaign of each release fail as they did, and pass once the program syncs.
fn keep_their_verdicts(name: &str, releases: &[&str]) {
    for release in releases {
        let campaign = format!("{release}/{name}");
        let scratch = scratch(&format!("released-{release}-{name}"));
        let directory = scratch.path();
        open_run(&campaign, PROPERTY, directory);
        put_text("compose.yaml", &directory.join("compose.yaml"));
        put(&campaign, "plan.json", &directory.join("plan.json"));
        let Some(()) = compiled(directory, &[]) else { return };
        let bug = put_bug(&campaign, PROPERTY, directory);
        let replays = |flags: &[&str]| {
            ["plan.json", &bug].map(|what| run(directory, &[&["replay", what, "--bugs", "bugs"], flags].concat()))
        };
        for replayed in replays(&[]) {
            assert_eq!(code(&replayed), 1, "{campaign}: {replayed:?}");
            assert!(stdout(&replayed).contains(&format!("VIOLATED {PROPERTY}")), "{campaign}: {replayed:?}");
        }

        let source = fs::read_to_string(directory.join("notes.c")).expect("can be read");
        fs::write(directory.join("notes.c"), source.replace("synced = count < 4", "synced = 1"))
            .expect("can be written");
        compiled(directory, &[]).expect("compiles");
        for replayed in replays(flags_when_fixed()) {
            assert_eq!(code(&replayed), 0, "{campaign}, with a program that syncs: {replayed:?}");
        }
    }
}

#[test]
fn failures_of_a_program_keep_their_verdicts() {
    keep_their_verdicts("program", &[sample(&RELEASED[1..]), SINCE_0_5].concat());
}

#[test]
fn failures_of_a_compose_file_keep_their_verdicts() {
    keep_their_verdicts("compose", sample(&RELEASED[2..]));
}

#[test]
fn failures_of_a_prepared_program_keep_their_verdicts() {
    keep_their_verdicts("prepared", sample(&RELEASED[2..]));
}

#[test]
fn a_script_beside_a_program_and_the_bus_fails_as_it_did() {
    let property = "no_shelf_holds_more_than_12";
    for release in sample(&RELEASED[2..]).iter().chain(&[WITH_ANNEXES]) {
        let campaign = format!("{release}/with-bus");
        let scratch = scratch("released-with-bus");
        let directory = scratch.path();
        open_run(&campaign, property, directory);
        fs::create_dir(directory.join("services")).expect("can be made");
        put_text("shop.lua", &directory.join("services/shop.lua"));
        put_text("workload.lua", &directory.join("workload.lua"));
        put(&campaign, "plan.json", &directory.join("plan.json"));
        let Some(()) = compiled(directory, &[]) else { return };
        for what in ["plan.json", &put_bug(&campaign, property, directory)] {
            let replayed = run(directory, &["replay", what, "--bugs", "bugs"]);
            assert_eq!(code(&replayed), 1, "{campaign}: {replayed:?}");
            assert!(stdout(&replayed).contains(&format!("VIOLATED {property}")), "{campaign}: {replayed:?}");
        }
    }
}

#[test]
#[cfg(target_arch = "x86_64")]
fn a_plan_finds_the_image_that_it_pins_and_takes_no_other() {
    for release in &RELEASED[3..] {
        let campaign = format!("{release}/image");
        let scratch = scratch("released-image");
        open_run(&campaign, PROPERTY, &scratch);
        put_text("image.yaml", &scratch.join("compose.yaml"));
        for file in ["plan.json", "notes.tar"] {
            put(&campaign, file, &scratch.join(file));
        }
        let Some(()) = compiled(&scratch, &["-static"]) else { return };
        let replay = |what: &str, cache: &str| {
            let mut command = crate::support::dacapo(&scratch);
            command.args(["replay", what, "--bugs", "bugs"]).env("XDG_CACHE_HOME", scratch.join(cache));
            command.output().expect("starts")
        };
        for what in ["plan.json", &put_bug(&campaign, PROPERTY, &scratch)] {
            let replayed = replay(what, "cache");
            assert!(stdout(&replayed).contains(&format!("VIOLATED {PROPERTY}")), "{campaign}: {replayed:?}");
        }

        let image = fs::read_to_string(scratch.join("notes.tar")).expect("holds only text");
        fs::write(scratch.join("notes.tar"), image.replace("/data/notes", "/data/other")).expect("can be written");
        let refused = replay("plan.json", "empty cache");
        assert!(code(&refused) == 2 && format!("{refused:?}").contains("notes needs notes"), "{campaign}: {refused:?}");
    }
}
