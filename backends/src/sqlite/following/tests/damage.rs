//! Damaged files: they are noticed, mended, and passed over by a restore.

use super::*;

const BLOCK: usize = 4_096;
const FILES: [&str; 4] = ["copy.db", "copy.db.next", "copy.db.personal", "copy.db.personal.next"];

/// A backup with personal values, whose twins lack the last step.
fn followed(name: &str) -> Site {
    let mut site = Site::new(name);
    let declared = Change::Declared(Rule::new(EventType::of("Named"), ["name"]));
    personal::write(&mut site.store, [(WallTime(1), declared)], "test").unwrap();
    site.publish(40, "Hopper");
    site.list_lanes(3);
    site.complete(2);
    site.catches_up();
    site.publish(1, "Lovelace");
    site.catches_up();
    site
}

impl Site {
    fn overwrite(&self, file: &str, at: usize, bytes: &[u8]) {
        let mut content = self.read(file);
        content[at..at + bytes.len()].copy_from_slice(bytes);
        fs::write(self.scratch.join(file), content).unwrap();
    }

    /// Changes one letter of an early event, or of its personal value. Only a checksum shows that.
    fn alter(&self, file: &str) {
        let sql = if file.contains("personal") {
            "UPDATE personal_values SET salted = CAST('!' || substr(salted, 2) AS BLOB) WHERE id = 5 << 16"
        } else {
            "UPDATE events SET id = 'x-5' WHERE position = 5"
        };
        Connection::open(self.scratch.join(file)).unwrap().execute_batch(sql).unwrap();
    }

    /// Returns what the follower says of the damage.
    #[track_caller]
    fn mends(&mut self, mut follower: Follower) -> String {
        let found = follower.check().unwrap().join("; ");
        assert!(matches!(self.run(&mut follower), Step::Current(_)));
        assert!(!notices(&mut follower));
        drop(follower);
        self.catches_up();
        found
    }
}

/// Whether the check in the background fails within a round.
fn notices(follower: &mut Follower) -> bool {
    (0..10).any(|_| follower.request().and_then(|request| follower.scrub(&request.unwrap())).is_err())
}

#[test]
fn the_check_in_the_background_reads_every_used_block() {
    let site = followed("damage-blocks");
    assert!(!notices(&mut site.follower()));
    for file in FILES {
        let sound = site.read(file);
        let pages = rows(&Connection::open(site.scratch.join(file)).unwrap(), "(SELECT pageno FROM dbstat)");
        for page in pages {
            let Value::Integer(page) = page[0] else { panic!("pages have numbers") };
            site.overwrite(file, (page as usize - 1) * BLOCK, &[0; BLOCK]);
            assert!(notices(&mut site.follower()), "page {page} of {file}");
            site.overwrite(file, 0, &sound);
        }
    }
}

#[test]
fn one_damaged_file_is_mended_without_the_bus() {
    for file in FILES {
        let mut site = followed("damage-one");
        site.follower().level_twins().unwrap();
        site.alter(file);
        site.received = 0;
        let found = site.mends(site.follower());
        assert!(found.contains(&format!("{file} is damaged")), "{found}");
        assert!(site.received < 1_000, "{found}");
    }
}

#[test]
fn the_same_damage_in_both_copies_is_noticed_and_mended_from_the_bus() {
    for pair in FILES.chunks(2) {
        let mut site = followed("damage-both");
        for file in pair {
            site.alter(file);
        }
        let mut follower = site.follower();
        assert!(notices(&mut follower));
        assert!(site.mends(follower).contains("from the bus"));
    }
}

#[test]
fn the_bus_decides_between_copies_that_differ_without_a_checksum() {
    let mut site = followed("damage-differ");
    let sql = "DELETE FROM personal_about WHERE id = 5 << 16";
    Connection::open(site.scratch.join("copy.db")).unwrap().execute_batch(sql).unwrap();
    let mut follower = site.follower();
    assert!(notices(&mut follower));
    assert!(site.mends(follower).contains("from the bus"));
}

#[test]
fn a_damaged_list_of_the_forgotten_is_written_again() {
    let mut site = followed("damage-list");
    let sound = site.read("copy.db.forgotten");
    site.overwrite("copy.db.forgotten", 5, &[0; 10]);
    assert!(notices(&mut site.follower()));
    site.mends(site.follower());
    assert_eq!(site.read("copy.db.forgotten"), sound);
}

#[test]
fn a_damaged_backup_is_never_lost_to_another_log() {
    let mut site = followed("damage-other-log");
    site.alter("copy.db");
    site.alter("copy.db.next");
    site.store = open(&site.scratch.join("empty.db"));
    let (mut follower, kept) = (site.follower(), site.read("copy.db"));
    follower.check().unwrap();
    assert!(matches!(site.run(&mut follower), Step::Stopped(_)));
    assert_eq!(site.read("copy.db"), kept);
    drop(follower);

    // Now it does not even tell which log it has.
    site.overwrite("copy.db", 0, &[0; BLOCK]);
    site.overwrite("copy.db.next", 0, &[0; BLOCK]);
    let (mut follower, kept) = (site.follower(), site.read("copy.db"));
    assert!(follower.check().unwrap_err().to_string().contains("follow into a new file"));
    assert_eq!(site.read("copy.db"), kept);
}

