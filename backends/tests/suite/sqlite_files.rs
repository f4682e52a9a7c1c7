//! What becomes of a store's files: closed in order it is one, and whatever happens to them under a bus, or between
//! two, is told and destroys nothing.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_backends::{
    clock::SystemClock,
    sqlite::{self, SqliteReader, SqliteStore},
};
use dacapo_core::{
    CorrelationId, Event, EventId, EventType, Key, NewEvent, Position, Source, Term, Version, WallTime,
    hooks::Clock as _,
    store::{Commit, Query, Reader, Store as _, StoreError},
};
use rusqlite::Connection;

/// A directory in the target directory in which nothing is yet.
fn fresh(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("sqlite-files").join(name);
    drop(fs::remove_dir_all(&directory));
    fs::create_dir_all(&directory).expect("the target directory can be written to");
    directory
}

/// The event at a position; `when` tells one log from another.
fn event(position: u64, when: u64) -> Arc<Event> {
    Arc::new(
        NewEvent::new(
            EventId::of(format!("event-{when}-{position}")),
            EventType::of("Paid"),
            Key::of("acc-1"),
            "x".repeat(500).as_str(),
        )
        .with_correlation(CorrelationId::of("c-1"))
        .with_source(Source::of("till"))
        .accepted(Position(position), Version(position), WallTime(when + position)),
    )
}

fn commit(term: Term, positions: std::ops::RangeInclusive<u64>, when: u64) -> Commit {
    Commit { sequence: 1, term, events: positions.map(|at| event(at, when)).collect(), ..Commit::default() }
}

/// An open store with so many events.
fn filled(path: &Path, events: u64, when: u64) -> (SqliteStore, Term) {
    let mut store = SqliteStore::open(path).expect("the file can be made");
    let term = store.recover().expect("recovers").term;
    for position in 1..=events {
        store.commit(&commit(term, position..=position, when)).expect("follows all rules");
    }
    (store, term)
}

/// How many events are in a file, read by itself.
fn length(path: &Path) -> usize {
    let mut reader = SqliteReader::open_read_only(path).unwrap_or_else(|error| panic!("{error}"));
    reader.query(&Query::default()).expect("reads").events.len()
}

fn names(directory: &Path) -> Vec<String> {
    let mut names: Vec<_> = fs::read_dir(directory)
        .expect("is there")
        .map(|entry| entry.expect("is a file").file_name().into_string().expect("is UTF-8"))
        .collect();
    names.sort();
    names
}

/// The files as a bus leaves them that is killed now.
fn killed(from: &Path, to: &Path) {
    for name in names(from.parent().expect("is in a directory")) {
        if name.starts_with("bank.db") && !name.ends_with("-shm") {
            fs::copy(from.with_file_name(&name), to.with_file_name(&name)).expect("can be copied");
        }
    }
}

#[test]
fn a_store_that_is_closed_is_one_file_with_everything_in_it() {
    let directory = fresh("one-file");
    let path = directory.join("bank.db");
    let (store, term) = filled(&path, 20, 0);
    let mut reader = store.reader().expect("opens");
    assert_eq!(reader.current_term(), Ok(term));
    drop((reader, store));
    assert_eq!(names(&directory), ["bank.db"]);
    let copy = directory.join("copy.db");
    fs::copy(&path, &copy).expect("can be copied");
    assert_eq!(length(&copy), 20);
    let mut store = SqliteStore::open(&path).expect("opens again");
    assert_eq!(store.recover().expect("recovers").position, Position(20));
    // Somebody looks on: everything is in the file all the same.
    let beside = SqliteReader::open_read_only(&path).expect("opens");
    let term = store.current_term().expect("reads");
    store.commit(&commit(term, 21..=25, 0)).expect("follows all rules");
    drop(store);
    fs::copy(&path, &copy).expect("can be copied");
    assert_eq!(length(&copy), 25);
    drop(beside);
}

