//! Reports, traces, pages and captures show the messages and file calls that led to a failure of programs.

#![cfg(target_os = "linux")]

use std::{
    fs,
    path::{Path, PathBuf},
};

use dacapo_core::trace;

use crate::support::{
    browser::Browser,
    code, dacapo,
    programs::{python, python_with},
    scratch_for_programs, stderr, stdout,
    trial::Trial,
};

const SYSTEM: &str = "--compose compose.yaml --profile calm --lasting 3s";

/// The programs of `causes.py`.
fn system(mistake: &str, client: &str, replicas: u32) -> Option<Trial> {
    let (trial, run) = (Trial::of(&format!("causes-{mistake}")), format!("{} -SB causes.py", python()?));
    trial.write("causes.py", include_str!("programs/causes.py"));
    let services =
        format!("services: {{ app: {{ command: {run} serve {mistake} }}, store: {{ command: {run} swallow }} }}");
    let clients = format!("x-dacapo: {{ clients: {{ c: {{ command: {run} {client}, replicas: {replicas} }} }} }}");
    trial.write("compose.yaml", &format!("{services}\n{clients}"));
    Some(trial)
}

#[track_caller]
fn printed(trial: &Trial, line: &str, exit: i32) -> String {
    let output = dacapo(trial.scratch.path()).args(line.split(' ')).output().expect("starts");
    let text = stderr(&output) + &stdout(&output);
    assert_eq!(code(&output), exit, "{text}");
    text
}

#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part:?} does not follow in:\n{text}")).1;
    }
}

fn page_in(directory: &Path, report: &str) -> PathBuf {
    directory.join(report.lines().find_map(|line| line.strip_prefix("picture")).expect("it is named").trim())
}

#[test]
fn a_race_for_a_file_is_reported_interleaved_and_recorded_without_secrets() {
    let Some(trial) = system("races", "client 1", 2) else { return };
    let report = printed(&trial, &format!("sim -n 1 --no-shrink --check set {SYSTEM}"), 1);
    let (read, write) = ("app-0: reads /items (0 bytes)", "app-0: writes /items: 1");
    assert_in_order(&report, &["[A]", "[B]", "A and B used /items at the same time:", read, read, write, write]);

    let replayed = printed(&trial, &format!("replay 1 --verify --trace trace.jsonl --check set {SYSTEM}"), 1);
    assert!(replayed.contains("both runs are equal"), "only one of them has detail:\n{replayed}");
    let page = page_in(trial.scratch.path(), &report);
    printed(&trial, &format!("export {} -o run.pcapng", page.with_extension("").display()), 0);
    let files =
        [page, "trace.jsonl".into(), "run.pcapng".into()].map(|it| fs::read(trial.scratch.path().join(it)).unwrap());
    let [page, trace, capture] = files.each_ref().map(|bytes| String::from_utf8_lossy(bytes));
    for text in [&page, &trace, &capture] {
        assert!(text.contains("Authorization: ***") && !text.contains("sesame") && !text.contains("hunter2"));
    }
    assert!(page.contains("&lt;img src=x&gt;") && !page.contains("<img src=x>"));
    assert!(trace.lines().zip(1..).all(|(line, step)| trace::decode(line).unwrap().step == step));
    let (mut blocks, mut kinds) = (&files[2][..], Vec::new());
    while let [kind, length, ..] = blocks.as_chunks::<4>().0 {
        assert!(blocks.split_off(..u32::from_be_bytes(*length) as usize).unwrap().ends_with(length));
        kinds.push(u32::from_be_bytes(*kind));
    }
    kinds.dedup();
    assert_eq!(kinds, [0x0a0d_0d0a, 1, 4, 6], "a section, an interface, names, packets");
}

