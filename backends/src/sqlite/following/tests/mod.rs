//! A follower on the system's files. Crashes within its writes are the simulator's part.

mod damage;

use std::{fs, path::Path, sync::Arc};

use dacapo_core::{
    EventId, EventType, Key, NewEvent, Position, ServiceName, Source, Version, WallTime,
    personal::{Book, Change, Rule},
    planted::Planted,
    store::{Commit, Completion, Ended, LaneChange, LaneRecord, Query, Reader as _, Store as _},
};
use dacapo_testkit::Scratch;
use rusqlite::{Connection, types::Value};

use super::{Follower, Outcome, Step};
use crate::{
    personal,
    sqlite::{Options, RestoreOptions, SqliteStore, Synchronous, restore_with, rows::seal},
};

/// A store, and a backup that follows it.
struct Site {
    store: SqliteStore,
    /// The bytes of all replies.
    received: usize,
    scratch: Scratch,
}

fn open(path: &Path) -> SqliteStore {
    let options = Options { synchronous: Synchronous::Off, ids_kib: 1, ..Options::default() };
    let mut store = SqliteStore::open_with(path, options).unwrap();
    store.recover().unwrap();
    store
}

impl Site {
    fn new(name: &str) -> Self {
        let scratch = Scratch::new(name);
        Self { store: open(&scratch.join("bus.db")), received: 0, scratch }
    }

    fn commit(&mut self, commit: Commit) {
        let term = self.store.current_term().unwrap();
        self.store.commit(&Commit { term, ..commit }).unwrap();
    }

    /// Each event has a key of its own.
    fn publish(&mut self, count: u64, name: &str) {
        let end = self.store.query(&Query { limit: 1, ..Query::default() }).unwrap().read_at.0;
        let mut events = Vec::new();
        for position in end + 1..=end + count {
            let (id, data) = (EventId::of(format!("e-{position}")), serde_json::json!({ "name": name }));
            let event = NewEvent::new(id, EventType::of("Named"), key(position), &data).with_source(Source::of("shop"));
            events.push(Arc::new(event.accepted(Position(position), Version(1), WallTime(position))));
        }
        Book::read(&mut self.store).unwrap().separate_all(&mut events, &mut personal::salts());
        self.commit(Commit { events, ..Commit::default() });
    }

    fn complete(&mut self, position: u64) {
        let (service, key) = (ServiceName::of("mails"), key(position));
        let lanes = vec![LaneChange::Remove { service: service.clone(), key: key.clone() }];
        let completion = Completion {
            service,
            position: Position(position),
            key,
            version: Version(1),
            ended: Ended::Completed,
            instance: None,
            epoch: 1,
            attempt: 1,
            time: WallTime(1),
            produced: Vec::new(),
        };
        self.commit(Commit { completions: vec![completion], lanes, ..Commit::default() });
    }

    fn list_lanes(&mut self, count: u64) {
        let lane = |key| LaneRecord {
            service: ServiceName::of("mails"),
            key,
            next_version: Version(1),
            failures: 1,
            parked: None,
        };
        self.commit(Commit {
            lanes: (1..=count).map(key).map(lane).map(LaneChange::Put).collect(),
            ..Commit::default()
        });
    }

    fn follower(&self) -> Follower {
        let follower = Follower::open(&self.scratch.join("copy.db"), &Options::default()).unwrap();
        follower.simulated(32 << 10, Planted::NONE)
    }

    /// Starts a follower on sound files.
    fn follow(&mut self) -> Step {
        let mut follower = self.follower();
        assert_eq!(follower.check().unwrap(), [""; 0]);
        self.run(&mut follower)
    }

    /// Runs a follower until it is current or stops.
    fn run(&mut self, follower: &mut Follower) -> Step {
        for _ in 0..100 {
            let Some(request) = follower.request().unwrap() else { continue };
            let reply = self.store.changes(&request.to_json()).unwrap();
            assert!(reply.len() < 64 << 10, "a reply has {} bytes", reply.len());
            self.received += reply.len();
            if Outcome::of(&reply).unwrap() == Outcome::NoNotes {
                self.store.note_changes().unwrap();
            }
            match follower.receive(&request, reply).unwrap() {
                Step::Behind { .. } => {}
                step => return step,
            }
        }
        panic!("the follower does not catch up");
    }