/// What everybody is told who asks an open store after its files were meddled with.
fn told(store: &mut SqliteStore, mut reader: Box<dyn Reader>, term: Term) -> String {
    let sentence = match reader.current_term() {
        Err(StoreError::NotAStore(sentence)) => sentence,
        other => panic!("a heartbeat does not find it: {other:?}"),
    };
    let refused = Err(StoreError::NotAStore(sentence.clone()));
    assert_eq!(store.commit(&commit(term, 21..=21, 0)), refused, "nothing is accepted into a file that nobody finds");
    assert_eq!(store.recover().map(drop), refused, "and no other bus begins on it");
    sentence
}

#[test]
fn a_store_that_was_moved_is_told_and_takes_everything_with_it() {
    let directory = fresh("moved");
    let (path, elsewhere) = (directory.join("bank.db"), directory.join("elsewhere.db"));
    let (mut store, term) = filled(&path, 20, 0);
    let reader = store.reader().expect("opens");
    fs::rename(&path, &elsewhere).expect("can be moved");
    let sentence = told(&mut store, reader, term);
    assert!(sentence.contains("bank.db was moved or deleted while a bus had it open; put it back"), "{sentence}");
    assert!(sentence.contains("if it is gone, use `dacapo restore`"), "{sentence}");
    // Whoever starts another bus meanwhile does not get a new store.
    let refused = SqliteStore::open(&path).expect_err("the former one is open").to_string();
    assert!(refused.contains("a bus has it open: it was moved or deleted"), "{refused}");
    drop(store);
    let copy = fresh("moved-copy").join("copy.db");
    fs::copy(&elsewhere, &copy).expect("can be copied");
    assert_eq!(length(&copy), 20);
}

#[test]
fn a_store_that_was_replaced_or_deleted_is_told_and_the_new_one_is_left_alone() {
    let directory = fresh("replaced");
    let (path, other) = (directory.join("bank.db"), directory.join("other.db"));
    drop(filled(&other, 3, 1_000));
    let (mut store, term) = filled(&path, 20, 0);
    let reader = store.reader().expect("opens");
    fs::rename(&other, &path).expect("can be replaced");
    let sentence = told(&mut store, reader, term);
    assert!(
        sentence.contains("was replaced by another file while a bus had it open; start the bus again"),
        "{sentence}"
    );
    drop(store);
    assert_eq!(length(&path), 3);
    let (mut store, term) = filled(&directory.join("gone.db"), 2, 0);
    let reader = store.reader().expect("opens");
    fs::remove_file(directory.join("gone.db")).expect("can be deleted");
    assert!(told(&mut store, reader, term).contains("was moved or deleted"));
}

#[test]
fn a_log_that_was_deleted_under_a_bus_is_told_and_nothing_of_it_is_lost() {
    let path = fresh("log-deleted").join("bank.db");
    let (mut store, term) = filled(&path, 20, 0);
    let reader = store.reader().expect("opens");
    fs::remove_file(path.with_file_name("bank.db-wal")).expect("can be deleted");
    let sentence = told(&mut store, reader, term);
    assert!(sentence.contains("bank.db-wal was moved or deleted"), "{sentence}");
    drop(store);
    assert_eq!(length(&path), 20);
}

/// Copies another file over that of a running store, in place, as `cp` does. Nothing of the store is written into it.
fn is_told_when_overwritten(mut store: SqliteStore, path: &Path, other: &Path) {
    let content = fs::read(other).expect("can be read");
    fs::write(path, &content).expect("can be written");
    let refused = store.current_term().expect_err("a heartbeat finds it").to_string();
    assert!(refused.contains("bank.db was overwritten while a bus had it open"), "{refused}");
    assert!(store.recover().is_err(), "its log would be written into the other one");
    drop(store);
    assert_eq!(fs::read(path).expect("can be read"), content, "nothing was written into it");
    let names = names(path.parent().expect("is in a directory"));
    assert!(names.contains(&"bank.db-wal.overwritten".to_owned()), "{names:?}");
}

#[test]
fn a_backup_that_is_copied_over_a_running_store_is_told_and_is_the_store_from_then_on() {
    let directory = fresh("overwritten");
    let (path, backup) = (directory.join("bank.db"), directory.join("monday.db"));
    let (mut store, term) = filled(&path, 20, 0);
    store.back_up(Some(&backup), None).expect("a backup is made");
    store.commit(&commit(term, 21..=30, 0)).expect("follows all rules");
    is_told_when_overwritten(store, &path, &backup);
    let mut store = SqliteStore::open(&path).expect("opens");
    assert_eq!(store.recover().expect("recovers").position, Position(20));
    store.check().expect("it is whole");
}