#[test]
fn a_crash_is_reported_with_what_was_done_and_left_undone() {
    let Some(trial) = system("truncates", "client 2", 1) else { return };
    trial.write("killed.lua", r#"bus:faults({ { at = 2.5, lasting = 0.5, crash = "app-0" } })"#);
    let report = printed(&trial, &format!("replay 1 --check set --workload killed.lua {SYSTEM}"), 1);
    let done = ["add 101 → unknown", "was cut off", "reads /items: 100", "truncates /items to 0 bytes", "app-0: stops"];
    assert_in_order(&report, &[&done[..], &["Left undone", "writes /items: 100 101"]].concat());
}

#[test]
fn a_stall_is_reported_with_the_last_error_the_open_message_and_the_blocked_calls() {
    let Some(trial) = system("stalls", "client 0", 1) else { return };
    let report = printed(&trial, &format!("replay 1 {SYSTEM}"), 1);
    let waits = ["app-0 waits: 1 thread in accept4", "1 thread in recvfrom for store-0 since"];
    let last = ["its last error", "so the store is asked", "without a response", "to store-0: fetch all"];
    assert_in_order(&report, &[&waits[..], &last].concat());
}

#[test]
fn a_commit_of_sqlite_is_reported_by_its_rows_with_any_journal_and_size_of_pages() {
    let Some(trial) = system("commits", "commit", 1) else { return };
    let trace = printed(&trial, &format!("replay 1 --trace {SYSTEM}"), 0);
    assert_in_order(&trace, &["rolls back /delete", "writes /api_key (6 bytes)"]);
    assert!(!trace.contains("inserts into t (n (3,000") && !trace.contains("sesame"), "{trace}");
    for file in ["/delete-4096", "/wal-4096", "/wal-8192", "/persist-1024", "/truncate-65536"] {
        assert_in_order(
            &trace,
            &[
                &format!("commits to {file}: inserts into t (n 1)"),
                &format!("commits to {file}: updates t row 1: n 1 → 2"),
            ],
        );
    }
}

#[test]
fn the_detail_of_a_flood_is_bounded() {
    let floods = [("flood 40 999999", "(40,000,000 bytes)", 10_000), ("flood 90000 1", "are left out", 11_000_000)];
    for &(client, words, bytes_max) in dacapo_testkit::repeats(&floods[..1], &floods) {
        let Some(trial) = system("floods", client, 1) else { return };
        printed(&trial, &format!("replay 1 --trace trace.jsonl {SYSTEM}"), 0);
        let trace = fs::read_to_string(trial.scratch.path().join("trace.jsonl")).unwrap();
        assert!(trace.contains(words) && trace.len() < bytes_max, "{client}: {} bytes", trace.len());
    }
}

#[tokio::test]
async fn a_lost_update_shows_its_statements_at_once_and_two_clicks_from_the_violation() {
    let scratch = scratch_for_programs("causes-web");
    let example = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/known/web")).unwrap();
    for file in example.flatten().filter(|it| it.path().is_file()) {
        fs::copy(file.path(), scratch.path().join(file.file_name())).unwrap();
    }
    let line = format!("sim -n 1 --operations 4 --no-shrink --keep-going {SYSTEM} --compose installed.yaml");
    let Some(python) = python_with(&["flask", "gunicorn", "psycopg2"]) else { return };
    let path = format!("{}:{}", Path::new(&python).parent().unwrap().display(), std::env::var("PATH").unwrap());
    let found = dacapo(scratch.path()).args(line.split(' ')).env("PATH", path).output().expect("starts");
    if stderr(&found).contains("is not installed") {
        return dacapo_testkit::skip(&stderr(&found));
    }
    let report = stdout(&found);
    let first: Vec<&str> = report.lines().skip_while(|line| !line.starts_with("VIOLATED")).take(20).collect();
    let (read, write) = ("app-0 → db-0: select name, balance", "app-0 → db-0: update accounts set balance");
    assert_in_order(&first.join("\n"), &["used accounts at the same time", read, read, write, write, write]);

    let Some(mut browser) = Browser::start(&scratch.path().join("profile")).await else { return };
    for (width, graph) in [(1_440, "wide"), (390, "narrow")] {
        browser.look(width, 900, false).await;
        browser.go(&format!("file://{}?{width}", page_in(scratch.path(), &report).display())).await;
        browser.click(".verdict + .actions a").await;
        let nodes = format!("[...document.querySelectorAll('#requests svg.{graph} .node')]");
        let id = browser.eval(&format!("{nodes}.find((it) => it.textContent.includes('update')).dataset.p")).await;
        browser.click(&format!("svg.{graph} [data-p={id}]")).await;
        browser.shows("#beside", "update accounts set balance = ").await;
        browser.shows(".hosts .action", "db-0").await;
        browser.until("document.documentElement.scrollWidth <= innerWidth").await;
    }
    assert_eq!(browser.errors(), [""; 0]);
}
