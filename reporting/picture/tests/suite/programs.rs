//! The page of a run of programs: what happened on which host, and what programs wrote, as text.

use std::path::PathBuf;

use dacapo_core::{
    NodeName, ServiceName, Timestamp,
    trace::{Record, What},
};
use dacapo_picture::{
    detail::Detail,
    file,
    run::{Fault, Manifest, Run, Violation},
};

fn said(text: &str) -> What {
    What::Said { text: text.to_owned() }
}

/// A customer asks, the shop dies before it answers, and something is wrong in the end.
fn run(more: Vec<What>) -> Run {
    let message = |to: &str, text: &str| What::Message { to: NodeName::of(to), text: text.to_owned() };
    let asked = What::OperationSent {
        operation: 1,
        attempt: 1,
        service: ServiceName::of("shop"),
        method: "PUT".to_owned(),
        path: "/orders/7".to_owned(),
        body: "{\"item\":1}".to_owned(),
    };
    let mut happened = vec![
        ("shop-0", What::Started { incarnation: 1 }),
        ("payments-0", What::Started { incarnation: 1 }),
        ("customer-0", asked),
        ("customer-0", message("shop-0", "PUT /orders/7 HTTP/1.1")),
        ("shop-0", message("payments-0", "POST /charges HTTP/1.1")),
        ("simulator", What::FaultBegun { fault: 601 }),
        ("shop-0", What::Stopped { reason: "it is killed".to_owned() }),
        ("simulator", What::FaultEnded { fault: 601 }),
        ("shop-0", What::Started { incarnation: 2 }),
    ];
    happened.extend(more.into_iter().map(|what| ("shop-0", what)));
    let record = |(index, (node, what)): (usize, (&str, What))| {
        let step = index as u64 + 1;
        Record { step, at: Timestamp(step * 1_000), node: NodeName::of(node), what }
    };
    let records: Vec<Record> = happened.into_iter().enumerate().map(record).collect();
    let violation = Violation {
        property: "charged_once".to_owned(),
        sentence: "no order is charged twice".to_owned(),
        message: "/charges/7 has 2 charges".to_owned(),
        step: 0,
        steps: vec![4, 5],
    };
    let fault =
        Fault { id: 601, text: "shop-0 is killed".to_owned(), hosts: vec!["shop-0".to_owned()], ..Fault::default() };
    let manifest = Manifest {
        name: "seed 7".to_owned(),
        scenario: "shop".to_owned(),
        engine: "event".to_owned(),
        violation: Some(violation),
        faults: vec![fault],
        ..Manifest::default()
    };
    Run { id: String::new(), path: PathBuf::new(), manifest, records: records.into() }
}

fn page(more: Vec<What>) -> String {
    file::page(&run(more), Detail::NONE, None, &[])
}

#[test]
fn a_run_without_a_bus_shows_hosts_messages_faults_and_the_violation() {
    let page = page(vec![said("ready")]);
    let names = "<span>customer-0</span><span>shop-0</span><span>payments-0</span>";
    assert!(page.contains(names), "customers, then programs as they begin");
    for text in [
        "asks <b>shop-0</b>",
        "→ <b>payments-0</b> <code>POST /charges HTTP/1.1</code>",
        "<b>Fault begins: </b>shop-0 is killed",
        "stops: it is killed",
        "starts again",
        "<code>ready</code>",
        "<b>charged_once is violated: no order is charged twice</b>",
    ] {
        assert!(page.contains(text), "{text}");
    }
    assert_eq!(page.matches("class=\"row story").count(), 2, "what leads to the violation is marked");
    assert_eq!(page.matches("class=\"head\"").count(), 2 + 1, "an arrow for each message, and one in the legend");
}

#[test]
fn a_run_that_ends_with_a_request_shows_its_violation_too() {
    let whole = run(Vec::new());
    let page = file::page(&Run { records: whole.records[..4].into(), ..whole }, Detail::NONE, None, &[]);
    assert!(page.contains("<b>charged_once is violated: no order is charged twice</b>"));
}

#[test]
fn what_needs_a_store_is_left_out() {
    let page = page(Vec::new());
    let (_, body) = page.split_once("<body").expect("there is one");
    for text in ["Engine", "Messages and events", "State of each node", "commit", "redelivered", "--without-fault"] {
        assert!(!body.split("<script").next().unwrap_or_default().contains(text), "{text}");
    }
}

#[test]
fn what_programs_write_is_text_and_never_markup() {
    let page = page(vec![
        said("<script>alert(1)</script><img src=x onerror=alert(2)>"),
        said("\x1b[31mERROR\x1b[0m \x07bell \u{202e}back"),
        What::Stopped { reason: "</div><h1>no</h1>".to_owned() },
    ]);
    assert!(page.contains("&lt;script&gt;alert(1)&lt;/script&gt;&lt;img src=x onerror=alert(2)&gt;"));
    assert!(page.contains(r"<code>ERROR \u{7}bell \u{202e}back</code>"));
    assert!(page.contains("&lt;/div&gt;&lt;h1&gt;no&lt;/h1&gt;"));
    assert!(!page.contains("<script>alert") && !page.contains("<img") && !page.contains('\x1b'));
}

#[test]
fn a_long_line_is_cut_and_can_be_opened() {
    let line = format!("{} the end", "x".repeat(5_000));
    let page = page(vec![said(&line), said("short")]);
    assert_eq!(page.matches("<details class=\"whole\">").count(), 1);
    assert!(page.contains("xx…</span></summary>"), "the beginning is shown");
    assert!(page.contains(&format!("{line}</details>")), "all of it is there");
}

#[test]
fn a_long_run_is_the_same_page_twice_and_small() {
    let lines = || (0..10_000).map(|number| said(&format!("order {number} is <done>"))).collect();
    let first = page(lines());
    assert_eq!(first, page(lines()));
    assert!(first.len() < 2_000_000, "{} bytes", first.len());
}