#[test]
fn a_closed_store_that_is_copied_over_a_running_one_is_told_although_it_looks_like_a_later_state() {
    let directory = fresh("overwritten-by-closed");
    let (path, other) = (directory.join("bank.db"), directory.join("other.db"));
    // Opened more often, and as long.
    drop(filled(&other, 20, 1_000));
    drop(SqliteStore::open(&other).expect("opens again"));
    is_told_when_overwritten(filled(&path, 20, 0).0, &path, &other);
    let mut store = SqliteStore::open(&path).expect("opens");
    assert_eq!(store.recover().expect("recovers").position, Position(20));
    store.check().expect("it is whole");
}

#[test]
fn a_longer_store_that_is_copied_while_it_runs_over_another_running_one_is_told() {
    let directory = fresh("overwritten-by-running");
    let (path, other) = (directory.join("bank.db"), directory.join("other.db"));
    drop(filled(&other, 200, 1_000));
    let mut running = SqliteStore::open(&other).expect("opens again");
    running.recover().expect("recovers");
    is_told_when_overwritten(filled(&path, 20, 0).0, &path, &other);
}

#[test]
fn who_looks_at_a_store_sees_the_one_that_took_its_place() {
    let directory = fresh("looked-at");
    let (path, backup) = (directory.join("bank.db"), directory.join("monday.db"));
    let (mut store, term) = filled(&path, 20, 0);
    store.back_up(Some(&backup), None).expect("a backup is made");
    store.commit(&commit(term, 21..=30, 0)).expect("follows all rules");
    let mut reader = SqliteReader::open_read_only(&path).expect("opens");
    let mut events = || reader.query(&Query::default()).expect("reads").events.len();
    assert_eq!(events(), 30);
    drop(store);
    sqlite::restore(&backup, &path, false).expect("no bus has it open");
    assert_eq!(events(), 20);
    fs::remove_file(&path).expect("can be deleted");
    assert_eq!(events(), 20, "what is open can still be read");
}

#[test]
fn a_new_store_is_never_made_over_the_log_of_another() {
    let directory = fresh("over-log");
    let path = directory.join("bank.db");
    let living = fresh("over-log-living").join("bank.db");
    let (store, _) = filled(&living, 20, 0);
    killed(&living, &path);
    drop(store);
    let away = directory.join("away.db");
    fs::rename(&path, &away).expect("can be moved");
    let log = fs::read(directory.join("bank.db-wal")).expect("lies there");
    for _ in 0..2 {
        let refused = SqliteStore::open(&path).expect_err("its log would be lost").to_string();
        assert!(refused.contains("bank.db is not there, and") && refused.contains("bank.db-wal is"), "{refused}");
        assert!(refused.contains("put the store's file back"), "{refused}");
    }
    let reading = SqliteReader::open_read_only(&path).expect_err("there is no file").to_string();
    assert!(reading.contains("bank.db-wal, does: put the file back"), "{reading}");
    assert_eq!(fs::read(directory.join("bank.db-wal")).expect("lies there"), log);
    fs::rename(&away, &path).expect("can be put back");
    drop(SqliteStore::open(&path).expect("opens"));
    assert_eq!(length(&path), 20);
}

#[test]
fn a_backup_in_the_place_of_a_store_whose_log_was_left_is_not_mixed_with_it() {
    let directory = fresh("stale-log");
    let (path, backup) = (directory.join("bank.db"), directory.join("monday.db"));
    let living = fresh("stale-log-living").join("bank.db");
    let (mut store, term) = filled(&living, 20, 0);
    store.back_up(Some(&backup), None).expect("a backup is made");
    store.commit(&commit(term, 21..=30, 0)).expect("follows all rules");
    killed(&living, &path);
    drop(store);
    fs::copy(&backup, &path).expect("can be put there");
    let refused = SqliteStore::open(&path).expect_err("the log is another one's").to_string();
    assert!(refused.contains("bank.db-wal is not the log of what is in"), "{refused}");
    fs::remove_file(directory.join("bank.db-wal")).expect("can be moved away");
    drop(SqliteStore::open(&path).expect("opens"));
    assert_eq!(length(&path), 20);
}

