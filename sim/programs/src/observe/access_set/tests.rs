//! Made-up traffic between an application, a worker, a database and a provider, and the access sets that it gives.

use std::collections::BTreeSet;

use dacapo_core::{NodeName, ServiceName};

use super::*;
use crate::script::{Access, Moment, Part, Resource};

const APP: usize = 0;
const WORKER: usize = 1;
const STORE: usize = 2;
const PROVIDER: usize = 3;
const CUSTOMER: usize = 4;

const SECOND_NS: u64 = 1_000_000_000;

fn probe() -> Probe {
    let program = |name| Program {
        name: NodeName::of(name),
        service: ServiceName::of(name),
        is_provider: name == "pay",
        is_server: false,
    };
    Probe::new(["app", "worker", "store", "pay"].map(program).into(), true)
}

fn framed(tag: u8, body: &str) -> Vec<u8> {
    [&[tag][..], &(body.len() as u32 + 4).to_be_bytes(), body.as_bytes()].concat()
}

impl Probe {
    fn send(&mut self, hosts: [usize; 2], way: usize, bytes: impl Into<Vec<u8>>) -> Option<EventId> {
        let connection = (10 * hosts[0] + hosts[1]) as u64;
        self.on_packet(&Packet { connection, hosts, ports: [1, 80], way, bytes: bytes.into() })
    }

    fn request(&mut self, work: impl FnOnce(&mut Self)) {
        self.journal.begin_request(Part::Tried(0), 1);
        self.send([CUSTOMER, APP], 0, "POST");
        work(self);
        self.send([CUSTOMER, APP], 1, "200");
        self.journal.end_request(Part::Tried(0));
    }

    fn logged_in() -> Self {
        let mut probe = probe();
        for host in [APP, WORKER] {
            probe.send([host, STORE], 0, "\0\0\0\x12\0\x03\0\0user\0ann\0\0");
            probe.send([host, STORE], 1, framed(b'Z', "I"));
        }
        probe
    }

    /// An exchange with PostgreSQL. The reply has the tag of each statement, and then the state of the transaction.
    fn query(&mut self, host: usize, sql: &str, reply: &str) {
        let cause = self.send([host, STORE], 0, framed(b'Q', &format!("{sql}\0")));
        let moment = Moment { host: NodeName::of("any"), point: sql.to_owned(), nth: 1, is_late: host == WORKER };
        self.journal.add_moment(host, moment, cause);
        for tag in reply.split(", ") {
            let message = match tag {
                "I" | "T" | "E" => framed(b'Z', tag),
                "ERROR" => framed(b'E', "SERROR\0\0"),
                _ => framed(b'C', &format!("{tag}\0")),
            };
            self.send([host, STORE], 1, message);
        }
    }

    fn redis(&mut self, host: usize, command: &str, reply: &str) {
        let count = command.split(' ').count();
        self.send([host, STORE], 0, format!("*{count}\r\n+{}\r\n", command.replace(' ', "\r\n+")));
        self.send([host, STORE], 1, format!("{reply}\r\n"));
    }

    fn accesses(&self) -> Vec<Access> {
        Sieve::of(&self.journal).finish(9).0
    }

    /// Each access as its kind, its reads and its writes.
    fn story(&self) -> String {
        let names = |all: &BTreeSet<Resource>| {
            let name = |resource: &Resource| match resource {
                Resource::Table(name) | Resource::Key(name) | Resource::File(name) => name.clone(),
                Resource::Provider(service) | Resource::Opaque(service) => service.to_string(),
            };
            all.iter().map(name).collect::<String>()
        };
        let one =
            |it: &Access| format!("{:?} {}>{}", it.kind, names(&it.reads), names(&it.writes)).replace("Control >", "-");
        self.accesses().iter().map(one).collect::<Vec<_>>().join(", ")
    }
}

#[test]
fn what_a_request_causes_behind_a_unix_socket_is_no_background_work() {
    for (caller, late_us) in [(APP, None), (STORE, Some(0))] {
        let mut probe = Probe::logged_in();
        probe.request(|probe| {
            probe.journal.follow_to_neighbours(caller, &[WORKER]);
            probe.query(WORKER, "delete from a", "DELETE 1, I");
        });
        assert_eq!(probe.accesses()[0].late_us, late_us);
    }
}

