//! The commands of the tutorial on the bus, as they stand, but with free ports.

use std::process::Command;

use super::{
    pages::Page,
    reader::{assert_shows, code_of, follow},
};
use crate::support::{Running, Scratch, code, postgres::until, run, stderr, stdout};

fn curl(arguments: &[&str]) -> String {
    // A service answers with 503 until it has reached its bus.
    let mut curl = Command::new("curl");
    let output =
        curl.args(["--fail", "--noproxy", "*", "--retry", "30", "--retry-delay", "1"]).args(arguments).output();
    let output = output.expect("starts");
    assert_eq!(code(&output), 0, "{arguments:?}: {output:?}");
    stdout(&output)
}

#[test]
fn a_service_with_a_timer_is_simulated_fixed_served_and_seen_in_the_viewer() {
    follow_on_a_bus(&Page::of("docs/tutorials/bus-service.md"), assert_shows);
}

/// Demands the exit codes and the responses that the page shows. `compare` gets what a command should print, and what it has printed.
pub(crate) fn follow_on_a_bus(page: &Page, compare: fn(&str, &str)) {
    if Command::new("curl").arg("--version").output().is_err() {
        return crate::support::skip("curl is not installed");
    }
    let scratch = Scratch::new("tutorial");
    let mut servers = Vec::new();
    // Each address of the page, and the one that stands in for it.
    let mut addresses: Vec<(String, String)> = Vec::new();
    follow(page, scratch.path(), |words, shown| {
        let real = |word: &str| addresses.iter().fold(word.to_owned(), |word, (shown, real)| word.replace(shown, real));
        let words: Vec<String> = words.iter().copied().map(real).collect();
        match &words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            // The reader waits for the timer.
            ["curl", url] => until(shown, || curl(&[url]) == shown),
            ["curl", arguments @ ..] => assert_eq!(curl(arguments), shown),
            ["dacapo", arguments @ .., "--listen", address] => {
                let mut server = Running::start(scratch.path(), &[arguments, &["--listen", "127.0.0.1:0"]].concat());
                let line = server.line();
                let url = ["viewer", "http", "bus"].iter().find_map(|name| line[name].as_str()).expect("says where");
                addresses.push((format!("http://{address}"), url.trim_end_matches('/').to_owned()));
                servers.push(server);
            }
            ["dacapo", arguments @ ..] => {
                let output = run(scratch.path(), arguments);
                assert_eq!(code(&output), code_of(shown), "{words:?}: {output:?}");
                compare(shown, &(stdout(&output) + &stderr(&output)));
            }
            _ => panic!("{words:?} is not tried"),
        }
    });
    let page = curl(&[&format!("{}/key/order-2", addresses.last().expect("the viewer listens").1)]);
    assert!(["Placed", "PaymentDue", "expired"].iter().all(|text| page.contains(text)), "{page}");
}
