//! A test makes and fills tables with each database's own client. Its fixture is then loaded into a fresh system.

use std::{fs, path::Path, time::Duration};

use dacapo_core::{NodeName, ServiceName};
use dacapo_harness::{
    Family, Fault, Harm, Plan, Trigger,
    plans::plan::{Fixture, Piece, TableRows, Trial, TrialRequest},
};
use dacapo_testkit::{Scratch, skip};

use crate::{
    Compose, ProgramScenario,
    engine::Engine,
    script::{Move, Part, Script, ScriptRun, blank},
    system::SystemSpec,
    trials::{Runs, Test},
};

/// Answers with the year, and with what the client in its arguments prints for `show.sql`.
const APP: &str = r#"
import socket, sqlite3, subprocess, sys, time
if sys.argv[1] == "sqlite":
    kept = sqlite3.connect("shop.db", isolation_level=None)
    kept.executescript("pragma journal_mode = wal; pragma synchronous = off; select * from sqlite_master")
    show = lambda: repr([kept.execute(sql).fetchall() for sql in open("show.sql").read().split(";")]).encode()
else:
    show = lambda: subprocess.run(sys.argv[1:], stdin=open("show.sql"), stdout=-1, stderr=-2).stdout
listener = socket.create_server(("", 80))
while True:
    with listener.accept()[0] as peer:
        peer.recv(999)
        peer.sendall(b"HTTP/1.0 200 OK\r\n\r\n%d %a" % (time.gmtime().tm_year, show()))
"#;

/// `likes` is loaded before the table that it refers to, and the last id that was issued is not in use.
const TABLES: &str = r"
    create table users (id $serial, name varchar(20) unique, twice varchar(40) generated always as (upper(name)) stored);
    create table likes (who int, foreign key (who) references users (id) on delete cascade);
    create table audit (name text);
    $trigger;
    insert into users (name) values ('it''s \\ é'), (null), ('gone'); delete from users where id = 3;
    insert into likes values (1), (1);";

const SHOW: &str = "
    insert into users (name) values (null);
    select * from users order by id; select * from likes; select * from audit; select * from kinds";

/// Some servers support no date after January 2038.
const YEAR_2036_US: u64 = 2_090_000_000_000_000;

/// A system, and what its test has recorded.
struct RecordedSystem {
    engine: Engine<ProgramScenario>,
    tables: Vec<TableRows>,
    /// The response that followed these rows, but in the year 2036.
    expected: String,
    _scratch: Scratch,
}

impl RecordedSystem {
    /// `client` runs the statements of its input.
    fn of(name: &str, compose: &str, client: &str, [serial, trigger, kinds]: [&str; 3]) -> Self {
        let tables = TABLES.replace("$serial", serial).replace("$trigger", trigger) + kinds;
        Self::of_scripts(name, compose, client, [&tables, SHOW, "select * from users"])
    }

    /// The test runs the first script and the last, which only reads. The service runs the second.
    fn of_scripts(name: &str, compose: &str, client: &str, [tables, show, read]: [&str; 3]) -> Self {
        // Simulated programs have temporary folders of their own.
        let scratch = Scratch::below(std::env::current_exe().unwrap().parent().unwrap(), name);
        for (file, text) in [("compose.yaml", compose), ("app.py", APP), ("tables.sql", tables), ("show.sql", show)] {
            fs::write(scratch.join(file), text).unwrap();
        }
        let compose = Compose::read([scratch.join("compose.yaml")]).unwrap();
        let system = SystemSpec::of(compose.programs(), Duration::ZERO, Duration::ZERO);
        let command = format!("sleep 1; {client} < tables.sql && curl app && echo '{read}' | {client} && curl app/2");
        let runs = Runs::start(system.clone(), Test::new(&command).within(&scratch.join("")), <_>::default()).unwrap();
        let (exchanges, _) = runs.record(&blank("")).unwrap();
        assert_eq!(exchanges[1].context.fixture, None, "the test has only read");
        Self {
            engine: Engine::start(ProgramScenario::of("tables", &[], &[], None), system).unwrap(),
            tables: exchanges[0].context.fixture.iter().flatten().map(|table| (**table).clone()).collect(),
            expected: format!("2036{}", String::from_utf8_lossy(&exchanges[0].answer.body[4..])),
            _scratch: scratch,
        }
    }

