//! The verbs on an address, as somebody types them.

use std::path::Path;

use dacapo_backends::{
    SqliteStore, Standing,
    cluster::{Acknowledged, Database, Tenure},
    copy::{self, Source},
};
use dacapo_core::{
    Key, ServiceName, Version, WallTime,
    store::{Commit, Completion, Ended, LaneChange, LaneRecord, Store, StoreError},
};
use serde_json::Value;

use super::{
    buses::Bus,
    store::{events, open, refusal},
};
use crate::support::{
    Running, Scratch,
    postgres::{Server, until},
    prints, run, stdout,
};

/// What a command line prints, having ended with this code. No password is in it.
#[track_caller]
fn typed(directory: &Path, exit: i32, line: &str) -> String {
    let printed = prints(exit, directory, line);
    assert!(!printed.contains("s3cret"), "{line}: {printed}");
    printed
}

fn objects(printed: &str) -> impl Iterator<Item = Value> {
    printed.lines().filter_map(|line| serde_json::from_str(line).ok())
}

/// A line for each finding: `health check: sentence`.
pub(crate) fn doctor(url: &str) -> String {
    let printed = stdout(&run(&std::env::temp_dir(), &["doctor", "--json", "--listen", "127.0.0.1:0", "--store", url]));
    assert!(!printed.contains("s3cret"), "{printed}");
    let line = |it: Value| {
        Some(format!("{} {}: {}\n", it["health"].as_str()?, it["check"].as_str()?, it["sentence"].as_str()?))
    };
    objects(&printed).filter_map(line).collect()
}

/// Without the term, which each copy raises.
fn contents(source: Source) -> (Standing, String, Vec<Commit>) {
    let mut standing = source.standing().clone();
    standing.term = dacapo_core::Term(1);
    let head = source.head().to_string();
    let commits = source.map(|commit| Commit { term: standing.term, ..commit.expect("is read") }).collect();
    (standing, head, commits)
}

fn contents_at(location: impl AsRef<Path>) -> (Standing, String, Vec<Commit>) {
    contents(Source::open(location.as_ref()).expect("opens"))
}

#[test]
fn the_bank_runs_on_it_and_its_log_reads_the_same_wherever_it_is_copied() {
    let Some(server) = Server::start() else { return };
    let scratch = Scratch::new("postgres-verbs");
    let typed = |exit, line: &str| typed(scratch.path(), exit, line);
    let url = server.url().replace('@', ":s3cret@");
    assert!(typed(2, &format!("verify {url}")).contains("unexpected argument"));
    assert!(typed(2, &format!("events --db {url}")).contains("there is no log"));
    assert_eq!(server.sql("SELECT to_regnamespace('dacapo_main')"), "", "reading makes none");
    let ports = "--listen 127.0.0.1:0 --page 127.0.0.1:0 --viewer 127.0.0.1:0 --service-port 0";
    typed(0, &format!("demo --store {url} --time 2s {ports}"));

    let original = contents_at(&url);
    assert!(!original.2[0].completions.is_empty());
    let [one, two, three] =
        ["one.db", "two.db", "three.db"].map(|name| scratch.path().join(name).display().to_string());
    for pair in [&url, &one, &two, &format!("{url}?log=back"), &format!("{url}?log=again"), &three].windows(2) {
        assert!(typed(0, &format!("copy --from {} --to {}", pair[0], pair[1])).contains(&original.1));
        assert_eq!(contents_at(pair[1]), original, "{}", pair[1]);
    }
    assert!(typed(2, &format!("copy --from one.db --to {url}")).contains("is not empty"));
    assert!(typed(2, &format!("copy --from {url} --to one.db")).contains("exists already"));
    for line in
        ["events --store …", "verify --db …", "why --service accounts --key acc-1 --db …", "export … -o all.jsonl"]
    {
        assert_eq!(typed(0, &line.replace('…', &format!("{url}?log=back"))), typed(0, &line.replace('…', "one.db")));
    }
    assert!(typed(0, &format!("why --db {url}")).contains("none is overdue"));
    assert!(typed(2, &format!("backup --db {url} -o b.db")).contains("pg_basebackup"));
    assert!(typed(2, &format!("restore one.db --db {url}")).contains("pg_basebackup"));

    let mut viewer = Running::start(scratch.path(), &["view", &url, "--listen", "127.0.0.1:0"]);
    let object = viewer.line();
    let address = object["viewer"].as_str().expect("is told").trim_start_matches("http:").trim_matches('/');
    let page = crate::support::http::request(address, "GET /", &[], "");
    assert!(page.status == 200 && page.body.contains("accounts"), "{page:?}");
    assert!(!format!("{object}{page:?}").contains("s3cret"), "{object}{page:?}");

    for (change, found) in [
        ("UPDATE dacapo_back.heads SET version = version + 1", "the head of key"),
        ("DELETE FROM dacapo_back.events WHERE position = 4", "altered at position 4"),
        ("UPDATE dacapo_back.events SET data = '0' WHERE position = 3", "altered at position 3"),
        ("UPDATE dacapo_back.events SET chain = sha256(chain) WHERE position = 2", "altered at position 2"),
    ] {
        server.sql(change);
        assert!(typed(1, &format!("verify --db {url}?log=back")).contains(found), "{change}");
    }
    server.sql("UPDATE dacapo_again.lead SET chain = sha256(chain)");
    assert!(typed(70, &format!("copy --from {url}?log=again --to four.db")).contains("its events give"));
    assert!(!scratch.path().join("four.db").exists());
}

