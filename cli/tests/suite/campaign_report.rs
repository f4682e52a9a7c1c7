//! The report of a test's campaign is short on the terminal, and its page leads to the deciding statements.

#![cfg(target_os = "linux")]

use crate::support::{
    browser::{Browser, WIDTHS},
    code,
    programs::python,
    run, stdout,
    trial::Trial,
};

/// Each route but `/ping` counts in a row of its own, and loses updates.
const COUNTERS: &str = r#"
import _socket, _sqlite3, _thread
def ask(sql):
    db = _sqlite3.connect("/db", isolation_level=None)
    try: return db.execute(sql).fetchall()
    finally: db.close()
def serve(link):
    method, path = link.recv(9999).decode().split()[:2]
    table, body = path[1:], ""
    if table != "ping":
        [(n,)] = ask(f"select n from {table}")
        if method == "POST": ask(f"update {table} set n = {n + 1}")
        else: body = '{"%s": %d}' % (table, n)
    link.sendall(f"HTTP/1.0 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    link.close()
for table in "likes views votes stars sales".split():
    ask(f"create table if not exists {table} as select 40 as n")
server = _socket.socket()
server.bind(("", 80))
server.listen()
while True:
    _thread.start_new_thread(serve, (_socket.socket(fileno=server._accept()[0]),))
"#;
const TEST: &str = "all='app/{likes,views,votes,stars,sales}'; curl -s -X POST $all app/ping; curl -s $all";
/// As in the manual's line for CI.
const COMMIT: &str = "c662affc0f8c5914a89720c0fb2924714e732da8";

/// The texts of several words that stand in a column of a few letters.
const SQUEEZED: &str = "[...document.querySelectorAll('td, th, dd, p, .what, .step-of, .sides-of > div')]
    .filter((it) => it.checkVisibility() && it.innerText.length > 24 && it.offsetWidth < 120).map((it) => it.innerText)";

#[tokio::test]
async fn five_findings_take_a_hundred_lines_at_most_and_two_clicks_lead_to_a_deciding_statement() {
    let (trial, Some(python)) = (Trial::of("campaign-report"), python()) else { return };
    trial.write("counters.py", COUNTERS);
    trial.write("compose.yaml", &format!("services: {{ app: {{ command: {python} -S counters.py }} }}"));
    let output = run(trial.scratch.path(), &["sim", "--test", TEST, "--seed", COMMIT, "-n", "5", "--no-shrink"]);
    let text = stdout(&output);
    assert_eq!(code(&output), 1, "{output:?}");
    let lines = |label: &str| text.lines().filter(|line| line.starts_with(label)).count();
    assert_eq!(["VIOLATED", "repeat", "accept", "report"].map(lines), [1; 4], "{text}");
    assert_eq!(text.matches("Lost update of ").count(), 5, "the same lines decide all five: {text}");
    assert!(text.lines().count() <= 100 && !text.contains("swarm"), "{text}");

    let Some(mut browser) = Browser::start(&trial.scratch.join("profile")).await else { return };
    let page = format!("file://{}", trial.scratch.join(".dacapo/runs/index.html").display());
    for width in WIDTHS {
        browser.look(width, 900, width < 720).await;
        browser.go(&page).await;
        browser.shows(".routes [data-kind=Paused]", "1 of 1 failed").await;
        browser.shows("#untested + dl", "POST /ping").await;
        browser.click(".routes .found a").await;
        shows_a_race(&mut browser, ".failure[open]").await;
        browser.click(".failure[open] .deciding").await;
        browser.loaded().await;
        browser.shows(".deciding:target", "likes").await;
        shows_a_race(&mut browser, ".verdict").await;
    }

    browser.go(&page).await;
    let shown = "document.querySelectorAll('.failure .failure[open]').length";
    browser.fill("#q", "UPDATES votes").await;
    browser.shows(".failure[open] .step-of.hit", "updates votes").await;
    browser.until(&format!("{shown} === 1")).await;
    browser.fill("#q", "drop table").await;
    browser.shows(".search output", "Nothing contains that").await;
    assert_eq!(browser.errors(), [""; 0]);
}

async fn shows_a_race(browser: &mut Browser, card: &str) {
    let side = |name: &str| format!("document.querySelector('{card} .race .{name}').getBoundingClientRect()");
    let (left, right) = (side("left"), side("right"));
    browser.until(&format!("(innerWidth > 720 ? {left}.right : {left}.left) < {right}.left")).await;
    browser.shows(&format!("{card} .told p"), "POST /likes was sent twice at once").await;
    browser.until("!document.body.textContent.includes('swarm')").await;
    browser.fits(card).await;
    assert_eq!(browser.eval(SQUEEZED).await, serde_json::json!([]));
}