#[test]
fn no_file_changes_until_the_bus_has_sent_what_the_twin_lacks() {
    for file in ["copy.db", "copy.db.personal"] {
        let mut site = followed("damage-behind");
        site.alter(file);
        let (before, whole) = (FILES.map(|file| site.read(file)), std::mem::take(&mut site.received));
        site.follower().check().unwrap();
        assert_eq!(FILES.map(|file| site.read(file)), before);
        assert!(site.mends(site.follower()).contains("from the bus"));
        assert!(site.received < whole / 4, "{} of {whole}", site.received);
    }
}

#[test]
fn a_forgotten_value_whose_overwriting_was_lost_is_damage_and_is_not_restored() {
    let site = followed("damage-erased");
    let values = Connection::open(site.scratch.join("copy.db.personal")).unwrap();
    values.execute_batch("INSERT INTO erased (id) VALUES (42 << 16)").unwrap();
    restore_with(site.scratch.join("copy.db"), site.scratch.join("new.db"), &RestoreOptions::default()).unwrap();
    let restored = String::from_utf8_lossy(&site.read("new.db")).into_owned();
    assert!(restored.contains("Hopper") && !restored.contains("Lovelace"));
    assert!(site.follower().check().unwrap()[0].contains("was forgotten"));
}

#[test]
fn a_restore_takes_a_sound_twin_but_no_unfinished_one() {
    for file in ["copy.db", "copy.db.personal"] {
        let site = followed("damage-restore");
        site.overwrite(file, 0, &[0; BLOCK]);
        let restore =
            || restore_with(site.scratch.join("copy.db"), site.scratch.join("new.db"), &RestoreOptions::default());
        let restored = restore().unwrap();
        assert_eq!(restored.position, Position(41));
        assert!(restored.damage.unwrap().contains("may lack the last commits"));

        let cursor = r#"{"head":{"log":1,"position":99,"hash":""},"note":0,"digest":0,"names":0,"correlations":0}"#;
        let sql = format!("CREATE TABLE read_at AS SELECT '{cursor}' AS cursor");
        Connection::open(site.scratch.join("copy.db.next")).unwrap().execute_batch(&sql).unwrap();
        assert!(restore().is_err());
    }
}

/// Ways to lose a file: it still tells what it holds, it does not, or it is gone.
const LOSSES: [fn(&Site, &str); 3] = [
    Site::alter,
    |site, file| site.overwrite(file, 0, &[0; BLOCK]),
    |site, file| fs::remove_file(site.scratch.join(file)).unwrap(),
];

#[test]
fn a_bus_that_was_restored_from_the_twin_is_followed_and_the_former_file_is_kept_aside() {
    for file in ["copy.db", "copy.db.personal"] {
        for (lose, keeps_running) in LOSSES.into_iter().flat_map(|lose| [(lose, false), (lose, true)]) {
            let mut site = followed("damage-retreat");
            let running = keeps_running.then(|| site.follower());
            lose(&site, file);
            let former = fs::read(site.scratch.join("copy.db")).ok();
            site.restore("copy.db", "second.db", &RestoreOptions::default());
            site.publish(2, "Noether");
            site.mends(running.unwrap_or_else(|| site.follower()));
            assert!(fs::read(site.scratch.join("copy.db.damaged")).ok() == former, "{file}");

            site.restore("copy.db", "third.db", &RestoreOptions::default());
            assert!(String::from_utf8_lossy(&site.read("third.db")).contains("Noether"), "{file}");
            personal::write(&mut site.store, [(WallTime(99), Change::Forgotten((2..=41).map(key).collect()))], "test")
                .unwrap();
            site.catches_up();
            site.catches_up();
            for entry in fs::read_dir(site.scratch.path()).unwrap() {
                let name = entry.unwrap().file_name().into_string().unwrap();
                if name.starts_with("copy.db") {
                    let content = String::from_utf8_lossy(&site.read(&name)).into_owned();
                    assert!(!content.contains("Hopper") && !content.contains("Lovelace"), "{name}");
                }
            }
        }
    }
}

#[test]
fn no_file_changes_for_a_bus_that_lacks_a_part_of_the_twin() {
    for lose in LOSSES {
        let mut site = followed("damage-set-back");
        site.store.back_up(Some(&site.scratch.join("monday.db")), None).unwrap();
        for _ in 0..2 {
            site.publish(1, "Noether");
            site.catches_up();
        }
        lose(&site, "copy.db");
        site.restore("monday.db", "second.db", &RestoreOptions { without_list: true, ..RestoreOptions::default() });
        let files = |site: &Site| FILES.map(|file| fs::read(site.scratch.join(file)).ok());
        let (before, mut follower) = (files(&site), site.follower());
        follower.check().unwrap();
        assert!(matches!(site.run(&mut follower), Step::Stopped(_)));
        assert_eq!(files(&site), before);
    }
}

#[test]
fn a_further_damaged_file_is_kept_only_if_it_has_more_than_its_twin() {
    let mut site = followed("damage-again");
    let aside = |site: &Site| ["copy.db.damaged", "copy.db.damaged-2"].map(|name| site.scratch.join(name).exists());
    for _ in 0..2 {
        site.follower().level_twins().unwrap();
        site.alter("copy.db");
        site.mends(site.follower());
        assert_eq!(aside(&site), [true, false]);
    }
    site.publish(1, "Noether");
    site.catches_up();
    site.alter("copy.db");
    site.restore("copy.db", "second.db", &RestoreOptions::default());
    site.mends(site.follower());
    assert_eq!(aside(&site), [true, true]);
}
