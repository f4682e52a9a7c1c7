//! A story follows the wrong value and names only the patterns that its steps show. Secrets leave only in a plan.

#![cfg(target_os = "linux")]

use std::{fs, process::Command};

use serde_json::Value;

use crate::support::{
    programs::{has_redis, python},
    run, stderr, stdout,
    trial::{Trial, assert_prints, printed},
};

const APPLICATION: &str = include_str!("programs/mistakes.py");
const PROVIDER: &str = "pay: { command: RUN pay, x-dacapo: { stands_in_for: pay.example } }";
const PATH_TOKEN: &str = "aB3dE5gH7jK9mN1pQ3sT5";

/// The application with these further services.
fn system(name: &str, services: &str) -> Option<Trial> {
    let (trial, command) = (Trial::of(&format!("stories-{name}")), format!("{} -SB mistakes.py", python()?));
    let app = "app: { command: RUN app, volumes: ['data:/data'], environment: [MAIL_PASS=swordfish] }";
    trial.write("mistakes.py", APPLICATION);
    trial.write(
        "compose.yaml",
        &format!("volumes: {{ data: }}\nservices: {{ {app}, {services} }}").replace("RUN", &command),
    );
    Some(trial)
}

/// The trials of a test that posts to these routes.
fn sim(trial: &Trial, routes: &str, flags: &str) -> (i32, String) {
    let test = format!("curl -fsS -X POST 'app/{{{routes}}}'");
    let words = ["sim", "--strict", "--no-shrink", "--test", &test].into_iter().chain(flags.split(' '));
    printed(trial, &words.collect::<Vec<_>>())
}

/// All pages and logs of recorded runs.
fn pages(trial: &Trial) -> String {
    let files = fs::read_dir(trial.scratch.join(".dacapo/runs")).expect("is there").flatten();
    files.filter_map(|file| fs::read_to_string(file.path()).ok()).collect()
}

#[test]
fn races_are_named_by_their_steps_and_a_500_has_its_exception() {
    let Some(trial) = system("races", "") else { return };
    let found = sim(&trial, "like,seat,users,stars", "-n 4");
    let expected = [
        "Pattern: lost update of stock.likes",
        "Pattern: check then insert in users",
        "Pattern: a lost race for a unique index of stars",
        "Lost update of stock.likes in POST /like VIOLATED",
        "Double insert into users in POST /users",
        "Unhandled unique conflict on stars in POST /stars",
        "after a race in POST /seat",
        "seats 0 → -1",
        "IntegrityError: UNIQUE constraint failed: stars.name",
    ];
    assert_prints(&found, 1, &expected);
    assert_eq!(found.1.matches("Pattern:").count(), 3, "the seat loses no update: {}", found.1);
}

#[test]
fn a_duplicate_is_reported_before_the_rows_that_refer_to_it() {
    let Some(trial) = system("duplicate", "") else { return };
    assert_prints(&sim(&trial, "join", "-n 1"), 1, &["no baseline run: `members` has two rows with this `email`"]);
}

#[test]
fn a_file_that_both_racers_have_missed_is_reported() {
    let Some(trial) = system("missing", "") else { return };
    let found = sim(&trial, "visit", "-n 1");
    assert_eq!((found.0, found.1.matches("finds no /data/visits").count()), (1, 2), "{}", found.1);
}

#[test]
fn a_crash_between_two_commits_is_named() {
    let Some(trial) = system("commits", "") else { return };
    let found = sim(&trial, "team", "--faults crash-instance --seed 2 -n 1");
    assert_prints(
        &found,
        1,
        &[
            "Left undone",
            "inserts into owners",
            "Pattern: several commits",
            "without owners in POST /team",
            "which is left undone",
        ],
    );
    assert!(!found.1.contains("/data/started"), "the next start is no work of the request: {}", found.1);
}

#[test]
fn a_call_that_a_race_repeats_is_blamed_on_the_stale_read_and_not_on_its_key() {
    for route in ["pay", "pay-with-key"] {
        let Some(trial) = system(route, PROVIDER) else { return };
        let found = sim(&trial, route, "-n 1");
        assert_prints(&found, 1, &["pay-0: POST /hooks/***", "Pattern: check then act on stock"]);
        assert!(!found.1.contains(PATH_TOKEN) && !pages(&trial).contains(PATH_TOKEN));
    }
}