#[test]
fn a_closed_store_in_the_place_of_another_is_not_mixed_with_a_log_that_leaves_the_first_page_alone() {
    let directory = fresh("stale-short-log");
    let (path, closed) = (directory.join("bank.db"), directory.join("closed.db"));
    let living = fresh("stale-short-log-living").join("bank.db");
    drop(filled(&living, 20, 0));
    fs::copy(&living, &closed).expect("can be copied");
    let mut store = SqliteStore::open(&living).expect("opens again");
    let term = store.recover().expect("recovers").term;
    store.commit(&commit(term, 21..=90, 0)).expect("follows all rules");
    // The log begins anew, with what a recovery writes: a number in a row.
    store.recover().expect("recovers");
    killed(&living, &path);
    drop(store);
    let content = fs::read(&closed).expect("can be read");
    fs::write(&path, &content).expect("can be written");
    let refused = SqliteStore::open(&path).expect_err("the log is another one's").to_string();
    assert!(refused.contains("bank.db-wal is not the log of what is in"), "{refused}");
    assert_eq!(fs::read(&path).expect("can be read"), content, "nothing was written into it");
}

#[test]
fn a_restored_store_goes_on_behind_the_terms_of_the_one_that_was_there() {
    let directory = fresh("restore");
    let (path, backup) = (directory.join("bank.db"), directory.join("monday.db"));
    let (mut store, term) = filled(&path, 20, 0);
    store.back_up(Some(&backup), None).expect("a backup is made");
    store.commit(&commit(term, 21..=30, 0)).expect("follows all rules");
    let running = sqlite::restore(&backup, &path, false).expect_err("a bus runs on it").to_string();
    assert!(running.contains("a bus has") && running.contains("stop it first"), "{running}");
    let last = (0..3).map(|_| store.recover().expect("recovers").term).last().expect("there were three");
    // It is killed: what came after the backup is in its log.
    let dead = fresh("restore-killed").join("bank.db");
    killed(&path, &dead);
    drop(store);
    fs::set_permissions(&dead, fs::Permissions::from_mode(0o640)).expect("is ours");

    let restored = sqlite::restore(&backup, &dead, false).expect("it is restored");
    let former = restored.former.expect("something was there");
    let after = former.after.expect("it can be read");
    assert_eq!((restored.position, after.common, after.events), (Position(20), Position(20), 10));
    assert_eq!((after.from, after.until), (Some(WallTime(21)), Some(WallTime(30))));
    assert_eq!(former.path, dead.with_file_name("bank.db.before-restore"));
    assert_eq!(length(&former.path), 30, "what was there is there, with its log");
    assert_eq!(fs::metadata(&dead).expect("is there").permissions().mode() & 0o777, 0o640);
    let left: Vec<_> =
        names(dead.parent().expect("has one")).into_iter().filter(|name| !name.contains("before")).collect();
    assert_eq!(left, ["bank.db"]);
    let mut store = SqliteStore::open(&dead).expect("opens");
    let recovered = store.recover().expect("recovers");
    assert_eq!(recovered.position, Position(20));
    assert!(recovered.term > last, "{} comes after {last}", recovered.term);
    store.check().expect("it is whole");
    drop(store);

    // Once more: under another name. And a store that cannot tell its terms is passed by far.
    fs::write(&dead, "no store at all").expect("can be written");
    let restored = sqlite::restore(&backup, &dead, false).expect("it is restored");
    let former = restored.former.expect("something was there");
    assert_eq!(former.path, dead.with_file_name("bank.db.before-restore-2"));
    assert!(former.after.is_err());
    assert!(restored.term.0 > 1_000_000, "{}", restored.term);
}

