//! Which keys reach which fixture, and what counts as evidence of another store.

use dacapo_core::ServiceName;

use super::*;
use crate::{
    observe::protocols::http::Message,
    program::Program,
    run_request::Packet,
    tables::redis::{Content, Key},
    trials::record::{Context, InProcess},
};

const STORE: usize = 0;
const WORKER: usize = 1;
const TEST: usize = 2;

const SESSION: &str = "k3j5h7g9f1d2s4a6q8w0e2r4";

/// A suite with a test client. Each step takes a millisecond.
struct Suite {
    stores: OtherStores,
    hosts: Vec<HostSpec>,
    exchanges: Vec<Exchange>,
    now_us: u64,
    is_serving: bool,
}

impl Suite {
    fn new() -> Self {
        let host = |name| {
            let code = crate::system::CodeSpec::Command(Vec::new());
            let mut spec = crate::program::ProgramSpec::new(ServiceName::of(name), 1, code);
            spec.is_test = name == "test";
            Program { spec }.hosts().next().unwrap()
        };
        let hosts = ["store", "worker", "test"].map(host).into();
        let mut suite = Self { stores: <_>::default(), hosts, exchanges: Vec::new(), now_us: 0, is_serving: false };
        suite.dump(Vec::new());
        suite
    }

    fn tell(&mut self, line: &Line) {
        self.stores.take(line, &self.hosts, self.is_serving);
        self.now_us += 1_000;
    }

    fn dump(&mut self, changes: Vec<(Key, Option<Content>)>) {
        let server = Address { host: self.hosts[STORE].name.to_string(), port: 1 };
        self.tell(&Line::Store(self.now_us, StoreNews::Keys(server, Ok(changes))));
    }

    fn send(&mut self, from: usize, bytes: &[u8]) {
        let packet =
            Packet { connection: from as u64, hosts: [from, STORE], ports: [1, 1], way: 0, bytes: bytes.into() };
        self.tell(&Line::Packet(self.now_us, packet));
    }

    /// `SET` makes a string, `SETEX` one that lives for a second, and `LPUSH` a list.
    fn command(&mut self, from: usize, command: &str) {
        let words: Vec<&str> = command.split(' ').collect();
        let parts: Vec<String> = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        self.send(from, format!("*{}\r\n{}", words.len(), parts.concat()).as_bytes());
        let kind = match words[0] {
            "SET" | "SETEX" => "string",
            "LPUSH" => "list",
            _ => return,
        };
        let expires_us = (words[0] == "SETEX").then_some(self.now_us + 1_000_000);
        let content = Content { kind: kind.to_owned(), value: "v".into(), expires_us };
        self.dump(vec![(Key { database: 0, name: words[1].into() }, Some(content))]);
    }

    fn serve(&mut self, begins_case: bool, work: impl FnOnce(&mut Self)) {
        let sent_us = self.now_us;
        self.is_serving = true;
        work(self);
        self.is_serving = false;
        self.exchanges.push(Exchange {
            service: ServiceName::of("app"),
            port: 80,
            request: Message { headers: vec![("cookie".into(), format!("id={SESSION}"))], ..Message::default() },
            answer: Message::default(),
            sent_us,
            answered_us: self.now_us,
            context: Context {
                fixture: begins_case.then(Vec::new),
                client: Some(InProcess::default()),
                ..<_>::default()
            },
        });
        self.now_us += 1_000;
    }

    fn request(&mut self, begins_case: bool, commands: &[&str]) {
        self.serve(begins_case, |suite| commands.iter().for_each(|it| suite.command(TEST, it)));
    }

    /// For each request, one column of the tables with this name; `-` if it has no fixture.
    fn fixtures(&self, table: &str, column: usize) -> Vec<String> {
        let (mut exchanges, mut all) = (self.exchanges.clone(), Vec::new());
        self.stores.attach(&mut exchanges);
        for Context { fixture, .. } in exchanges.iter().map(|it| &it.context) {
            let rows = fixture.iter().flatten().filter(|it| it.table == table).flat_map(|it| &it.rows);
            let cells: Vec<String> = rows.map(|row| row[column].to_string().replace('"', "")).collect();
            all.push(if fixture.is_some() { cells.join(" ") } else { "-".to_owned() });
        }
        all
    }

    fn evidence(&self) -> Vec<Vec<StoreUse>> {
        self.exchanges.iter().map(|it| self.stores.evidence.of(it)).collect()
    }
}

#[test]
fn a_test_case_has_what_the_test_has_set_and_only_those_leftovers_that_it_uses() {
    let mut suite = Suite::new();
    suite.command(TEST, "SET ann");
    suite.request(true, &["GET ann", "SET page"]);
    suite.request(false, &["GET page"]);
    suite.command(TEST, "SET bob");
    suite.request(false, &["GET bob"]);
    suite.request(true, &["GET bob"]);
    suite.request(false, &["GET page"]);
    suite.request(true, &["SCAN 0"]);
    assert_eq!(suite.fixtures("keys", 0), ["ann", "-", "ann bob", "ann page bob", "-", "ann page bob"]);
}