    #[track_caller]
    fn catches_up(&mut self) {
        assert!(matches!(self.follow(), Step::Current(_)));
        let copy = Connection::open(self.scratch.join("copy.db")).unwrap();
        for table in ["meta", "names", "keys", "events", "completions", "lanes", "notes"] {
            assert_eq!(rows(&copy, table), rows(&self.store.db.lock().connection, table), "{table}");
        }
    }

    /// Goes on with a new store.
    fn restore(&mut self, backup: &str, store: &str, how: &RestoreOptions) {
        restore_with(self.scratch.join(backup), self.scratch.join(store), how).unwrap();
        self.store = open(&self.scratch.join(store));
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.scratch.join(name)).unwrap()
    }
}

fn key(position: u64) -> Key {
    Key::of(format!("user-{position}"))
}

fn rows(connection: &Connection, table: &str) -> Vec<Vec<Value>> {
    let mut statement = connection.prepare(&format!("SELECT * FROM {table}")).unwrap();
    let columns = statement.column_count();
    statement.query_map([], |row| (0..columns).map(|column| row.get(column)).collect()).unwrap().flatten().collect()
}

#[test]
fn after_a_restart_of_both_sides_only_what_has_changed_is_sent() {
    let mut site = Site::new("follow-changes");
    site.publish(500, "Hopper");
    site.list_lanes(200);
    site.complete(2);
    site.catches_up();
    for position in [1, 100, 500] {
        site.received = 0;
        site.complete(position);
        site.store.recover().unwrap();
        site.catches_up();
        assert!(site.received < 1_000, "{} bytes for one completion", site.received);
    }
}

#[test]
fn a_store_that_was_set_back_is_refused_also_when_it_has_grown_again() {
    let changes: [fn(&mut Site); 2] = [|site| site.publish(1, "Lovelace"), |site| site.complete(1)];
    for lost in changes {
        let mut site = Site::new("follow-set-back");
        site.publish(3, "Hopper");
        site.catches_up();
        site.store.back_up(Some(&site.scratch.join("monday.db")), None).unwrap();
        lost(&mut site);
        site.catches_up();
        let kept = site.read("copy.db");
        site.restore("monday.db", "restored.db", &RestoreOptions::default());
        site.publish(5, "Noether");
        site.complete(2);
        assert!(matches!(site.follow(), Step::Stopped(why) if why.contains("set back")));
        assert_eq!(site.read("copy.db"), kept);
    }
}

#[test]
fn what_an_older_release_has_written_without_notes_arrives_too() {
    let mut site = Site::new("follow-older");
    site.publish(3, "Hopper");
    site.list_lanes(3);
    site.catches_up();
    let execute = |site: &Site, sql: &str| site.store.db.lock().connection.execute_batch(sql).unwrap();
    execute(&site, &format!("UPDATE meta SET term = 2, checksum = {}", seal::term(2).value()));
    site.complete(1);
    execute(&site, "DELETE FROM notes WHERE term = 2");
    site.store.recover().unwrap();
    site.catches_up();
}

#[test]
#[cfg(target_os = "linux")]
fn a_file_that_is_open_or_linked_elsewhere_never_changes() {
    use std::io::Read as _;

    let mut site = Site::new("follow-readers");
    site.catches_up();
    let (opened, mut file) = (site.read("copy.db"), fs::File::open(site.scratch.join("copy.db")).unwrap());
    site.publish(1, "Hopper");
    site.catches_up();
    fs::hard_link(site.scratch.join("copy.db"), site.scratch.join("monday.db")).unwrap();
    let linked = site.read("monday.db");
    for _ in 0..3 {
        site.publish(1, "Hopper");
        site.catches_up();
    }
    let mut read = Vec::new();
    file.read_to_end(&mut read).unwrap();
    assert!(read == opened && site.read("monday.db") == linked);
}