#[test]
fn what_is_no_backup_is_refused_by_name_and_nothing_is_touched() {
    let directory = fresh("no-backup");
    let (path, copy) = (directory.join("bank.db"), directory.join("copy.db"));
    let (store, _) = filled(&path, 20, 0);
    fs::copy(&path, &copy).expect("can be copied");
    let refusal = |backup: &Path, of: &Path| sqlite::restore(backup, of, false).expect_err("is refused").to_string();
    let target = directory.join("restored.db");
    assert!(refusal(&path, &target).contains("a bus has") && refusal(&path, &target).contains("dacapo backup --db"));
    let sentence = refusal(&copy, &target);
    assert!(sentence.contains("copy.db is a plain copy of a store that was in use"), "{sentence}");
    assert!(sentence.contains("copy.db-wal") && sentence.contains("--without-log"), "{sentence}");
    drop(store);
    assert!(refusal(&path, &path).contains("is the store itself"));
    assert!(refusal(&directory.join("nothing.db"), &target).contains("there is no backup"));
    assert!(refusal(&directory, &target).contains("is a directory"));
    let newer = directory.join("newer.db");
    fs::copy(&path, &newer).expect("can be copied");
    Connection::open(&newer).expect("opens").pragma_update(None, "user_version", 99).expect("can be set");
    let sentence = refusal(&newer, &path);
    assert!(sentence.contains("newer.db was written by a newer Dacapo (schema 99"), "{sentence}");
    let cut = directory.join("cut.db");
    let content = fs::read(&path).expect("can be read");
    fs::write(&cut, &content[..content.len() / 2]).expect("can be written");
    assert!(matches!(sqlite::restore(&cut, &path, false), Err(StoreError::Damaged(_))));
    assert_eq!(names(&directory), ["bank.db", "copy.db", "cut.db", "newer.db"]);
    assert_eq!(length(&path), 20);
    // Whoever wants the copy without its log gets what is in it.
    sqlite::restore(&copy, &target, true).expect("it is a store");
}

#[test]
fn a_backup_keeps_to_its_rate_even_if_it_would_fit_into_a_cache() {
    let directory = fresh("rate");
    let (mut store, term) = filled(&directory.join("bank.db"), 0, 0);
    store.commit(&commit(term, 1..=2_000, 0)).expect("follows all rules");
    let (clock, rate) = (SystemClock::new(), 4 << 20);
    let made = store.back_up(Some(&directory.join("monday.db")), Some(rate)).expect("a backup is made");
    let passed_us = clock.now().monotonic.0;
    // The last of it may be written at once.
    let due_us = made.bytes.saturating_sub(512 << 10) * 1_000_000 / rate;
    assert!(due_us > 50_000 && passed_us >= due_us, "{} bytes in {passed_us} us", made.bytes);
}

#[test]
fn a_backup_gets_no_name_that_its_store_or_sqlite_takes_for_something_else() {
    let directory = fresh("names");
    let path = directory.join("bank.db");
    let (mut store, _) = filled(&path, 2, 0);
    for (name, why) in [
        ("bank.db-journal", "belongs to the store beside it"),
        ("bank.db-spare-whole", "belongs to the store beside it"),
        (".", "is a directory; give the backup a name in it"),
        ("", "names no file"),
        ("bank.db", "exists already"),
    ] {
        let refused = store.back_up(Some(&directory.join(name)), None).expect_err(name).to_string();
        assert!(refused.contains(why), "{name}: {refused}");
    }
    drop(store);
    assert_eq!(names(&directory), ["bank.db"]);
}

#[test]
fn a_store_behind_a_link_has_its_files_beside_itself() {
    let (directory, links) = (fresh("linked"), fresh("links"));
    let link = links.join("current.db");
    std::os::unix::fs::symlink(directory.join("bank.db"), &link).expect("can be made");
    let (store, _) = filled(&link, 3, 0);
    let refused =
        SqliteStore::open_with(directory.join("bank.db"), sqlite::Options { alone: true, ..Default::default() });
    assert!(refused.expect_err("it is open").to_string().contains("is open in another process"));
    assert_eq!(names(&links), ["current.db"]);
    drop(store);
    assert_eq!(names(&directory), ["bank.db"]);
    assert_eq!(length(&link), 3);
}
