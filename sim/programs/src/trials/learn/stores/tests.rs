//! Access sets that traffic does not show.

use dacapo_core::NodeName;

use super::{tally::Interval, *};
use crate::script::{
    Reading,
    databases::{Counter, Counters},
};

fn names(list: &str) -> BTreeSet<String> {
    list.split_whitespace().map(str::to_owned).collect()
}

fn tables(list: &str) -> Resources {
    names(list).into_iter().map(Resource::Table).collect()
}

fn stores() -> Stores {
    let catalogue = Catalogue {
        tables: names("seats log halls"),
        indirect: names("free_seats"),
        functions: names("book"),
        triggering: names("halls"),
        references: [("log".to_owned(), "seats".to_owned())].into(),
        ..Catalogue::default()
    };
    Stores::of(&ScriptRun { reports: vec![Report::Catalogue(catalogue)], ..ScriptRun::default() })
}

fn statement(verb: &str, reads: &str, writes: &str, calls: &str) -> Access {
    let mut access = Access { verb: verb.into(), reads: tables(reads), writes: tables(writes), ..Access::default() };
    (access.unseen.store, access.unseen.is_sql) = (Some(ServiceName::of("db")), true);
    access.unseen.names.extend(names(calls));
    access
}

fn booking() -> Tally {
    Tally { reads: tables("seats"), writes: tables("seats"), ..Tally::default() }
}

/// Whether `seats` was read, and whether it was possibly read.
fn reading_of_seats(seats: Counter, log: Counter) -> (bool, bool) {
    let all =
        [("seats", seats), ("log", log)].map(|(name, it)| (name.to_owned(), Counter { table: name.into(), ..it }));
    let (before, after) = (Counters::default(), Counters { tables: all.into(), ..Counters::default() });
    let rows = Reading { part: Part::Before, tables: Vec::new(), unread: Vec::new() };
    let tally = Tally::of(&Interval { rows: [&rows; 2], counters: [&before, &after] }, &stores().catalogue, true);
    (tally.reads == tables("seats"), *tally.possible_reads == tables("seats"))
}

#[test]
fn a_scan_is_a_read_only_if_no_write_explains_it() {
    let none = Counter::default;
    assert_eq!(reading_of_seats(Counter { scans: 1, ..none() }, none()), (true, false));
    assert_eq!(reading_of_seats(Counter { scans: 1, updated: 5, ..none() }, none()), (false, false));
    assert_eq!(reading_of_seats(Counter { scans: 2, updated: 1, ..none() }, none()), (true, false));
    assert_eq!(reading_of_seats(Counter { scans: 2, updated: 2, ..none() }, none()), (false, true));
    assert_eq!(reading_of_seats(Counter { fetched: 9, updated: 1, ..none() }, none()), (false, true));
    assert_eq!(reading_of_seats(Counter { scans: 1, ..none() }, Counter { inserted: 1, ..none() }), (false, true));
}

#[test]
fn the_catalogue_says_which_statements_are_understood() {
    for (access, reach) in [
        (statement("SELECT", "seats halls", "", "count"), Reach::Nothing),
        (statement("SELECT", "free_seats", "", ""), Reach::Reads),
        (statement("SELECT", "unheard_of", "", ""), Reach::Reads),
        (statement("SELECT", "", "", "book"), Reach::Anything),
        (statement("UPDATE", "", "free_seats", ""), Reach::Anything),
        (statement("INSERT", "", "halls", ""), Reach::Triggers),
    ] {
        assert_eq!(stores().reach(&access), reach, "{access:?}");
    }
}

#[test]
fn what_a_function_writes_lasts_with_the_commit() {
    let (mut call, mut commit) = (statement("SELECT", "", "", "book"), statement("COMMIT", "", "", ""));
    call.unseen.is_in_transaction = true;
    stores().complete_request(&mut [&mut call, &mut commit], Some(&booking()), false, &[]);
    assert_eq!(
        (call.kind, commit.kind, commit.writes),
        (AccessKind::PendingWrite, AccessKind::Commit, tables("seats"))
    );
}

#[test]
fn a_function_that_was_not_measured_may_use_every_table() {
    let mut call = statement("SELECT", "", "", "book");
    stores().complete_request(&mut [&mut call], None, false, &[]);
    assert_eq!([&*call.unseen.reads, &*call.unseen.writes], [&tables("seats log halls"); 2]);
    assert_eq!((call.kind, table_names(&call.reads).count()), (AccessKind::Write, 0));
}

#[test]
fn a_script_may_use_the_keys_of_its_own_server_only() {
    let command = |store: &str, key: &str| {
        let mut access = Access { writes: [Resource::Key(key.into())].into(), ..Access::default() };
        access.unseen.store = Some(ServiceName::of(store));
        access
    };
    let replay =
        ScriptRun { accesses: vec![command("cache", "stock"), command("broker", "jobs")], ..ScriptRun::default() };
    let mut script = command("cache", "lock");
    script.unseen.clarity = Clarity::Unknown;
    Stores::of(&replay).complete_request(&mut [&mut script], None, false, &[]);
    assert_eq!(*script.unseen.writes, replay.accesses[0].writes);
}

#[test]
fn an_encrypted_message_commits_if_the_server_syncs_before_its_reply() {
    let [ask, reply] = [("app-0", "message to db-0"), ("db-0", "message to app-0")];
    let moments = [ask, reply, ask, ("db-0", "sync"), reply, ask, reply];
    let moments =
        moments.map(|(host, point)| Moment { host: NodeName::of(host), point: point.into(), nth: 1, is_late: false });
    let mut messages = [0, 2, 5].map(|moment| {
        let mut message = Access { moment, ..statement("", "", "", "") };
        message.unseen.clarity = Clarity::Unreadable;
        message
    });
    stores().complete_request(&mut messages.each_mut(), Some(&booking()), false, &moments);
    assert_eq!(messages.map(|it| it.kind), [AccessKind::PendingWrite, AccessKind::Commit, AccessKind::Read]);
}