#[test]
fn values_that_were_ahead_of_a_restored_backup_make_room_for_those_of_the_new_log() {
    let mut site = Site::new("follow-rewind");
    let declared = Change::Declared(Rule::new(EventType::of("Named"), ["name"]));
    personal::write(&mut site.store, [(WallTime(1), declared)], "test").unwrap();
    site.publish(1, "Hopper");
    site.catches_up();
    site.publish(1, "Lovelace");
    site.catches_up();
    // This is what a crash between the two swaps leaves.
    for (from, to) in [("copy.db", "ahead"), ("copy.db.next", "copy.db"), ("ahead", "copy.db.next")] {
        fs::rename(site.scratch.join(from), site.scratch.join(to)).unwrap();
    }
    site.restore("copy.db", "second.db", &RestoreOptions::default());
    site.publish(1, "Noether");
    site.catches_up();
    let held = |site: &Site| {
        let values = site.read("copy.db.personal");
        ["Hopper", "Lovelace", "Noether"].map(|name| String::from_utf8_lossy(&values).contains(name))
    };
    assert_eq!(held(&site), [true, false, true]);

    site.restore("copy.db", "third.db", &RestoreOptions { without_values: true, ..RestoreOptions::default() });
    site.catches_up();
    assert_eq!(held(&site), [false; 3]);
}

#[test]
fn values_that_the_store_keeps_at_a_forgetting_of_all_stay_in_both_copies() {
    let mut site = Site::new("follow-all-values");
    let declared = Change::Declared(Rule::new(EventType::of("Named"), ["name"]));
    personal::write(&mut site.store, [(WallTime(1), declared)], "test").unwrap();
    site.publish(1, "Hopper");
    site.catches_up();
    let of_all = Change::Forgotten(vec![Key::of(personal::ALL_VALUES)]);
    personal::write(&mut site.store, [(WallTime(3), of_all)], "test").unwrap();
    for store in ["second.db", "third.db"] {
        site.catches_up();
        site.restore("copy.db", store, &RestoreOptions::default());
        assert!(String::from_utf8_lossy(&site.read(store)).contains("Hopper"), "{store}");
    }

    // The backup's list is found without its values, too.
    fs::remove_file(site.scratch.join("copy.db.personal")).unwrap();
    site.restore("copy.db", "fourth.db", &RestoreOptions { without_values: true, ..RestoreOptions::default() });
}

#[test]
fn a_follower_overwrites_no_files_of_others() {
    let mut site = Site::new("follow-others");
    site.catches_up();
    site.catches_up();
    let open = |name: &str| Follower::open(&site.scratch.join(name), &Options::default());
    let refusal = |name: &str| open(name).unwrap_err().to_string();
    assert!(refusal("bus.db").contains("exists already"));
    let first = open("copy.db").unwrap();
    assert!(refusal("copy.db").contains("another follower"));
    drop(first);
    for name in ["copy.db", "copy.db.next"] {
        fs::remove_file(site.scratch.join(name)).unwrap();
    }
    fs::write(site.scratch.join("copy.db.personal"), "").unwrap();
    assert!(refusal("copy.db").contains("left from an earlier backup"));
}

#[test]
fn a_reply_that_was_damaged_on_its_way_is_not_written() {
    let mut site = Site::new("follow-damaged");
    site.catches_up();
    site.publish(1, "Hopper");
    let mut follower = Follower::open(&site.scratch.join("copy.db"), &Options::default()).unwrap();
    let request = follower.request().unwrap().unwrap();
    let mut reply = site.store.changes(&request.to_json()).unwrap();
    let name = reply.windows(6).position(|bytes| bytes == b"Hopper").unwrap();
    reply[name] = b'C';
    assert!(follower.receive(&request, reply).is_err());
    drop(follower);
    site.catches_up();
}

#[test]
fn the_view_of_an_older_release_is_mended_in_store_and_backup() {
    let mut site = Site::new("follow-view");
    site.publish(1, "Hopper");
    site.catches_up();
    let view = |file: &Connection| -> String {
        file.query_row("SELECT sql FROM sqlite_schema WHERE name = 'log'", [], |row| row.get(0)).unwrap()
    };
    let copy = site.scratch.join("copy.db");
    let right = view(&site.store.db.lock().connection);
    assert!(right.contains("%Y-%m-%dT%H:%M:%SZ"));
    let older = format!("DROP VIEW log; {}", right.replace("%Y-%m-%dT%H:%M:%SZ", "%FT%TZ"));
    site.store.db.lock().connection.execute_batch(&older).unwrap();
    Connection::open(&copy).unwrap().execute_batch(&older).unwrap();
    site.store.recover().unwrap();
    site.catches_up();
    assert_eq!(view(&site.store.db.lock().connection), right);
    assert_eq!(view(&Connection::open(&copy).unwrap()), right);
}
