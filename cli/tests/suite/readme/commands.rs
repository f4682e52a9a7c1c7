//! Each command of the README is run, and prints what the README shows.

use std::{
    fs,
    path::Path,
    process::{Child, Command},
};

use rustix::process::{Pid, Signal, kill_process};

use super::{
    pages::{Page, root},
    reader::assert_shows,
    run_here,
};
use crate::support::{Running, Scratch, code, dacapo, http, postgres::until, run, stdout};

const ANY: &str = "127.0.0.1:0";

const CAMPAIGN: &str = "cargo run --features as-tested -- sim bank --seeds 10";
const FAILURE: &str = "dacapo sim";
const REPLAY: &str = "dacapo replay bug-74a19045";
const SERVE: &str = "dacapo serve --db bus.db";
const SERVICE: &str = "dacapo service services/orders.lua --listen 127.0.0.1:8080";
const BACKUP: &str = "dacapo backup --follow --bus http://127.0.0.1:7171 -o backup.db";
const CUSTOMERS: &str = "./pay-late";
const CHECK: &str = "dacapo check invariants.lua --db bus.db";
const VIEW: &str = "dacapo view bus.db";
const OVERDRAFT: &str = "dacapo sim bank --bug overdraft-unguarded --no-shrink --seed 15";
const DEMO: &str = "dacapo demo --fraud";

fn readme() -> Page {
    Page::of("README.md")
}

fn shown(block: &str) -> String {
    readme().block(block)[1..].join("\n")
}

fn arguments(line: &str) -> Vec<&str> {
    line.split(' ').skip_while(|word| !["dacapo", "--"].contains(word)).skip(1).collect()
}

#[test]
fn the_readme_has_no_command_without_a_test() {
    let tried = [
        CAMPAIGN,
        "tools/test",
        "export PATH=$PWD/target/debug:$PATH",
        "cd examples/expiry",
        FAILURE,
        REPLAY,
        SERVE,
        SERVICE,
        BACKUP,
        CUSTOMERS,
        CHECK,
        VIEW,
        OVERDRAFT,
        DEMO,
        // The module `compose` runs it.
        "dacapo sim --test pytest",
    ];
    assert_eq!(readme().commands().iter().map(|command| command.words.join(" ")).collect::<Vec<_>>(), tried);
    // CI runs the tests itself.
    assert!(fs::read_to_string(root().join(".ci/run")).expect("is there").contains("\ntools/test\n"));
}

#[test]
fn the_first_campaign_ends_as_it_is_said_to() {
    let passed = run(&Scratch::new("readme-campaign"), &arguments(CAMPAIGN));
    assert!(stdout(&passed).lines().count() <= 7, "a plain pass is short: {passed:?}");
    let last = stdout(&passed).lines().last().expect("it prints something").to_owned();
    assert!(code(&passed) == 0 && readme().text().contains(&format!("ends with `{last}`")), "{passed:?}");
}

#[test]
fn the_planted_overdraft_is_told_as_it_is_shown() {
    if !dacapo_core::planted::BUILT_IN {
        return dacapo_testkit::skip("this build has no planted bugs");
    }
    let printed = stdout(&run_here(&example("readme-overdraft"), &arguments(OVERDRAFT)));
    assert!(printed.lines().count() <= 30, "a finding is short: {printed}");
    assert_shows(&shown("overdraft"), &printed);
}

/// A copy of the folder in which the reader is.
pub(crate) fn example(name: &str) -> Scratch {
    let scratch = Scratch::new(name);
    fs::create_dir(scratch.join("services")).expect("is made");
    for file in ["services/orders.lua", "workload.lua", "invariants.lua"] {
        fs::copy(root().join("examples/expiry").join(file), scratch.join(file)).expect("is copied");
    }
    scratch
}

