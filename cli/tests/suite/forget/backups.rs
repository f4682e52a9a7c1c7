//! Backups keep values apart, and a restore brings nobody back who was forgotten.

use std::fs;

use super::{holders, publish};
use crate::support::{Scratch, ends, process};

#[test]
fn a_restore_applies_the_list_and_refuses_without_it() {
    let scratch = Scratch::new("forget-restore");
    let here = scratch.path();
    ends(0, here, "personal Named name --db bus.db");
    let bus = process::bus(here);
    publish(&bus, ["a", "Named", "user-1"], r#"{"name":"Lovelace"}"#);
    publish(&bus, ["g", "Named", "user-2"], r#"{"name":"Hopper"}"#);
    ends(0, here, &format!("backup --bus {} -o monday.db", bus.url));
    drop(bus);
    ends(0, here, "forget user-1 --db bus.db --list elsewhere");
    ends(0, here, "backup --db bus.db -o tuesday.db");
    assert_eq!(holders(here, "Hopper"), ["bus.db", "monday.db.personal", "tuesday.db.personal"]);

    assert!(ends(0, here, "restore monday.db --db bus.db").contains("forgot 1 person again"));
    assert!(ends(2, here, "restore monday.db --db new.db").contains("--without-forgotten"));
    let list = fs::read_to_string(here.join("elsewhere")).expect("is there");
    for (content, code, said) in [
        (list.replace("\"log\":1", "\"log\":2"), 2, "another log"),
        (list.replace('}', ""), 2, "line 1"),
        (format!("\u{feff}{}", list.replace('\n', "\r\n")), 0, "forgot 1 person again"),
    ] {
        fs::write(here.join("elsewhere"), content).expect("can be written");
        assert!(ends(code, here, "restore monday.db --db new.db --forgotten elsewhere").contains(said));
    }
    assert_eq!(holders(here, "Lovelace"), ["monday.db.personal"]);
    let names = |db: &str| {
        let said = ends(0, here, &format!("events --db {db} --json"));
        ["Lovelace", "Hopper"].map(|name| said.contains(name))
    };
    assert_eq!([names("bus.db"), names("new.db")], [[false, true]; 2]);
    ends(0, here, "restore monday.db --db told.db --without-forgotten");
    assert_eq!(names("told.db"), [true, true]);

    assert!(ends(2, here, "restore tuesday.db --db bus.db --personal monday.db.personal").contains("is older"));
    fs::remove_file(here.join("monday.db.personal")).expect("can be removed");
    assert!(ends(2, here, "restore monday.db --db bus.db").contains("--without-personal"));
    for (how, left) in [("--personal tuesday.db.personal", [false, true]), ("--without-personal", [false, false])] {
        ends(0, here, &format!("restore monday.db --db bus.db {how}"));
        assert_eq!(names("bus.db"), left);
    }
    assert!(ends(3, here, "forget user-2 --db bus.db").contains("not reached bus.db.before-restore"));
    ends(0, here, "restore told.db --db plain.db --without-personal --without-forgotten");
    assert_eq!([names("told.db"), names("plain.db")], [[true; 2], [false; 2]]);
    assert!(!holders(here, "Hopper").iter().any(|file| file.starts_with("plain.db")));

    let mut bytes = fs::read(here.join("new.db")).expect("is there");
    let at = bytes.windows(6).position(|it| it == b"Hopper").expect("is in it");
    bytes[at] = b'C';
    fs::write(here.join("new.db"), bytes).expect("can be written");
    assert!(ends(1, here, "verify --db new.db").contains("does not match its hash"));
}

#[test]
fn a_released_store_takes_schema_7_with_its_first_declaration_and_keeps_its_chain() {
    let scratch = Scratch::new("forget-released");
    let here = scratch.path();
    for ending in ["", "-wal"] {
        let from = format!("{}/tests/suite/released/dd4c435/demo.store{ending}", env!("CARGO_MANIFEST_DIR"));
        fs::copy(from, here.join(format!("old.db{ending}"))).expect("can be copied");
    }
    let verified = ends(0, here, "verify --db old.db");
    ends(0, here, "personal UserCreated name --db old.db");
    assert_eq!(fs::read(here.join("old.db")).expect("is there")[60..64], [0, 0, 0, 7]);
    let said = ends(3, here, "forget user-ada --db old.db");
    for place in
        ["0 values", "older than the declaration", "a kept request or response", "the key", "except in the places"]
    {
        assert!(said.contains(place), "{place}: {said}");
    }
    ends(0, here, &format!("verify --db old.db --expect {}", verified.rsplit(' ').next().expect("a head")));
}