#[test]
fn a_copy_is_of_one_moment_has_the_last_commit_and_is_unusable_until_it_is_whole() {
    let Some(server) = Server::start() else { return };
    let scratch = Scratch::new("postgres-copy");
    let (url, file) = (server.url(), scratch.path().join("bus.db"));
    let stores: [(&Path, Box<dyn Store>); 2] = [
        (url.as_ref(), Box::new(open(&url).expect("opens"))),
        (&file, Box::new(SqliteStore::open(&file).expect("opens"))),
    ];
    for (location, mut store) in stores {
        let term = store.recover().expect("recovers").term;
        let first = events(term, 1..=1_200);
        store.commit(&first).expect("commits");
        let (before, source) = (contents_at(location), Source::open(location).expect("opens"));
        let (service, key) = (ServiceName::of("mails"), Key::of("k-1"));
        let completion = Completion {
            service: service.clone(),
            position: first.events[0].position,
            key: key.clone(),
            version: Version(1),
            ended: Ended::Skipped,
            instance: None,
            epoch: 1,
            attempt: 1,
            time: WallTime(1),
            produced: Vec::new(),
        };
        let lane = LaneRecord { service, key, next_version: Version(2), failures: 8, parked: Some("no".to_owned()) };
        let (completions, lanes) = (vec![completion], vec![LaneChange::Put(lane)]);
        store.commit(&Commit { completions, lanes, ..events(term, 1_201..=1_201) }).expect("commits");
        assert_eq!(contents(source), before);
    }
    assert_eq!(server.sql("SELECT shown_position FROM dacapo_main.lead"), "1200", "as a killed leader leaves it");
    let whole = contents_at(&file);
    assert_eq!(contents_at(&url), whole);
    typed(scratch.path(), 0, &format!("verify --db {url} --expect {}", whole.1));

    let (target, other) = (format!("{url}?log=copy"), scratch.path().join("copy.db"));
    let mut stopped = copy::Target::create(target.as_ref(), whole.0.term).expect("begins");
    stopped.append(events(whole.0.term, 1..=5)).expect("commits");
    assert!(refusal(&target).contains("unfinished copy"));
    copy::copy(url.as_ref(), target.as_ref(), &mut |_, _| true).expect("begins anew");
    assert!(matches!(stopped.finish(), Err(StoreError::Io(_))), "the earlier copy is fenced");
    assert_eq!(contents_at(&target), whole);
    copy::copy(url.as_ref(), &other, &mut |_, _| false).expect_err("is stopped");
    let names = scratch.path().read_dir().expect("lists").flatten().map(|entry| entry.file_name());
    assert_eq!(names.filter(|name| name.to_string_lossy().starts_with("copy")).count(), 0);
}

#[test]
fn tools_leave_a_leader_alone_and_the_doctor_names_it() {
    let Some(server) = Server::start() else { return };
    let scratch = Scratch::new("postgres-tokens");
    let typed = |exit, line: &str| typed(scratch.path(), exit, line);
    let url = server.url().replace('@', ":s3cret@");
    typed(0, &format!("token new ops --administer --store {url}"));
    assert!(typed(0, &format!("token list --store {url}")).contains("ops"));
    let bus = Bus::start(&url, &["--auth", "--lease-ms", "3000"]);
    until("it leads", || bus.leads());
    assert!(typed(2, &format!("token revoke ops --store {url}")).contains(&bus.url()));
    let findings = doctor(&url);
    let leader = format!("good leader: {} leads, in term 2", bus.url());
    for expected in [&leader, "is the primary, PostgreSQL", "good plans", "mind replication: there is no replica"] {
        assert!(findings.contains(expected), "{expected}: {findings}");
    }

    let store = open(&url).expect("opens");
    let row = store.call(Database::row).expect("is read");
    let lost = Acknowledged { tenure: Tenure::default(), ..row.known_to_writer() };
    store.call(|it| it.halt(row, lost)).expect("halts");
    server.sql("DROP INDEX dacapo_main.events_type");
    let findings = doctor(&url);
    for expected in ["bad leader: nobody may lead", "read_undone reads all of events"] {
        assert!(findings.contains(expected), "{expected}: {findings}");
    }
    assert!(typed(2, &format!("token revoke ops --store {url}")).contains("accept-loss"));
}

#[test]
fn bench_measures_both_stores_and_leaves_no_log() {
    let Some(server) = Server::start() else { return };
    let scratch = Scratch::new("postgres-bench");
    let url = server.url().replace('@', ":s3cret@");
    let load = "--publishers 2 --time 500ms --warm-up 0ms --events 1500 --directory .";
    let reports: Vec<_> = objects(&typed(scratch.path(), 0, &format!("bench --json --store {url} {load}"))).collect();
    assert_eq!(reports.iter().map(|report| &report["store"]).collect::<Vec<_>>(), ["SQLite", "PostgreSQL"]);
    for report in reports {
        assert!(
            report["rebuilt"].as_u64() > Some(1_501) && report["recovery_seconds"].as_f64() > Some(0.0),
            "{report}"
        );
    }
    assert_eq!(server.sql("SELECT nspname FROM pg_namespace WHERE nspname LIKE 'dacapo%'"), "");
}