#[test]
fn the_service_fails_is_replayed_and_fails_the_same_invariant_for_real() {
    if Command::new("curl").arg("--version").output().is_err() {
        return crate::support::skip("curl is not installed");
    }
    let scratch = example("readme-story");
    for (block, line) in [("failure", FAILURE), ("replay", REPLAY)] {
        let failed = run(&scratch, &arguments(line));
        assert_eq!(code(&failed), 1, "{failed:?}");
        assert_shows(&shown(block), &stdout(&failed));
        if line == FAILURE {
            assert_shows(&Page::of("docs/guides/failures.md").block(block)[1..].join("\n"), &stdout(&failed));
        }
    }

    let start = |line: &str| Running::start(&scratch, &arguments(line));
    let address = |server: &mut Running, name: &str| {
        let url = server.line()[name].as_str().expect("says where").to_owned();
        url.trim_start_matches("http://").trim_end_matches('/').to_owned()
    };
    let mut bus = start(&format!("{SERVE} --listen {ANY}"));
    let of_bus = address(&mut bus, "bus");
    let mut service = start(&format!("{} --bus http://{of_bus}", SERVICE.replace("127.0.0.1:8080", ANY)));
    let of_service = address(&mut service, "http");
    let _backup = start(&BACKUP.replace("127.0.0.1:7171", &of_bus));
    until("the service is ready", || http::request(&of_service, "GET /health_check", &[], "").status == 200);
    let mut customers = Command::new(root().join("examples/expiry").join(CUSTOMERS));
    customers.arg(format!("http://{of_service}"));
    let check = || run(&scratch, &arguments(CHECK));
    // The race is real, and the README says to try again.
    let has_met_its_timer = (0..10).any(|_| {
        assert!(customers.output().expect("starts").status.success());
        code(&check()) == 1
    });
    assert!(has_met_its_timer, "{:?}", check());
    assert_shows(&shown("check"), &stdout(&check()));
    until("the backup has it", || code(&run(&scratch, &arguments(&CHECK.replace("bus.db", "backup.db")))) == 1);

    let mut viewer = start(&format!("{VIEW} --listen {ANY}"));
    let of_viewer = address(&mut viewer, "viewer");
    let page = |path: &str| http::request(&of_viewer, &format!("GET {path}"), &[], "").body;
    until("a variant is red", || page("/workflows").contains("failed: seed"));
    let list = page("/workflows");
    let (before, _) = list.split_once("failed: seed").expect("is there");
    let link =
        before.rsplit("href=\"").next().and_then(|rest| rest.split('"').next()?.strip_prefix('.')).expect("is a link");
    assert!(page(link).contains("dacapo replay bug-"), "{}", page(link));
}

#[test]
fn the_demo_leads_to_the_graph_of_a_payment_and_to_the_theft() {
    let scratch = Scratch::new("readme-demo");
    let ports = ["--listen", ANY, "--page", ANY, "--viewer", ANY, "--service-port", "0"];
    let demo = Serving::start(&scratch, dacapo(&scratch).args(arguments(DEMO)).args(ports));
    assert_shows(&shown("demo"), &demo.printed);
    let page = |path: &str| http::request(demo.address("viewer"), &format!("GET {path}"), &[], "").body;
    until("the theft is listed", || page("/").contains("3 payments without a request"));
    let list = page("/correlations");
    let mut links = list
        .split("href=\"")
        .filter_map(|rest| rest.split('"').next()?.strip_prefix('.'))
        .filter(|it| it.starts_with("/correlation/"));
    let is_payment =
        |graph: String| ["Events below their causes", "AcceptedTransaction"].iter().all(|part| graph.contains(part));
    assert!(links.any(|link| is_payment(page(link))), "{list}");
}

/// A verb that serves until its test ends, and what it has printed for people.
struct Serving {
    child: Child,
    printed: String,
}

impl Serving {
    fn start(directory: &Path, command: &mut Command) -> Self {
        let file = directory.join("printed");
        let child = command.stdout(fs::File::create(&file).expect("can be made")).spawn().expect("starts");
        let mut serving = Self { child, printed: String::new() };
        let printed = || fs::read_to_string(&file).unwrap_or_default();
        until("it says how to stop it", || printed().contains("Ctrl-C stops") && printed().ends_with('\n'));
        serving.printed = printed();
        serving
    }

    fn address(&self, label: &str) -> &str {
        let url = self.printed.lines().find_map(|line| line.strip_prefix(label)?.split_whitespace().next());
        url.expect("is printed").trim_start_matches("http://").trim_end_matches('/')
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        let ended = self.child.wait();
        assert!(std::thread::panicking() || ended.is_ok_and(|status| status.success()), "it ends cleanly");
    }
}
