//! Campaigns and their worker processes: Ctrl-C, workers that die, and which engine runs a seed.
#![cfg(unix)]
#![expect(clippy::disallowed_methods, reason = "other processes do not say when they are so far")]

mod partitions;

use std::{
    fs,
    io::Read as _,
    path::Path,
    process::{Child, Stdio},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support::{self, Scratch, code, last_line, postgres::until, run, stderr, stdout};

/// How often something is looked for that must come soon.
const LOOKS: u32 = 600;
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// A campaign that goes on for long.
fn long_campaign(scratch: &Path, jobs: &str) -> Child {
    support::dacapo(scratch)
        .args(["sim", "bank", "--seeds", "100000", "--jobs", jobs, "--json"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("starts")
}

/// Waits until so many seeds were handed out.
fn seeds_begun(scratch: &Path, count: usize) {
    let begun = || fs::read_to_string(scratch.join(".dacapo/seeds.jsonl")).unwrap_or_default().lines().count();
    until(&format!("{count} seeds are begun"), || begun() >= count);
}

fn children(of: u32) -> Vec<u32> {
    let text = fs::read_to_string(format!("/proc/{of}/task/{of}/children")).unwrap_or_default();
    text.split_whitespace().map(|pid| pid.parse().expect("is a number")).collect()
}

fn signal(signal: Signal, pid: u32) -> rustix::io::Result<()> {
    kill_process(Pid::from_raw(pid as i32).expect("is not 0"), signal)
}

fn interrupt(pid: u32) {
    signal(Signal::INT, pid).expect("it still runs");
}

fn is_gone(pid: u32) -> bool {
    (0..LOOKS).any(|_| {
        let gone = !Path::new(&format!("/proc/{pid}")).exists();
        if !gone {
            thread::sleep(LOOK_EVERY);
        }
        gone
    })
}

#[test]
fn ctrl_c_ends_a_campaign_with_its_summary_and_leaves_no_worker_behind() {
    let scratch = Scratch::new("ctrl-c");
    let campaign = long_campaign(scratch.path(), "2");
    seeds_begun(scratch.path(), 4);
    let workers = children(campaign.id());
    assert_eq!(workers.len(), 2, "a worker for each job");
    interrupt(campaign.id());
    let output = campaign.wait_with_output().expect("ends");
    assert_eq!(code(&output), 130, "{output:?}");
    let summary = last_line(&stdout(&output));
    assert_eq!((summary["kind"].as_str(), summary["ended"].as_str()), (Some("summary"), Some("interrupted")));
    assert!(summary["seeds"].as_u64() >= Some(1), "{summary}");
    assert!(stderr(&output).contains("interrupted while running seed"), "{output:?}");
    for worker in workers {
        assert!(is_gone(worker), "worker {worker} is still there");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn runs_of_programs_are_spread_over_the_processors() {
    let trial = crate::support::trial::Trial::of("processors");
    let mut command = support::dacapo(trial.scratch.path());
    command.args(["sim", "--program", "p=/bin/sleep 999", "--workload", "w.lua", "--jobs", "4", "--seeds", "100000"]);
    command.args(["--keep-going", "--no-shrink"]).stdout(Stdio::null()).stderr(Stdio::null());
    let mut campaign = command.spawn().expect("starts");
    let wanted = thread::available_parallelism().map_or(1, |count| count.get().min(2));
    let mut used = std::collections::BTreeSet::new();
    for _ in 0..LOOKS {
        let mut left = vec![campaign.id()];
        while let Some(pid) = left.pop() {
            let tasks = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
            let children: String = tasks.flat_map(|task| fs::read_to_string(task.path().join("children"))).collect();
            left.extend(children.split_whitespace().flat_map(str::parse::<u32>));
            let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
            let allowed = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
            used.extend(allowed.and_then(|list| list.trim().parse::<u32>().ok()));
        }
        if used.len() >= wanted {
            break;
        }
        thread::sleep(LOOK_EVERY);
    }
    interrupt(campaign.id());
    campaign.wait().expect("ends");
    assert!(used.len() >= wanted, "runs were held to {used:?}");
}

#[test]
fn a_worker_that_dies_is_reported_with_its_seed() {
    let scratch = Scratch::new("dead-worker");
    // It may die between two seeds, which is nobody's failure: then another one dies.
    let mut campaign = long_campaign(scratch.path(), "1");
    seeds_begun(scratch.path(), 2);
    while campaign.try_wait().expect("can be asked").is_none() {
        if let [worker] = children(campaign.id())[..] {
            let _ = signal(Signal::KILL, worker);
        }
        thread::sleep(LOOK_EVERY);
    }
    let output = campaign.wait_with_output().expect("has ended");
    assert_eq!(code(&output), 70, "{output:?}");
    let summary = last_line(&stdout(&output));
    let failed = &summary["failed"][0];
    assert_eq!(failed["property"], "harness");
    let seed = failed["seed"].as_u64().expect("is named");
    assert_eq!(summary["seeds"].as_u64(), Some(seed), "it is the last one that counts");
}

#[test]
fn a_stopped_worker_ends_with_a_campaign_that_is_killed() {
    let scratch = Scratch::new("stopped-worker");
    let mut campaign = long_campaign(scratch.path(), "2");
    seeds_begun(scratch.path(), 3);
    let workers = children(campaign.id());
    signal(Signal::STOP, workers[0]).expect("it lives");
    campaign.kill().and_then(|()| campaign.wait()).expect("ends");
    // In a container, nobody may wait for an orphan, which then stays a zombie.
    let lives = |pid: &u32| fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "));
    let all_end = (0..LOOKS).any(|_| {
        thread::sleep(LOOK_EVERY);
        !workers.iter().any(lives)
    });
    assert!(all_end);
}

#[test]
fn a_worker_is_a_session_of_its_own() {
    let scratch = Scratch::new("sessions");
    let mut campaign = long_campaign(scratch.path(), "2");
    seeds_begun(scratch.path(), 3);
    let session = |pid: u32| -> u32 {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).expect("it lives");
        let after_name = stat.rsplit(')').next().expect("there is a name");
        after_name.split_whitespace().nth(3).expect("there is a session").parse().expect("is a number")
    };
    for worker in children(campaign.id()) {
        assert_eq!(session(worker), worker, "it leads its own");
    }
    interrupt(campaign.id());
    assert_eq!(campaign.wait().expect("ends").code(), Some(130));
}

const NEVER_HOLDS: &str = "bus:invariant('no_shelf_is_below_zero', { on = { Added = function() return false end } })";

#[test]
fn an_interrupted_campaign_reports_its_failures_without_shrinking_them_first() {
    let scratch = Scratch::new("interrupted-failures");
    assert_eq!(code(&run(scratch.path(), &["new", "service", "shop"])), 0);
    let shop = scratch.path().join("shop");
    fs::write(shop.join("invariants.lua"), NEVER_HOLDS).expect("can be written");
    let campaign = support::dacapo(&shop)
        .args(["sim", "--services", "services", "--workload", "workload.lua", "--keep-going", "--time", "600s"])
        .args(["--jobs", "1"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("starts");
    // Every seed fails, and the only worker has ended the first ones by then.
    seeds_begun(&shop, 4);
    interrupt(campaign.id());
    let output = campaign.wait_with_output().expect("ends");
    assert_eq!(code(&output), 1, "{output:?}");
    assert!(stdout(&output).contains("VIOLATED no_shelf_is_below_zero"), "{output:?}");
    assert!(stdout(&output).contains("\nrepeat  "), "{output:?}");
    assert!(!stdout(&output).contains("shrunk from"), "{output:?}");
}

#[test]
fn interrupted_crash_runs_are_not_said_to_have_passed() {
    let scratch = Scratch::new("interrupted-crash");
    let mut crash = support::dacapo(scratch.path())
        .args(["crash", "--runs", "10000000"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("starts");
    let mut begun = [0];
    crash.stderr.as_mut().expect("is piped").read_exact(&mut begun).expect("says that it begins");
    interrupt(crash.id());
    let output = crash.wait_with_output().expect("ends");
    assert_eq!(code(&output), 130, "{output:?}");
    assert!(stdout(&output).ends_with("interrupted on the honest disk\n"), "{output:?}");
}

#[test]
fn an_interrupted_search_for_the_smallest_plan_keeps_what_it_has() {
    let scratch = Scratch::new("interrupted-shrink");
    assert_eq!(code(&run(scratch.path(), &["new", "service", "shop"])), 0);
    let shop = scratch.path().join("shop");
    fs::write(shop.join("invariants.lua"), NEVER_HOLDS).expect("can be written");
    let mut shrink = support::dacapo(&shop)
        .args(["shrink", "1", "--scenario", "lua:services:workload.lua", "--time", "600s", "--out", "small.json"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("starts");
    let mut begun = [0];
    shrink.stderr.as_mut().expect("is piped").read_exact(&mut begun).expect("says that it begins");
    interrupt(shrink.id());
    let output = shrink.wait_with_output().expect("ends");
    assert_eq!(code(&output), 1, "{output:?}");
    assert_eq!(code(&run(&shop, &["replay", "small.json"])), 1, "the plan fails, however small it is by then");
}

#[test]
fn the_number_of_a_seed_says_which_engine_runs_it_and_replays_run_the_same() {
    let scratch = Scratch::new("engines");
    let lines = |arguments: &[&str]| -> Vec<Value> {
        let output = run(scratch.path(), arguments);
        assert_eq!(code(&output), 0, "{output:?}");
        stdout(&output).lines().map(|line| serde_json::from_str(line).expect("is an object")).collect()
    };
    let both = lines(&["sim", "bank", "--seed", "9", "--seeds", "2", "--profile", "calm", "--json"]);
    let seeds: Vec<&Value> = both.iter().filter(|line| line["kind"] == "seed").collect();
    assert_eq!(seeds.iter().map(|line| line["engine"].as_str()).collect::<Vec<_>>(), [Some("event"), Some("stack")]);
    for line in seeds {
        let seed = line["seed"].to_string();
        let replayed = lines(&["replay", &seed, "--scenario", "bank", "--profile", "calm", "--json"]);
        assert_eq!(replayed.last().expect("there is one")["fingerprint"], line["fingerprint"], "seed {seed}");
    }
    let one = |engine: &str| {
        let lines = lines(&["sim", "bank", "--seed", "10", "--profile", "calm", "--engine", engine, "--json"]);
        let summary = lines.last().expect("there is one").clone();
        assert_eq!(summary["seeds"], 1, "who names a seed means that one");
        summary["fingerprint"].clone()
    };
    assert_eq!(one("both"), one("stack"));
    assert_ne!(one("event"), one("stack"));
}

#[test]
fn a_campaign_says_which_rule_ended_it() {
    let scratch = Scratch::new("ended");
    let ended = |arguments: &[&str]| {
        let output = run(
            scratch.path(),
            &[&["sim", "bank", "--profile", "calm", "--engine", "event", "--json"], arguments].concat(),
        );
        (code(&output), last_line(&stdout(&output))["ended"].as_str().map(str::to_owned))
    };
    assert_eq!(ended(&["--seeds", "3"]), (0, Some("seeds_done".to_owned())));
    assert_eq!(ended(&["--time", "500ms"]), (0, Some("time_over".to_owned())));
    assert_eq!(ended(&["--seeds", "2", "--until-covered"]), (3, Some("cap_reached".to_owned())));
}
