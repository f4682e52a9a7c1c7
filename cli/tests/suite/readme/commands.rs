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
use crate::support::{Scratch, code, dacapo, http, postgres::until, run, stdout};

const ANY: &str = "127.0.0.1:0";

const CAMPAIGN: &str = "cargo run --features as-tested -- sim --seeds 10";
const FAILURE: &str = "dacapo sim --bug overdraft-unguarded --no-shrink";
const REPLAY: &str = "dacapo replay 1 --bug overdraft-unguarded";
const SERVE: &str = "dacapo serve --db dacapo.db";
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
        FAILURE,
        REPLAY,
        SERVE,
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
    let printed = stdout(&run_here(&Scratch::new("readme-overdraft"), &arguments(FAILURE)));
    assert!(printed.lines().count() <= 30, "a finding is short: {printed}");
    // The rest of the story has line numbers, which any edit of the bank moves.
    let beginning: Vec<&str> = printed.trim_start().lines().take_while(|line| !line.contains("has decided")).collect();
    let property_and_story = beginning.join("\n") + "\n…";
    readme().update("failure in short", FAILURE, &property_and_story);
    assert_eq!(shown("failure in short"), property_and_story);
    assert!(printed.contains("80 operations, 50 faults"), "the README has these numbers: {printed}");
}

#[test]
fn the_replay_ends_with_the_very_lines_that_are_shown() {
    if !dacapo_core::planted::BUILT_IN {
        return dacapo_testkit::skip("this build has no planted bugs");
    }
    let failed = run_here(&Scratch::new("readme-replay"), &arguments(REPLAY));
    assert_eq!(code(&failed), 1, "{failed:?}");
    assert!(stdout(&failed).trim_end().ends_with(shown("replay").trim_start_matches('…')), "{failed:?}");
}

#[test]
fn the_bus_serves_at_the_address_that_it_prints() {
    let scratch = Scratch::new("readme-bus");
    let bus = Serving::start(&scratch, dacapo(&scratch).args(arguments(SERVE)).args(["--listen", ANY]));
    assert_shows(&shown("bus"), &bus.printed);
    until("it is ready", || http::request(bus.address("bus"), "GET /readyz", &[], "").status == 200);
    assert!(readme().text().contains("7171/try`"));
    assert_eq!(http::request(bus.address("bus"), "GET /try", &[], "").status, 200);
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
    let mut links =
        list.split("href=\"").filter_map(|rest| rest.split('"').next()).filter(|it| it.starts_with("/correlation/"));
    let is_payment = |graph: String| ["Causation graph", "AcceptedTransaction"].iter().all(|part| graph.contains(part));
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