#[test]
fn only_a_write_that_changes_a_row_and_commits_lasts() {
    for (sql, reply, expected) in [
        ("delete from a; delete from b", "DELETE 10, DELETE 0, I", "Write >a, Read b>"),
        ("insert into a values (1)", "ERROR, I", "Read a>"),
        ("begin; delete from a; rollback", "BEGIN, DELETE 1, ROLLBACK, I", "-, PendingWrite >a, -"),
        ("begin; delete from a; commit", "BEGIN, DELETE 1, ERROR, I", "-, PendingWrite >a, -"),
        ("delete from a", "DELETE 1, T", "PendingWrite >a"),
        (
            "begin; delete from a; savepoint s; delete from b; rollback to s; commit",
            "BEGIN, DELETE 1, SAVEPOINT, DELETE 1, ROLLBACK, COMMIT, I",
            "-, PendingWrite >a, -, PendingWrite >b, -, Commit >a",
        ),
    ] {
        let mut probe = Probe::logged_in();
        probe.request(|probe| probe.query(APP, sql, reply));
        assert_eq!(probe.story(), expected, "{sql}");
    }
}

#[test]
fn statements_of_a_pipeline_that_are_flushed_apart_are_steps_apart() {
    let (updated, failed) = (framed(b'C', "UPDATE 1\0"), framed(b'E', "SERROR\0\0"));
    for (result, expected) in [(updated, "Read a>, PendingWrite >a, Commit >a"), (failed, "Read a>, Read a>, -")] {
        let mut probe = Probe::logged_in();
        probe.request(|probe| {
            for (sql, reply) in [("select n from a", framed(b'C', "SELECT 1\0")), ("update a set n = 2", result)] {
                let (parse, zeros) = (framed(b'P', &format!("\0{sql}\0\0\0")), "\0".repeat(8));
                probe.send(
                    [APP, STORE],
                    0,
                    [parse, framed(b'B', &zeros), framed(b'E', &zeros[..5]), framed(b'H', "")].concat(),
                );
                probe.send([APP, STORE], 1, reply);
            }
            probe.send([APP, STORE], 0, framed(b'S', ""));
            probe.send([APP, STORE], 1, framed(b'Z', "I"));
        });
        assert_eq!(probe.story(), expected);
        assert_eq!(probe.accesses().iter().map(|access| &access.step).collect::<BTreeSet<_>>().len(), 3);
    }
}

#[test]
fn for_an_earlier_trial_a_pipeline_stays_one_step() {
    let mut probe = probe();
    probe.pipelines = super::Pipelines::EndAtSync;
    probe.send([APP, STORE], 0, "\0\0\0\x12\0\x03\0\0user\0ann\0\0");
    probe.send([APP, STORE], 1, framed(b'Z', "I"));
    probe.request(|probe| {
        for sql in ["select n from a", "update a set n = 2"] {
            let (parse, zeros) = (framed(b'P', &format!("\0{sql}\0\0\0")), "\0".repeat(8));
            let flushed = [parse, framed(b'B', &zeros), framed(b'E', &zeros[..5]), framed(b'H', "")];
            probe.send([APP, STORE], 0, flushed.concat());
        }
        probe.send([APP, STORE], 0, framed(b'S', ""));
    });
    assert_eq!(probe.accesses().iter().map(|access| &access.step).collect::<BTreeSet<_>>().len(), 1);
}

#[test]
fn the_commit_of_a_failed_transaction_writes_nothing() {
    let mut probe = Probe::logged_in();
    probe.request(|probe| {
        probe.query(APP, "begin; delete from a; select 1 / 0", "BEGIN, DELETE 1, ERROR, E");
        probe.query(APP, "commit", "ROLLBACK, I");
    });
    assert_eq!(probe.story(), "-, PendingWrite >a, -, -");
}

#[test]
fn a_job_belongs_to_its_request_and_polls_and_heartbeats_do_not() {
    let mut probe = Probe::logged_in();
    probe.request(|probe| probe.query(APP, "insert into jobs values (1)", "INSERT 0 1, I"));
    for second in 0..125 {
        probe.journal.now_ns = second * SECOND_NS;
        probe.query(WORKER, "table jobs", if second == 70 { "SELECT 1, I" } else { "SELECT 0, I" });
        match second {
            70 | 72 => probe.query(WORKER, "delete from a", "DELETE 1, I"),
            59 | 119 => probe.query(WORKER, &format!("update workers set at = {second}"), "UPDATE 1, I"),
            100 => probe.query(APP, "select 1", "SELECT 1, I"),
            _ => {}
        }
    }
    assert_eq!(probe.story(), "Write >jobs, Read jobs>, Write >a, Write >a");
    let (accesses, moments) = Sieve::of(&probe.journal).finish(9);
    let last = &accesses[3];
    assert_eq!((accesses[0].late_us, last.late_us, last.moment, moments.len()), (None, Some(72_000_000), 3, 4));
    assert_eq!(last.step.as_ref().map(|step| (&*step.point, step.nth)), Some(("DELETE of a", 2)));
}

