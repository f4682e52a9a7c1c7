//! Readings of real servers in a simulation. Their own clients write the rows.

use std::{fs, path::Path, time::Duration};

use dacapo_core::NodeName;
use dacapo_harness::{Family, Fault, Harm, Plan, Trigger};
use dacapo_testkit::{Scratch, skip};
use serde_json::{Value, json};

use crate::{
    Compose, ProgramScenario,
    engine::Engine,
    script::{Move, Part, Reading, Role, Script, blank},
    system::SystemSpec,
};

/// All servers understand these. `events` has more rows than could be read whole.
const FIXTURES: &str = "
    create table users (id serial primary key, name text, credit decimal(6, 2), more json, seen timestamp null);
    create table likes (who $id, foreign key (who) references users (id) on delete cascade);
    create table events (id int primary key, n int);
    create table same (n int); create table emptied (n int); create table idle (n int);
    insert into users (name) values ('ann'), ('bob'); insert into likes values (1), (2);
    insert into same values (1); insert into emptied values (1); insert into idle values (1);
    insert into events select seq, 0 from $numbers;";

const WRITES: &str = r#"
    insert into users (name, credit, more) values ('eve', 1.50, '{"a": [1]}'); delete from users where id = 2;
    alter table same add m int default 7; update same set n = 1; insert into same values (2, 2); delete from same where n = 2;
    truncate emptied;
    select sum(n) from events; update events set n = 1 where id = 9000; update events set n = 0 where id = 15000;
    delete from events where id = 1; insert into events values (50000, 5);
    begin; insert into likes values (1);"#;

/// Reads `db` while a transaction of `app` is open, and again while it is down after a power cut.
fn assert_reads_what_is_committed(name: &str, compose: &str, fixtures: &str) -> Vec<Reading> {
    let scratch = Scratch::new(name);
    for (file, text) in [("compose.yaml", compose), ("fixtures.sql", fixtures), ("writes.sql", WRITES)] {
        fs::write(scratch.join(file), format!("{text}\n")).unwrap();
    }
    let readings = readings_of(&scratch.join("compose.yaml"));
    let expected = json!({
        "users": [[[3, "eve", 1.5, {"a": [1]}, null]], [[2, "bob", null, null, null]]],
        "likes": [[], [[2]]],
        "emptied": [[], [[1]]],
        "events": [[[9_000, 1], [50_000, 5]], [[1, 0], [9_000, 0]]],
    });
    assert_eq!(readings.len(), 2);
    for Reading { tables, unread, .. } in &readings {
        let changes: Value = tables.iter().map(|it| (&it.name, json!([it.added, it.removed]))).collect();
        assert_eq!(changes, expected, "{unread:?}");
        let columns = |name: &str| &tables.iter().find(|it| it.name == name && it.store == "db/shop").unwrap().columns;
        let users: Value = [0, 1, 4].map(|n| json!([columns("users")[n].role, columns("users")[n].is_key])).into();
        assert_eq!(users, json!([["Issued", true], ["Plain", false], ["Time", false]]));
        assert_eq!(columns("likes")[0].role, Role::Reference { table: "users".to_owned(), column: "id".to_owned() });
    }
    readings
}

fn readings_of(file: &Path) -> Vec<Reading> {
    let system = SystemSpec::of(Compose::read([file]).unwrap().programs(), Duration::ZERO, Duration::ZERO);
    let engine = Engine::start(ProgramScenario::of("tables", &[], &[], None), system).unwrap();
    let what = Harm::Crash { host: NodeName::of("db-0"), silent: true };
    let cut =
        Fault { id: 1, family: Family::PowerCut, trigger: Trigger::At { us: 6_000_000 }, duration_us: 5_000_000, what };
    let moves = [Part::Look, Part::After].map(|part| [Move::Rest(3_500_000), Move::ReadTables(part)]).concat();
    engine.play(Plan { faults: vec![cut], ..blank("") }, Script(moves)).unwrap().readings
}

/// MariaDB is left to `tools/nightly`, which has it from `examples/stacks/install`.
#[test]
fn the_changed_rows_of_a_server_are_read() {
    postgres_is_read_with_a_password_and_a_locked_table_is_named();
    if dacapo_testkit::repeats(false, true) {
        mariadb_is_read_as_the_user_that_the_application_has_named();
    }
}

fn postgres_is_read_with_a_password_and_a_locked_table_is_named() {
    const COMPOSE: &str = r#"
services:
  db:
    image: postgres
    environment: { POSTGRES_USER: shop, POSTGRES_PASSWORD: sesame, POSTGRES_INITDB_ARGS: -N --auth-host scram-sha-256 }
    volumes: [./fixtures.sql:/docker-entrypoint-initdb.d/fixtures.sql]
  app:
    volumes: [./writes.sql:/writes.sql]
    command: sh -c "sleep 1; (cat /writes.sql; echo 'table idle; lock idle;'; sleep 999) | psql postgres://shop:sesame@db""#;
    if !Path::new("/usr/lib/postgresql").exists() {
        return skip("PostgreSQL is not installed");
    }
    let fixtures = FIXTURES.replace("$id", "int").replace("$numbers", "generate_series(1, 21000) seq");
    let readings = assert_reads_what_is_committed("tables-postgres", COMPOSE, &fixtures);
    assert_eq!(json!(readings[0].unread), json!([["db/shop/idle", "canceling statement due to lock timeout"]]));
    assert_eq!(readings[1].unread, []);
}

fn mariadb_is_read_as_the_user_that_the_application_has_named() {
    const COMPOSE: &str = r#"
services:
  db:
    command: >-
      /usr/sbin/mariadbd --no-defaults --user=root --datadir=/data --socket=/data/socket --skip-name-resolve
      --innodb-log-file-size=4M --innodb-buffer-pool-size=8M --innodb-use-native-aio=0 --innodb-flush-method=fsync
    volumes: [/data, ./fixtures.sql:/fixtures.sql]
    x-dacapo:
      prepare:
        - mariadb-install-db --no-defaults --datadir=/data --skip-test-db --innodb-log-file-size=4M --extra-file=/fixtures.sql
  app:
    volumes: [./writes.sql:/writes.sql]
    command: sh -c "sleep 2; (cat /writes.sql; sleep 999) | mariadb --no-defaults -h db -u clerk shop"
    environment: { MYSQL_PWD: sesame }"#;
    let tables = FIXTURES.replace("$id", "bigint unsigned").replace("$numbers", "seq_1_to_21000");
    let fixtures = format!(
        "flush privileges; create user clerk identified by 'sesame'; grant all on *.* to clerk;
        create database shop; use shop; {tables}"
    );
    for reading in assert_reads_what_is_committed("tables-mariadb", COMPOSE, &fixtures.replace(';', ";\n")) {
        assert_eq!(reading.unread, []);
    }
}
