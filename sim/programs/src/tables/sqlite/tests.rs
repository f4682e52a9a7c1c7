//! The reader against files that SQLite itself has written.

use std::{fs, path::PathBuf};

use dacapo_preload::threads::mix;
use dacapo_testkit::Scratch;
use rusqlite::Connection;
use serde_json::json;

use super::*;
use crate::script::Part;

/// A database, and a copy of it with its fixtures.
struct Sample {
    connection: Connection,
    scratch: Scratch,
}

impl Files for Sample {
    fn state(&self, path: &Path) -> FileState {
        FileState::Opened { real: self.scratch.path().join(path), bytes: 0 }
    }

    fn original(&self, path: &Path) -> Option<PathBuf> {
        Some(self.scratch.path().join(format!("original-{}", path.display())))
    }

    fn names(&self, _: &Path) -> Vec<String> {
        Vec::new()
    }
}

impl Sample {
    fn of(name: &str, fixtures: &str) -> Self {
        let scratch = Scratch::new(name);
        let connection = Connection::open(scratch.join("db")).unwrap();
        connection.execute_batch(&format!("pragma synchronous = off; {fixtures}")).unwrap();
        fs::copy(scratch.join("db"), scratch.join("original-db")).unwrap();
        let _ = fs::copy(scratch.join("db-wal"), scratch.join("original-db-wal"));
        Self { connection, scratch }
    }

    fn read_after(&self, sql: &str) -> Reading {
        self.connection.execute_batch(sql).unwrap();
        let mut reading = Reading { part: Part::Look, tables: Vec::new(), unread: Vec::new() };
        read(self, "db".as_ref(), "db", &mut reading);
        reading
    }

    /// The added and the removed rows of each table.
    fn changes_after(&self, sql: &str) -> Value {
        let reading = self.read_after(sql);
        assert_eq!(reading.unread, []);
        reading.tables.into_iter().map(|table| (table.name, json!([table.added, table.removed]))).collect()
    }

    /// The rows of `t`, as SQLite reads them.
    fn selected(&self) -> Vec<Vec<Value>> {
        let mut statement = self.connection.prepare("select id, note from t").unwrap();
        let rows = statement.query_map([], |it| Ok(vec![it.get::<_, i64>(0)?.into(), it.get::<_, String>(1)?.into()]));
        rows.unwrap().map(Result::unwrap).collect()
    }
}

fn numbers(count: usize) -> String {
    format!("with recursive numbers(n) as (select 1 union all select n + 1 from numbers where n < {count})")
}

#[test]
fn the_changes_lead_from_the_fixtures_to_what_sqlite_selects_in_every_format() {
    let formats = [
        ("pragma page_size = 512", ""),
        ("pragma page_size = 512; pragma journal_mode = wal; pragma wal_autocheckpoint = 30", "without rowid"),
        ("pragma page_size = 65536; pragma journal_mode = persist", ""),
        ("pragma page_size = 1024; pragma auto_vacuum = full; pragma encoding = 'UTF-16be'", ""),
    ];
    for (nth, (pragmas, options)) in (0..).zip(formats) {
        let fill = format!("{} insert into t select n, printf('%.*c', n % 5 * n * 3, 'ä') from numbers", numbers(60));
        let create = format!("{pragmas}; create table t (id integer primary key, note text) {options}; {fill}");
        let sample = Sample::of("sqlite-formats", &create);
        let fixtures = sample.selected();
        for drawn in (nth * 100..).take(25).map(mix) {
            let (id, length) = ((drawn >> 8) % 70, (drawn >> 24) % 1_500);
            let sql = match drawn % 10 {
                0..=2 => format!("replace into t values ({id}, printf('%.*c', {length}, 'x'))"),
                3..=6 => format!("update t set note = substr(note, 2) || 'ö' where id = {id}"),
                7 | 8 => format!("delete from t where id between {id} and {id} + 4"),
                _ => "vacuum".to_owned(),
            };
            let mut table = sample.read_after(&sql).tables.pop().unwrap_or_default();
            table.added.extend(fixtures.clone());
            table.removed.extend(sample.selected());
            assert_eq!(values::net_change(table), None, "{pragmas}: {sql}");
        }
    }
}