#[test]
fn no_fixture_has_a_queue_or_a_heartbeat() {
    let mut suite = Suite::new();
    suite.command(WORKER, "SET heartbeat");
    suite.command(WORKER, "BRPOP mails 0");
    suite.command(TEST, "LPUSH coupons");
    suite.request(true, &["LPUSH mails", "LLEN mails", "LPUSH unserved"]);
    suite.command(TEST, "LPUSH mails");
    suite.request(false, &["LPOP coupons"]);
    suite.request(true, &["KEYS *"]);
    assert_eq!(suite.fixtures("keys", 0), ["coupons", "-", "coupons"]);
    assert_eq!(suite.fixtures("spared", 0)[0], "heartbeat mails");
    assert!(suite.stores.attach(&mut suite.exchanges)[0].ends_with("no fixture: mails · unserved"));
}

#[test]
fn a_key_has_the_time_that_it_had_left() {
    let mut suite = Suite::new();
    suite.command(TEST, "SETEX code");
    for _ in 0..3 {
        suite.request(true, &["GET code"]);
        suite.now_us += 600_000;
    }
    assert_eq!(suite.fixtures("keys", 3), ["1000", "400", ""]);
}

#[test]
fn keys_are_copied_only_to_numbers_in_which_the_suite_would_not_notice_them() {
    let mut suite = Suite::new();
    suite.command(TEST, "SET a");
    suite.request(true, &["SELECT 1", "GET a", "SELECT 2", "GET b", "SELECT 3", "DBSIZE"]);
    assert!(suite.fixtures("copies", 0)[0].starts_with("db2 db4 "));
}

#[test]
fn a_suite_without_rows_that_sets_no_key_stays_without_fixtures() {
    let mut suite = Suite::new();
    suite.request(true, &["SET a"]);
    suite.request(true, &["GET a"]);
    assert_eq!(suite.fixtures("keys", 0), ["", ""]);
}

#[test]
fn unused_seeds_and_the_history_are_limited() {
    let mut suite = Suite::new();
    (0..100).for_each(|n| suite.command(TEST, &format!("SET {n}")));
    suite.request(true, &["GET 0"]);
    assert_eq!(suite.fixtures("keys", 0)[0].split(' ').count(), keys::SEEDS_MAX + 1);
    suite.stores.history.bytes += history::BYTES_MAX;
    suite.command(TEST, "SET late");
    assert_eq!((suite.stores.history.keys.len(), suite.stores.history.gaps().len()), (100, 1));
}

#[test]
fn a_server_is_evidence_only_after_the_test_has_written_to_it() {
    let mongodb = |body: &str| [b"\x50\0\0\0\x01\0\0\0\0\0\0\0\xdd\x07\0\0", body.as_bytes()].concat();
    let memcached = |key: &str| format!("set {key} 0 0 1\r\n1\r\n").into_bytes();
    for (product, [read, write, log_in]) in [
        ("MongoDB", ["\x02find\0", "\x02insert\0", &format!("\x02insert\0{SESSION}\0")].map(mongodb)),
        ("memcached", [b"get a\r\n".to_vec(), memcached("a"), memcached(&format!("cache{SESSION}"))]),
    ] {
        let store = Store::Server { product: Some(product.to_owned()), service: Some("store".to_owned()) };
        for (sent, expected) in [(&read, None), (&write, Some(false)), (&log_in, Some(true))] {
            let mut suite = Suite::new();
            suite.send(TEST, sent);
            suite.serve(true, |suite| suite.send(TEST, &read));
            let expected = expected.map(|has_credential| StoreUse { has_credential, store: store.clone() });
            assert_eq!(suite.evidence(), [Vec::from_iter(expected)]);
        }
    }
}

#[test]
fn a_file_is_evidence_unless_a_request_has_made_it_or_it_is_a_database() {
    let mut suite = Suite::new();
    let tell = |suite: &mut Suite, news: fn(String) -> StoreNews, path: &str| {
        suite.tell(&Line::Store(suite.now_us, news(path.to_owned())));
    };
    tell(&mut suite, StoreNews::FileMade, "/seed");
    tell(&mut suite, StoreNews::FileMade, "/rows");
    suite.serve(true, |suite| {
        tell(suite, StoreNews::FileMade, "/upload");
        for path in ["/seed", "/upload", "/rows"] {
            tell(suite, StoreNews::FileRead, path);
        }
        tell(suite, StoreNews::FileIsDatabase, "/rows");
    });
    assert_eq!(suite.evidence(), [[StoreUse { has_credential: false, store: Store::File("/seed".to_owned()) }]]);
}