    /// Loads each fixture, and asks the service. Between the last two steps, a host loses its power.
    fn play(&self, fixtures: Vec<Vec<TableRows>>, host: &str) -> ScriptRun {
        // As in a trial, the database gets time to start.
        let (mut trial, mut moves) = (Trial::default(), vec![Move::Rest(1_000_000)]);
        for (id, tables) in (1..).zip(fixtures) {
            let keys: Vec<u32> = (trial.tables.len() as u32..).take(tables.len()).collect();
            trial.tables.extend(keys.iter().copied().zip(tables.into_iter().map(Into::into)));
            let mut request = TrialRequest::new(id, ServiceName::of("app"), 80, "GET".to_owned());
            (request.path, request.fixture) =
                (vec![Piece::Text("/".into())], Some(Fixture::new(Some(YEAR_2036_US), keys)));
            trial.requests.push(request);
            moves.extend([Move::Load(id), Move::Send(Part::Before, id)]);
        }
        moves.insert(moves.len() - 1, Move::Rest(8_000_000));
        let (what, trigger) = (Harm::Crash { host: NodeName::of(host), silent: true }, Trigger::At { us: 3_000_000 });
        let mut plan = Plan {
            faults: vec![Fault { id: 1, family: Family::PowerCut, trigger, duration_us: 1_000, what }],
            ..blank("")
        };
        plan.details.trial = Some(trial);
        self.engine.play(plan, Script(moves)).unwrap()
    }

    /// The fixture makes its tables, replaces later rows also under another name, and outlasts a refused one and a power cut.
    fn assert_loads(&self, host: &str) {
        assert!(self.expected.contains("IT") && !self.expected.contains("ERROR"), "{}", self.expected);
        let (mut renamed, mut refused) = (self.tables.clone(), self.tables.clone());
        for table in &mut renamed {
            (table.service, table.database) = (String::new(), "of_test".to_owned());
        }
        let users = refused.iter_mut().find(|it| it.table == "users").unwrap();
        (users.rows[0][1], users.rows[1][1]) = ("sesame".into(), "sesame".into());
        let run = self.play(vec![self.tables.clone(), refused, renamed], host);
        assert_eq!(run.unloaded.keys().collect::<Vec<_>>(), [&2], "{:?}", run.unloaded);
        assert!(!run.unloaded[&2].why.contains("sesame"), "{:?}", run.unloaded);
        assert_eq!([&run.responses[0].answer.body, &run.responses[2].answer.body], [&self.expected; 2]);
    }
}

fn has_programs() -> bool {
    ["/usr/bin/python3", "/usr/bin/curl"].iter().all(|path| Path::new(path).exists())
}

#[cfg(feature = "sqlite")]
#[test]
fn a_fixture_reaches_an_open_connection_to_sqlite() {
    const KINDS: &str = "
        create table kinds (a primary key, b, c, d) without rowid; insert into kinds values (x'00ff', 0.1, '07', 1 << 62);
        alter table kinds add e default 'late'; create virtual table words using fts5(word); insert into words values ('a');";
    if !has_programs() {
        return skip("Python or curl is not installed");
    }
    let client =
        r#"/usr/bin/python3 -ISc 'import sqlite3, sys; sqlite3.connect("shop.db").executescript(sys.stdin.read())'"#;
    let trigger = "create trigger noted after insert on users begin insert into audit values (new.name); end";
    let compose = "services: { app: { command: /usr/bin/python3 -IS app.py sqlite } }";
    RecordedSystem::of("copying-sqlite", compose, client, ["integer primary key autoincrement", trigger, KINDS])
        .assert_loads("app-0");
}

#[test]
fn keys_of_each_type_reach_redis_and_replace_those_of_an_earlier_test_case() {
    const COMPOSE: &str = "
services:
  cache: { image: redis, command: redis-server --port 7000 --requirepass sesame }
  app: { command: /usr/bin/python3 -IS app.py redis-cli -h cache -p 7000 -a sesame }";
    const KEYS: &str = r#"set "\xff\r\n" "\x00\xfe"; set code 1 ex 900; hset hash a 1; rpush list a b; sadd set 1 2;
        zadd ranks 0.1 a; xadd log 5-1 a b; xgroup create log readers 0; pfadd seen a; select 9; set code nine"#;
    const SHOW: &str = r#"get "\xff\r\n"; persist code; hincrby hash a 1; lpop list; smembers set; zscore ranks a;
        xreadgroup group readers me streams log >; pfcount seen; incr made; select 9; get code; ttl code"#;
    if !Path::new("/usr/bin/redis-cli").exists() || !has_programs() {
        return skip("Redis, Python or curl is not installed");
    }
    let [keys, show] = [KEYS, SHOW].map(|script| script.replace(';', "\n"));
    let client = "redis-cli -h cache -p 7000 -a sesame";
    let recorded = RecordedSystem::of_scripts("copying-redis", COMPOSE, client, [&keys, &show, "get code"]);
    assert!(
        recorded.expected.contains(r"\x00\xfe\n1\n2\na\n") && recorded.expected.contains("nine"),
        "{}",
        recorded.expected
    );
    let mut refused = recorded.tables.clone();
    let hash = refused.iter_mut().flat_map(|table| &mut table.rows).find(|row| row[0] == "hash").unwrap();
    hash[2] = "no dump".into();
    let run = recorded.play(vec![recorded.tables.clone(), refused, recorded.tables.clone()], "app-0");
    assert_eq!(run.unloaded.keys().collect::<Vec<_>>(), [&2], "{:?}", run.unloaded);
    assert_eq!([&run.responses[0].answer.body, &run.responses[2].answer.body], [&recorded.expected; 2]);
}

