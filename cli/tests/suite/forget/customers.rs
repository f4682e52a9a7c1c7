//! The bank's customers are forgotten while its services run, and the bus is killed in the midst of it.

use std::{
    fs,
    path::Path,
    process::Stdio,
    sync::{
        Arc, Barrier,
        atomic::{AtomicU32, Ordering},
    },
    thread,
};

use dacapo_backends::SqliteReader;
use dacapo_core::store::{GoOn, Reader as _};
use serde_json::{Value, json};

use super::holders;
use crate::support::{
    Running, Scratch, dacapo, ends,
    postgres::until,
    process::{self, at_once},
};

const CUSTOMERS: usize = 100;
const NAME: &str = "Featherstonehaugh";

#[test]
fn a_hundred_customers_leave_no_byte_of_their_names_when_the_bus_is_killed_in_the_midst_of_forgetting() {
    let scratch = Scratch::new("forget-customers");
    let here = scratch.path();
    let bus = process::bus(here);
    let url = bus.url.clone();
    ends(0, here, &format!("personal UserCreated name --about user --bus {url}"));
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../bank/lua/users.lua");
    let lua = |bus: &process::Bus, name: &str| {
        process::service(here, bus, script, &["--instance", name, "--state", &format!("sqlite:{name}.db")])
    };
    let (users, mut absent) = (lua(&bus, "present"), lua(&bus, "absent"));
    let accounts = process::service(here, &bus, "bank:accounts", &[]);
    let body = |n: usize| json!({"id": n.to_string(), "name": format!("Zoë {NAME} {n}.")}).to_string();
    let sign_up = |key: &str, n: usize| users.ask_once(&format!("{key}-{n}"), "POST", "/users", &body(n));
    at_once(10, |first| {
        for n in (first..CUSTOMERS).step_by(10) {
            assert_eq!((sign_up("first", n).0, sign_up("refused", n).0), (201, 409));
            let account = json!({"account": format!("a{n}")}).to_string();
            assert_eq!(users.ask_once(&format!("open-{n}"), "POST", &format!("/users/{n}/accounts"), &account).0, 202);
            accounts.until("GET", &format!("/accounts/a{n}"), |status, _| status == 200);
            assert!(
                accounts.ask_once(&format!("in-{n}"), "POST", &format!("/accounts/a{n}/deposit"), r#"{"pence":500}"#).0
                    < 300
            );
        }
    });
    assert_eq!(users.ask_once("stays", "POST", "/users", r#"{"id":"stays","name":"Grace Hopper"}"#).0, 201);
    assert_eq!(absent.running.end(), Some(0));
    let holds = |start: &str| holders(here, NAME).iter().any(|file| file.starts_with(start));
    assert!(["bus.db", "present.db", "absent.db"].into_iter().all(holds), "the search can find names");
    let verified: Value = serde_json::from_str(&ends(0, here, "verify --db bus.db --json")).expect("is JSON");

    // One while everything runs.
    let said = ends(0, here, &format!("forget user-7 --bus {url}"));
    assert!(said.contains("1 value to delete, and 0 places") && said.contains("mails and other systems"), "{said}");
    assert_eq!(users.ask("GET", "/users/7", "").1["name"], "(forgotten)");
    until("only the absent instance knows", || holders(here, &format!("{NAME} 7.")) == ["absent.db"]);
    assert_eq!(sign_up("first", 7), (201, json!({"forgotten": true})), "a retry is no new request");

    // A reader holds the cleaning up, so that the kill comes between the commit and its end.
    while_reading(here, || {
        let persons = (0..CUSTOMERS).map(|n| format!("user-{n}"));
        let mut forget = dacapo(here);
        let forget = forget.args(["forget", "--bus", &url]).args(persons).stdout(Stdio::piped()).stderr(Stdio::null());
        let forget = forget.spawn().expect("starts");
        bus.until("$personal", |events| events.len() == 3);
        drop(bus);
        let output = forget.wait_with_output().expect("ends");
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success() && said.contains("99 values to delete, and 0 places"), "{said}");
    });
    assert!(holds("bus.db"), "the cleaning was interrupted");
    let bus = process::bus_at(here, url.trim_start_matches("http://"), &[]);
    assert!(!holds("bus.db"), "the next start has finished it");

    let absent = lua(&bus, "absent");
    for instance in [&users, &absent] {
        instance.until("GET", "/users/99", |_, user| user["name"] == "(forgotten)");
        instance.until("GET", "/users/99/accounts", |_, user| user["accounts"][0]["id"] == "a99");
        assert_eq!(instance.ask("GET", "/users/stays", "").1["name"], "Grace Hopper");
    }
    assert_eq!(sign_up("late", 8).0, 409);
    ends(0, here, "backup --db bus.db -o local.db");
    ends(0, here, &format!("backup --bus {url} -o sent.db"));
    until("no file holds a name", || holders(here, NAME).is_empty());
    assert!(fs::read_to_string(here.join("bus.db.forgotten")).expect("is there").contains("\"user-99\""));
    for db in ["bus.db", "sent.db"] {
        ends(0, here, &format!("verify --db {db} --expect {}", verified["head"].as_str().expect("a head")));
    }

    drop((users, absent, accounts, bus));
    let demo =
        "demo --db bus.db --customers 0 --service-port 0 --listen 127.0.0.1:0 --viewer 127.0.0.1:0 --page 127.0.0.1:0";
    let mut demo = Running::start(here, &demo.split(' ').collect::<Vec<_>>());
    demo.line();
    assert_eq!(demo.end(), Some(0));
    let audit = std::iter::repeat_with(|| demo.line()).find(|line| line["kind"] == "audit").expect("is told");
    assert!(audit["sound"] == true && audit.to_string().contains("100 accounts hold £500.00"), "{audit}");
}

/// Does something in the midst of a backup, which is given up then.
fn while_reading(directory: &Path, meanwhile: impl FnOnce()) {
    /// By then it copies rows.
    const HALTS_AT: u32 = 50;
    let (barrier, asked) = (Arc::new(Barrier::new(2)), AtomicU32::new(0));
    let other = Arc::clone(&barrier);
    let go_on: GoOn = Arc::new(move || {
        let asked = asked.fetch_add(1, Ordering::Relaxed);
        if asked == HALTS_AT {
            other.wait();
            other.wait();
        }
        asked < HALTS_AT
    });
    let (mut reader, to) =
        (SqliteReader::open_read_only(directory.join("bus.db")).expect("opens"), directory.join("slow.db"));
    let backup = thread::spawn(move || reader.back_up_while(Some(&to), None, &go_on));
    barrier.wait();
    meanwhile();
    barrier.wait();
    backup.join().expect("ends").expect_err("it was given up");
}