#[test]
fn a_race_in_bookkeeping_is_not_blamed_for_a_repeated_call() {
    let Some(trial) = system("bookkeeping", PROVIDER) else { return };
    let found = sim(&trial, "refused,limited", "-n 1");
    assert_prints(&found, 1, &["inserts into owners"]);
    assert!(!found.1.contains("updates attempts"), "{}", found.1);
}

#[test]
fn a_call_that_fails_in_the_background_is_reported() {
    let Some(trial) = system("background", PROVIDER) else { return };
    assert_prints(
        &sim(&trial, "notify", "--faults reset --seed 3 -n 1"),
        1,
        &["- app-0 → pay-0: POST /hooks/*** → 503", "which makes the call that fails"],
    );
}

#[test]
fn a_worker_that_overtakes_a_commit_is_reported() {
    let services = "redis: { command: redis-server --protected-mode no }, \
                    worker: { command: RUN worker, volumes: ['data:/data'], depends_on: [redis, app] }";
    let Some(trial) = system("job", services).filter(|_| has_redis()) else { return };
    let expected = ["LPUSH jobs ann", "worker-0: reads /data/db", "Pattern: a job before its commit"];
    assert_prints(&sim(&trial, "job", "--profile calm -n 1"), 1, &expected);
}

#[test]
fn a_sweeper_that_removes_the_lost_element_is_reported() {
    const CLIENT: &str = r#"say() { echo "{\"type\":\"$1\",\"f\":\"$2\",\"value\":$3}"; }
        say invoke add 71; redis-cli -h redis SADD s 71 > /dev/null; say ok add 71; sleep 20
        say invoke read null; say ok read "[$(redis-cli -h redis SMEMBERS s)]""#;
    if !has_redis() {
        return;
    }
    let trial = Trial::of("stories-sweeper");
    trial.write("client.sh", CLIENT);
    trial.write("sweeper.sh", "sleep 10; printf 'SET other 71\\nSREM s 71\\n' | redis-cli -h redis; sleep 999");
    let mut words: Vec<&str> = "replay 1 --profile calm --lasting 3s --check set".split(' ').collect();
    words.extend(["--program", "redis=redis-server --protected-mode no", "--program", "sweeper=/bin/sh sweeper.sh"]);
    words.extend(["--client", "client=/bin/sh client.sh"]);
    let found = printed(&trial, &words);
    assert_prints(&found, 1, &["- sweeper-0 → redis-0: SREM s 71 → 1"]);
    assert!(!found.1.contains("SET other"), "{}", found.1);
}

#[test]
fn secrets_leave_only_in_a_plan_and_with_a_warning() {
    let Some(trial) = system("secrets", "") else { return };
    let has_secret = |text: &str| ["open-sesame", "swordfish", "sk_4711"].iter().any(|secret| text.contains(secret));
    trial.write("test.sh", "curl -fsS app/like -d password=open-sesame");
    let flags =
        ["sim", "--json", "-n", "1", "--no-shrink", "--test", "sh test.sh", "--variable", "app:PAY_KEY=sk_4711"];
    let output = run(trial.scratch.path(), &flags);
    assert!(stderr(&output).contains("warning: a plan in this output holds"), "{output:?}");
    let mut bug = String::new();
    for line in stdout(&output).lines().chain(stdout(&run(trial.scratch.path(), &["bugs", "list", "--json"])).lines()) {
        let mut object: Value = serde_json::from_str(line).expect("is JSON");
        if let Some(plan) = object.pointer_mut("/violation/plan") {
            trial.write("plan.json", plan.take().as_str().expect("is text"));
        }
        object["id"].as_str().unwrap_or_default().clone_into(&mut bug);
        assert!(!has_secret(&object.to_string()), "{object}");
    }
    assert_prints(&printed(&trial, &["replay", "plan.json"]), 1, &["likes is 1, expected 2"]);
    assert!(pages(&trial).contains("logs in with *** ***") && !pages(&trial).contains("swordfish"));

    trial.write(".dacapo/bugs/harmless.txt", "");
    let script = "git init -q . && git ls-files --others --exclude-standard .dacapo";
    let added = Command::new("sh").args(["-c", script]).current_dir(trial.scratch.path()).output().expect("starts");
    assert_eq!(stdout(&added), ".dacapo/.gitignore\n.dacapo/bugs/harmless.txt\n");

    trial.write("mistakes.py", &APPLICATION.replace("{sql('select likes from stock')[0][0] + 1}", "likes + 1"));
    let expected = ["would commit", "1 request", "passwords, tokens or cookies of the test"];
    assert_prints(&printed(&trial, &["bugs", "promote", &bug]), 0, &expected);
}