#[test]
fn commands_of_redis_use_their_keys_and_a_waiting_worker_is_reached() {
    let mut probe = probe();
    probe.redis(WORKER, "BRPOP q r 0", "");
    probe.request(|probe| {
        probe.redis(APP, "SET a 1 NX", "$-1");
        probe.redis(APP, "EVALSHA 0 2 a b c", "$-1");
        for reply in ["*-1", "*1\r\n:0"] {
            probe.redis(APP, "MULTI", "+OK");
            probe.redis(APP, "MSET a 1 b 2", "+QUEUED");
            probe.redis(APP, "EXEC", reply);
        }
        probe.send([WORKER, STORE], 1, "*2\r\n+q\r\n+job\r\n");
    });
    let expected = "Read a>, Write ab>ab, -, PendingWrite >ab, -, -, PendingWrite >ab, Commit >ab, Write >qr";
    assert_eq!((&*probe.story(), probe.accesses()[8].late_us), (expected, Some(0)));
}

#[test]
fn a_service_is_a_store_unless_it_uses_one() {
    for message in ["PUT /a HTTP/1.1\r\n\r\n", "\x01\x01\0"] {
        let mut probe = Probe::logged_in();
        probe.request(|probe| {
            probe.send([APP, WORKER], 0, message);
            probe.send([APP, WORKER], 1, "HTTP/1.1 204 -\r\n\r\n");
        });
        assert!(probe.story().ends_with(">worker"), "{}", probe.story());
        probe.query(WORKER, "table a", "SELECT 1, I");
        assert_eq!((&*probe.story(), probe.accesses()[0].step.is_some()), ("-, Read a>", true));
    }
}

#[test]
fn calls_have_their_keys_and_those_around_a_fault_are_in_doubt() {
    const KEYED: &str = "POST /a HTTP/1.1\r\nIdempotency-Key: k\r\n\r\n";
    let mut probe = Probe::logged_in();
    probe.request(|probe| {
        probe.send([APP, PROVIDER], 0, KEYED);
        probe.send([APP, PROVIDER], 1, "HTTP/1.1 204 -\r\n\r\n");
        probe.send([PROVIDER, APP], 0, KEYED);
        probe.send([CUSTOMER, PROVIDER], 0, KEYED);
        probe.send([WORKER, PROVIDER], 0, "\x16\x03\x01");
        probe.send([APP, PROVIDER], 0, "POST /b HTTP/1.1\r\nContent-Length: 22\r\n\r\n");
        probe.send([APP, PROVIDER], 0, r#"{"idempotencyKey":"l"}"#);
        probe.calls.record_fault(&[STORE], true);
        probe.send([APP, PROVIDER], 0, "POST /c HTTP/1.1\r\n\r\n");
        probe.calls.on_connect([APP, STORE]);
        probe.send([APP, PROVIDER], 0, "POST /d HTTP/1.1\r\n\r\n");
    });
    assert!(probe.journal.gaps.first().is_some_and(|gap| gap.starts_with("calls to pay:80")));
    let calls = probe.calls.finish(&[(PROVIDER as u64, KEYED.len() + 1)].into());
    let story = calls.iter().map(|it| (it.idempotency_key.as_deref(), it.status, it.has_arrived, it.is_in_doubt));
    let expected =
        [(Some("k"), 204, true, false), (Some("l"), 0, false, true), (None, 0, false, true), (None, 0, false, false)];
    assert_eq!(story.collect::<Vec<_>>(), expected);
}

#[test]
fn code_logs_and_temporary_files_are_no_state() {
    use dacapo_preload::observed::steps::StepKind::{Create, Open, Rename, Write};
    let mut probe = probe();
    let call = |probe: &mut Probe, kind, paths: &str| {
        let numbers = [kind as i64, 1, 1, 0, 0, -1, 1].map(i64::to_ne_bytes);
        probe.on_file_call(APP, &StepCall::decode(&[numbers.as_flattened(), paths.as_bytes()].concat()).unwrap());
    };
    call(&mut probe, Open, "j");
    probe.request(|probe| {
        for (kind, paths) in [(Open, "c"), (Write, "l"), (Write, "j"), (Open, "d"), (Create, "t"), (Rename, "td")] {
            call(probe, kind, paths);
        }
    });
    assert_eq!(probe.story(), "Write >j, Read d>, PendingWrite >t, Write >d");
    let hit = Sieve::of(&probe.journal).hit(HeldStep::Thread { host: APP, thread: 1, events: 5 });
    assert_eq!((&*hit.access, hit.previous.as_deref()), ("rename to d", Some("read of d")));
}

#[test]
fn a_name_has_no_id_and_no_token() {
    assert_eq!(without_values("/v1/payment_intents/pi_3a/sess:XyZ-abc"), "/v1/payment_intents/*/sess:*");
}
