//! `sim --test`: an ordinary test, here with curl, is recorded, raced and struck.

#![cfg(target_os = "linux")]

use std::{fs, path::Path};

use dacapo_testkit::repeats;

use crate::support::{
    apps::club::{PASSWORD, club, sim},
    trial::{Trial, assert_prints, printed},
};

fn make_careful(trial: &Trial) {
    trial.write("club.py", &include_str!("programs/club.py").replace("bool(os.environ.get(\"CAREFUL\"))", "True"));
}

fn assert_no_page_has_the_password(folder: &Path) -> usize {
    let pages = |path: &Path| match path.extension().and_then(|it| it.to_str()) {
        _ if path.is_dir() => assert_no_page_has_the_password(path),
        Some("html" | "xml") => {
            assert!(!fs::read_to_string(path).expect("is text").contains(PASSWORD), "{}", path.display());
            1
        }
        _ => 0,
    };
    fs::read_dir(folder).expect("is there").flatten().map(|entry| pages(&entry.path())).sum()
}

#[test]
fn a_lost_update_is_found_shrunk_replayed_and_fixed_and_no_page_has_the_password() {
    let Some(trial) = club("test-race", "ask /votes -d ''; ask /pings -d ''; ask /club") else { return };
    let found = sim(&trial, &["-n", "2", "--stats", "--shrink-all", "--junit", "junit.xml", "--report", "report"]);
    let expected = [
        "for later requests: cookie sid of POST /login · csrf of GET /login",
        "baseline runs differ in: <input.csrf> value of GET /login · now of GET /club",
        "was sent twice at once, and got 201 and 201.",
        "GET /club: votes is 1, expected 2 if they are sent one after the other",
        "5 operations, 0 faults; minimal",
        "your test runner may collect the copies of tests in report/repeat",
        "POST /pings 1 0 untested: no read shows its effect POST /votes 1 0 as_if_in_turn",
    ];
    assert_prints(&found, 1, &expected);
    assert_eq!(found.1.matches("VIOLATED").count(), 2, "the story comes before shrinking too");
    assert!(found.1.contains("runs from snapshots") && !found.1.contains("could not use a snapshot"), "{}", found.1);
    assert!(assert_no_page_has_the_password(trial.scratch.path()) >= 3);
    assert!(fs::read_to_string(trial.scratch.join("junit.xml")).expect("is there").contains("votes is 1, expected 2"));
    let bug = &found.1[found.1.find("bug-").expect("it is saved")..][..12];
    let trace =
        fs::read_to_string(trial.scratch.path().join(format!(".dacapo/runs/{bug}/trace.jsonl"))).expect("is saved");
    for of_rival in [r#""node":"customer-1","what":{"message""#, r#""message":{"to":"customer-1""#] {
        assert_eq!(trace.matches(of_rival).count(), 2, "the rival reads and votes in its own lane");
    }
    // A saved trial needs its test no longer.
    trial.write("test.sh", "false");
    assert_prints(
        &printed(&trial, &["replay", bug, "--verify", "--trace"]),
        1,
        &["both runs are equal", "logs in with ***"],
    );
    assert_prints(&printed(&trial, &["replay", bug, "--test-ignore", "votes"]), 0, &[]);
    make_careful(&trial);
    assert_prints(&printed(&trial, &["replay", bug]), 0, &["undecided: it passes with 6 other timings"]);
    assert_prints(&printed(&trial, &["bugs", "promote", bug]), 0, &["promoted to regressions/as_if_in_turn"]);
    trial.write("club.py", &include_str!("programs/club.py").replace("/votes", "/ballots"));
    assert_prints(&printed(&trial, &["replay", bug]), 3, &["POST /votes is refused there too (404)"]);
}

#[test]
fn what_memory_or_a_power_cut_loses_is_a_warning_unless_power_cuts_are_named() {
    let Some(trial) = club("test-warnings", "ask /online -d ''; ask /votes -d ''; ask /club") else { return };
    make_careful(&trial);
    let expected =
        ["no violation in 3 trials", "POST /online", "WARNING forgets_at_restart", "WARNING lost_at_power_cut"];
    assert_prints(&sim(&trial, &["--without", "crash-instance", "--seed", "2", "-n", "3"]), 0, &expected);
    let in_full = sim(&trial, &["--faults", "power-cut", "--seed", "4", "--stats"]);
    assert_prints(&in_full, 1, &["app lost its power", "shrink bug-"]);
}

#[test]
fn a_test_that_shows_nothing_is_inconclusive_and_one_that_cannot_be_read_says_what_to_do() {
    let Some(trial) = club("test-unusable", "ask /pings -d ''; ask /club") else { return };
    assert_prints(&sim(&trial, &["-n", "1"]), 3, &["no request could be tested"]);
    let commands = [
        ("curl -s app/login", 3, "has no request that changes something"),
        ("curl -s app/login; echo; echo wrong total; exit 3", 2, "| wrong total The test has to pass"),
        ("curl -s localhost:81", 2, "No request has reached a service"),
        ("none.har", 2, "none.har: No such file"),
        ("curl -s app/login; echo 1 | curl -sm1 telnet://app:80; true", 3, "also talks to app:80 directly"),
        ("curl -s localhost:82", 2, "`ports` of the compose file (8080)"),
        ("true", 2, "It has printed nothing. Requests over a socket are recorded in any language"),
        ("curl -sk https://localhost:8080", 2, "speaks TLS to app:80"),
    ];
    for &(command, code, words) in repeats(&commands[..4], &commands) {
        assert_prints(&printed(&trial, &["sim", "--test", command]), code, &[words]);
    }
}

#[test]
fn a_test_that_fails_by_itself_is_shown_with_what_its_service_printed() {
    const BROKEN: &str = r#"
import socket
server = socket.create_server(("", 80))
while True:
    with server.accept()[0] as connection:
        path = connection.recv(9999).split()[1]
        if path != b"/silent":
            connection.sendall(b"HTTP/1.0 %s x\r\nContent-Length: 0\r\n\r\n" % path[1:])
        print("trouble with", path.decode(), "for open-sesame", flush=True)
"#;
    let Some(trial) = club("broken", "") else { return };
    trial.write("club.py", BROKEN);
    trial.write("test.sh", "curl -su ann:open-sesame localhost:8080/500; sleep 1; curl -s localhost:8080/200; false");
    let refused = sim(&trial, &[]);
    assert_prints(&refused, 2, &["GET /500 got 500 from app", "app | trouble with /500"]);
    assert!(!refused.1.contains("/200") && !refused.1.contains(PASSWORD), "{}", refused.1);
    trial.write("test.sh", "curl -s localhost:8080/silent");
    assert_prints(&sim(&trial, &[]), 2, &["GET /silent got no response from app", "app | trouble with /silent"]);
}
