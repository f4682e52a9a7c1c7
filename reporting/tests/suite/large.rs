//! What pages cost on a long log. The test counts the bytes that they read. It also prints their times, and judges
//! none. `DACAPO_EVENTS=10000000` measures a log of that length.

// Linux counts the reads of each thread.
#![cfg(target_os = "linux")]

use std::{env, fs, path::Path, time::Duration};

use dacapo_backends::clock::SystemClock;
use dacapo_core::hooks::Clock as _;
use serde_json::json;

use crate::support::{Book, Scratch, page, site};

/// Events of the log to compare with. Pages at its beginning, middle and end share no events, so none has cached
/// those of another.
const SHORT: u64 = 32_000;
/// Events of one commit.
const BATCH: u64 = 5_000;
/// Events of an ordinary correlation.
const CORRELATION: u64 = 5;
/// One correlation is as large as this, and one ten times and more.
const MIDDLING: u64 = 50;
const LARGE: u64 = 10_000;
/// Payments without a request, in the second half of the log.
const FORGED: u64 = 10;
/// What a page may read more of a long log, whose indexes have more pages.
const SLACK_BYTES: u64 = 256 << 10;

fn write(path: &Path, events: u64) {
    let mut book = Book::new(path);
    let types = ["PendingTransaction", "AcceptedTransaction", "ConfirmedDebit", "ConfirmedCredit", "Noticed"];
    let (mut written, mut root) = (0, 0);
    let mut event = |book: &mut Book, cause: Option<u64>| {
        let kind = types[(written % CORRELATION) as usize];
        let is_forged = written >= events / 2 && written % (events / 2 / FORGED) < CORRELATION;
        let key = match kind {
            "PendingTransaction" | "AcceptedTransaction" => format!("trans-{}", written / CORRELATION),
            "ConfirmedDebit" if is_forged => "acc-alice".to_owned(),
            "Noticed" => format!("notice-{}", written % 100_000),
            _ => format!("acc-{}", written.wrapping_mul(2_654_435_761) % 200_000),
        };
        let mut data = json!({"from": "alice", "to": "bob", "pence": 1 + written / CORRELATION % 10_000, "reference": "for the rent"});
        if cause.is_none() && !is_forged {
            data["request"] = json!(format!("r-{written}"));
        }
        let position = book.event(written * 100, kind, &key, "accounts", cause, &data);
        if kind != "Noticed" && kind != "AcceptedTransaction" {
            book.done("accounts", position, 1 + u32::from(written.is_multiple_of(1_000)), written * 100 + 1_500, &[]);
        }
        written += 1;
        if written.is_multiple_of(BATCH) {
            book.commit();
        }
        position
    };
    for size in [MIDDLING, LARGE] {
        let first = event(&mut book, None);
        for number in 1..size {
            event(&mut book, Some(if number.is_multiple_of(9) { first } else { first + number / 3 }));
        }
    }
    while book.position() < events {
        let cause = if book.position().is_multiple_of(CORRELATION) { None } else { Some(root) };
        let position = event(&mut book, cause);
        root = if cause.is_none() { position } else { root };
    }
    book.commit();
}

/// The memory that this process holds, in KiB; none where that cannot be told.
fn resident_kib() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.trim().trim_end_matches(" kB").trim().parse().ok()
}

/// The bytes that this thread has read from files. The search for forged payments has another thread.
fn bytes_read() -> u64 {
    let counters = fs::read_to_string("/proc/thread-self/io").expect("can be read");
    counters.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok()).expect("is counted")
}

/// Visits each kind of page, and returns the bytes that each has read. The first includes opening the store.
#[expect(clippy::print_stdout, reason = "the times are for people")]
fn visit(path: &Path, events: u64) -> Vec<(String, u64)> {
    if !path.exists() {
        write(path, events);
    }
    println!("{events} events");
    let middle = events / 2;
    let pages = [
        ("/", "Newest events"),
        ("/correlation/c-1", ">50<"),
        ("/correlations", "data-correlation"),
        (&format!("/correlations?before={middle}"), "data-correlation"),
        ("/correlations?show=failed", "No correlation has failed"),
        ("/correlations?show=unfinished", "data-correlation"),
        ("/events", "events"),
        ("/events?at=oldest", "events"),
        (&format!("/events?before={middle}"), "events"),
        (&format!("/events?q=type:ConfirmedDebit&before={middle}"), "ConfirmedDebit"),
        ("/events?q=key:acc-*+pence>9990", "events"),
        ("/events?q=%22nobody+says+this%22", "events"),
        ("/event/e-7", "Payload"),
        ("/key/acc-71522", "acc-71522"),
        ("/service/accounts", "Completed"),
        (&format!("/correlation/c-{}", MIDDLING + 1), "Events"),
        ("/", "at least 2,000"),
    ];
    let clock = SystemClock::new();
    let began = clock.now().monotonic;
    let (mut asked, mut before) = (began, bytes_read());
    let mut site = site(path);
    let mut costs = Vec::new();
    for (target, least) in pages {
        let body = page(&mut site, target);
        let (took, read) = (clock.now().monotonic.since(asked), bytes_read() - before);
        assert!(body.contains(least), "{target} says {least}");
        println!("{:>8.1} ms  {read:>9} bytes read  {:>9} sent  {target}", took.as_secs_f64() * 1e3, body.len());
        costs.push((target.to_owned(), read));
        (asked, before) = (clock.now().monotonic, bytes_read());
    }
    while page(&mut site, "/forged").contains("searched so far") {
        #[expect(clippy::disallowed_methods, reason = "the search has a real thread")]
        std::thread::sleep(Duration::from_millis(50));
    }
    println!("{:>8.1} s  until the log is searched", clock.now().monotonic.since(began).as_secs_f64());
    assert!(page(&mut site, "/").contains(&format!(">{FORGED} payments without a request")));
    println!("{:?} KiB resident after all of them", resident_kib());
    costs
}

#[test]
fn no_page_reads_the_whole_log() {
    let scratch = Scratch::new("large");
    if let Ok(events) = env::var("DACAPO_EVENTS") {
        // A measurement only: the bounds below need all that is read to fit into the reader's cache.
        let path = env::var_os("DACAPO_STORE").map_or_else(|| scratch.path("large.db"), Into::into);
        visit(&path, events.parse().expect("DACAPO_EVENTS is a number"));
        return;
    }
    let (long, short) = (visit(&scratch.path("long.db"), 2 * SHORT), visit(&scratch.path("short.db"), SHORT));
    assert!(short[0].1 > SLACK_BYTES, "reads of the store are counted: {short:?}");
    for ((target, long), (_, short)) in long.into_iter().zip(short) {
        assert!(long < short + short / 2 + SLACK_BYTES, "{target} reads {long} bytes, and {short} of a short log");
    }
}
