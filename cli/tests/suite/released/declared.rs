//! What came with 0.6.0: plans from actions, declared workflows, and unknown calls.
//!
//! `released/make-declared` has made the files.

use std::{fs, process::Command};

use serde_json::Value;

use super::{ends, folder, json, put, text};
use crate::support::{Scratch, code, run, stdout};

const RELEASE: &str = "b4385723";
const LOANS: &str = "b4385723/loans";

pub(super) fn copy_of(project: &str) -> Scratch {
    let scratch = Scratch::new("released-declared");
    let copied = Command::new("cp").arg("-r").arg(folder(project).join(".")).arg(scratch.path()).status();
    assert!(copied.expect("starts").success());
    scratch
}

/// They have actions, `after_event`, faults of providers and deadlines. Service and mock call `math.random`.
#[test]
fn plans_and_bugs_from_actions_still_show_their_bugs() {
    still_fail(RELEASE, "loans");
}

/// Replays the plans and bugs that a release has saved for a project, and demands the properties in its `replays.txt`.
pub(super) fn still_fail(release: &str, project: &str) {
    let (scratch, kept) = (copy_of(project), format!("{release}/{project}"));
    let replays = text(&kept, "replays.txt");
    // A failure that is saved already is not shrunk again.
    fs::create_dir_all(scratch.join(".dacapo/bugs")).expect("can be made");
    for file in replays.split_whitespace().filter(|word| word.ends_with("-bug.json")) {
        let bug = json(&kept, file);
        let [property, id] = ["property", "id"].map(|name| bug[name].as_str().expect("is a text"));
        put(&kept, file, &scratch.join(format!(".dacapo/bugs/{property}-{id}.json")));
    }
    for line in replays.lines() {
        let [file, property, _fingerprint] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        put(&kept, file, &scratch.join(file));
        let replayed = run(&scratch, &["replay", file, "--json"]);
        assert_eq!(code(&replayed), 1, "{file}: {replayed:?}");
        let summary: Value =
            serde_json::from_str(stdout(&replayed).lines().last().expect("is there")).expect("is JSON");
        assert_eq!(summary["failed"][0]["property"], property, "{file}");
    }
}

#[test]
fn a_log_with_an_unknown_call_is_judged_with_the_cache_and_the_variants_of_its_release() {
    const CHECK: &str = "check invariants.lua --db bus.db";
    let scratch = copy_of("loans");
    put(LOANS, "log.store", &scratch.join("bus.db"));
    assert!(ends(0, &scratch, "events --db bus.db").contains("$CallUnknown"));

    // The name of a cache follows from paths, so a first check has to tell it.
    ends(1, &scratch, CHECK);
    let cache = fs::read_dir(scratch.join(".dacapo/check")).expect("is made").flatten().next().expect("has a file");
    put(LOANS, "cache.store", &cache.path().with_extension("db"));
    assert!(ends(1, &scratch, CHECK).contains("VIOLATED failure_is_certain: loan5"));

    put(LOANS, "variants.json", &scratch.join("variants.json"));
    assert!(!ends(0, &scratch, "export bus.db --variants variants.json -o endings.json").contains("stranded"));
    let endings = fs::read_to_string(scratch.join("endings.json")).expect("is written");
    assert!(endings.contains(r#""simulated": "failed""#), "{endings}");
}