#[test]
fn only_what_is_committed_counts() {
    for mode in ["journal_mode = delete", "synchronous = normal", "journal_mode = wal"] {
        let fill = format!("create table t (n); {} insert into t select n from numbers", numbers(2_000));
        let sample = Sample::of("sqlite-open", &format!("pragma page_size = 512; {fill}; pragma {mode}"));
        let committed = sample.changes_after("delete from t where n = 7");
        assert_eq!(committed, json!({"t": [[], [[7]]]}));
        // The small cache makes it write pages before the commit.
        assert_eq!(sample.changes_after("pragma cache_size = 2; begin; update t set n = n + 0.5"), committed);
        assert_eq!(sample.read_after("commit").tables[0].added.len(), 1_999);
    }
}

#[test]
fn writes_that_leave_the_same_rows_are_no_change() {
    let sample = Sample::of("sqlite-same", "create table t (a, b real, c); insert into t values (1, 2, 3), (1, 2, 3)");
    for sql in [
        "update t set a = 5; update t set a = 1; insert into t (a) values (9); delete from t where a = 9",
        "alter table t add d tinyint(1) not null default '0'; alter table t add e text default 'it''s, so';
         alter table t add f default -1.5; update t set d = 1; update t set d = 0",
        "create table u (c, a); insert into u select c, a from t; drop table t; alter table u rename to t",
    ] {
        assert_eq!(sample.changes_after(sql), json!({}), "{sql}");
    }
    assert_eq!(sample.changes_after("delete from t where rowid = 1"), json!({"t": [[], [[3, 1]]]}));
    assert_eq!(sample.changes_after("drop table t"), json!({"t": [[], [[1, 2, 3], [1, 2, 3]]]}));
}

#[test]
fn columns_have_their_names_roles_and_values() {
    let reading = Sample::of("sqlite-roles", "").read_after(
        r#"create table "Users" ([the id] integer, roles default 'a,b', /* c, */ loud as (upper(roles)),
            size generated always as (length(roles)) stored, "check" datetime, logo blob, primary key ([the id]));
        create table likes (more json, who references users, whom, primary key (whom, who),
            constraint c foreign key (whom) references Users (ROLES)) without rowid;
        pragma foreign_keys = off;
        insert into users (logo) values (x'00ff'); insert into likes values ('{"a": [1]}', 1, 'a,b')"#,
    );
    let [likes, users] = &reading.tables[..] else { panic!("{reading:?}") };
    let columns = |it: &Table| it.columns.iter().map(|it| json!([it.name, it.role, it.is_key])).collect::<Value>();
    let to = |column: &str| Role::Reference { table: "users".to_owned(), column: column.to_owned() };
    assert_eq!(
        columns(likes),
        json!([["whom", to("roles"), true], ["who", to("the id"), true], ["more", "Plain", false]])
    );
    assert_eq!(columns(users)[0], json!(["the id", "Issued", true]));
    assert_eq!(columns(users)[3], json!(["check", "Time", false]));
    assert_eq!(json!([likes.added, users.added]), json!([[["a,b", 1, {"a": [1]}]], [[1, "a,b", 3, null, "00ff"]]]));
}

#[test]
fn a_large_table_is_left_out_only_if_many_of_its_rows_change() {
    let fill = format!("create table t (n); {} insert into t select n from numbers", numbers(ROWS_MAX + 1));
    let sample = Sample::of("sqlite-large", &fill);
    assert_eq!(sample.changes_after("update t set n = 0 where n = 9000"), json!({"t": [[[0]], [[9_000]]]}));
    assert_eq!(sample.read_after("update t set n = -n").unread, [("db/t".to_owned(), too_many_rows())]);
}

#[test]
fn a_damaged_file_is_named() {
    let fill = format!("create table t (n); {} insert into t select zeroblob(n * 70) from numbers", numbers(12));
    let sample = Sample::of("sqlite-damaged", &format!("pragma page_size = 512; {fill}"));
    let (whole, mut named) = (fs::read(sample.scratch.join("db")).unwrap(), 0);
    for drawn in (0..300).map(mix) {
        let mut damaged = whole.clone();
        damaged[(drawn as usize % 100 * 512 + (drawn >> 16) as usize % 24) % whole.len()] = (drawn >> 32) as u8;
        fs::write(sample.scratch.join("db"), damaged).unwrap();
        named += sample.read_after("").unread.len();
    }
    assert!(named > 0);
}