/// MariaDB is left to `tools/nightly`, which has it from `examples/stacks/install`.
#[test]
fn a_fixture_reaches_a_server() {
    postgres_takes_its_own_types();
    if dacapo_testkit::repeats(false, true) {
        mariadb_takes_its_own_types();
    }
}

fn postgres_takes_its_own_types() {
    const COMPOSE: &str = "
services:
  db:
    image: postgres
    command: postgres -c synchronous_commit=off -c wal_writer_delay=10s
    environment: { POSTGRES_USER: shop, POSTGRES_HOST_AUTH_METHOD: trust, POSTGRES_INITDB_ARGS: -N }
  app: { command: /usr/bin/python3 -IS app.py psql -At postgres://shop@db }";
    const TRIGGER: &str = "
        create function note() returns trigger language plpgsql as 'begin insert into audit values (new.name); return new; end';
        create trigger noted after insert on users for each row execute function note()";
    const KINDS: &str = r#"
        create type mood as enum ('good'); create domain small as int check (value < 9); create schema other;
        create table other."All ""kinds" (n serial, a mood, b small, c bytea, d jsonb, e text[], f timestamptz, g bool,
            h numeric, i float8, j interval, k int4range, l uuid default gen_random_uuid()) partition by list (a);
        create table part partition of other."All ""kinds" default;
        create table parent (m int); create table child () inherits (parent); insert into child values (7);
        alter table parent enable row level security; create policy seven on parent using (m = 7);
        create view kinds as select k.*, m, qual from other."All ""kinds" k, parent, pg_policies;
        insert into other."All ""kinds"
        values (default, 'good', 1, '\x00ff', '{"a": "\""}', '{a,NULL}', now(), true, 1.50, 0.1, '1 mon', '[1,3)');"#;
    if !Path::new("/usr/lib/postgresql").exists() || !has_programs() {
        return skip("PostgreSQL, Python or curl is not installed");
    }
    let own = ["int generated always as identity primary key", TRIGGER, KINDS];
    RecordedSystem::of("copying-postgres", COMPOSE, "psql -v ON_ERROR_STOP=1 postgres://shop@db", own)
        .assert_loads("db-0");
}

fn mariadb_takes_its_own_types() {
    const COMPOSE: &str = "
services:
  db:
    command: >-
      /usr/sbin/mariadbd --no-defaults --user=root --datadir=/data --socket=/data/socket --skip-name-resolve
      --skip-grant-tables --innodb-log-file-size=4M --innodb-buffer-pool-size=8M --innodb-use-native-aio=0
      --innodb-flush-method=fsync --innodb-flush-log-at-trx-commit=2 --innodb-flush-log-at-timeout=60
    volumes: [/data]
    x-dacapo: { prepare: [mariadb-install-db --no-defaults --datadir=/data --innodb-log-file-size=4M] }
  app: { command: /usr/bin/python3 -IS app.py mariadb --no-defaults -h db test }";
    const KINDS: &str = r#"
        create table kinds (a enum('good'), b bit(3), c blob, d json, e datetime(6), f date, g decimal(4, 2), h double, i point);
        insert into kinds values ('good', 5, x'00ff', '{"a": 1}', now(6), '0000-00-00', 1.50, 0.1, point(1, 2));
        insert into kinds (h) select seq from seq_1_to_300;"#;
    let trigger = "create trigger noted after insert on users for each row insert into audit values (new.name)";
    let own = ["int auto_increment primary key", trigger, KINDS];
    RecordedSystem::of("copying-mariadb", COMPOSE, "mariadb --no-defaults -h db test", own).assert_loads("db-0");
}
